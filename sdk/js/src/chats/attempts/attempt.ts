// One attempt at a run, from the opening of its streams to its end. It can also leave the run to another attempt: at a
// hand-over, for a pause, after a failure of the store, or at once if it only reserves the run.
//
// If an append of an attempt fails, the attempt aborts its model. It builds the `end` for the log from its own events
// only if its own close has succeeded. Otherwise it derives the end from the stream.
import type { ToolSet, UIMessage, UIMessageChunk } from "ai"
import { lacksRoom, report, throwToHandler, ttlOf } from "../../adapters/shared.ts"
import {
  AuthenticationError,
  ignore,
  InvalidRequestError,
  NotFoundError,
  PermissionError,
  UnavailableError,
  WrongUrlError,
} from "../../errors.ts"
import { noop, sleep } from "../../streams.ts"
import { times } from "../../times.ts"
import type { Puller, Writer } from "../../writer.ts"
import { type Kept, lastEventsOf } from "../format/progress.ts"
import { type PauseRecord, will } from "../format/records.ts"
import type { Attempt, AttemptState, CreateWriter, ModelCall, RunParts } from "../run/attempt-interface.ts"
import type { Prepared, PrepareOptions } from "../run/prepare.ts"
import { sourceOf } from "../run/sources.ts"
import type { Taken } from "../run/turn.ts"
import { HiddenNotes } from "./hidden-notes.ts"
import { type Lease, leaseSecondsMax } from "./leases.ts"
import { ModelRetry } from "./model-retry.ts"
import { prepare } from "./prepare.ts"
import type { Seat } from "./seats.ts"
import type { Settings } from "./settings.ts"
import { Steps } from "./steps.ts"
import { createStreams, isFenced, readStored } from "./stored-run.ts"

/** What a takeover gives an attempt. */
export interface Held extends Taken {
  writer: Writer
  lease: Lease
}

/** A request brings `data`, and a takeover `taken`. Without a seat, the attempt only reserves the run. */
export type Origin = { seat: Seat | undefined } & ({ data: unknown; taken?: undefined } | { taken: Held })

// A run fails if its provider asks for a longer pause.
const askedSecondsMax = 3600
const nothingKept: Kept = { events: [], interrupted: [], unstarted: [], notes: new Map(), isComplete: false }

export class LeasedAttempt implements Attempt {
  state: AttemptState = "entering"
  readonly number: number
  readonly data: unknown
  readonly taken: Held | undefined
  readonly #left = new AbortController()
  readonly #settings: Settings
  readonly #seat: Seat | undefined
  readonly #onEnd: () => void
  readonly #startedAt = performance.now()
  // These exist from `open` on.
  #run!: RunParts
  #steps!: Steps
  #hidden: HiddenNotes | undefined
  #retry: ModelRetry | undefined
  #writer: Writer | undefined
  #lease: Promise<Lease | undefined> | undefined
  #handOver: { timer: ReturnType<typeof setTimeout>; isOverdue: boolean } | undefined
  #pauseSeconds: number | undefined
  // Why the attempt has left, unless it has done so on purpose.
  #error: unknown

  constructor(settings: Settings, origin: Origin, onEnd: () => void) {
    this.number = origin.taken?.lease.id.number ?? 1
    this.data = origin.taken ? origin.taken.job.data : origin.data
    this.taken = origin.taken
    this.#settings = settings
    this.#seat = origin.seat
    this.#onEnd = onEnd
  }

  get left(): AbortSignal {
    return this.#left.signal
  }

  get isFollowed(): boolean {
    return this.state === "left" && !this.#error && (!this.#seat || !!this.#pauseSeconds)
  }

