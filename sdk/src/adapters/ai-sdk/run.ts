import type { UIMessageChunk } from "ai"
import { ConflictError, ignore } from "../../errors.ts"
import type { Mainstem } from "../../mainstem.ts"
import { noop, sleep, within } from "../../streams.ts"
import { type Puller, pullerOf, type Source, type Writer } from "../../writer.ts"
import { Delivery, endMs } from "../delivery.ts"
import { settleHere } from "../recording.ts"
import {
  type AnswerOptions,
  type BackgroundOptions,
  type DeliveryOptions,
  inBackground,
  incompleteText,
  report,
  ttlOf,
} from "../shared.ts"
import { abortChunk, type Answers, newAnswerId } from "./answers.ts"
import { type ChatRequest, History, MessageBuilder } from "./history.ts"

export interface ChatsOptions extends AnswerOptions, BackgroundOptions, DeliveryOptions {
  /** Responds only with the name of the stream. The page reads it from the nodes, with `directFetch`. */
  direct?: boolean
  /** Stores the questions and the finished answers. Without its own `ttlSeconds`, the history has no TTL. */
  history?: boolean | { ttlSeconds?: number }
  /** A response sends a comment after this time without a chunk, so that proxies keep it open. Default: 15. */
  keepAliveSeconds?: number
}

/** The result of `streamText`, or the chunks of a UI message. */
export type Answer = { toUIMessageStream: () => Source<UIMessageChunk> } | Source<UIMessageChunk>

const will: UIMessageChunk = { type: "error", errorText: incompleteText }
// The AI SDK sends the chunk abort only after onAbort has returned, which can write to a database.
const patienceMs = 5000

/** One answer, from its question to its entry in the history. */
export class Run {
  readonly name: string
  readonly delivery: Delivery<UIMessageChunk>
  readonly #id = newAnswerId()
  readonly #mainstem: Mainstem
  readonly #answers: Answers
  readonly #request: ChatRequest
  readonly #options: ChatsOptions
  readonly #history: History | undefined
  #hasTurn = false

  constructor(mainstem: Mainstem, answers: Answers, request: ChatRequest, options: ChatsOptions) {
    this.name = answers.nameOf(this.#id)
    this.#mainstem = mainstem
    this.#answers = answers
    this.#request = request
    this.#options = options
    this.#history = options.history ? new History(mainstem, answers) : undefined
    this.delivery = new Delivery(mainstem, {
      name: this.name,
      key: answers.list,
      firstIndex: 0,
      open: () => this.#open(),
      stopMessage: abortChunk,
      isInterruption: ({ type }) => type === "abort" || type === "error",
      storedOnly: options.storedOnly,
      onError: options.onError,
    })
  }

  /** Starts the model, and leaves the rest to the background. With `storedOnly`, it waits until the stream exists. */
  async start(generate: (signal: AbortSignal) => Answer | Promise<Answer>): Promise<void> {
    const { recording } = this.delivery
    const end = new AbortController()
    const watching = this.#watch(end.signal)
    const finish = (work: Promise<void>) => work.finally(() => end.abort()).finally(() => watching)
    let source: Puller<UIMessageChunk>
    try {
      const answer = await generate(recording.signal)
      source = pullerOf("toUIMessageStream" in answer ? answer.toUIMessageStream() : answer)
    } catch (error) {
      const ended = finish(this.delivery.end(will))
      inBackground(ended, this.#options)
      await within(endMs, ended)
      throw error
    }
    inBackground(finish(this.#pipe(source)), this.#options)
    if (this.#options.storedOnly) await recording.opened
  }

  async #open(): Promise<Writer> {
    const [answers, history, id] = [this.#answers, this.#history, this.#id]
    const { leaseSeconds, history: historyOptions } = this.#options
    const ttl = ttlOf(this.#options)
    // The list gets the answers of this process in the order of their questions.
    const previous = settleHere(this.#mainstem, answers.list)
    const creating = this.#mainstem.writer(this.name, { ...ttl, leaseSeconds, will })
    const historyTtl = typeof historyOptions === "object" ? historyOptions : {}
    try {
      const [writer] = await Promise.all([
        creating,
        previous,
        answers.createList(ttl),
        history && this.#mainstem.create(history.name, historyTtl).catch(ignore(ConflictError)),
      ])
      const isFirst = await answers.add(id, ttl)
      const [wasStopped] = await Promise.all([
        answers.wasStopped(id),
        isFirst || answers.stopBefore(id),
        this.#addTurn(),
      ])
      if (wasStopped) this.delivery.recording.stop()
      return writer
    } catch (error) {
      await creating.then((writer) => void writer.fail().catch(noop), noop)
      throw error
    }
  }

  // A question that the nodes reject, for example because of its size, does not prevent the resuming.
  async #addTurn(): Promise<void> {
    try {
      await this.#history?.addTurn(this.#id, this.#request)
      this.#hasTurn = true
    } catch (error) {
      report(error, this.#options)
    }
  }

  async #pipe(source: Puller<UIMessageChunk>): Promise<void> {
    const { recording } = this.delivery
    const builder = this.#history && new MessageBuilder(this.#id, this.#request.messages.at(-1)!)
    const convert = (chunk: UIMessageChunk) => {
      // The page and the history must give the answer the same ID.
      if (builder && chunk.type === "start") chunk = { ...chunk, messageId: chunk.messageId ?? builder.id }
      builder?.add(chunk)
      return chunk
    }
    let isComplete = false
    try {
      await this.delivery.pipe(source, { will, patienceMs, convert, isAbort: ({ type }) => type === "abort" })
      isComplete = !recording.signal.aborted
    } finally {
      const message = await builder?.end(!isComplete)
      if (message && this.#hasTurn) await this.#history?.addReply(this.#id, message)
    }
  }

  // Renews the streams of the chat, which a long answer would outlast. After a failure, a stop cannot close the stream
  // of the answer, so it also looks for stops.
  async #watch(signal: AbortSignal): Promise<void> {
    const { recording } = this.delivery
    const { ttlSeconds, history } = this.#options
    const ttls = [ttlSeconds === null ? 30 : ttlSeconds, typeof history === "object" ? history.ttlSeconds : undefined]
    const renewMs = (Math.min(...ttls.map((ttl) => ttl ?? 3600)) * 1000) / 4
    const renew = (name: string | undefined) => name && this.#mainstem.info(name, { signal }).catch(noop)
    for (let renewedAt = Date.now(); ;) {
      await sleep(Math.min(1000, renewMs), signal)
      if (signal.aborted) return
      if (recording.failure && (await this.#answers.wasStopped(this.#id, signal).catch(noop))) recording.stop()
      if (Date.now() - renewedAt < renewMs) continue
      renewedAt = Date.now()
      await Promise.all([this.#answers.list, this.name, this.#history?.name].map(async (name) => renew(name)))
    }
  }
}
