// One request, from its arrival to the end of its answer. It enters the log, then its model starts, and then the log
// gets its end. A stop aborts the signal of its recording, which the model has.
import type { UIMessageChunk } from "ai"
import { Delivery } from "../../adapters/delivery.ts"
import { settleAll } from "../../adapters/register.ts"
import { inBackground, isOutage, lacksRoom, report, throwToHandler, ttlOf } from "../../adapters/shared.ts"
import { ConflictError, InvalidRequestError, isBlocked } from "../../errors.ts"
import { isTooLong } from "../../names.ts"
import { noop, sleep, unlessAborted, within } from "../../streams.ts"
import { answerTimes, times } from "../../times.ts"
import type { CreateOptions, LeaseOptions, Puller, Writer } from "../../writer.ts"
import type { Outcome } from "../format/entries.ts"
import { defaults, type Overlap } from "../format/options.ts"
import { abortChunk, will } from "../format/records.ts"
import { errorTextOf, type Refusal } from "../format/refusals.ts"
import type { ChatRequest } from "../format/request.ts"
import { timeoutChunk, timeoutOf } from "../format/timeouts.ts"
import type { Chat } from "../store/chat.ts"
import { TakenError } from "../store/run-streams.ts"
import type { Attempt } from "./attempt-interface.ts"
import { LateResults } from "./late-results.ts"
import { addRun, type LocalRun, removeRun, runsOf } from "./local-runs.ts"
import { callModel, type Generate } from "./model-call.ts"
import { lazily, sourceOf } from "./sources.ts"
import { SteeringMessages } from "./steering.ts"
import { Turn } from "./turn.ts"

export interface RunOptions {
  overlap: Overlap
  storedOnly: boolean
  /** `start` returns before `generate` does, whose error then ends the answer and goes to `onError`. */
  respondsEarly: boolean
  /** Another server can continue the run. */
  attempt?: Attempt | undefined
  data?: unknown
}

export type RunState =
  /** The request is on its way into the log. No model runs. */
  | "entering"
  /** The log has the user message, or the approval waits. Another run goes first. */
  | "waiting"
  /** The log has the run, and the model runs. */
  | "running"
  /** The model has ended or was stopped, and the end is on its way into the log. */
  | "ending"
  /** Nothing remains to do. */
  | "ended"
  /** The log has refused the request, and no model has run. `refusal` has the reason. */
  | "refused"

// A stopped request still takes its place in the log, so "ending" cannot follow "entering" or "waiting". If the store
// fails in these states, the request ends without a model.
const successors: Record<RunState, RunState[]> = {
  entering: ["waiting", "running", "refused", "ended"],
  waiting: ["running", "refused", "ended"],
  running: ["ending"],
  ending: ["ended"],
  ended: [],
  refused: [],
}

export class Run implements LocalRun {
  readonly id: string
  readonly name: string
  readonly delivery: Delivery<UIMessageChunk>
  refusal: Refusal | undefined
  readonly #chat: Chat
  readonly #turn: Turn
  /** The creation of the stream. */
  #writer!: Promise<Writer>
  readonly #options: RunOptions
  #state: RunState = "entering"
  // Before its first chunk, the model has no outcome.
  #outcome: Outcome | undefined
  // When the model was started, or has returned its last chunk. A wait for the store is no silence of the model.
  #heardAt: number | undefined
  readonly #steps = { waits: deferred(), ended: deferred(), done: deferred() }
  readonly #late = new LateResults()
  // The stream of the run, or its entry in the log, was missing after its writer had failed.
  #isGone = false
  readonly #steering: SteeringMessages
  /** Ends the work that accompanies the model. */
  readonly #modelEnd = new AbortController()

