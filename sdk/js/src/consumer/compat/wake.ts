// The work on one wake. One loop sends all its requests, one at a time. Each request acknowledges the progress, renews
// the lease, and returns the streams that have become pending. A stream that it acknowledges is returned again if it
// is still pending, so each list is current for all streams whose visit had ended before the request.
import {
  AuthenticationError,
  ConflictError,
  GoneError,
  ignore,
  InvalidRequestError,
  PermissionError,
  UnavailableError,
  WrongUrlError,
} from "../../errors.ts"
import { noop, sleep, within } from "../../streams.ts"
import { backoffMs, consumerTimes, times } from "../../times.ts"
import { report } from "../handler.ts"
import { type Cursor, type Schedule, visitStream, type WakeConsumer } from "./visit.ts"

/** The right to work on a wake. */
export interface Lease {
  endpoint: "ack" | "callback"
  wake_id: string
  generation: number
  token: string
}

interface Pending {
  streams: { path: string; acked_offset: string; trimmed?: boolean }[]
  next?: string
  lease_ttl_ms: number
}

// With the longest names, a request stays below its limit of 1 MiB.
const acksMax = 500
// While so many streams wait for a visit, the consumer asks for no more.
const readyMax = 500
// Beyond this number of failed streams, the oldest pause ends early.
const failedMax = 100_000

export class WakeWork implements Schedule {
  validUntil = 0
  readonly #consumer: WakeConsumer
  readonly #lease: Lease
  #stopAt: number
  readonly #signal: AbortSignal | undefined
  readonly #ready = new Map<string, Cursor>()
  readonly #running = new Map<string, { cursor: Cursor; visit: Promise<void>; reads: AbortController }>()
  readonly #acks = new Map<string, Cursor>()
  // The cursors of the request that has no response yet.
  #sent: Cursor[] = []
  #after = ""
  // The nodes end the lease no earlier than this. Before the first response, its length is not known.
  #leaseEnd = performance.now() + times.silenceMs
  #isOver = false
  // The lease has ended because this process sent no request in time.
  #wasBlocked = false
  #refusal: Error | undefined
  #renewal = Promise.resolve()
  #hurry: (() => void) | undefined

  constructor(consumer: WakeConsumer, lease: Lease, durationMs: number, signal?: AbortSignal) {
    this.#consumer = consumer
    this.#lease = lease
    this.#stopAt = performance.now() + durationMs
    this.#signal = signal
  }

  /** This needs no promise, which would work only for one incoming request in Cloudflare Workers. */
  get isActive(): boolean {
    return !this.#isOver && performance.now() < this.#leaseEnd
  }

