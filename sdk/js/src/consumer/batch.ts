// One leased batch: calls the handler for its messages in order, and records how far it got.
import {
  AuthenticationError,
  GoneError,
  InvalidRequestError,
  MainstemError,
  NotFoundError,
  PermissionError,
} from "../errors.ts"
import { sleep, within } from "../streams.ts"
import { times } from "../times.ts"
import { type Failure, failureOf, RetryAfterError } from "./failure.ts"
import { cancelCall, type Consumer, type MessageInfo, messageInfo, report, usesSignal } from "./handler.ts"
import type { Policy } from "./policy.ts"
import { appendTime, endOfAppend, type Grant, readGrant } from "./reads.ts"
import type { Slots } from "./slots.ts"

export interface Ack {
  stream: string
  lease: number
  next_index: number
  error: string | undefined
  retry_after_ms: number | undefined
  keep: true | undefined
}

/** What a batch needs from its worker. All times are those of `performance.now`. */
export interface Owner {
  readonly policy: Policy
  readonly slots: Slots
  /** Whether batches must end early, for a stop or a pause. */
  readonly isWindingDown: boolean
  /** During a pause, a batch does not even finish its append. */
  readonly isPaused: boolean
  /** Whether other streams are waiting for a slot. */
  readonly hasBacklog: boolean
  readonly leaseMs: number
  /** No handler call may start at or after this time. A response moves it forward. */
  readonly callDeadline: number
  nextResponse(): Promise<void>
  /** Starts the queued batches that fit into a call with room for this many more messages. */
  join(room: number): LeasedBatch[]
  requeue(batch: LeasedBatch): void
  /** Receives a call that has outlasted its grace period. */
  onAbandon(batch: LeasedBatch, call: Promise<void>): void
  onProgress(now: number): void
  onEnd(batch: LeasedBatch): void
  stop(error: Error): void
}

export class LeasedBatch {
  readonly grant: Grant
  readonly owner: Owner
  /** The index of the first message that is not done. */
  next: number
  startedAt = Infinity
  hasEnded = false
  isCancelled = false
  isRevoked = false
  isSkipped = false
  readonly #consumer: Consumer
  #failure: Failure | undefined
  // The messages of the running call.
  #call: MessageInfo[] | undefined
  #handling: Promise<void> | undefined
  // The batches of other streams in the running call. This batch is their caller: it cancels and ends them.
  #joined: LeasedBatch[] = []
  #caller: LeasedBatch | undefined
  // The timeout of the running call, or its grace period after a cancellation.
  #timer: ReturnType<typeof setTimeout> | undefined
  #reads: AbortController | undefined

  constructor(consumer: Consumer, owner: Owner, grant: Grant) {
    this.#consumer = consumer
    this.owner = owner
    this.grant = grant
    this.next = grant.index
  }

  /** A message that has failed, crashed a worker or been in a failed call must not affect other streams. */
  get mayShareCall(): boolean {
    const { index, attempt, key_prefix } = this.grant
    return (this.next > index || attempt === 1) && this.#consumer.suspects?.limit(key_prefix, this.next) === Infinity
  }