  constructor(chat: Chat, request: ChatRequest, options: RunOptions) {
    const { storedOnly, attempt, overlap } = options
    const turn = new Turn(chat, request, overlap, attempt)
    const earlier = [...runsOf(chat)]
    this.#chat = chat
    this.#turn = turn
    this.id = this.#turn.id
    this.#steering = new SteeringMessages(chat, this.id, attempt?.taken?.kept.events)
    this.name = chat.runs.nameOf(this.id)
    if (isTooLong(this.name)) {
      throwToHandler(new InvalidRequestError("The name is too long.", { status: 414, reason: "NAME_TOO_LONG" }))
    }
    this.#options = options
    if (turn.replacesAtOnce) for (const run of earlier) if (run.isCurrent) run.stop()
    this.delivery = new Delivery<UIMessageChunk>(chat.mainstem, {
      name: this.name,
      firstIndex: attempt ? 1 : 0,
      flushesEffects: !!attempt,
      isUnattended: !!attempt?.taken,
      leavesAfter: attempt && ((error) => attempt.leaveAfter(error)),
      // A list that stayed here would keep each earlier run of a busy chat in memory, with its context.
      open: () => this.#open(earlier.splice(0)),
      stopMessage: abortChunk,
      labelsOfEnd: (last) => ({ outcome: outcomeAfter(this.#outcome, last) }),
      isInterruption: ({ type }) => type === "abort" || type === "error",
      onMessage: (json, chunk) => this.#note(chunk, json),
      onEnd: (closed) => void this.#end(closed),
      storedOnly,
      onError: (error) => this.#onError(error),
    })
    this.#outcome = attempt?.taken?.kept.isComplete
      ? attempt.taken.kept.events.reduce(outcomeAfter, "finished")
      : undefined
    this.delivery.recording.signal.addEventListener("abort", () => this.#moveTo("ending"))
    addRun(chat, this)
  }

  get request(): ChatRequest {
    return this.#turn.request
  }

  get attempt(): Attempt | undefined {
    return this.#options.attempt
  }

  get isCurrent(): boolean {
    return this.#state === "entering" || this.#state === "running"
  }

  get isRunning(): boolean {
    return this.#state === "running"
  }

  get isStarting(): boolean {
    return !this.#outcome
  }

  /** Stops the model without the store. After the deletion of the chat, the log gets no end. */
  stop({ isDeleted = false } = {}): void {
    if (isDeleted) this.refusal ??= "deleted"
    this.delivery.recording.stopSoon()
  }

  logged(): Promise<unknown> {
    return Promise.race([this.#steps.waits.promise, this.delivery.recording.opened])
  }

  /** Waits until the log shows that the run has begun, or that it has ended if it is about to. */
  async settled(): Promise<void> {
    await this.logged().catch(noop)
    // A model that is starting can read the history itself.
    if (this.#state === "ending" && !this.isStarting) await this.#steps.ended.promise
  }

  /** Waits for the log, starts the model, and leaves the rest to the background. */
  async start(generate: Generate): Promise<void> {
    const rest = [this.#watch(this.#modelEnd.signal), this.#steps.done.promise]
    const finish = (work: Promise<void>) => {
      const finished = work.finally(() => Promise.all(rest))
      inBackground(finished, this.#chat.options)
    }
    try {
      await this.logged().catch(throwToHandler)
      // A stop or a hand-over can have kept the request from the log. This then leads on to "ending".
      if (this.#state === "entering") this.#moveTo("running")
      const isLater = this.#state === "waiting" || this.#options.respondsEarly
      const starting = this.#state === "waiting" ? this.#generateLater(generate) : this.#generate(generate)
      const source = isLater ? undefined : await unlessStopped(starting, this.delivery.recording.signal)
      finish(this.#pipe(source ?? lazily(starting)))
    } catch (error) {
      const ended = this.delivery.end(will, { failed: true })
      finish(ended)
      await within(answerTimes.storeWaitMs, ended)
      throw error
    }
  }

  #note(chunk: UIMessageChunk, json: string): void {
    this.#outcome = outcomeAfter(this.#outcome, chunk)
    this.#heardAt = this.delivery.recording.activeMs
    this.#turn.note(json)
  }

  #onError(error: unknown): void {
    report(error, this.#chat.options)
    if (this.attempt && this.delivery.recording.failure && this.#state === "running") this.#fail(will)
  }

  #fail(last: UIMessageChunk): void {
    void this.delivery.end(last, { failed: true })
    this.delivery.recording.abort()
  }

  // The log, the model and a stop do not wait for each other, so a change can come too late. It then has no effect.
  #moveTo(state: RunState): boolean {
    if (!successors[this.#state].includes(state)) return false
    this.#state = state
    if (state === "waiting") this.#steps.waits.resolve()
    else if (!this.isCurrent) this.#modelEnd.abort()
    else if (this.delivery.recording.signal.aborted) this.#moveTo("ending")
    return true
  }

  #noteEntry(state: "waiting" | "running"): void {
    if (this.#moveTo(state)) this.attempt?.onEntered(state)
  }

  // Creates the stream, and enters the log. Without a writer, the answer is not stored.
  async #open(earlier: LocalRun[]): Promise<Writer | undefined> {
    const { attempt } = this
    this.#writer = this.#createStream()
    this.#writer.catch(noop)
    try {
      if (earlier.length) await this.#waitForEarlier(earlier)
      await this.#enter()
      return await this.#writer
    } catch (error) {
      if ((attempt?.taken || this.#state === "waiting") && attempt?.leaveAfter(error)) return this.#writer
      await this.#writer.then((writer) => this.#giveUp(writer), noop)
      if (isBlocked(error)) this.#refuse("blocked")
      else if (error instanceof TakenError) await this.#yieldTo(error.by)
      else if (error instanceof ConflictError && (await this.#hasEarlyStop())) this.delivery.recording.stop()
      else throw error
    }
  }

  #createStream(): Promise<Writer> {
    const { mainstem, options, runs } = this.#chat
    const { attempt, overlap } = this.#options
    const put = (settings: CreateOptions & LeaseOptions) =>
      this.#turn.isNamed ? runs.createOnce(this.id, settings) : mainstem.writer(this.name, settings)
    if (!attempt) return put({ ...ttlOf(options), leaseSeconds: options.leaseSeconds, will })
    // The constructor of the delivery is still running.
    const open = () => attempt.open({ chat: this.#chat, turn: this.#turn, overlap, delivery: this.delivery }, put)
    return Promise.resolve().then(open)
  }

  /** The requests of one client enter the log in their order, also after an outage. */
  async #waitForEarlier(earlier: LocalRun[]): Promise<void> {
    await this.#writer // The user waits, so the request must fail soon.
    await within(answerTimes.orderMs, Promise.allSettled(earlier.map((run) => run.logged())))
    await settleAll(earlier)
  }

  // For a run that the tab has named, `createOnce` finds such a stop.
  async #hasEarlyStop(): Promise<boolean> {
    return !this.#turn.isNamed && !!(await this.#chat.runs.findStop(this.id))
  }

  async #giveUp(writer: Writer): Promise<void> {
    const failed = writer.fail().catch(noop)
    if (!this.#turn.isNamed || this.#state !== "entering") return
    const freed = failed.then(() => this.#chat.runs.free(this.id))
    await within(times.patienceMs, freed)
  }

  async #yieldTo(first: "stop" | "request"): Promise<void> {
    if (first === "request") return this.#refuse("repeated")
    const refusal = await this.#turn.enterStopped()
    if (refusal) return this.#refuse(refusal)
    this.delivery.recording.stop()
    this.#noteEntry("running") // This leads on to "ending".
  }

  async #enter(): Promise<void> {
    const chat = this.#chat
    const turn = this.#turn
    const writer = this.#writer
    let entrance
    while ((entrance = await turn.enter(writer)) === "waiting") {
      this.#noteEntry("waiting")
      // No change of the log shows that a writer has died.
      await chat.waitForChange(turn.offset, times.beatMs, this.attempt?.left)
      if (this.attempt?.state === "left") return
    }
    // If the tab already has the ID, a stop or a deletion can have preceded the entry.
    const stop = entrance === "running" && this.#state !== "entering" && (await chat.runs.findStop(this.id))
    if (entrance === "deleted" || stop === "deleted" || this.refusal === "deleted") {
      this.#refuse("deleted")
      await turn.undo()
    } else if (entrance !== "running") this.#refuse(entrance)
    else if (stop) this.delivery.recording.stop()
    if (!this.refusal) this.#noteEntry("running")
  }

  #refuse(refusal: Refusal): void {
    this.refusal = refusal
    if (refusal === "deleted") this.stop()
    this.#moveTo("refused")
  }

  async #generateLater(generate: Generate): Promise<Puller<UIMessageChunk>> {
    await this.delivery.recording.opened.catch(throwToHandler)
    return this.#generate(generate)
  }

  async #generate(generate: Generate): Promise<Puller<UIMessageChunk>> {
    // With `storedOnly`, and after a repetition of its request, a tab reads only the stream of the run.
    const errorText = errorTextOf(this.refusal)
    if (errorText && (this.#options.storedOnly || this.#turn.isNamed || this.attempt))
      return sourceOf([{ type: "error", errorText }])
    if (!this.isCurrent) return sourceOf(this.#turn.earlierAnswer ?? [])
    const { attempt, data } = this.#options
    const { recording } = this.delivery
    return callModel(generate, {
      chat: this.#chat,
      turn: this.#turn,
      steering: this.#steering,
      late: this.#late,
      pass: { isLogged: () => recording.opened.catch(noop).then(() => this.isRunning), signal: this.#modelEnd.signal },
      recording,
      attempt,
      data,
      isCurrent: () => this.isCurrent,
      onCall: () => (this.#heardAt = recording.activeMs),
    })
  }

  async #pipe(source: Puller<UIMessageChunk>): Promise<void> {
    const convert = (chunk: UIMessageChunk) => {
      if (chunk.type === "start") return this.#turn.withMessageId(chunk)
      if (chunk.type === "steering-message") return this.#steering.withReferences(chunk)
      const timeout = timeoutOf(chunk)
      if (timeout && !this.delivery.recording.signal.aborted) {
        report(timeout, this.#chat.options)
        return timeoutChunk
      }
      return { ...chunk } // A source can reuse its object while the chunk waits for the user.
    }
    // The AI SDK sends the chunk abort only after onAbort has returned, which can write to a database.
    await this.delivery.pipe(source, {
      will,
      patienceMs: answerTimes.cancelMs,
      convert,
      isAbort: ({ type }) => type === "abort",
    })
  }

  async #end(closed: Promise<void>): Promise<void> {
    const { options, runs } = this.#chat
    const { recording } = this.delivery
    this.#moveTo("ending")
    let lacksEnd = false
    try {
      await closed
      if (this.attempt?.state === "left") return
      if (recording.isDeleted && this.#turn.hasCreatedLog && !this.refusal) {
        // The deletion of the chat has come between the creation of the stream and that of the log.
        this.refusal = "deleted"
        await this.#turn.undo()
      }
      if (this.#turn.isLogged && lacksRoom(recording.failure)) {
        // Without room for the will, the stream is still open. The next user message would close it as a stopped one.
        await runs.close(this.id, this.#outcome === "stopped" && !this.#options.storedOnly ? "stopped" : "failed")
      }
      if (!this.refusal) await this.#addEndWithResults(this.#outcome ?? "finished")
    } catch (error) {
      lacksEnd = isOutage(error)
      if (this.#turn.isLogged && lacksRoom(error)) await runs.keep(this.id, this.#chat.logName).catch(noop)
      const isReported = lacksRoom(error) && lacksRoom(recording.failure)
      if (!isReported && !isBlocked(error)) report(error, options)
    } finally {
      this.#moveTo("ended")
      removeRun(this.#chat, this)
      if (this.attempt) await this.attempt.end(lacksEnd)
      this.#steps.ended.resolve()
      this.#steps.done.resolve()
    }
  }

  // The log gets the end at once, and again when a tool that goes on has its result.
  async #addEndWithResults(outcome: Outcome): Promise<void> {
    const { events, isLogged } = this.#turn
    const late = this.#late.state
    events.late = late
    await this.#addEnd(outcome)
    if (!late.isRunning || !isLogged || !events.endOf(outcome).running) return
    this.#steps.ended.resolve()
    events.late = await this.#late.settle()
    await this.#addEnd(outcome, true)
  }

  /** `isLater`: the chat can have changed since this run has last seen it. */
  async #addEnd(outcome: Outcome, isLater = false): Promise<void> {
    const turn = this.#turn
    if (!turn.isLogged) return
    const { signal, failure } = this.delivery.recording
    const isGone = isLater || this.#isGone || this.delivery.recording.isGone
    // The user has only the events of the stream.
    if (this.#options.storedOnly && signal.aborted) await turn.endAsStored(failure ? undefined : outcome, isGone)
    else await turn.end(outcome, isGone)
  }

  // Renews the streams of the chat, which a long answer would outlast. A writer that has failed notices no stop, so
  // this loop then looks for one. It also ends a silent model.
  async #watch(signal: AbortSignal): Promise<void> {
    const { recording } = this.delivery
    const { mainstem, logName, options, ttlSeconds } = this.#chat
    const ruleTtlSeconds = answerTimes.ruleTtlMs / 1000
    const shortest = Math.min(ttlOf(options).ttlSeconds ?? ruleTtlSeconds, ttlSeconds ?? ruleTtlSeconds, 3600)
    const renewMs = (shortest * 1000) / 4
    for (let renewedAt = Date.now(); ;) {
      await sleep(Math.min(times.beatMs, renewMs), signal)
      if (signal.aborted) return
      this.#endIfSilent()
      if (recording.failure && (await this.#findsStop(signal).catch(noop))) recording.stop()
      if (Date.now() - renewedAt < renewMs) continue
      renewedAt = Date.now()
      await Promise.allSettled([logName, this.name].map((name) => mainstem.info(name, { signal })))
    }
  }

  #endIfSilent(): void {
    const { silenceSeconds = defaults.silenceSeconds } = this.#chat.options
    const now = this.delivery.recording.activeMs
    if (!silenceSeconds || now - (this.#heardAt ?? now) < silenceSeconds * 1000) return
    const text = `The model has sent nothing for ${silenceSeconds} seconds.`
    report(new Error(`${text} If one of its tools takes this long, raise silenceSeconds.`), this.#chat.options)
    this.#fail({ type: "error", errorText: `${text} Ask again.` })
  }

  async #findsStop(signal: AbortSignal): Promise<boolean> {
    const stop = await this.#chat.runs.findStop(this.id, signal)
    if (!this.#turn.isLogged) return stop === "stopped"
    if (stop === "stopped") return true
    this.#isGone = stop === "deleted" || (await this.#chat.lastRunId()) !== this.id
    return this.#isGone
  }
}

// A tab ignores what follows an error.
function outcomeAfter(outcome: Outcome | undefined, chunk: UIMessageChunk | undefined): Outcome {
  if (outcome === "failed" || chunk?.type === "error") return "failed"
  return chunk?.type === "abort" ? "stopped" : (outcome ?? "finished")
}

function deferred(): { promise: Promise<void>; resolve: () => void } {
  let resolve!: () => void
  return { promise: new Promise((settle) => (resolve = settle)), resolve }
}

// `generate` can search or connect before it returns. After a stop, it may throw or go on, and the answer is stopped.
function unlessStopped<T>(starting: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  return unlessAborted(starting, signal).catch((error: unknown) => {
    if (!signal.aborted) throw error
    return undefined
  })
}
