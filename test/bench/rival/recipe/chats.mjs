// The usual way to keep and resume the chats of the AI SDK, as a Backend of sdk/js/test/turns-application.bench.ts.
// Postgres has the messages. The tokens stay in the memory of the application, and pass Redis only for a second reader.
// The variables PGHOST, PGPORT, PGUSER, PGDATABASE and REDIS_URL name the servers.
import pg from "pg"
import { createResumableStreamContext } from "resumable-stream"

export async function open(generate) {
  const pool = new pg.Pool({ max: 4 })
  const context = createResumableStreamContext({ waitUntil: null })
  await pool.query("create table if not exists chat (id text primary key, active_stream text)")
  await pool.query("create table if not exists message (chat text, seq serial, content jsonb, primary key (chat, seq))")

  const save = (chat, message) => pool.query("insert into message (chat, content) values ($1, $2)", [chat, message])
  const activate = (chat, stream) =>
    pool.query("insert into chat values ($1, $2) on conflict (id) do update set active_stream = $2", [chat, stream])

  return {
    async history(chat) {
      const { rows } = await pool.query("select content from message where chat = $1 order by seq", [chat])
      return rows.map(({ content }) => content)
    },
    async ask(chat, messages) {
      await save(chat, messages.at(-1))
      const result = await generate(undefined, messages)
      return result.toUIMessageStreamResponse({
        originalMessages: messages,
        generateMessageId: () => crypto.randomUUID(),
        async consumeSseStream({ stream }) {
          const id = crypto.randomUUID()
          await context.createNewResumableStream(id, () => stream)
          await activate(chat, id)
        },
        onFinish: ({ responseMessage }) => Promise.all([save(chat, responseMessage), activate(chat, null)]),
      })
    },
    async resume(chat) {
      const { rows } = await pool.query("select active_stream from chat where id = $1", [chat])
      const events = await context.resumeExistingStream(rows[0].active_stream)
      return new Response(events.pipeThrough(new TextEncoderStream()))
    },
  }
}
