import { convertToModelMessages, type UIMessage, type UIMessageChunk, type UserModelMessage } from "ai"
import { InvalidRequestError, UnavailableError, WrongUrlError } from "../../errors.ts"
import type { Mainstem } from "../../mainstem.ts"
import { isTooLong } from "../../names.ts"
import { noop, sleep, within } from "../../streams.ts"
import { beatMs, patienceMs, silenceMs } from "../../times.ts"
import { type Puller, pullerOf, type Source, type Writer } from "../../writer.ts"
import { Delivery } from "../delivery.ts"
import { orderMs } from "../recording.ts"
import { inBackground, report, throwToHandler, ttlOf } from "../shared.ts"
import type { Chat, Overlap } from "./chat.ts"
import { abortChunk, Events, will } from "./events.ts"
import { denyEarlierApprovals, omitEmptySteps, settleEarlierTools } from "./messages.ts"
import { type ChatRequest, hasApproval, isQuestion } from "./placement.ts"
import { staleText } from "./responses.ts"
import { messagesOf } from "./tree.ts"
import { type Entrance, Turn } from "./turn.ts"

/** The result of `streamText`, or the chunks of a UI message. */
export type Answer = { toUIMessageStream: () => Source<UIMessageChunk> } | Source<UIMessageChunk>

/** The result of `experimental_createSteering` of the AI SDK. */
export interface Steering {
  steer: (message: UserModelMessage, options: { id: string }) => unknown
}

/** The answer for which `generate` is called. */
export interface RunningAnswer {
  /** Its ID, for `stop`. */
  id: string
  /** Passes the questions with `overlap: "steer"` from all servers to this object, and returns it. */
  steer: <S extends Steering>(steering: S) => S
}

type Generate = (signal: AbortSignal, messages: UIMessage[], answer: RunningAnswer) => Answer | Promise<Answer>

// A stream without its own TTL can have one from a rule. The renewal assumes this one.
const ruleTtlSeconds = 30

// The runs of each client by the folder of their chat. A client with another token cannot stop them without the nodes.
const localRuns = new WeakMap<Mainstem, Map<string, Run[]>>()

/** Returns the runs of a chat that this client has started, and whose end is not yet stored. */
export function runsOf({ mainstem, folder }: Chat): Run[] {
  return localRuns.get(mainstem)?.get(folder) ?? []
}

/** Waits until the log shows the runs of this client, but not for long. */
export async function settleRuns(chat: Chat): Promise<void> {
  await within(patienceMs, Promise.all(runsOf(chat).map((run) => run.settled())))
}

/** One request, from its arrival to the end of its answer. */
export class Run {
  readonly id: string
  readonly name: string
  readonly delivery: Delivery<UIMessageChunk>
  /** What the log has made of the request. */
  entrance: Entrance | undefined
  /** The model has been called, and has not yet returned a chunk. */
  isStarting = false
  /** Stops the model. In Cloudflare Workers, another request can resolve a promise of this one, but cannot abort. */
  stop!: () => void
  readonly #chat: Chat
  readonly #request: ChatRequest
  readonly #turn: Turn
  readonly #events = new Events()
  readonly #ended = new AbortController()
  readonly #storedOnly: boolean
  // The model starts only when the log has the request.
  readonly #needsLog: boolean
  readonly #accepted: Promise<unknown>
  #accept!: () => void
  #stored: Promise<void> | undefined

