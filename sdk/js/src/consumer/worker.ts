// The fetch loop. Each request acknowledges progress, renews the leases, and asks for more batches.
//
// A request mentions every lease that the worker holds, and the server redelivers those that it does not mention.
// The worker can therefore ignore any response, and replace a waiting request as soon as it has something to report.
import { MainstemError, NotFoundError, PermissionError, UnavailableError, WrongUrlError } from "../errors.ts"
import { noop, within } from "../streams.ts"
import { backoffMs, consumerTimes, times } from "../times.ts"
import { type Ack, LeasedBatch, type Owner } from "./batch.ts"
import { type Consumer, json, report } from "./handler.ts"
import type { Policy } from "./policy.ts"
import type { Grant } from "./reads.ts"
import { leasesMax, Scheduler } from "./scheduler.ts"
import { Slots } from "./slots.ts"

type State =
  | "idle" // It has no batch, and waits for work.
  | "busy" // Batches are running or queued.
  | "expired" // Its leases have run out, and it waits for the cancelled calls.
  | "stopping" // Its last batches are finishing.
  | "leaving" // Only the final request remains.

interface FetchRequest {
  worker: string
  seq: number
  acks: Ack[]
  max_streams: number
  max_messages: number
  whole_appends: boolean
  wait_ms: number
  exclusive: boolean
  stop: boolean
  token?: string
}

interface FetchResponse {
  streams: Grant[]
  revoked: number[]
  /** The revoked leases whose message was not skipped. */
  rewound?: number[]
  more: boolean
  paused?: boolean
  max_retry_after_ms?: number
  lease_ttl_ms: number
  /** The time from the arrival of the request to the start or last renewal of the leases. */
  waited_ms: number
}

export class Worker implements Owner {
  readonly policy: Policy
  readonly slots: Slots
  /** 0 until the first response. */
  leaseMs = 0
  isPaused = false
  readonly #consumer: Consumer
  readonly #name = workerName()
  readonly #batches: Scheduler
  // The batches by lease, each until the server has confirmed its final ack.
  readonly #held = new Map<number, LeasedBatch>()
  readonly #requests = new AbortController()
  // The abandoned calls that `run` waits for. Its caller may exit, which would cut them short.
  #abandoned: Promise<unknown> | undefined
  #seq = 0
  #more = false
  #isStopRequested = false
  // The time of the stop or the last completed call, whichever is later.
  #advancedAt = 0
  #error: Error | undefined

  #sentAt = 0
  // The arrival of the last response that had new batches.
  #grantedAt = 0
  // The server ends the leases no earlier than this. After an expiry, it is 0 until all batches have ended.
  #leaseEnd = performance.now() + times.silenceMs
  // When the first event of each kind since the last request happened.
  #unsent = { progress: Infinity, end: Infinity, stop: Infinity }
  // The time of the oldest progress that was sent but is not confirmed.
  #unconfirmedAt = Infinity

  #notify: () => void = noop
  readonly #waiters: (() => void)[] = []

  constructor(consumer: Consumer, policy: Policy, slots = new Slots(consumer.concurrency)) {
    this.#consumer = consumer
    this.policy = policy
    this.slots = slots
    this.#batches = new Scheduler(slots, consumer.streamsPerCall)
  }

