// One attempt at a run: the record from which a server continues the run, its lease stream, and its hand-over.
import type { ToolSet, UIMessageChunk } from "ai"
import type { Delivery } from "../../adapters/delivery.ts"
import { lacksRoom, report, ttlOf } from "../../adapters/shared.ts"
import {
  AuthenticationError,
  ClosedError,
  ConflictError,
  PermissionError,
  UnavailableError,
  WrongUrlError,
} from "../../errors.ts"
import { noop, sleep } from "../../streams.ts"
import { times } from "../../times.ts"
import { type CreateOptions, leaseHeaders, type LeaseOptions, type Writer } from "../../writer.ts"
import type { Overlap } from "../format/options.ts"
import type { Kept } from "../format/progress.ts"
import { format, type Job, will } from "../format/records.ts"
import { hasApproval } from "../format/request.ts"
import type { Attempt, CreateWriter } from "../run/attempt-interface.ts"
import type { Prepared, PrepareOptions } from "../run/prepare.ts"
import type { Taken, Turn } from "../run/turn.ts"
import type { Chat } from "../store/chat.ts"
import { statedOutcome } from "../store/run-streams.ts"
import type { LeaseId, Leases } from "./leases.ts"
import { prepare } from "./prepare.ts"
import { Steps } from "./steps.ts"

/** What a takeover gives an attempt. */
export interface Held extends Taken {
  writer: Writer
  lease: Writer
}

type Settings = CreateOptions & LeaseOptions

const nothingKept: Kept = { events: [], interrupted: [], unstarted: [], notes: new Map(), isComplete: false }
// The folders whose function has got the warning about its tools.
const warned = new WeakSet<Leases>()

/** Returns the options for the writer of an attempt. */
export function writerOptions(chat: Chat, runId: string, number: number, epoch: number, deadline: number): Settings {
  // A closed stream does not show a fence. Only a stop of this very attempt lets it add its events to the log.
  const explain = async (error: Error) => {
    if (!(error instanceof ClosedError)) return error
    const info = await chat.mainstem.info(chat.runs.nameOf(runId)).catch(noop)
    const isStopped = info && (statedOutcome(info) ?? "stopped") === "stopped"
    if (isStopped && Number(info.labels.attempt ?? 1) === number) return error
    return new ConflictError("The run has ended without this attempt.", { reason: "PRODUCER_FENCED", cause: error })
  }
  return { ...ttlOf(chat.options), leaseSeconds: deadline, will, attempt: { epoch, explain } }
}

export class LeasedAttempt implements Attempt {
  readonly number: number
  readonly data: unknown
  readonly taken: Held | undefined
  readonly left: AbortSignal
  steps!: Steps
  readonly #left = new AbortController()
  readonly #leases: Leases
  readonly #id: LeaseId
  readonly #deadline: number
  readonly #onEnd: () => void
  #chat!: Chat
  #runId!: string
  #delivery!: Delivery<UIMessageChunk>
  #lease: Promise<Writer | undefined> | undefined
  // "entering": the log lacks the request, so no other server could continue it.
  #state: "entering" | "entered" | "ended" = "entering"
  #handOver: { timer: ReturnType<typeof setTimeout>; isOverdue: boolean } | undefined

  constructor(
    leases: Leases,
    id: LeaseId,
    source: { data: unknown; deadline: number; taken?: Held },
    onEnd: () => void,
  ) {
    this.number = id.number
    this.data = source.data
    this.taken = source.taken
    this.left = this.#left.signal
    this.#leases = leases
    this.#id = id
    this.#deadline = source.deadline
    this.#onEnd = onEnd
  }

  bind(chat: Chat, delivery: Delivery<UIMessageChunk>): void {
    this.#chat = chat
    this.#delivery = delivery
    this.steps = new Steps(delivery, this.taken?.kept ?? nothingKept, {
      isDirect: !!chat.options.direct,
      isLeaving: () => !!this.#handOver,
      leave: () => this.#leave(),
      onRest: () => this.#leaveIfDue(),
      onUnprepared: () => this.#warnOfUnprepared(),
    })
  }

