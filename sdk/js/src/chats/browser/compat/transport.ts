// Shows a follower in a tab with `useChat`. There, `useChat` owns the messages, builds its own answers and runs the
// tools. The follower writes the messages only while no request of the tab is changing them.
//
// Programs for 0.2.0 and earlier need `SharedChatTransport`, because they have no hook. Only the entry point imports
// this file, which gets corrections, but no features.
import {
  type ChatTransport,
  DefaultChatTransport,
  type HttpChatTransportInitOptions,
  type UIMessage,
  type UIMessageChunk,
} from "ai"
import { InvalidRequestError } from "../../../errors.ts"
import { readableOf, valuesOf } from "../../../streams.ts"
import { times } from "../../../times.ts"
import { answerHeader } from "../../format/request.ts"
import { toolsOf } from "../../format/results.ts"
import { restartChunk, Rewinder } from "../../format/rewinder.ts"
import {
  checked,
  recordsOfRun,
  repeat,
  type Send,
  statusText,
  textOfRefusal,
  withQuery,
  withSilenceLimit,
} from "../backend.ts"
import { type FollowOptions, Mirror, type OwnRequest, type SharedState } from "./mirror.ts"

export type { FollowOptions, SharedState }

type SentRequest<M extends UIMessage> = Parameters<ChatTransport<M>["sendMessages"]>[0]

/**
 * A transport for `useChat` that continues a broken response. It takes the options of
 * `DefaultChatTransport`. For example, if your server has `context: "store"`, the browser needs to send
 * only its last message:
 *
 * ```ts
 * import { SharedChatTransport } from "@mainstem/sdk/ai-sdk"
 *
 * const transport = new SharedChatTransport({
 *   prepareSendMessagesRequest: ({ id, messages, trigger, messageId }) =>
 *     ({ body: { id, messages: messages.slice(-1), trigger, messageId } }),
 * })
 * ```
 */
export class SharedChatTransport<M extends UIMessage = UIMessage> implements ChatTransport<M> {
  readonly #options: HttpChatTransportInitOptions<M>
  readonly #own = new Set<OwnRequest>()
  #count = 0
  #mirror: Mirror<M> | undefined

  /** The options are those of `DefaultChatTransport`. */
  constructor(options: HttpChatTransportInitOptions<M> = {}) {
    this.#options = options
  }

