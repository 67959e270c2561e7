import { createUIMessageStreamResponse, type UIMessageChunk } from "ai"
import { ignore, NotFoundError } from "../errors.ts"
import type { Mainstem } from "../mainstem.ts"
import { path } from "../names.ts"
import type { Reader } from "../reader.ts"
import { readableOf } from "../streams.ts"
import type { Source } from "../writer.ts"
import { type AnswerOptions, type BackgroundOptions, inBackground, incompleteText, ttlOf } from "./shared.ts"

export { Mainstem } from "../mainstem.ts"

export interface ChatsOptions extends AnswerOptions, BackgroundOptions {
  /** Responds only with the name of the stream. The page reads it from the nodes, with `directFetch`. */
  direct?: boolean
}

/** The result of `streamText`, or the chunks of a UI message. */
export type Answer = { toUIMessageStream: () => Source<UIMessageChunk> } | Source<UIMessageChunk>

/** Starts the model. The signal is aborted when a client stops the answer. */
export type Generate = (abortSignal: AbortSignal) => Answer | Promise<Answer>

export interface Chats {
  /** Stops the current answer of a chat, starts a new one, and returns the response for `useChat`. */
  answer: (chatId: string, generate: Generate) => Promise<Response>
  /** Like `answer`, but returns the name of the stream of the answer. */
  start: (chatId: string, generate: Generate) => Promise<string>
  /** Returns the current answer from its start, or status 204. With `ended`, also one that has ended. */
  resume: (chatId: string, options?: { ended?: boolean }) => Promise<Response>
  /** Stops the current answer, on whichever server it runs, and returns status 204. */
  stop: (chatId: string) => Promise<Response>
  /** Returns the name of the stream of the last answer. */
  lastAnswer: (chatId: string) => Promise<string | undefined>
}

const directType = "application/vnd.mainstem.answer+json"

/**
 * Stores the answers of the Vercel AI SDK. Each answer is the stream `PREFIX CHAT/answers/ID`, because a lease and a
 * stop close a whole stream. The stream `PREFIX CHAT/answers` lists the IDs, so the servers need no state.
 */
export function createChats(mainstem: Mainstem, options: ChatsOptions = {}): Chats {
  const { prefix = "chats/", leaseSeconds, direct } = options
  const listOf = (chatId: string) => prefix + path`${chatId}/answers`
  const answerOf = (chatId: string, id: string) => prefix + path`${chatId}/answers/${id}`
  const noContent = () => new Response(null, { status: 204 })
  const respond = (name: string) =>
    direct ? Response.json({ stream: name }, { headers: { "Content-Type": directType } }) : responseOf(mainstem, name)

  async function lastAnswer(chatId: string) {
    const page = await mainstem.page<string>(listOf(chatId), { limit: 1 }).catch(ignore(NotFoundError))
    const id = page?.messages.at(-1)
    return id && answerOf(chatId, id)
  }

  async function stop(name: string | undefined) {
    if (name) await mainstem.stop(name, { type: "abort" } satisfies UIMessageChunk).catch(ignore(NotFoundError))
    return noContent()
  }

  // Each answer stops the one before it in the list, so only the last one runs, also after concurrent requests.
  async function replaceLast(chatId: string, id: string) {
    if ((await mainstem.append(listOf(chatId), id, { create: ttlOf(options) })) === 0) return
    // After a lost response, the number of the ID is unknown.
    let before: string | undefined
    let isFound = false
    do {
      const page = await mainstem.page<string>(listOf(chatId), { before, limit: 8 })
      for (const other of page.messages.reverse()) {
        if (isFound) return stop(answerOf(chatId, other))
        isFound = other === id
      }
      before = page.before
    } while (before)
  }

  async function start(chatId: string, generate: Generate) {
    const id = crypto.randomUUID()
    const will: UIMessageChunk = { type: "error", errorText: incompleteText }
    const writer = await mainstem.writer<UIMessageChunk>(answerOf(chatId, id), {
      ...ttlOf(options),
      leaseSeconds,
      will,
    })
    try {
      await replaceLast(chatId, id)
      const answer = await generate(writer.signal)
      inBackground(writer.pipe("toUIMessageStream" in answer ? answer.toUIMessageStream() : answer), options)
    } catch (error) {
      inBackground(writer.fail(), options)
      throw error
    }
    return writer.name
  }

  return {
    start,
    lastAnswer,
    stop: async (chatId) => stop(await lastAnswer(chatId)),
    answer: async (chatId, generate) => respond(await start(chatId, generate)),
    async resume(chatId, { ended } = {}) {
      const name = await lastAnswer(chatId)
      const info = name ? await mainstem.info(name) : undefined
      return name && info && (ended || !info.closed) ? respond(name) : noContent()
    },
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
    return responseOf(reader, ((await response.json()) as { stream: string }).stream)
  }
}

function responseOf(reader: Reader, name: string): Response {
  return createUIMessageStreamResponse({
    stream: readableOf((signal) => reader.messages<UIMessageChunk>(name, { signal })),
  })
}
