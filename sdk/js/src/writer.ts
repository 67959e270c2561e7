// Writes one answer to a stream with a lease, and notices its stop.
import type { Connection, RequestOptions } from "./connection.ts"
import { ClosedError, ConflictError, InvalidRequestError, LeaseExpiredError } from "./errors.ts"
import { contentTypeOf } from "./headers.ts"
import { labelHeaders, type LabelOptions, type Labels } from "./labels.ts"
import { escapeId } from "./message-ids.ts"
import { bodyOf, type Encoded, isJson, jsonType } from "./payload.ts"
import { encode, encodeAll, headersOf, Producer, type WriteOptions } from "./producer.ts"
import { infoOf, noRules } from "./reader.ts"
import type { Reply } from "./replies.ts"
import type { Sharing } from "./sharing.ts"
import { noop, sleep } from "./streams.ts"
import { times } from "./times.ts"

/** The options of `mainstem.create`. */
export interface CreateOptions {
  /**
   * The content type of the stream, such as `"text/plain"`. Unless it is JSON, a writer takes strings and
   * `Uint8Array` values and stores them unchanged, and its `will` must be one line of printable ASCII.
   *
   * @defaultValue `"application/json"`.
   */
  contentType?: string | undefined
  /**
   * The stream expires after this long without a read or write.
   *
   * @defaultValue set by the [stream rules](guides/rules.md), otherwise no TTL.
   */
  ttlSeconds?: number | undefined
  /**
   * The stream's initial [labels](http-api.md#labels). An existing stream keeps its own.
   *
   * @defaultValue none.
   */
  labels?: Labels | undefined
  /**
   * Extra headers for the `PUT` that creates the stream, for [HTTP API](http-api.md) features without a dedicated
   * option.
   *
   * ```ts
   * await mainstem.create(streamName, { headers: { "Stream-Retention-Age": "3600" } })
   * ```
   *
   * @defaultValue none.
   */
  headers?: Record<string, string>
}

/** The options that `mainstem.writer` adds to `CreateOptions`. */
export interface LeaseOptions {
  /**
   * The server closes the stream after this long without a heartbeat or an append. Raise it if your process can pause
   * for longer.
   *
   * With `0`, the stream has no lease, and stays open if the writer dies. The writer then notices a stop
   * only when it writes the next message.
   *
   * @defaultValue `10`.
   */
  leaseSeconds?: number | undefined
  /**
   * The last message of the stream if the writer dies or calls `fail`. Choose a JSON value that your readers
   * show as an error. Without a will, their reads throw a `WriterFailedError` after the last message.
   *
   * @defaultValue none.
   */
  will?: unknown
  /** @internal No user waits for a stop of this stream, so it gets only the heartbeats that its lease needs. */
  isQuiet?: boolean
  /**
   * @internal The writer is one of the attempts of a run. A higher epoch fences it, and `explain` replaces its errors.
   */
  attempt?: { epoch: number; explain: (error: Error) => Promise<Error> }
}

/** The options of `writer.close`. */
export interface CloseOptions extends LabelOptions {
  /**
   * Marks the stream as incomplete: its [close reason](http-api.md#why-a-stream-was-closed) becomes
   * `lease_expired`, as if the writer had died. Use it instead of `fail` to end with a more specific message than the
   * will.
   *
   * ```ts
   * await writer.close({ error: "The model is overloaded." }, { failed: true })
   * ```
   *
   * @defaultValue `false`.
   */
  failed?: boolean
}

/** The values for `writer.pipe`. */
export type Source<T> = AsyncIterable<T> | ReadableStream<T>

export interface Puller<T> {
  next: () => Promise<{ done?: false; value: T } | { done: true }>
  cancel: (reason: unknown) => Promise<unknown>
}

// pipe reads its source only while fewer characters wait for the server.
const backlogMax = 1024 * 1024
// This header of a close tells a failure from a stop.
const failure = { "Stream-Close-Reason": "lease_expired" }

/** Writes one stream. `Mainstem.writer` creates it. End it with `close`, `fail`, `release` or `pipe`. */
export class Writer<T = unknown> {
  /** The name of the stream. */
  readonly name: string
  /**
   * Aborts when this writer can no longer append: after a failed write, or within two seconds of another client
   * closing or deleting the stream. Its `reason` is the error. Your own successful `close` does not abort it.
   *
   * Pass the signal to the model, so that a stop also ends the generation.
   */
  readonly signal: AbortSignal
  /** @internal Another writer can bind itself to the same stream with it. */
  readonly incarnation: string
  readonly #attempt: LeaseOptions["attempt"]
  readonly #aborted = new AbortController()
  readonly #heartbeats = new AbortController()
  // The start of the last successful heartbeat.
  #renewedAt = performance.now()
  // Ends the repetitions of a heartbeat that is in flight.
  readonly #ended = new AbortController()
  readonly #connection: Connection
  readonly #producer: Producer
  readonly #contentType: string
  readonly #will: Encoded[]
  readonly #lease: Record<string, string>
  readonly #renewing: Promise<void> | undefined
  #closing: Promise<void> | undefined
  #claiming: Promise<unknown> | undefined
  // "off": only appends and heartbeats notice a stop. "armed": a pause starts a read. "reading": this read waits.
  #watch: "off" | "armed" | "reading" = "off"
  #pause: ReturnType<typeof setTimeout> | undefined
  // These headers of all requests keep the writer away from a later stream with the same name.
  readonly #binding: Record<string, string>