  /**
   * Keeps the messages of `useChat` equal to the stored chat, until you call the function that it returns.
   * It replaces all messages of the tab, so render a greeting outside of them.
   */
  follow(options: FollowOptions<M>): () => void {
    const earlier = this.#mirror
    const mirror = new Mirror(options, this.#routeOf(options.id), this.#own)
    this.#mirror = mirror
    // The application still shows the state of the other chat.
    if (earlier && earlier.id !== options.id) mirror.notify()
    return () => mirror.close()
  }

  /**
   * Stops the answer that the tab shows, on whichever server it runs. It cannot hit a later answer. Use it
   * for your stop button. The function `stop` of `useChat` only ends the request of this tab, and the model
   * goes on.
   */
  async stop(): Promise<void> {
    if (!this.#mirror) throw new InvalidRequestError("The transport has no chat. Call follow first.")
    await this.#mirror.stop()
  }

  /** Adds the 25 turns before the first message of the tab. */
  async loadOlder(): Promise<void> {
    await this.#mirror?.loadOlder()
  }

  /** Sends a request, and returns the chunks of its answer. */
  async sendMessages(request: SentRequest<M>): Promise<ReadableStream<UIMessageChunk>> {
    const { chatId, abortSignal: signal, trigger, messageId } = request
    const message = request.messages.at(-1)
    const isNew = trigger === "submit-message" && !messageId && message?.role === "user"
    const own: OwnRequest = { number: this.#count++, chatId, message, isNew, state: "asking", toolCallIds: new Set() }
    const { seen } = this.#mirrorOf(own) ?? {}
    this.#own.add(own)
    this.#mirrorOf(own)?.onRequest(own)
    signal?.addEventListener("abort", () => own.state !== "asking" && this.#moveTo(own, "left"))
    try {
      // The log takes an approval only once. Each other request could get a second answer, so the user decides on it.
      const hasApproval = toolsOf(message).some(({ state }) => state === "approval-responded")
      const end = hasApproval && this.#mirrorOf(own) ? Date.now() + times.outageMs : 0
      const chunks = await repeat(() => this.#ask(request, own, seen), { end, signal, onError: this.#reporterOf(own) })
      this.#moveTo(own, signal?.aborted ? "left" : "accepted")
      return readableOf((signal) => this.#receive(own, chunks, signal))
    } catch (error) {
      this.#moveTo(own, "failed")
      throw error
    }
  }

  /** Returns `null`. The option `resume` of `useChat` has no effect, because `follow` shows a running answer. */
  reconnectToStream(): Promise<null> {
    return Promise.resolve(null)
  }

  #ask(request: SentRequest<M>, own: OwnRequest, seen: string[] | undefined): Promise<ReadableStream<UIMessageChunk>> {
    const send: typeof fetch = async (url, init) => {
      // The application can build the body itself, so the field is added last.
      const text = init!.body as string
      const body = seen && text.startsWith("{") ? JSON.stringify({ seen, ...(JSON.parse(text) as object) }) : text
      const response = await (this.#options.fetch ?? fetch)(url, { ...init, body })
      own.answerId = response.headers.get(answerHeader) ?? undefined
      const limited = withSilenceLimit(response)
      // The body of a refusal becomes the message of an error.
      if (response.status < 400) return limited
      return new Response((await textOfRefusal(limited)) || statusText(response.status), response)
    }
    return new DefaultChatTransport({ ...this.#options, fetch: send }).sendMessages(request)
  }

  async *#receive(own: OwnRequest, chunks: ReadableStream<UIMessageChunk>, signal: AbortSignal) {
    signal.addEventListener("abort", () => this.#moveTo(own, "left"))
    const options = { signal, onError: this.#reporterOf(own) }
    const records = recordsOfRun(this.#routeOf(own.chatId).send, own.answerId, options, valuesOf(chunks, signal))
    const rewinder = new Rewinder(own.message?.role === "assistant")
    try {
      for await (const record of records) {
        const rewound = await rewinder.add(record)
        if (!rewound) return yield* this.#leave(own, records)
        for (const chunk of rewound) {
          if (chunk.type === "start") own.answerMessageId = chunk.messageId
          if (chunk.type === "text-start") own.hasText = true
          if (chunk.type === "tool-input-available") own.toolCallIds.add(chunk.toolCallId)
          if (own.state === "accepted" || chunk.type === "start") this.#moveTo(own, "streaming")
          yield chunk
        }
      }
      this.#moveTo(own, "received")
    } finally {
      this.#moveTo(own, "left")
    }
  }

  // `useChat` cannot follow an attempt, so the mirror shows the rest. `useChat` still waits for the end, because it
  // could otherwise send the half answer back.
  async *#leave(own: OwnRequest, records: AsyncIterable<UIMessageChunk>): AsyncGenerator<UIMessageChunk, void, void> {
    if (!this.#mirrorOf(own)) return yield restartChunk
    this.#moveTo(own, "left")
    for await (const record of records) if (record.type === "error") return yield record
  }

  #moveTo(own: OwnRequest, state: OwnRequest["state"]): void {
    if (!this.#own.has(own)) return
    own.state = state
    if (state === "received" || state === "left" || state === "failed") this.#own.delete(own)
    this.#mirrorOf(own)?.onRequest(own)
  }

  // A request can outlast the time in which the tab shows its chat.
  #mirrorOf({ chatId }: OwnRequest): Mirror<M> | undefined {
    return this.#mirror?.id === chatId ? this.#mirror : undefined
  }

  #reporterOf(own: OwnRequest): (error: Error | undefined) => void {
    return (error) => this.#mirrorOf(own)?.setError(error)
  }

  // `DefaultChatTransport` finds the URL, the headers and the credentials of each request in the options.
  #routeOf(chatId: string): { send: Send; url: string } {
    const send: Send = async (query, init) => {
      let response!: Response
      const capture: typeof fetch = async (url, defaults) => {
        route.url = url as string
        response = await (this.#options.fetch ?? fetch)(withQuery(route.url, query), { ...defaults, ...init })
        return new Response(null, { status: 204 })
      }
      await new DefaultChatTransport({ ...this.#options, fetch: capture }).reconnectToStream({ chatId })
      return response
    }
    const route = { send: checked(send), url: "" }
    return route
  }
}