  get #state(): State {
    if (this.#isStopRequested) return this.#batches.size ? "stopping" : "leaving"
    if (!this.#batches.size) return "idle"
    return this.#leaseEnd ? "busy" : "expired"
  }

  get isWindingDown(): boolean {
    return this.#isStopRequested || this.isPaused
  }

  get hasBacklog(): boolean {
    return this.#more || this.#batches.queued.size > 0
  }

  get callDeadline(): number {
    return Math.min(this.#leaseEnd, Math.min(this.#unconfirmedAt, this.#unsent.progress) + times.beatMs)
  }

  /** Works until it is stopped. */
  async run(signal?: AbortSignal): Promise<void> {
    if (signal?.aborted) return
    const stop = () => this.stop()
    signal?.addEventListener("abort", stop)
    try {
      await this.#loop()
    } catch (cause) {
      if (!this.leaseMs && isRefusal(cause)) throw refusalOf(this.#consumer, cause)
      for (const batch of this.#held.values()) batch.cancel(cause)
      await this.#waitUntil(() => (this.#batches.size ? Infinity : 0))
      // Only an administrator gets 404.
      if (!(cause instanceof NotFoundError || cause instanceof PermissionError)) throw cause
      const { status, reason } = cause
      const text = `The subscription ${this.#consumer.name} was deleted, or the token lost access (status ${status}).`
      const remedy =
        "Restart the consumer to create it again. " +
        'A new subscription repeats all stored messages, or skips them with from: "now".'
      throw new NotFoundError(`${text} ${remedy}`, { status, reason, cause })
    } finally {
      signal?.removeEventListener("abort", stop)
      this.#requests.abort()
      await this.#abandoned
    }
    if (this.#error) throw this.#error
  }

  /** Begins a clean stop. With an error, `run` throws it at the end. */
  stop(error?: Error): void {
    this.#error ??= error
    if (this.#isStopRequested) return
    this.#isStopRequested = true
    this.#advancedAt = performance.now()
    this.#unsent.stop = this.#advancedAt
    this.#batches.release(Infinity)
    this.#notify()
  }

  nextResponse(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve))
  }

  join(room: number): LeasedBatch[] {
    return this.#batches.join(room)
  }

  requeue(batch: LeasedBatch): void {
    this.#batches.requeue(batch)
  }

  onProgress(now: number): void {
    this.#advancedAt = now
    if (this.#unsent.progress < Infinity) return
    this.#unsent.progress = now
    this.#notify()
  }

  onAbandon(batch: LeasedBatch, call: Promise<void>): void {
    if (!this.policy.awaitsStrays) return
    this.slots.addStray(batch)
    const ended = call.finally(() => {
      this.slots.removeStray(batch)
      this.#unsent.end = Math.min(this.#unsent.end, performance.now())
      this.#notify()
    })
    this.#abandoned = Promise.allSettled([this.#abandoned, ended]).then(noop)
  }

  onEnd(batch: LeasedBatch): void {
    const now = performance.now()
    this.#unsent.end = Math.min(this.#unsent.end, now)
    this.#batches.remove(batch, now)
    if (!this.#batches.queued.size) this.#notify()
  }

  async #loop(): Promise<void> {
    for (let failures = 0, mayWait = false; ;) {
      const request = this.#nextRequest(mayWait, failures > 0)
      const isLast = this.#state === "leaving"
      let response: FetchResponse | "replaced"
      try {
        response = await this.#send(request, isLast)
      } catch (error) {
        if (isLast && !this.#held.size) return
        // A proxy can respond with 404 while it has no node.
        const isOutage = error instanceof UnavailableError || error instanceof WrongUrlError
        if (!isOutage || (!this.leaseMs && isRefusal(error))) throw error
        if ((isLast || !this.policy.isPersistent) && performance.now() >= this.#leaseEnd) throw error
        // A brief failover is not worth a report. The connection itself can have retried for a long time.
        if (failures % 60 === 6 || performance.now() - this.#sentAt > consumerTimes.waitMs)
          report(this.#consumer, error)
        const retryAt = performance.now() + backoffMs(failures++)
        await this.#waitUntil(() => retryAt)
        mayWait = false
        continue
      }
      if (response === "replaced") continue
      failures = 0
      this.#accept(request, response)
      if (isLast) return
      if (!this.policy.isPersistent && !this.#held.size) this.stop()

      const isEmpty = !response.streams.length
      mayWait = isEmpty || !response.more
      // Fast handlers get time to finish. A wait that ends early and empty must not cause a busy loop.
      let idleAt = this.#batches.size ? performance.now() + consumerTimes.lingerMs : 0
      if (isEmpty && request.wait_ms) idleAt = this.#sentAt + times.momentMs
      await this.#waitUntil(() => (this.#dueAt() < Infinity ? this.#dueAt() : idleAt))
    }
  }

  #nextRequest(mayWait: boolean, isRetry: boolean): FetchRequest {
    const now = performance.now()
    const batches = [...this.#held.values()]
    const acks = batches.filter((batch) => batch.hasEnded || !batch.isRevoked).map((batch) => batch.ack())
    this.#sentAt = now
    this.#unconfirmedAt = Math.min(this.#unconfirmedAt, this.#unsent.progress)
    this.#unsent = { progress: Infinity, end: Infinity, stop: Infinity }

    const isHung = now - this.#advancedAt >= this.leaseMs
    const condition = { isBusy: this.#state === "stopping", isHung, isDenied: !!this.#error }
    const max_streams = this.#demand(now)
    return {
      worker: this.#name,
      seq: ++this.#seq,
      acks: acks.slice(0, leasesMax),
      max_streams,
      max_messages: this.#consumer.pace.limit(this.#consumer.callSize),
      whole_appends: this.policy.finishesAppends,
      // Only a waiting request can be replaced. One that asks for nothing must not delay the next by a round trip.
      wait_ms: mayWait || (!max_streams && !isRetry) ? this.#waitMs(acks, max_streams) : 0,
      stop: this.#isStopRequested && this.policy.mayHandOver(condition),
      ...this.policy.fields,
    }
  }

  #demand(now: number): number {
    switch (this.#state) {
      case "idle": // Even if strays fill all slots, it needs a lease to learn of a skip.
        return Math.max(this.#batches.demand(now), this.#held.size ? 0 : 1)
      case "busy":
        return this.#batches.demand(now)
      case "expired": // A new lease on the same stream would void the final ack of the expired one.
      case "stopping":
      case "leaving":
        return 0
    }
  }

  #waitMs(acks: Ack[], demand: number): number {
    if (!this.#batches.size) return this.policy.isPersistent && demand ? consumerTimes.waitMs : 0
    // Running batches need their progress confirmed, and could replace one waiting request after another.
    if (this.#unconfirmedAt < Infinity || acks.some(({ keep }) => !keep)) return 0
    // The lease must outlast the previous wait, this one at a silent node, and its retry.
    return Math.min(Math.floor(this.leaseMs / 6), consumerTimes.waitMs)
  }

  /** Returns the response, unless the next request is due first. */
  async #send(request: FetchRequest, isLast: boolean): Promise<FetchResponse | "replaced"> {
    const { connection, path } = this.#consumer
    // Leave a silent node while there is still time to renew the leases at another.
    const patienceMs = this.#batches.size ? Math.max(this.leaseMs / 4, times.patienceMs) : Infinity
    const response = connection.json<FetchResponse>(`${path}/fetch`, {
      method: "POST",
      headers: json,
      body: JSON.stringify(request),
      signal: this.#requests.signal,
      silenceMs: request.wait_ms + Math.min(patienceMs, times.silenceMs),
    })
    let isSettled = false
    const settle = () => {
      isSettled = true
      this.#notify()
    }
    response.then(settle, settle)
    await this.#waitUntil(() => {
      if (isSettled) return 0
      // An outage delays the stop only while it has something to acknowledge.
      if (isLast) return Math.max(this.#sentAt + times.patienceMs, this.#held.size ? this.#leaseEnd : 0)
      if (this.#state === "leaving") return 0
      return request.wait_ms ? this.#dueAt() : Infinity
    })
    if (isSettled) return response
    if (isLast) throw new UnavailableError("No node confirmed the last acks, so messages may be redelivered.")
    return "replaced"
  }

  #accept({ acks }: FetchRequest, response: FetchResponse): void {
    const now = performance.now()
    this.leaseMs = response.lease_ttl_ms
    this.#more = response.more
    this.isPaused = !!response.paused
    this.#consumer.retryAfterMsMax = response.max_retry_after_ms ?? 0
    this.#unconfirmedAt = Infinity
    // A crash repeats no idle time, so the wait for a slow response must not block its batches.
    this.#unsent.progress += now - this.#advancedAt
    if (this.#leaseEnd || !this.#batches.size) this.#leaseEnd = this.#sentAt + response.waited_ms + this.leaseMs

    for (const { lease, keep } of acks) if (!keep) this.#held.delete(lease)
    const revoked = response.revoked.flatMap((lease) => this.#held.get(lease) ?? [])
    for (const batch of revoked) {
      batch.isRevoked = true
      batch.isSkipped = !response.rewound?.includes(batch.grant.lease)
    }
    this.#lose(revoked, "It expired, or the stream was skipped or rewound.")
    for (const grant of response.streams) {
      if (this.#held.has(grant.lease)) continue
      const batch = new LeasedBatch(this.#consumer, this, grant)
      this.#grantedAt = now
      this.#held.set(grant.lease, batch)
      this.#batches.queued.set(batch, now)
      this.slots.onGrant(grant)
      batch.receive()
    }
    if (this.isWindingDown || now >= this.#leaseEnd) this.#batches.release(Infinity)
    for (const resume of this.#waiters.splice(0)) resume()
    this.#batches.fill()
  }

  /** Returns when the unsent events must be sent, or `Infinity` if there are none. */
  #dueAt(): number {
    const { progress, end, stop } = this.#unsent
    if (stop < Infinity) return stop
    if (end < Infinity && !this.#batches.queued.size) return this.#batches.size ? end + consumerTimes.lingerMs : end
    // After a slow fetch, the new batches first get their time. Otherwise the next one would ask for nothing.
    return Math.min(progress, end) < Infinity ? Math.max(this.#sentAt, this.#grantedAt) + times.momentMs : Infinity
  }

  /** Waits until a time that each event can change. Meanwhile, it enforces the deadlines of the batches. */
  async #waitUntil(time: () => number): Promise<void> {
    for (;;) {
      const now = performance.now()
      if (this.#batches.size && now >= this.#leaseEnd) {
        this.#leaseEnd = 0
        this.#lose([...this.#held.values()], "No node responded in time, or the event loop was blocked.")
      }
      this.#batches.release(now - times.beatMs)
      this.#batches.fill()
      let ms = time() - performance.now()
      if (ms <= 0) return
      if (this.#batches.size) ms = Math.min(ms, times.momentMs, (this.#leaseEnd || Infinity) - now)
      const event = new Promise<void>((resolve) => (this.#notify = resolve))
      await (ms < Infinity ? within(Math.ceil(ms), event) : event)
    }
  }

  #lose(batches: LeasedBatch[], detail: string): void {
    const active = batches.filter((batch) => !batch.hasEnded && !batch.isCancelled)
    if (!active.length) return
    const streams = active.length > 1 ? `${active.length} streams` : active[0]!.grant.stream
    const text = `The consumer ${this.#consumer.name} has lost its lease on ${streams}, so messages may be redelivered.`
    const error = new UnavailableError(`${text} ${detail}`)
    for (const batch of active) batch.cancel(error)
    report(this.#consumer, error)
  }
}

/** Reports whether an error can come from a proxy or an authorisation service that does not permit the route. */
function isRefusal(error: unknown): error is MainstemError {
  return error instanceof MainstemError && [403, 404, 405].includes(error.status ?? 0)
}

function refusalOf({ path }: Consumer, cause: MainstemError): Error {
  const { status, reason, message } = cause
  const text = `The consumer cannot fetch. Allow POST ${path}/fetch for its token, and in each proxy.`
  return new PermissionError(reason ? `${text} ${message}` : text, { status, reason, cause })
}

function workerName(): string {
  type Process = { env: { HOSTNAME?: string }; getBuiltinModule?(name: string): { hostname(): string } | undefined }
  const { process } = globalThis as unknown as { process?: Process }
  let host: string | undefined
  try {
    host = process?.env.HOSTNAME
    // Deno would prompt for a permission. Next.js servers set HOSTNAME to their listen address.
    if (!("Deno" in globalThis)) host = process?.getBuiltinModule?.("node:os")?.hostname() ?? host
  } catch {
    // A sandbox can hide the host name.
  }
  return `${host?.slice(0, 64) || "js"}/${crypto.randomUUID().slice(-12)}`
}
