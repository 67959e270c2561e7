// Stores one answer in the background. A stop of its stream aborts the signal that the model has.
//
// A stop that arrives at the server that runs the model takes effect without the nodes. A stop at another server goes
// through the nodes, and reaches the model within half a second, also while the model is silent. Once storing an answer
// has failed, such a stop works only with the adapter for the Vercel AI SDK.
import { ClosedError, ConflictError, isBlocked, LeaseExpiredError, NotFoundError, UnavailableError } from "../errors.ts"
import type { Labels } from "../labels.ts"
import type { Mainstem } from "../mainstem.ts"
import { encode, Json } from "../producer.ts"
import { noop, within } from "../streams.ts"
import { times } from "../times.ts"
import type { CloseOptions, Writer } from "../writer.ts"
import { hasEffect } from "./effects.ts"
import { Register, settleAll, stopAll } from "./register.ts"
import type { BackgroundOptions, DeliveryOptions } from "./options.ts"
import { report } from "./shared.ts"

export interface RecordingOptions<T> extends DeliveryOptions, Pick<BackgroundOptions, "onError"> {
  /** The name under which other requests of this process find the recording. A chat registers its run instead. */
  key?: string
  /** Creates the stream. Without a writer, nothing is stored. */
  open: () => Promise<Writer | undefined>
  /** No writer means that a stop has preceded the stream. */
  stopsWithoutWriter?: boolean
  /** The last message after a stop. */
  stopMessage?: T
  /** Returns the labels of the request that closes the stream with this message. */
  labelsOfEnd?: (last: T | undefined) => Labels
  /** Replaces the function of this name, for messages that are encoded. */
  hasEffect?: (message: T) => boolean
  /** The caller sends the messages with an effect by a call of `stored`, so that several can share an append. */
  flushesEffects?: boolean
  /**
   * With it, the answer does not go on without the store. It gets each error of the writer, and returns `true` if it
   * has left the answer to another writer.
   */
  leavesAfter?: ((error: unknown) => boolean) | undefined
}

/** The characters of an answer that can wait for the store, and as many for the user who asks. */
export const bufferMax = 4 * 1024 * 1024
/** A waiting message also needs memory for its promises, which counts as this number of characters. */
export const messageOverhead = 256

const recordings = /* @__PURE__ */ new Register()

/** Waits until the store shows that the answer of this client, if any, has begun or has ended. */
export function settleHere(mainstem: Mainstem, key: string): Promise<void> {
  return settleAll(recordings.get(mainstem, key))
}

/** Stops an answer through the store. If this client is recording it, the stop does not depend on the store. */
export function stopAnswer(
  mainstem: Mainstem,
  key: string,
  options: BackgroundOptions,
  stopStored: () => Promise<unknown>,
): Promise<void> {
  return stopAll(recordings.get(mainstem, key), options, (ready) => (ready ? ready.then(stopStored) : stopStored()))
}

/**
 * Stores an answer in the background. Unlike a `Writer`, it takes messages before its stream exists, and a failure of
 * the store neither delays nor ends the answer. Without `storedOnly`, no user waits for the store, so the writer
 * collects the messages that have no effect beyond text.
 */
export class Recording<T> {
  /** Is aborted when a client stops or deletes the answer. With `storedOnly`, also when the store fails. */
  readonly signal: AbortSignal
  /** Is fulfilled when the stream exists, and rejected if it could not be created. */
  readonly opened: Promise<Writer | undefined>
  /** Why the store lacks the rest of the answer. */
  failure: Error | undefined
  /** A client has deleted the stream before it had any message. */
  isDeleted = false
  /** The writer has found its stream missing or replaced, or its folder blocked. */
  isGone = false
  /** Calls `stop` in the next microtask. Other requests of this process must use it. */
  stopSoon!: () => void
  readonly #aborted = new AbortController()
  readonly #options: RecordingOptions<T>
  readonly #unregister: () => void = noop
  #hasStored = false
  #backlog = 0
  #progressAt = 0
  #onProgress: () => void = noop
  #written: Promise<void> | undefined
  #closed: Promise<void> | undefined
  // The waits for the store: how many are going on, since when, and the length of the earlier ones.
  readonly #waits = { count: 0, since: 0, earlierMs: 0 }

