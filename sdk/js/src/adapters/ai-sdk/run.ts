import type { UIMessageChunk } from "ai"
import { ConflictError, ignore } from "../../errors.ts"
import type { Mainstem } from "../../mainstem.ts"
import { noop, sleep, within } from "../../streams.ts"
import { type Puller, pullerOf, type Source, type Writer } from "../../writer.ts"
import { Delivery, endMs } from "../delivery.ts"
import { replaceHere } from "../recording.ts"
import {
  type AnswerOptions,
  type BackgroundOptions,
  type DeliveryOptions,
  inBackground,
  incompleteText,
  report,
  throwToHandler,
  ttlOf,
} from "../shared.ts"
import { abortChunk, type Answers, newAnswerId, startOf } from "./answers.ts"
import { type ChatRequest, History, MessageBuilder } from "./history.ts"

export interface ChatsOptions extends AnswerOptions, BackgroundOptions, DeliveryOptions {
  /** Responds only with the name of the stream. The page reads it from the nodes, with `directFetch`. */
  direct?: boolean
  /** Stores the questions and the finished answers. Without its own `ttlSeconds`, the history has no TTL. */
  history?: boolean | { ttlSeconds?: number }
  /** A response sends a comment after this time without a chunk, so that proxies keep it open. Default: 15; 0: none. */
  keepAliveSeconds?: number
}

/** The result of `streamText`, or the chunks of a UI message. */
export type Answer = { toUIMessageStream: () => Source<UIMessageChunk> } | Source<UIMessageChunk>

const will: UIMessageChunk = { type: "error", errorText: incompleteText }
// The AI SDK sends the chunk abort only after onAbort has returned, which can write to a database.
const patienceMs = 5000
// A stream without its own TTL can have one from a rule. The renewal assumes this one.
const ruleTtlSeconds = 30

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
  #hasStream = false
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
    if (this.#options.storedOnly) await recording.opened.catch(throwToHandler)
  }

  async #open(): Promise<Writer> {
    const [answers, history] = [this.#answers, this.#history]
    const { leaseSeconds, history: historyOptions } = this.#options
    const ttl = ttlOf(this.#options)
    // The answers of this process begin one after the other, because the previous one can still delete the folder.
    await replaceHere(this.#mainstem, answers.list)
    const creating = this.#mainstem.writer(this.name, { ...ttl, leaseSeconds, will })
    const historyTtl = typeof historyOptions === "object" ? historyOptions : {}
    try {
      const [writer] = await Promise.all([
        creating,
        answers.createList(ttl),
        history && this.#mainstem.create(history.name, historyTtl).catch(ignore(ConflictError)),
      ])
      await this.#list()
      this.#hasStream = true
      return writer
    } catch (error) {
      await creating.then((writer) => void writer.fail().catch(noop), noop)
      throw error
    }
  }

  // Each answer stops the one before it in the list, so only the last one runs, also after concurrent requests.
  async #list(): Promise<void> {
    const [answers, id, ttl] = [this.#answers, this.#id, ttlOf(this.#options)]
    const { recording } = this.delivery
    const place = await answers.add(id, ttl)
    const [wasStopped, wasDeleted, previous] = await Promise.all([
      answers.wasStopped(id),
      answers.wasDeleted(id),
      place === "last" ? answers.before(id) : undefined,
    ])
    if (wasStopped || wasDeleted || place === "late") recording.stop()
    // This answer has created streams after the deletion. If it is not alone, a later question needs the others.
    if (wasDeleted && !previous && (await answers.lastId()) === id) await this.#mainstem.deletePrefix(answers.folder)
    if (wasDeleted) await this.#mainstem.delete(this.name)
    const loser = place === "late" ? id : previous
    await Promise.all([loser && answers.close(loser), wasDeleted || this.#addTurn(place === "late")])
  }

  // A question that the nodes reject, for example because of its size, does not prevent the resuming.
  async #addTurn(isLate: boolean): Promise<void> {
    try {
      await this.#history?.addTurn(this.#id, this.#request, isLate)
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
      return { ...chunk } // A source can reuse its object while the chunk waits for the user.
    }
    if (builder) source = withStart(source)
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
  // of the answer, so it also looks for stops, deletions and later questions.
  async #watch(signal: AbortSignal): Promise<void> {
    const { recording } = this.delivery
    const { ttlSeconds, history } = this.#options
    const answerTtl = ttlSeconds === null ? ruleTtlSeconds : (ttlSeconds ?? Infinity)
    const historyTtl = history ? ((history === true ? undefined : history.ttlSeconds) ?? ruleTtlSeconds) : Infinity
    const renewMs = (Math.min(answerTtl, historyTtl, 3600) * 1000) / 4
    const renew = (name: string | undefined) => name && this.#mainstem.info(name, { signal }).catch(noop)
    for (let renewedAt = Date.now(); ;) {
      await sleep(Math.min(1000, renewMs), signal)
      if (signal.aborted) return
      if (recording.failure && (await this.#findsStop(signal).catch(noop))) recording.stop()
      if (Date.now() - renewedAt < renewMs) continue
      renewedAt = Date.now()
      await Promise.all([this.#answers.list, this.name, this.#history?.name].map(async (name) => renew(name)))
    }
  }

  async #findsStop(signal: AbortSignal): Promise<boolean> {
    const [answers, id] = [this.#answers, this.#id]
    if ((await answers.wasStopped(id, signal)) || (await answers.wasDeleted(id, signal))) return true
    if (!this.#hasStream) return false
    if (!(await this.#mainstem.info(this.name, { signal }))) return true
    return startOf((await answers.lastId(signal)) ?? "") > startOf(id)
  }
}

// Without the chunk start, the page would choose its own ID for the answer.
function withStart({ next, cancel }: Puller<UIMessageChunk>): Puller<UIMessageChunk> {
  let pull = async (): ReturnType<typeof next> => {
    const first = await next()
    pull = next
    if (first.done || first.value.type === "start") return first
    pull = () => ((pull = next), Promise.resolve(first))
    return { value: { type: "start" } }
  }
  return { next: () => pull(), cancel }
}