  constructor(chat: Chat, request: ChatRequest, { overlap, storedOnly }: { overlap: Overlap; storedOnly: boolean }) {
    const { history, context, onError } = chat.options
    const earlier = runsOf(chat)
    const mayWait = overlap !== "replace" && isQuestion(request)
    this.#chat = chat
    this.#request = request
    this.#turn = new Turn(chat, request, overlap)
    this.id = this.#turn.id
    this.name = chat.runs.nameOf(this.id)
    // The model starts before the nodes could refuse the name.
    if (isTooLong(this.name)) {
      throwToHandler(new InvalidRequestError("The name is too long.", { status: 414, reason: "NAME_TOO_LONG" }))
    }
    this.#storedOnly = storedOnly
    this.#needsLog = !!history && (mayWait || context === "store" || hasApproval(request))
    // Only the log can refuse a request, and it refuses no question.
    if (!history || (isQuestion(request) && !mayWait)) for (const run of earlier) if (run.isRunning) run.stop()
    const waits = new Promise<void>((resolve) => (this.#accept = resolve))
    this.delivery = new Delivery<UIMessageChunk>(chat.mainstem, {
      name: this.name,
      key: this.name,
      firstIndex: 0,
      open: () => this.#open(earlier),
      stopMessage: abortChunk,
      isInterruption: ({ type }) => type === "abort" || type === "error",
      onMessage: history ? (json) => this.#events.add(JSON.parse(json) as UIMessageChunk) : undefined,
      onEnd: (closed) => void (this.#stored = this.#store(closed)),
      storedOnly,
      onError,
    })
    this.#accepted = Promise.race([waits, this.delivery.recording.opened])
    this.#accepted.catch(noop)
    void new Promise<void>((resolve) => (this.stop = resolve)).then(() => this.delivery.recording.stop())
    this.#setLocalRuns([...earlier, this])
  }

  get isWaiting(): boolean {
    return this.entrance === "waiting"
  }

  get isRunning(): boolean {
    return !this.isWaiting && !this.#stored
  }

  /** Waits until the log shows that the run has begun, or that it has ended if it is about to. */
  async settled(): Promise<void> {
    await this.#accepted.catch(noop)
    const { recording } = this.delivery
    // A model that is starting can read the history itself, and a failure of the store does not end a model.
    if (this.isWaiting || this.isStarting || !(this.#stored || recording.signal.aborted)) return
    if (!this.#stored) await new Promise((resolve) => this.#ended.signal.addEventListener("abort", resolve))
    await this.#stored
  }

  /** Starts the model, and leaves the rest to the background. With `storedOnly`, it waits until the stream exists. */
  async start(generate: Generate): Promise<void> {
    const { options } = this.#chat
    const watching = this.#watch(this.#ended.signal)
    const finish = (work: Promise<void>) =>
      inBackground(
        work.finally(() => Promise.all([this.#stored, watching])),
        options,
      )
    let source: Puller<UIMessageChunk>
    try {
      if (this.#needsLog) await this.#accepted.catch(throwToHandler)
      source = this.isWaiting ? lazily(this.#generateLater(generate)) : await this.#generate(generate)
    } catch (error) {
      const ended = this.delivery.end(will, { failed: true })
      finish(ended)
      await within(beatMs, ended)
      throw error
    }
    finish(this.#pipe(source))
    if (this.#storedOnly) await this.#accepted.catch(throwToHandler)
  }

  async #generateLater(generate: Generate): Promise<Puller<UIMessageChunk>> {
    await this.delivery.recording.opened.catch(throwToHandler)
    // The response has begun, and the page reads only the stream of the run.
    if (this.entrance === "stale" && this.#storedOnly) return only({ type: "error", errorText: staleText })
    return this.#generate(generate)
  }

  async #generate(generate: Generate): Promise<Puller<UIMessageChunk>> {
    const { signal } = this.delivery.recording
    if (this.#needsLog && (this.entrance !== "running" || signal.aborted)) return nothing
    const steer = <S extends Steering>(steering: S) => {
      this.#steer(steering).catch((error: unknown) => report(error, this.#chat.options))
      return steering
    }
    this.isStarting = true
    const context = this.#turn.context ?? settleEarlierTools(this.#request.messages)
    const messages = omitEmptySteps(denyEarlierApprovals(context))
    const answer = await generate(signal, messages, { id: this.id, steer })
    const source = pullerOf("toUIMessageStream" in answer ? answer.toUIMessageStream() : answer)
    return this.#chat.options.history ? withStart(source) : source
  }

  async #pipe(source: Puller<UIMessageChunk>): Promise<void> {
    let messageId = this.#turn.continues
    const convert = (chunk: UIMessageChunk) => {
      this.isStarting = false
      // The answer keeps its first ID. With a second one, the page would show its beginning twice.
      if (this.#chat.options.history && chunk.type === "start") {
        return { ...chunk, messageId: (messageId ??= chunk.messageId ?? this.id) }
      }
      return { ...chunk } // A source can reuse its object while the chunk waits for the user.
    }
    // The AI SDK sends the chunk abort only after onAbort has returned, which can write to a database.
    await this.delivery.pipe(source, { will, patienceMs, convert, isAbort: ({ type }) => type === "abort" })
  }

  async #open(earlier: Run[]): Promise<Writer> {
    const { mainstem, options } = this.#chat
    const creating = mainstem.writer(this.name, { ...ttlOf(options), leaseSeconds: options.leaseSeconds, will })
    creating.catch(noop)
    try {
      // Each request takes CPU time, which the first token should not wait for.
      if (!this.#needsLog) await sleep(0)
      // The requests of one client enter the log in their order, also after an outage.
      await within(orderMs, Promise.allSettled(earlier.map((run) => run.#accepted)))
      await within(patienceMs, Promise.all(earlier.map((run) => run.settled())))
      await this.#enter(creating)
      return await creating
    } catch (error) {
      await creating.then((writer) => void writer.fail().catch(noop), noop)
      throw error
    }
  }

  async #enter(creating: Promise<Writer>): Promise<void> {
    const [chat, turn] = [this.#chat, this.#turn]
    while ((this.entrance = await turn.enter(creating)) === "waiting") {
      this.#accept()
      await chat.waitForChange(turn.offset, beatMs) // No change of the log shows that a writer has died.
    }
    if (this.entrance === "running") {
      // An erase of the user that has followed the creation of the stream has taken it.
      const [signal, info] = await Promise.all([turn.findSignal(), chat.mainstem.info(this.name)])
      if (signal === "stop") this.delivery.recording.stop()
      if (signal !== "delete" && info) return
      this.entrance = "deleted"
      await turn.undo()
    }
    // A model that has not started needs no stop.
    if (!this.#needsLog || this.entrance === "deleted" || this.entrance === "overtaken") this.delivery.recording.stop()
    if (this.entrance === "deleted") await chat.mainstem.delete(this.name)
  }

  async #store(closed: Promise<void>): Promise<void> {
    const { recording } = this.delivery
    this.isStarting = false
    this.#ended.abort()
    try {
      await closed
      if (!this.#chat.options.history) return
      // The will is also the last event of a source that has thrown.
      const outcome = this.#events.outcome === "lost" ? "failed" : this.#events.outcome
      const hasFewer = this.#storedOnly && recording.signal.aborted
      const wasCutOff = !this.entrance && !this.#needsLog && !this.#storedOnly && isOutage(recording.failure)
      if (this.entrance === "running") await this.#turn.end(hasFewer ? undefined : this.#events, outcome)
      else if (wasCutOff || this.entrance === "overtaken")
        await persist(() => this.#turn.catchUp(this.#events, outcome))
    } catch (error) {
      report(error, this.#chat.options)
    } finally {
      this.#setLocalRuns(runsOf(this.#chat).filter((run) => run !== this))
    }
  }

  // The events of the answer show which questions it has taken. The others keep waiting, so none is lost or doubled.
  async #steer(steering: Steering): Promise<void> {
    const { signal } = this.#ended
    const passed = new Set<string>()
    await this.delivery.recording.opened.catch(noop)
    while (this.entrance === "running" && !signal.aborted) {
      const offset = await this.#chat.read(async (log) => {
        for (const { id, entry, asks } of log.state.run?.id === this.id ? (log.state.waiting ?? []) : []) {
          if (asks !== "steer" || passed.has(id)) continue
          const [message] = await convertToModelMessages(await messagesOf(log, [{ entry }]))
          passed.add(id)
          if (message?.role === "user") steering.steer(message, { id })
        }
        return log.offset
      })
      await this.#chat.waitForChange(offset, orderMs, signal)
    }
  }

  // Renews the streams of the chat, which a long answer would outlast. After a failure, a stop cannot close the stream
  // of the answer, so it also looks for stops, deletions and later runs.
  async #watch(signal: AbortSignal): Promise<void> {
    const { recording } = this.delivery
    const { mainstem, logName, options, ttlSeconds } = this.#chat
    const shortest = Math.min(ttlOf(options).ttlSeconds ?? ruleTtlSeconds, ttlSeconds ?? ruleTtlSeconds, 3600)
    const renewMs = (shortest * 1000) / 4
    for (let renewedAt = Date.now(); ;) {
      await sleep(Math.min(beatMs, renewMs), signal)
      if (signal.aborted) return
      if (recording.failure && (await this.#findsStop(signal).catch(noop))) recording.stop()
      if (Date.now() - renewedAt < renewMs) continue
      renewedAt = Date.now()
      await Promise.allSettled([logName, this.name].map((name) => mainstem.info(name, { signal })))
    }
  }

  async #findsStop(signal: AbortSignal): Promise<boolean> {
    if (await this.#turn.findSignal(signal)) return true
    if (this.entrance !== "running") return false
    return !(await this.#chat.mainstem.info(this.name, { signal })) || (await this.#chat.lastRunId()) !== this.id
  }

  #setLocalRuns(runs: Run[]): void {
    const { mainstem, folder } = this.#chat
    const folders = localRuns.get(mainstem) ?? new Map<string, Run[]>()
    if (runs.length) localRuns.set(mainstem, folders.set(folder, runs))
    else folders.delete(folder)
  }
}

const nothing: Puller<UIMessageChunk> = { next: () => Promise.resolve({ done: true }), cancel: () => Promise.resolve() }

function only(value: UIMessageChunk): Puller<UIMessageChunk> {
  const results = [{ value }]
  return { ...nothing, next: () => Promise.resolve(results.pop() ?? { done: true }) }
}

function lazily(source: Promise<Puller<UIMessageChunk>>): Puller<UIMessageChunk> {
  return { next: async () => (await source).next(), cancel: async (reason) => (await source).cancel(reason) }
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

function isOutage(error: unknown): boolean {
  return (error instanceof UnavailableError && error.status !== 507) || error instanceof WrongUrlError
}

// A new client gives up sooner than a node can restart.
async function persist(work: () => Promise<void>): Promise<void> {
  for (const end = performance.now() + 2 * silenceMs; performance.now() < end;) {
    try {
      return await work()
    } catch (error) {
      if (!(error instanceof WrongUrlError)) throw error
      await sleep(beatMs)
    }
  }
  return work()
}