  constructor(
    connection: Connection,
    sharing: Sharing,
    name: string,
    options: CreateOptions & LeaseOptions,
    put: Reply,
  ) {
    this.name = name
    this.signal = this.#aborted.signal
    this.#connection = connection
    const incarnation = put.headers.get("Stream-Incarnation")
    this.incarnation = incarnation ?? ""
    this.#attempt = options.attempt
    this.#binding = incarnation ? { "Stream-Incarnation": incarnation } : noRules
    this.#contentType = contentTypeOf(options)
    this.#will = encodeAll(options.will === undefined ? [] : [options.will], this.#contentType)
    this.#producer = new Producer(connection, name, {
      identity: { id: options.attempt ? "attempt" : crypto.randomUUID(), epoch: options.attempt?.epoch ?? 0 },
      sharing,
      headers: { ...this.#binding, ...(!isJson(this.#contentType) && { "Content-Type": this.#contentType }) },
      explain: (error) => this.#explain(error),
      onIdle: (error) => (error ? this.#abort(error) : this.#readAfterPause()),
    })
    this.#lease = leaseHeaders(options, this.#contentType)
    if (this.#lease["Stream-Lease"]) this.#renewing = this.#renew(options, put.status === 201)
  }

  /**
   * Appends one message, and returns its index when it is stored. Its options are `id`,
   * [`checkpoint`](#writer) and [`labels`](#writer).
   *
   * Awaiting the result is optional. Messages are stored in call order, and `close` throws if any write failed.
   *
   * ```ts
   * void writer.write({ text: "Hello" })
   * void writer.write({ text: " world" })
   * await writer.close()
   * ```
   */
  write(message: T, options: WriteOptions = {}): Promise<number | undefined> {
    const encoded = encodeAll([message], this.#contentType)
    const id = options.id === undefined ? undefined : escapeId(options.id)
    return encoded.length ? this.#add(encoded, headersOf(options), options.collect, id) : Promise.resolve(undefined)
  }

  /** @internal Appends all messages or none, with further headers. */
  async writeAll(messages: T[], headers: Record<string, string>): Promise<void> {
    await this.#add(encodeAll(messages, this.#contentType), headers)
  }

  /**
   * Waits until all messages so far are stored. It throws if the stream was stopped, or if a write has failed.
   */
  flush(): Promise<void> {
    return this.#producer.stored()
  }

  /**
   * @internal Lets a stop abort `signal` at once while nothing is written, instead of at the next heartbeat. After a
   * moment without an append, the writer waits with a live read. It needs a lease, and a token that can read.
   */
  watch(): void {
    if (!this.#renewing || this.#watch !== "off") return
    this.#watch = "armed"
    this.#readAfterPause()
  }

  /**
   * Appends a message only if the stream is empty, and returns whether it did. Use it if several servers might start
   * the same answer: the call returns `true` on exactly one of them, and ends the writers on the others.
   *
   * ```ts
   * if (await writer.claim({ type: "start" })) {
   *   await writer.pipe(await callModel({ signal: writer.signal }))
   * }
   * ```
   */
  async claim(message: T): Promise<boolean> {
    try {
      // Status 201 of the PUT cannot elect a writer, because the repetition after a lost response gets 200.
      this.#claiming = this.#add(encodeAll([message], this.#contentType), { "If-Match": '"-1"' })
      await this.#claiming
      return true
    } catch (error) {
      if (error instanceof ConflictError || error instanceof ClosedError) return false
      throw error
    } finally {
      this.#claiming = undefined
    }
  }

  /**
   * Flushes pending messages and closes the stream. The optional first argument becomes the last message. Like
   * `flush`, it throws after a stop or a failure. Its options are [`labels`](#writer) and `failed`.
   *
   * ```ts
   * await writer.close({ done: true }, { labels: { state: "finished" } })
   * ```
   */
  close(last?: T, { labels, failed }: CloseOptions = {}): Promise<void> {
    const headers = { ...labelHeaders(labels), ...(failed && failure) }
    const messages = encodeAll(last === undefined ? [] : [last], this.#contentType)
    return this.#close(failed && !messages.length ? this.#will : messages, headers)
  }

  /**
   * Appends the will and closes the stream at once, with the close reason `lease_expired`. Call it after an
   * error, so that readers need not wait until the lease expires.
   */
  fail(): Promise<void> {
    return this.#close(this.#will, failure)
  }

  /** Flushes pending messages and releases the lease. The stream stays open, so another writer can continue it. */
  release(): Promise<void> {
    return (this.#closing ??= this.leaveFor(0))
  }

  /** @internal Sends a heartbeat if the lease can have ended. If it has, `signal` is aborted afterwards. */
  async confirmLease(): Promise<void> {
    const isOverdue = performance.now() - this.#renewedAt >= Number(this.#lease["Stream-Lease"]) * 1000
    if (isOverdue && !this.#heartbeats.signal.aborted) await this.#beat()
  }

  /** @internal Stores the waiting messages, ends the heartbeats, and gives the lease its last duration. */
  async leaveFor(seconds: number, labels?: Labels): Promise<void> {
    await this.#producer.stored()
    this.#heartbeats.abort()
    await this.#renewing // A late heartbeat would restore the lease.
    const headers = { "Stream-Lease": `${seconds}`, ...labelHeaders(labels), ...this.#producer.headers }
    await this.#request({ method: "POST", headers })
  }

  /** @internal Stores the waiting messages, and ends the heartbeats. The stream remains open, and its lease runs on. */
  leave(): Promise<void> {
    return (this.#closing ??= this.#producer.stored().finally(() => this.#end()))
  }

  /**
   * Writes every value from a `ReadableStream` or async iterable, closes the stream, and returns `"complete"`. If
   * another client closes the stream first, `pipe` cancels the source and returns `"stopped"`. If the source throws,
   * `pipe` appends the will and rethrows.
   *
   * ```ts
   * const result = await writer.pipe(await callModel({ signal: writer.signal }))
   * ```
   */
  async pipe(source: Source<T>): Promise<"complete" | "stopped"> {
    let puller: Puller<T> | undefined
    let interrupt: (error: unknown) => void = noop
    const onAbort = () => interrupt(this.signal.reason)
    this.signal.addEventListener("abort", onAbort)
    try {
      puller = pullerOf(source)
      const { next } = puller
      for (;;) {
        this.signal.throwIfAborted()
        const result = await new Promise<Awaited<ReturnType<typeof next>>>((resolve, reject) => {
          interrupt = reject
          next().then(resolve, reject)
        })
        if (result.done) break
        const stored = this.write(result.value)
        if (this.#producer.backlog > backlogMax) await stored
      }
      await this.close()
      return "complete"
    } catch (error) {
      puller?.cancel(error).catch(noop)
      if (this.signal.reason instanceof ClosedError) return "stopped"
      await this.fail().catch(noop)
      throw error
    } finally {
      this.signal.removeEventListener("abort", onAbort)
    }
  }

  #add(
    messages: Encoded[],
    headers: Record<string, string>,
    collect?: boolean,
    id?: string,
  ): Promise<number | undefined> {
    const stored = this.#closing
      ? Promise.reject(new ClosedError(`The writer of ${this.name} has ended. Write before close.`))
      : this.#producer.add(messages, { headers, collect, id })
    stored.catch(noop)
    return stored
  }

  #close(messages: Encoded[], headers: Record<string, string>): Promise<void> {
    return (this.#closing ??= this.#add(messages, { ...headers, "Stream-Closed": "true" }).then(() => this.#end()))
  }

  #readAfterPause(): void {
    clearTimeout(this.#pause)
    if (this.#watch !== "armed" || this.#closing || this.#heartbeats.signal.aborted) return
    this.#pause = setTimeout(() => void this.#readUntilChange(), times.momentMs)
  }

  // The read only gives a hint, because it is not bound to this stream. A heartbeat decides.
  async #readUntilChange(): Promise<void> {
    if (!this.#producer.isIdle || this.#closing) return
    const { signal } = this.#heartbeats
    this.#watch = "reading"
    const response = await this.#request({ signal, headers: noRules }, "?offset=now&live=long-poll").catch(noop)
    this.#watch = response && !infoOf(response).closed ? "armed" : "off"
    if (this.#watch === "armed") this.#readAfterPause()
    else if (!signal.aborted && !this.#closing) await this.#beat()
  }

  #end(): void {
    clearTimeout(this.#pause)
    this.#heartbeats.abort()
    this.#ended.abort()
  }

  #abort(error: Error): void {
    if (this.#heartbeats.signal.aborted) return
    this.#end()
    this.#producer.fail(error)
    this.#aborted.abort(error)
    if (!(error instanceof InvalidRequestError)) return
    // The server has rejected one message, and the stream is intact. Its readers need not wait for the lease.
    const binding = this.#attempt
      ? { ...this.#producer.headers, ...labelHeaders({ outcome: "failed" }) }
      : this.#binding
    const headers = { "Content-Type": this.#contentType, "Stream-Closed": "true", ...failure, ...binding }
    const body = bodyOf(this.#will)
    this.#request({ method: "POST", headers, body }).catch(noop)
  }

  // A stop and the end of the lease both close the stream.
  async #explain(error: Error): Promise<Error> {
    if (this.#attempt) return this.#attempt.explain(error)
    const [will] = this.#will
    if (!(error instanceof ClosedError) || !(will ?? this.#renewing) || this.#claiming) return error
    let text = `The lease of ${this.name} has expired. If this process was blocked or offline, raise leaseSeconds.`
    const hasExpired = async () => {
      const { headers } = await this.#request({ signal: AbortSignal.timeout(times.patienceMs) }, "?offset=now")
      if (headers.get("Stream-Close-Cause") === "failure") text = `A client has closed ${this.name} as failed.`
      return headers.get("Stream-Close-Reason") === "lease_expired"
    }
    if (!(await hasExpired().catch(noop))) return error
    return new LeaseExpiredError(text, { status: error.status, reason: error.reason, cause: error })
  }

  #request(init: RequestOptions, query?: string): Promise<Reply> {
    return this.#connection.stream(this.name, { ...init, keepsToken: true }, query)
  }

  async #renew({ ttlSeconds, isQuiet }: CreateOptions & LeaseOptions, isNew: boolean): Promise<void> {
    const { signal } = this.#heartbeats
    const intervalMs = heartbeatIntervalMs(Number(this.#lease["Stream-Lease"]) * 1000, ttlSeconds, isQuiet)
    // A PUT starts no lease if the stream exists. The first heartbeat then does, but not for the loser of a claim.
    await sleep(isNew ? intervalMs : 0, signal)
    if (!isNew) await this.#claiming?.catch(noop)
    for (let hasLease = isNew, seq = 0; !signal.aborted; await sleep(intervalMs, signal)) {
      // An append has the effect of a heartbeat.
      const isDue = !hasLease || seq === this.#producer.seq
      seq = this.#producer.seq
      if (isDue && !(await this.#beat())) return
      hasLease = true
    }
  }

  // Sends a heartbeat, and returns whether it has succeeded.
  async #beat(): Promise<boolean> {
    const leaseMs = Number(this.#lease["Stream-Lease"]) * 1000
    const startedAt = performance.now()
    try {
      // A node that hangs must leave time to reach another one.
      const headers = { ...this.#lease, ...this.#producer.headers }
      await this.#request({ method: "POST", headers, silenceMs: leaseMs / 3, signal: this.#ended.signal })
      this.#renewedAt = startedAt
      return true
    } catch (error) {
      // After close, a heartbeat can find the stream closed before the response to the last append arrives.
      if (!this.#closing) this.#abort(await this.#explain(error as Error))
      return false
    }
  }
}

export function leaseHeaders(
  { leaseSeconds = 10, will }: LeaseOptions,
  contentType = jsonType,
): Record<string, string> {
  if (leaseSeconds === 0) return {}
  const headers: Record<string, string> = { "Stream-Lease": `${leaseSeconds}` }
  const escape = (character: string) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`
  if (will === undefined) return headers
  if (isJson(contentType)) headers["Stream-Will"] = `[${encode(will)}]`.replace(/[^ -~]/g, escape)
  else if (typeof will === "string" && /^[ -~]+$/.test(will)) headers["Stream-Will"] = will
  else throw new InvalidRequestError(`The will is invalid for ${contentType}. Pass printable ASCII without a newline.`)
  return headers
}

// A heartbeat renews the lease and the TTL, and either can be the shorter one. It also finds out that another client
// has closed the stream, so it is more frequent than they need, unless the writer is quiet.
export function heartbeatIntervalMs(leaseMs: number, ttlSeconds: number | undefined, isQuiet = false): number {
  return Math.min(isQuiet ? leaseMs / 3 : Math.min(times.beatMs, leaseMs / 4), ttlSeconds ? ttlSeconds * 250 : Infinity)
}

// The iterator of a ReadableStream cannot cancel it while a read waits, so a stream is read with its reader.
export function pullerOf<T>(source: Source<T>): Puller<T> {
  if (!("getReader" in Object(source) || Symbol.asyncIterator in Object(source))) {
    throw new InvalidRequestError("The source is no ReadableStream or async iterable. If it is a promise, await it.")
  }
  if ("getReader" in source) {
    const reader = source.getReader()
    return { next: () => reader.read(), cancel: (reason) => reader.cancel(reason) }
  }
  const iterator = source[Symbol.asyncIterator]()
  return { next: () => iterator.next(), cancel: async () => iterator.return?.() }
}