  async open(run: RunParts, create: CreateWriter): Promise<Writer> {
    const { leases, deadline, modelRetrySeconds } = this.#settings
    this.#run = run
    const hidden = new HiddenNotes(run.chat, run.turn.id, this.taken?.kept.notes.values())
    this.#hidden = hidden
    this.#steps = new Steps(run.delivery, this.taken?.kept ?? nothingKept, {
      hide: (job) => hidden.hide(job),
      isLeaving: () => !!this.#handOver,
      leave: () => this.#leave(),
      confirmLease: async () => (await this.#lease)?.confirm(),
      onRest: () => this.#leaveIfDue(),
      onUnprepared: () => this.#failUnprepared(),
    })
    if (modelRetrySeconds) {
      this.#retry = new ModelRetry(this.#steps, {
        plan: (askedSeconds) => this.#planPause(askedSeconds),
        pause: (record, error) => this.#pause(record, error),
      })
    }
    const own = { data: this.data, deadline, reserved: !this.#seat || undefined }
    const hold = (lease: Promise<Lease | undefined>) => void (this.#lease = lease)
    if (this.taken) hold(Promise.resolve(this.taken.lease))
    this.#writer = this.taken?.writer ?? (await createStreams(leases, run, own, create, hold))
    const lease = await this.#lease
    lease?.onLoss((error) => run.delivery.recording.hasEnded || this.#leave(error))
    return this.#writer
  }

  onEntered(place: "waiting" | "running"): void {
    if (this.state === "entering") this.state = "entered"
    if (place === "waiting") this.#seat?.vacate()
    this.#leaveIfDue()
  }

  async answer(call: ModelCall): Promise<Puller<UIMessageChunk>> {
    const { signal } = this.#run.delivery.recording
    if (this.taken?.kept.isComplete) return this.#steps.follow(sourceOf(lastEventsOf(this.taken.kept)))
    await this.#seat?.occupy(signal)
    const messages = signal.aborted ? undefined : await call.load()
    if (messages)
      await this.#steps.begin(messages.at(-1)).catch((error: unknown) => signal.aborted || throwToHandler(error))
    if (!messages || signal.aborted) return sourceOf([])
    const starting = call.start(this.#retry?.note)
    const source = await (this.#retry?.follow(starting) ?? starting)
    return this.#steps.follow(source, source)
  }

  messagesAfter(messages: UIMessage[]): Promise<UIMessage[]> {
    return this.#steps.messagesAfter(messages, this.#run.turn)
  }

  prepare<T extends ToolSet>(plain: Prepared<T>, options: PrepareOptions<T>): Promise<Prepared<T>> {
    return prepare(this.#steps, this.#retry, plain, options, (error) => this.#report(error))
  }

  save(): Promise<void> {
    return this.#steps.save()
  }

  leaveAfter(error: unknown): boolean {
    if (!isForAnother(error)) return false
    this.#leave(error)
    return true
  }

  async end(lacksEnd: boolean): Promise<void> {
    if (this.state !== "left") this.state = "ended"
    clearTimeout(this.#handOver?.timer)
    this.#seat?.leave()
    const lease = await this.#lease
    try {
      if (this.state === "left" && !(await this.#isDeleted())) await this.#release(lease)
      else await Promise.all([lacksEnd ? lease?.close("lost") : lease?.delete(), this.#hidden?.remove()])
    } catch (error) {
      this.#report(error)
    } finally {
      this.#onEnd()
    }
  }

  /** Leaves the run when its loop asks for another step, and at the latest after the grace. */
  handOver(graceMs: number): void {
    if (this.state === "left" || this.state === "ended" || this.#handOver) return
    const expire = () => {
      this.#handOver!.isOverdue = true
      this.#leaveIfDue()
    }
    this.#handOver = { timer: setTimeout(expire, graceMs), isOverdue: false }
    this.#leaveIfDue()
  }

  #leaveIfDue(): void {
    if (this.state !== "entered") return
    const { recording } = this.#run.delivery
    if (recording.hasEnded || (this.#seat && !this.#handOver)) return
    if (this.#handOver?.isOverdue || !this.#steps.hasBegun) return this.#leave()
    // A loop that is complete ends at once. Another one is waiting for its model.
    const { rest } = this.#steps
    if (rest === undefined) return
    void sleep(times.momentMs).then(() => {
      if (this.#steps.rest === rest && !recording.hasEnded) this.#leave()
    })
  }

  // Aborts the model, and leaves the stream open.
  #leave(error?: unknown): void {
    if (this.state === "left" || this.state === "ended") return
    if (error && !isFenced(error)) this.#report(error)
    this.state = "left"
    this.#error = error
    this.#steps.takeBackStarts()
    this.#left.abort()
    this.#run.delivery.leave(this.isFollowed)
  }

  // Lets the lease stream show that the run needs a server, now or after its pause.
  async #release(lease: Lease | undefined): Promise<void> {
    const seconds = this.#pauseSeconds
    if (!seconds) return lease?.close(this.#handOver || !this.#seat ? "handover" : "lost")
    const deadline = this.taken?.job.deadline ?? this.#settings.deadline
    await this.#writer?.leaveFor(Math.min(deadline + seconds, leaseSecondsMax)).catch(noop)
    await lease?.pause(seconds)
  }

  // The deletion of a chat can look like a fence. It leaves nothing to do for another server.
  async #isDeleted(): Promise<boolean> {
    const { chat, turn } = this.#run
    return isFenced(this.#error) && (await chat.runs.findStop(turn.id).catch(noop)) === "deleted"
  }

  // The stream decides, because it has the pauses of the earlier attempts, and shows whether a step has followed them.
  async #planPause(askedSeconds: number): Promise<PauseRecord | undefined> {
    const { chat, turn, delivery } = this.#run
    const { recording } = delivery
    const tookSeconds = (performance.now() - this.#startedAt) / 1000
    const read = async () => {
      await recording.stored()
      return recording.hasEnded ? undefined : recording.waitFor(readStored(chat, turn.id).catch(ignore(NotFoundError)))
    }
    const stored = await read().catch((error: unknown) => void this.leaveAfter(error))
    const record = stored?.progress.tally.pauseAfter(tookSeconds, askedSeconds, Math.random())
    // Nobody renews the streams of the chat during a pause.
    const ttlSeconds = Math.min(ttlOf(chat.options).ttlSeconds || Infinity, chat.ttlSeconds || Infinity)
    const fits = record && record.seconds <= Math.min(ttlSeconds / 2, askedSecondsMax)
    return fits && record.spent <= this.#settings.modelRetrySeconds ? record : undefined
  }

  async #pause(record: PauseRecord, cause: unknown): Promise<void> {
    const { chat, turn, delivery } = this.#run
    if (delivery.recording.hasEnded) return
    this.#pauseSeconds = record.seconds
    await delivery.add(record as unknown as UIMessageChunk)
    await delivery.recording.stored().catch(noop)
    if (delivery.recording.hasEnded) return
    const text = `The run ${chat.runs.nameOf(turn.id)} has met an error that may pass. It continues in ${record.seconds} s.`
    this.#report(new Error(text, { cause }))
    this.#leave()
  }

  // The AI SDK starts a tool even after an abort, so only the abort of the model's call prevents that.
  #failUnprepared(): never {
    const { delivery } = this.#run
    const error = new InvalidRequestError(
      "The answer has failed, because its tools do not wait for the store, so a deploy or a crash could repeat a call. " +
        "Pass the tools and your prepareStep through run.prepare, and replace none of its results. Or use createChatHandler.",
    )
    this.#report(error)
    void delivery.end(will, { failed: true })
    delivery.recording.abort()
    throw error
  }

  #report(error: unknown): void {
    report(error, this.#run.chat.options)
  }
}

// Reports whether an error leaves the run to another attempt. A stop, a full store and a refused event end it.
function isForAnother(error: unknown): boolean {
  const types = [UnavailableError, WrongUrlError, AuthenticationError, PermissionError]
  return isFenced(error) || (types.some((type) => error instanceof type) && !lacksRoom(error))
}
