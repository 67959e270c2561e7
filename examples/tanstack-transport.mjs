// The transport for TanStack AI keeps a whole chat in one stream. Two tabs follow the same answer.
import assert from "node:assert/strict"
import { once } from "node:events"
import { createServer } from "node:http"
import { json } from "node:stream/consumers"
import { durableStreamConnection, toDurableChatSessionResponse } from "@durable-streams/tanstack-ai-transport"
import { Mainstem } from "@mainstem/sdk"
import { fakeModel, origin, words } from "./lib/demo.mjs"
import { writerFetch } from "./lib/writer.mjs"

const mainstem = new Mainstem({ url: origin })
const url = mainstem.url(`session/${crypto.randomUUID()}`)

// answer replaces chat() of @tanstack/ai, which needs an API key.
async function* answer() {
  const run = { runId: "1", threadId: "demo" }, messageId = "answer"
  yield { type: "RUN_STARTED", ...run }
  yield { type: "TEXT_MESSAGE_START", messageId, role: "assistant" }
  for await (const delta of fakeModel()) yield { type: "TEXT_MESSAGE_CONTENT", messageId, delta }
  yield { type: "TEXT_MESSAGE_END", messageId }
  yield { type: "RUN_FINISHED", ...run }
}

const server = createServer(async (request, response) => {
  const { messages } = await json(request)
  // writerFetch prevents duplicate tokens. It has no will here, because a lease would close the whole chat.
  const stream = { writeUrl: url, fetchClient: writerFetch(mainstem) }
  const options = { stream, newMessages: messages.slice(-1), responseStream: answer() }
  response.writeHead((await toDurableChatSessionResponse(options)).status).end()
}).listen(0, "127.0.0.1")
await once(server, "listening")

// The transport creates the stream at the first question, with the TTL of writerFetch.
// Pass such a connection to useChat.
const connect = () => durableStreamConnection({ sendUrl: `http://127.0.0.1:${server.address().port}`, readUrl: url })

async function tab() {
  let text = ""
  for await (const event of connect().subscribe()) {
    if (event.type === "MESSAGES_SNAPSHOT") {
      text = event.messages.find((message) => message.id === "answer")?.parts[0]?.content ?? ""
      if (text.endsWith(words.at(-1))) return text // The tab has joined after the answer.
    }
    if (event.type === "TEXT_MESSAGE_CONTENT" && event.messageId === "answer") text += event.delta
    if (event.type === "RUN_FINISHED") return text
  }
}

await connect().send([{ id: "question", role: "user", parts: [{ type: "text", content: "Hello" }] }])
for (const text of await Promise.all([tab(), tab()])) assert.equal(text, words.join(""))
console.log(`Both tabs got all ${words.length} words.`)
process.exit()