  /** Returns when the wake is over and no handler runs. It throws an `UnavailableError` if the lease is lost. */
  async run(): Promise<void> {
    try {
      await this.#work()
    } catch (error) {
      await this.#abandon()
      throw error
    }
    this.#isOver = true
    // After a refusal, the end of a webhook's wake would cause the next one at once.
    if (this.#refusal && this.#lease.endpoint === "callback") throw this.#refusal
    // All work is acknowledged, so a lost lease repeats nothing.
    await this.#send({ done: true }).catch(ignore(UnavailableError))
    if (this.#refusal) throw this.#refusal
  }

  /** Lets each visit end before its next append. */
  stop(): void {
    this.#stopAt = 0
  }

  mustYield(visitMs: number, now: number): boolean {
    return this.#isStopping(now) || (visitMs > times.beatMs && this.#ready.size > 0)
  }

  async renewed(): Promise<boolean> {
    while (!this.#isOver && performance.now() >= this.validUntil) {
      this.#hurry?.()
      await sleep(0)
      await this.#renewal
    }
    return !this.#isOver
  }

  acknowledge(cursor: Cursor): void {
    this.#acks.set(cursor.path, cursor)
  }

  async #abandon(): Promise<void> {
    const { failed } = this.#consumer
    const running = [...this.#running.values()]
    this.#isOver = true
    this.validUntil = 0
    for (const { reads } of running) reads.abort()
    if (!this.#wasBlocked) failed.clear() // An operator or a restore can have moved the cursors.
    await Promise.all(running.map(({ visit }) => visit))
    if (!this.#wasBlocked) return
    // Without this, a handler that always blocks the event loop for so long would get the same message for ever.
    for (const cursor of [...this.#sent, ...this.#acks.values(), ...running.map(({ cursor }) => cursor)]) {
      failed.set(cursor.path, { ...cursor, offset: cursor.acked, closed: false })
    }
  }

  async #work(): Promise<void> {
    const { failed } = this.#consumer
    for (;;) {
      const hurried = new Promise<void>((resolve) => (this.#hurry = resolve))
      const exchange = this.#exchange()
      this.#renewal = exchange.then(noop, noop)
      const hasNews = await exchange
      this.#startVisits()
      if (!this.#running.size && !this.#acks.size) {
        if (this.#isStopping(performance.now())) return
        if (!hasNews && ![...failed.values()].some(({ retryAt }) => retryAt)) return failed.clear()
      }
      if (this.#acks.size < acksMax) await within(times.momentMs, hurried)
    }
  }

  /** Sends one request, and reports whether further streams can be pending. */
  async #exchange(): Promise<boolean> {
    const { failed } = this.#consumer
    const now = performance.now()
    for (const cursor of failed.values()) {
      if (!cursor.retryAt || cursor.retryAt > now || this.#isStopping(now)) continue
      cursor.retryAt = 0
      this.acknowledge(cursor) // The stream is returned again, unless it was deleted.
    }
    for (const cursor of this.#acks.values()) {
      this.#acks.delete(cursor.path)
      if (this.#sent.push(cursor) === acksMax) break
    }
    const acks = this.#sent.map(({ path, offset, closed }) => ({ stream: path, offset, closed }))
    const hasRoom = this.#ready.size < readyMax && !this.#isStopping(now)
    const { streams, next } = await this.#send({ acks, ...(!hasRoom && { limit: 0 }) })
    this.#sent.splice(0).forEach((cursor, i) => (cursor.acked = acks[i]!.offset))
    if (!hasRoom) return true
    const hasNews = next !== this.#after // A page of the queue can consist of streams that are no longer pending.
    this.#after = next!
    for (const stream of streams) this.#add(stream)
    return hasNews
  }

  #add({ path, acked_offset: offset, trimmed }: Pending["streams"][number]): void {
    if (this.#running.has(path) || this.#acks.has(path)) return
    const known = this.#consumer.failed.get(path)
    if (known?.offset === offset) {
      if (!known.retryAt) this.#ready.set(path, known)
      return
    }
    this.#consumer.failed.delete(path)
    if (trimmed && this.#ready.get(path)?.offset !== offset) {
      report(this.#consumer, new GoneError(`Messages of ${path} were removed before the handler got them.`))
    }
    this.#ready.set(path, { path, offset, acked: offset, closed: false, next: 0, failures: 0, retryAt: 0 })
  }

  #startVisits(): void {
    for (const cursor of this.#ready.values()) {
      if (this.#running.size >= this.#consumer.concurrency || this.#isStopping(performance.now())) return
      const reads = new AbortController()
      this.#ready.delete(cursor.path)
      this.#running.set(cursor.path, { cursor, reads, visit: this.#runVisit(cursor, reads.signal) })
    }
  }

  async #runVisit(cursor: Cursor, signal: AbortSignal): Promise<void> {
    const { offset } = cursor
    const isDone = await visitStream(this.#consumer, this, cursor, signal).catch((error: unknown) => {
      if (error instanceof AuthenticationError || error instanceof PermissionError) this.#refusal = error
      else if (!this.#isOver) report(this.#consumer, error)
      return false
    })
    this.#running.delete(cursor.path)
    if (this.#isOver) return
    this.#consumer.failed.delete(cursor.path)
    if (isDone) this.acknowledge(cursor)
    else this.#pause(cursor)
    this.#startVisits()
    // Without progress, an early request could begin a busy loop.
    if (isDone && (cursor.offset !== offset || cursor.closed) && !this.#ready.size) this.#hurry?.()
  }

  #pause(cursor: Cursor): void {
    const { failed } = this.#consumer
    cursor.retryAt = performance.now() + Math.min(times.beatMs * 2 ** cursor.failures++, consumerTimes.pauseMsMax)
    failed.set(cursor.path, cursor)
    if (failed.size <= failedMax) return
    const [oldest] = failed.values()
    failed.delete(oldest!.path)
    this.acknowledge(oldest!)
  }

  #isStopping(now: number): boolean {
    return now >= this.#stopAt || !!this.#signal?.aborted || !!this.#refusal || this.#isOver
  }

  /** Repeats a request until the lease can have ended. A repetition is harmless. */
  async #send(fields: object): Promise<Pending> {
    const { acknowledger, name, path } = this.#consumer
    const { endpoint, wake_id, generation, token } = this.#lease
    const headers = { "Content-Type": "application/json", Authorization: `Bearer ${token}` }
    const body = JSON.stringify({ wake_id, generation, after: this.#after, ...fields })
    const isLate = performance.now() >= this.#leaseEnd
    for (let failures = 0; ; failures++) {
      const sentAt = performance.now()
      try {
        const pending = await acknowledger.json<Pending>(`${path}/${endpoint}`, { method: "POST", headers, body })
        if (this.#isOver) return pending
        if (pending.next === undefined) throw new InvalidRequestError("The cluster is too old. Upgrade all its nodes.")
        this.#leaseEnd = sentAt + pending.lease_ttl_ms
        this.validUntil = Math.min(this.#leaseEnd, performance.now() + times.beatMs)
        return pending
      } catch (cause) {
        const isOutage = cause instanceof UnavailableError || cause instanceof WrongUrlError
        // A restored cluster can still have the wake, but not the position in its queue.
        const isRestored = cause instanceof InvalidRequestError && cause.status === 400 && this.#after !== ""
        const isEnded = isRestored || cause instanceof ConflictError || cause instanceof AuthenticationError
        if (!isOutage && !isEnded) throw cause
        if (!isOutage || performance.now() >= this.#leaseEnd) {
          this.#wasBlocked = isLate && cause instanceof ConflictError
          const detail = this.#wasBlocked
            ? "The process was blocked. Move long work out of the event loop."
            : cause.message
          const text = `The consumer ${name} has lost its lease, so some messages can be repeated. ${detail}`
          throw new UnavailableError(text, { status: cause.status, reason: cause.reason, cause })
        }
      }
      await sleep(backoffMs(failures))
    }
  }
}