  async open(chat: Chat, turn: Turn, overlap: Overlap, create: CreateWriter): Promise<Writer> {
    this.#runId = turn.id
    if (this.taken) {
      this.#hold(Promise.resolve(this.taken.lease))
      return this.taken.writer
    }
    const { leaseSeconds } = chat.options
    const settings = writerOptions(chat, turn.id, 1, 0, this.#deadline)
    this.#hold(this.#leases.create(this.#id, { chat: chat.name, answerId: turn.id }, leaseSeconds, false))
    // The deadline begins only with the record, because no server can continue a run without it.
    const writer = await create({ ...settings, headers: leaseHeaders({ leaseSeconds, will }) })
    try {
      await this.#lease
      await writer.writeAll(
        [{ mainstem: "job", job: this.#jobOf(chat, turn, overlap, writer) }],
        leaseHeaders(settings),
      )
    } catch (error) {
      await writer.fail().catch(noop)
      // A repetition of the request must be able to start again.
      if (turn.isNamed) await chat.runs.free(turn.id).catch(noop)
      if (!(error instanceof ClosedError)) throw error
    }
    return writer
  }

  prepare<T extends ToolSet>(plain: Prepared<T>, options: PrepareOptions<T>): Promise<Prepared<T>> {
    return prepare(this.steps, plain, options, (error) => report(error, this.#chat.options))
  }

  onEntered(): void {
    if (this.#state === "entering") this.#state = "entered"
    this.#leaveIfDue()
  }

  /** Leaves the run when its loop asks for another step, and at the latest after the grace. */
  handOver(graceMs: number): void {
    if (this.#state === "ended" || this.#handOver) return
    const expire = () => {
      this.#handOver!.isOverdue = true
      this.#leaveIfDue()
    }
    this.#handOver = { timer: setTimeout(expire, graceMs), isOverdue: false }
    this.#leaveIfDue()
  }

  leaveAfter(error: unknown): boolean {
    if (!isForAnother(error)) return false
    this.#leave(error)
    return true
  }

  /** Deletes the lease stream of a run that has ended, and closes that of an attempt that has left its run. */
  async end(): Promise<void> {
    this.#state = "ended"
    clearTimeout(this.#handOver?.timer)
    const lease = await this.#lease?.catch(noop)
    try {
      if (this.left.aborted && !(await this.#isDeleted())) await (this.#handOver ? lease?.close() : lease?.fail())?.catch(noop)
      else if (lease)
        await lease
          .leave()
          .catch(noop)
          .then(() => this.#leases.delete(this.#id))
    } catch (error) {
      report(error, this.#chat.options)
    } finally {
      this.#onEnd()
    }
  }

  // The deletion of a chat can look like a fence. It leaves nothing to do for another server.
  async #isDeleted(): Promise<boolean> {
    if (!isFenced(this.left.reason)) return false
    return (await this.#chat.runs.findStop(this.#runId).catch(noop)) === "deleted"
  }

  // Aborts the model, and leaves the stream open. `error` is the cause, unless it is a hand-over.
  #leave(error?: unknown): void {
    if (this.left.aborted || this.#state === "ended") return
    if (error && !isFenced(error)) report(error, this.#chat.options)
    this.#left.abort(error)
    this.#delivery.leave()
  }

  #warnOfUnprepared(): void {
    if (warned.has(this.#leases)) return
    warned.add(this.#leases)
    const text =
      "The tools of a run do not wait for the store, so a crash can repeat a call. Pass them through run.prepare."
    report(new Error(text), this.#chat.options)
  }

  #hold(lease: Promise<Writer | undefined>): void {
    this.#lease = lease
    const onLoss = ({ signal }: Writer) => !this.#delivery.recording.hasEnded && this.#leave(signal.reason)
    lease.then(
      (writer) =>
        writer?.signal.aborted ? onLoss(writer) : writer?.signal.addEventListener("abort", () => onLoss(writer)),
      noop,
    )
  }

  #leaveIfDue(): void {
    if (!this.#handOver || this.#state !== "entered" || this.#delivery.recording.hasEnded) return
    if (this.#handOver.isOverdue || !this.steps.hasBegun) return this.#leave()
    // A loop that is complete ends at once. Another one is waiting for its model.
    const { rest } = this.steps
    if (rest === undefined) return
    void sleep(times.momentMs).then(() => {
      if (this.steps.rest === rest && !this.#delivery.recording.hasEnded) this.#leave()
    })
  }

  #jobOf({ options }: Chat, { request, continues, storesFiles }: Turn, overlap: Overlap, { incarnation }: Writer): Job {
    const { messages, trigger, messageId, seen, mainstem } = request
    const body = { ...request, messages: undefined, message: undefined }
    const last = {
      messages: messages.slice(-1),
      trigger,
      message_id: messageId,
      seen,
      context: mainstem && ("store" as const),
    }
    const waits =
      overlap !== "replace" || hasApproval(request)
        ? { overlap, context: options.context ?? "page", request: last }
        : undefined
    const files = storesFiles || undefined
    return {
      incarnation,
      deadline: this.#deadline,
      history: true,
      format,
      key: this.#id.key,
      data: this.data,
      body,
      continues,
      files,
      waits,
    }
  }
}

// Reports whether an error leaves the run to another attempt. A stop, a full store and a refused event end it.
function isForAnother(error: unknown): boolean {
  const types = [UnavailableError, WrongUrlError, AuthenticationError, PermissionError]
  return isFenced(error) || (types.some((type) => error instanceof type) && !lacksRoom(error))
}

function isFenced(error: unknown): boolean {
  return error instanceof ConflictError && error.reason === "PRODUCER_FENCED"
}
