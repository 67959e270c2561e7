import { createUIMessageStreamResponse, type UIMessage, type UIMessageChunk } from "ai"
import { InvalidRequestError } from "../errors.ts"
import type { Mainstem } from "../mainstem.ts"
import type { Reader } from "../reader.ts"
import { readableOf } from "../streams.ts"
import { Answers, now, startOf } from "./ai-sdk/answers.ts"
import { type ChatRequest, History, type HistoryPage, type PageOptions, settleEarlierTools } from "./ai-sdk/history.ts"
import { chunksOf } from "./ai-sdk/replay.ts"
import { type Answer, type ChatsOptions, Run } from "./ai-sdk/run.ts"
import { settleHere, stopAnswer } from "./recording.ts"
import { guarded, readForUser, recheck, recheckAfterWrites } from "./shared.ts"

export { Mainstem } from "../mainstem.ts"
export type { Answer, ChatRequest, ChatsOptions, HistoryPage, PageOptions }

/** Starts the model. The signal is aborted when a client stops the answer. */
export type Generate = (abortSignal: AbortSignal) => Answer | Promise<Answer>

/** A `Generate` that also takes the messages of the request. Each interrupted tool call has an error as its result. */
export type GenerateFrom<M extends UIMessage = UIMessage> = (
  abortSignal: AbortSignal,
  messages: M[],
) => Answer | Promise<Answer>

export interface Chats {
  /**
   * Starts an answer, stops the one before it, and returns the response for `useChat`. `chat` is the body of the
   * request. Without the option `history`, the ID of the chat is sufficient.
   */
  answer: <M extends UIMessage = UIMessage>(
    chat: string | ChatRequest<M>,
    generate: GenerateFrom<M>,
  ) => Promise<Response>
  /** Like `answer`, but returns the name of the stream of the answer, when this stream exists. */
  start: <M extends UIMessage = UIMessage>(chat: string | ChatRequest<M>, generate: GenerateFrom<M>) => Promise<string>
  /** Returns the current answer from its start, or status 204. With `ended`, also one that has ended. */
  resume: (chatId: string, options?: { ended?: boolean }) => Promise<Response>
  /** Stops the current answer, on whichever server it runs, and returns status 204. */
  stop: (chatId: string) => Promise<Response>
  /** Returns the name of the stream of the last answer. */
  lastAnswer: (chatId: string) => Promise<string | undefined>
  /** Returns the last messages of a chat, or those before an earlier page. It needs the option `history`. */
  history: <M extends UIMessage = UIMessage>(chatId: string, options?: PageOptions) => Promise<HistoryPage<M>>
  /** Stops the current answer, deletes all streams of the chat, and returns status 204. */
  delete: (chatId: string, options?: { erase?: boolean }) => Promise<Response>
}

const directType = "application/vnd.mainstem.answer+json"

/** Stores the answers of the Vercel AI SDK, and with the option `history` whole chats. */
export function createChats(mainstem: Mainstem, options: ChatsOptions = {}): Chats {
  const answersOf = (chatId: string) => new Answers(mainstem, options.prefix ?? "chats/", chatId)
  const noContent = () => new Response(null, { status: 204 })
  const respond = (name: string) =>
    options.direct
      ? Response.json({ stream: name }, { headers: { "Content-Type": directType } })
      : responseOf((signal) => mainstem.messages(name, { signal }), options)

  async function replay(answers: Answers, id: string) {
    const name = answers.nameOf(id)
    const continued = options.history && !options.direct && (await new History(mainstem, answers).continuedBy(id))
    if (!continued) return respond(name)
    return responseOf(async function* (signal) {
      yield* chunksOf(continued)
      yield* mainstem.messages<UIMessageChunk>(name, { signal })
    }, options)
  }

  async function run<M extends UIMessage>(
    chat: string | ChatRequest<M>,
    generate: GenerateFrom<M>,
    storedOnly: boolean,
  ) {
    const request = requestOf(chat, options)
    const run = new Run(mainstem, answersOf(request.id), request, { ...options, storedOnly })
    await run.start((signal) => generate(signal, settleEarlierTools(request.messages)))
    return run
  }

  async function stop(chatId: string) {
    const answers = answersOf(chatId)
    await stopAnswer(mainstem, answers.list, options, () => answers.stop())
    return noContent()
  }

  return {
    stop: guarded(options, stop),
    start: async (chat, generate) => (await run(chat, generate, true)).name,
    async answer(chat, generate) {
      const { name, delivery } = await run(chat, generate, !!(options.storedOnly || options.direct))
      if (options.storedOnly || options.direct) return respond(name)
      return responseOf(async function* (signal) {
        for await (const [, chunk] of delivery.entries(signal)) yield chunk
      }, options)
    },
    resume: guarded(options, async (chatId, { ended } = {}) => {
      const askedAt = now()
      const answers = answersOf(chatId)
      await settleHere(mainstem, answers.list)
      const id = await answers.lastId()
      const info = id ? await mainstem.info(answers.nameOf(id)) : undefined
      if (id && info && (ended || !info.closed)) return replay(answers, id)
      const findNewer = () => answers.lastId().then((last) => (last === id ? undefined : last))
      let newer = await recheckAfterWrites(mainstem, answers.list, findNewer)
      // The first answer of a chat has created the list, and is about to enter it.
      if (!newer && !id && (await mainstem.info(answers.list))) newer = await recheck(findNewer, true)
      return newer && startOf(newer) < askedAt ? replay(answers, newer) : noContent()
    }),
    lastAnswer: guarded(options, async (chatId) => {
      const answers = answersOf(chatId)
      await settleHere(mainstem, answers.list)
      const id = await answers.lastId()
      return id && answers.nameOf(id)
    }),
    history: guarded(options, async (chatId: string, page: PageOptions = {}) => {
      if (!options.history) throw new InvalidRequestError("The chats have no history. Set the option history.")
      const answers = answersOf(chatId)
      await settleHere(mainstem, answers.list)
      const result = await new History(mainstem, answers).page(page)
      // The resumed response has the earlier part of a continued answer.
      if (result.isAnswering && !options.direct && result.messages.at(-1)?.role === "assistant") result.messages.pop()
      return result
    }) as Chats["history"],
    delete: guarded(options, async (chatId, { erase } = {}) => {
      await answersOf(chatId).delete(() => stop(chatId), { erase })
      return noContent()
    }),
  }
}