  constructor(mainstem: Mainstem, options: RecordingOptions<T>) {
    this.signal = this.#aborted.signal
    this.#options = options
    this.opened = options.open()
    this.opened.then(
      (writer) => {
        writer?.watch()
        if (!writer && options.stopsWithoutWriter) this.stop()
        else if (writer?.signal.aborted) this.#interrupt(writer.signal.reason as Error)
        else writer?.signal.addEventListener("abort", () => this.#interrupt(writer.signal.reason as Error))
      },
      (error: Error) => this.#fail(error),
    )

    // In Cloudflare Workers, another request can resolve a promise of this one, but cannot abort its signal.
    void new Promise<void>((resolve) => (this.stopSoon = resolve)).then(() => this.stop())
    const { key } = options
    if (key === undefined) return
    const entry = { stop: this.stopSoon, settled: () => this.#closed ?? this.opened.catch(noop) }
    recordings.set(mainstem, key, [entry])
    this.#unregister = () => recordings.remove(mainstem, key, entry)
  }

  /** The answer is complete or stopped, or is no longer stored. */
  get hasEnded(): boolean {
    return !!this.#closed
  }

  /** The time on a clock that stands still while the answer waits for the store. */
  get activeMs(): number {
    const { count, since, earlierMs } = this.#waits
    return (count ? since : performance.now()) - earlierMs
  }

  get isWaiting(): boolean {
    return this.#waits.count > 0
  }

  /** Returns the result of a request to the store that holds up the answer. */
  async waitFor<R>(request: Promise<R>): Promise<R> {
    const waits = this.#waits
    if (!waits.count++) waits.since = performance.now()
    try {
      return await request
    } finally {
      if (!--waits.count) waits.earlierMs += performance.now() - waits.since
    }
  }

  /** Queues a message. The caller waits only while the buffer is full. */
  async add(message: T, json = jsonOf(message)): Promise<void> {
    if (this.#closed) return
    const length = json.text.length + messageOverhead
    if (!this.#backlog) this.#progressAt = Date.now()
    this.#backlog += length
    const collect = (this.#options.hasEffect ?? hasEffect)(message)
      ? this.#options.flushesEffects
      : !this.#options.storedOnly
    this.#written = this.#write((writer) => writer.write(json, { collect })).then(() => {
      this.#backlog -= length
      this.#progressAt = Date.now()
      this.#onProgress()
    })
    while (this.#backlog > bufferMax && !this.#closed) {
      const progress = new Promise<void>((resolve) => (this.#onProgress = resolve))
      // The answer continues without a store that takes nothing.
      const restMs = Math.max(0, this.#progressAt + times.patienceMs - Date.now())
      if (this.#options.storedOnly || this.#options.leavesAfter) await this.waitFor(progress)
      else if (!(await within(restMs, progress))) this.#fail(bufferFull())
    }
  }

  /** Sends the collected messages, and waits until all are stored or the answer is stopped. It throws the failure. */
  async stored(): Promise<void> {
    await this.waitFor(this.opened.then((writer) => writer?.flush().catch(noop)).then(() => this.#written))
    if (this.failure) throw this.failure
  }

  /** Stores the waiting messages and `last`, and closes the stream. It reports errors, and does not throw. */
  close(last?: T, options?: CloseOptions): Promise<void> {
    const labels = this.#options.labelsOfEnd?.(last)
    return this.#close((writer) => writer.close(last, { labels, ...options }))
  }

  /** Closes the stream as a stop does, and aborts the signal. */
  stop(): void {
    if (this.#closed && !this.failure) return
    void this.close(this.#options.stopMessage)
    this.#aborted.abort()
  }

  /** Stores the waiting messages, leaves the stream open for another writer, and aborts the signal. */
  leave(): void {
    void this.#close((writer) => writer.leave())
    this.#aborted.abort()
  }

  /** Aborts the signal of an answer that `close` has ended before its source. */
  abort(): void {
    this.#aborted.abort()
  }

  /** Lets the other requests of this process use only the store. Call it when the answer has ended. */
  forget(): void {
    this.#unregister()
  }

  #close(close: (writer: Writer) => Promise<void>): Promise<void> {
    this.#onProgress()
    return (this.#closed ??= this.#write(close))
  }

  async #write(write: (writer: Writer) => Promise<unknown>): Promise<void> {
    try {
      const writer = await this.opened
      if (!writer) return
      await write(writer)
      this.#hasStored = true
    } catch (error) {
      if (this.#leavesAfter(error)) return
      this.#noteDeletion(error)
      if (!isStop(error)) this.#fail(error as Error)
    }
  }

  #leavesAfter(error: unknown): boolean {
    return !this.failure && !!this.#options.leavesAfter?.(error)
  }

  // A stream that has failed can also be deleted by a stop.
  #noteDeletion(error: unknown): void {
    const isReplaced = error instanceof ConflictError && error.reason === "STREAM_REPLACED"
    if (error instanceof NotFoundError || isReplaced || isBlocked(error)) this.isGone = true
    if (error instanceof NotFoundError && !this.failure && !this.#hasStored) this.isDeleted = true
  }

  #interrupt(error: Error): void {
    if (this.#leavesAfter(error)) return
    this.#noteDeletion(error)
    if (!isStop(error)) return this.#fail(error)
    if (this.#closed && !this.failure) return
    if (error instanceof ConflictError) report(error, this.#options) // A stop or a deletion is no error.
    this.stop()
  }

  #fail(error: Error): void {
    if (this.failure) return
    this.failure = error
    void this.#close((writer) => writer.fail())
    if (this.#options.storedOnly) this.#aborted.abort()
    report(error, this.#options)
  }
}

export function bufferFull(): Error {
  return new UnavailableError("The buffer of an answer is full, so its rest is not stored. Run mainstem doctor.")
}

// A client has closed, deleted or replaced the stream.
function isStop(error: unknown): boolean {
  if (error instanceof LeaseExpiredError) return false
  return error instanceof ClosedError || error instanceof NotFoundError || error instanceof ConflictError
}

/** Encodes a message. The fields of a chunk become what its framework would send, also if they have bytes. */
export function jsonOf(message: unknown): Json {
  const isChunk = typeof message === "object" && !ArrayBuffer.isView(message)
  return new Json(isChunk ? JSON.stringify(message) : encode(message))
}