  ack(): Ack {
    const { stream, lease } = this.grant
    const { text, delayMs = 0 } = (this.hasEnded && this.#failure) || {}
    const retry_after_ms = Math.min(delayMs, this.#consumer.retryAfterMsMax) || undefined
    return { stream, lease, next_index: this.next, error: text, retry_after_ms, keep: !this.hasEnded || undefined }
  }

  /** Reports the problems that the grant names. An empty batch needs no slot, and ends at once. */
  receive(): void {
    const { stream, trimmed, error, next_index } = this.grant
    if (trimmed) {
      report(this.#consumer, new GoneError(`Messages of ${stream} were removed before the handler got them.`))
    }
    if (error) this.#fail(new InvalidRequestError(`${stream} cannot be consumed: ${error}`))
    if (this.next >= next_index) this.end()
  }

  async run(): Promise<void> {
    this.startedAt = performance.now()
    try {
      this.#handling = this.#handle()
      await this.#handling
    } catch (error) {
      if (!this.isCancelled) this.#fail(error)
    }
    const slices = this.#failure ? 1 : (performance.now() - this.startedAt) / times.beatMs
    this.#consumer.pace.record(this.next - this.grant.index, slices)
    this.end()
  }

  /** Ends the batch. A running call is aborted, and abandoned if it outlasts a grace period. */
  cancel(reason: unknown): void {
    if (this.hasEnded || this.isCancelled) return
    if (this.#caller) return this.#caller.cancel(reason)
    for (const batch of [this, ...this.#joined]) batch.isCancelled = true
    if (!this.#call) return this.end()
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => this.#abandon(), this.#graceMs)
    cancelCall(this.#call, reason)
  }

  /** Frees the slot, and makes the next ack the final one. */
  end(): void {
    if (this.hasEnded) return
    this.hasEnded = true
    clearTimeout(this.#timer)
    this.#reads?.abort()
    for (const batch of this.#joined) batch.end()
    this.owner.onEnd(this)
  }

  get #graceMs(): number {
    return Math.min(times.patienceMs, this.owner.leaseMs)
  }

  get #readSignal(): AbortSignal {
    return (this.#reads ??= new AbortController()).signal
  }

  async #handle(): Promise<void> {
    const { grant, owner } = this
    const { stream, index: first } = grant
    const { connection, handler, timeoutMs, streamsPerCall } = this.#consumer
    const { sliceMs, finishesAppends } = owner.policy
    while (owner.slots.hasStray(stream)) {
      await sleep(times.momentMs)
      if (this.isCancelled || owner.isWindingDown) return
    }
    // Awaiting inline messages too lets the batches that were already waiting go first.
    const messages = await (grant.messages ?? this.#read())
    let end = Math.min(first + messages.length, grant.next_index)
    let isFinishing = false
    let pausedAt = first
    for (let now = performance.now(); this.next < end && !this.isCancelled && !owner.isPaused;) {
      const index = this.next
      const isSliceOver = index > first && now - this.startedAt > (owner.hasBacklog ? times.beatMs : sliceMs)
      if ((owner.isWindingDown || isSliceOver) && !isFinishing) {
        if (!finishesAppends || index === first) return
        isFinishing = true
        end = await endOfAppend(connection, stream, index, end, this.#readSignal).catch(() => index)
        now = performance.now()
        continue
      }
      if (now >= owner.callDeadline) {
        // A batch that has just run lets the others queue first, or a handler that never yields would starve them.
        await (index > pausedAt ? Promise.resolve() : owner.nextResponse())
        pausedAt = index
        now = performance.now()
        continue
      }

      const call = this.#nextCall(end)
      const count = call.length
      if (streamsPerCall > 1 && this.mayShareCall) this.#fill(call)
      this.#call = call
      let isDone = true
      if (call.length > 1) {
        isDone = await this.#callWithSeveral(messages.slice(index - first, index - first + count), call)
      } else {
        if (timeoutMs) this.#timer = setTimeout(() => this.#timeOut(timeoutMs), timeoutMs)
        const result = handler(messages[index - first], call[0]!)
        if (result !== undefined) await (result as Promise<unknown>)
        if (timeoutMs) clearTimeout(this.#timer)
      }
      // A handler that watches its signal may have returned without doing its work.
      if (this.isCancelled && (this.hasEnded || this.#failure || call.some(usesSignal))) return
      this.#call = undefined
      now = performance.now()
      if (!isDone) continue
      this.next += count
      for (const batch of this.#joined) batch.next += batch.grant.messages!.length
      owner.onProgress(now)
    }
  }

  #nextCall(end: number): MessageInfo[] {
    const { next } = this
    const { callSize, suspects } = this.#consumer
    end = Math.min(end, next + callSize)
    if (suspects) end = Math.min(end, next + suspects.limit(this.grant.key_prefix, next))
    const call = [this.#infoAt(next)]
    for (let index = next + 1; index < end; index++) call.push(this.#infoAt(index))
    return call
  }

  /** Adds whole batches of other streams to the last call of this batch. */
  #fill(call: MessageInfo[]): void {
    this.#joined = this.owner.join(this.#consumer.callSize - call.length)
    for (const batch of this.#joined) {
      batch.#caller = this
      batch.startedAt = performance.now()
      for (const i of batch.grant.messages!.keys()) call.push(batch.#infoAt(batch.next + i))
    }
  }

  #infoAt(index: number): MessageInfo {
    const { stream, index: first, next_index, key_prefix, up_to_date, attempt, crashes } = this.grant
    const upToDate = !!up_to_date && index === next_index - 1
    const appendedAt = appendTime(this.grant, index)
    if (index > first) return messageInfo(stream, index, key_prefix, appendedAt, upToDate, 1)
    return messageInfo(stream, index, key_prefix, appendedAt, upToDate, attempt, crashes)
  }

  /** Reports whether the call succeeded. Its failure identifies no message, so it only shrinks the next calls. */
  async #callWithSeveral(messages: unknown[], call: MessageInfo[]): Promise<boolean> {
    const { batchHandler, timeoutMs, suspects } = this.#consumer
    let nextSize = Math.ceil(messages.length / 2)
    try {
      const all = messages.concat(...this.#joined.map(({ grant }) => grant.messages))
      // A handler may change its messages, and the smaller calls after a failure need the originals.
      const result = Promise.resolve(batchHandler!(all.map(copyJson), [...call]))
      if (timeoutMs && !(await within(timeoutMs, result))) {
        nextSize = 1 // Each halving would cost another timeout, and leave another hung call.
        const error = timeoutError(timeoutMs)
        cancelCall(call, error)
        await within(this.#graceMs, result)
        throw error
      }
      await result
      return true
    } catch (error) {
      // A chosen delay can be meant for only one of the streams.
      if (this.isCancelled || (error instanceof RetryAfterError && !this.#joined.length)) throw error
      report(this.#consumer, error)
      if (this.#joined.length) nextSize = messages.length
      suspects?.narrow(this.grant.key_prefix, this.next, messages.length, nextSize)
      for (const batch of this.#joined.splice(0)) {
        const count = batch.grant.messages!.length
        suspects?.narrow(batch.grant.key_prefix, batch.next, count, count)
        batch.#caller = undefined
        this.owner.requeue(batch)
      }
      return false
    }
  }

  #abandon(): void {
    for (const batch of [this, ...this.#joined]) this.owner.onAbandon(batch, this.#handling!)
    this.end()
  }

  #timeOut(timeoutMs: number): void {
    const error = timeoutError(timeoutMs)
    this.#fail(error)
    this.cancel(error)
  }

  #fail(error: unknown): void {
    this.#failure = failureOf(error)
    if (this.#call && !(error instanceof RetryAfterError)) {
      this.#consumer.suspects?.narrow(this.grant.key_prefix, this.next, 1, 1)
    }
    report(this.#consumer, error, this.#call?.[0])
  }

  /** Returns messages from the start of the batch, or none to give the stream back without a failed attempt. */
  async #read(): Promise<unknown[]> {
    const signal = this.#readSignal
    try {
      const messages = await readGrant(this.#consumer.connection, this.grant, signal)
      if (messages.length) return messages
    } catch (error) {
      if (error instanceof InvalidRequestError || signal.aborted) throw error
      if (error instanceof AuthenticationError || error instanceof PermissionError) this.owner.stop(error)
      else if (!(error instanceof NotFoundError || error instanceof GoneError)) report(this.#consumer, error)
    }
    if (!this.owner.isWindingDown) await sleep(times.beatMs, signal) // The next fetch can return the same batch.
    return []
  }
}

/** Copies parsed JSON. `structuredClone` takes twice as long. */
function copyJson(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(copyJson)
  if (typeof value !== "object" || value === null) return value
  const copy: Record<string, unknown> = { ...value }
  for (const key of Object.keys(copy)) if (typeof copy[key] === "object") copy[key] = copyJson(copy[key])
  return copy
}

function timeoutError(timeoutMs: number): Error {
  return new MainstemError(`The handler timed out after ${timeoutMs / 1000} s. Speed it up, or raise timeoutSeconds.`)
}