/**
 * Returns a `fetch` for `DefaultChatTransport` that reads the answers of a server with the option `direct` from the
 * nodes. The page then needs no open connection to the application, and also receives the will of a killed server.
 */
export function directFetch(reader: Reader, send?: typeof fetch): typeof fetch {
  return async (input, init) => {
    const response = await (send ?? fetch)(input, init)
    if (!response.headers.get("Content-Type")?.startsWith(directType)) return response
    const { stream } = (await response.json()) as { stream: string }
    return responseOf((signal) => reader.messages(stream, { signal }), {})
  }
}

function requestOf<M extends UIMessage>(chat: string | ChatRequest<M>, { history }: ChatsOptions): ChatRequest<M> {
  if (typeof chat !== "object" && !history) return { id: chat, messages: [] }
  const { messages } = (chat ?? {}) as Partial<ChatRequest>
  const isMessage = (message: Partial<UIMessage> | null) =>
    typeof message?.id === "string" &&
    Array.isArray(message.parts) &&
    message.parts.every((part) => typeof part?.type === "string")
  if (!Array.isArray(messages) || !messages.length || !messages.every(isMessage)) {
    throw new InvalidRequestError(
      "The chat has no valid messages. Pass the body that useChat sends, with id and messages.",
    )
  }
  const { role } = messages.at(-1)!
  if (history && role !== "user" && role !== "assistant") {
    throw new InvalidRequestError("The last message has a role that the history does not store. Use user or assistant.")
  }
  return chat as ChatRequest<M>
}

// A failure of the store becomes an error chunk. The page would otherwise see only a broken connection.
function responseOf(read: (signal: AbortSignal) => AsyncIterable<UIMessageChunk>, options: ChatsOptions): Response {
  const stream = readableOf<UIMessageChunk>(async function* (signal) {
    try {
      yield* readForUser(read(signal), options)
    } catch (error) {
      yield { type: "error", errorText: (error as Error).message }
    }
  })
  const response = createUIMessageStreamResponse({ stream })
  const intervalMs = (options.keepAliveSeconds ?? 15) * 1000
  // A timer with another interval would fire each millisecond.
  return intervalMs > 0 && intervalMs < 2 ** 31 ? new Response(keepAlive(response.body!, intervalMs), response) : response
}

// The option keepAliveMs of the AI SDK does not exist in its earlier versions.
function keepAlive(body: ReadableStream<Uint8Array>, intervalMs: number): ReadableStream<Uint8Array> {
  const reader = body.getReader()
  let timer: ReturnType<typeof setInterval>
  return new ReadableStream(
    {
      async pull(controller) {
        timer = setInterval(() => controller.enqueue(new TextEncoder().encode(": keep-alive\n\n")), intervalMs)
        const next = await reader.read().finally(() => clearInterval(timer))
        if (next.done) controller.close()
        else controller.enqueue(next.value)
      },
      cancel: (reason) => (clearInterval(timer), reader.cancel(reason)),
    },
    { highWaterMark: 0 },
  )
}
