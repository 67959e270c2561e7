// Sends one answer to its sender and to the store.
import type { Mainstem } from "../mainstem.ts"
import { noop, sleep, within } from "../streams.ts"
import { answerTimes, times } from "../times.ts"
import type { CloseOptions, Puller } from "../writer.ts"
import { bufferMax, jsonOf, Recording, type RecordingOptions } from "./recording.ts"
import { entriesFrom } from "./shared.ts"

export interface DeliverySettings<T> extends RecordingOptions<T> {
  /** The name of the stream. */
  name: string
  /** The number of the first message of the answer in the stream. */
  firstIndex: number
  /** No user waits for the answer here. */
  isUnattended?: boolean
  /** Reports whether a stop or a failure has appended this message. */
  isInterruption: (message: T) => boolean
  /** Gets each message of the answer, and its JSON. */
  onMessage?: ((json: string, message: T) => void) | undefined
  /** Is called when no message follows, with a promise for the close of the stream. */
  onEnd?: (closed: Promise<void>) => void
}

export interface PipeOptions<T> {
  /** The last message if the source throws. */
  will: T
  /** Reports whether the source confirms its abort with this message. */
  isAbort: (message: T) => boolean
  /** How long a stopped source can be silent before it is cancelled. */
  patienceMs: number
  /** Returns the message for a value of the source. */
  convert: (value: T) => T
}

/**
 * Sends an answer to the user who asks and to the store at the same time. A user who falls behind by more than the
 * buffer gets the rest from the store. With `storedOnly`, this holds from the start.
 */
export class Delivery<T> {
  readonly recording: Recording<T>
  readonly #mainstem: Mainstem
  readonly #settings: DeliverySettings<T>
  #queue: T[] = []
  #queuedLength = 0
  // "direct": the queue gets each message. "stored": the store has those after the queue. "ended": nothing follows.
  #state: "direct" | "stored" | "ended"
  #onChange = { user: noop as () => void, source: noop as () => void }
  #ended: Promise<void> | undefined

  constructor(mainstem: Mainstem, settings: DeliverySettings<T>) {
    this.recording = new Recording(mainstem, settings)
    this.#mainstem = mainstem
    this.#settings = settings
    this.#state = settings.storedOnly || settings.isUnattended ? "stored" : "direct"
  }

  /** Returns the messages for the user who asks, with their numbers. Call it once. */
  async *entries(signal: AbortSignal): AsyncGenerator<[number, T], void> {
    const { name, firstIndex, isInterruption } = this.#settings
    let index = firstIndex
    signal.addEventListener("abort", () => this.#setState("ended"))
    while (!signal.aborted && (this.#queue.length || this.#state === "direct")) {
      const messages = this.#queue.splice(0)
      this.#queuedLength = 0
      this.#onChange.source()
      if (!messages.length) await new Promise<void>((resolve) => (this.#onChange.user = resolve))
      for (const message of messages) if (!signal.aborted) yield [index++, message]
    }
    if (this.#state !== "stored" || signal.aborted) return
    await this.recording.opened
    yield* entriesFrom(this.#mainstem, name, index, { signal, isInterruption })
  }

  /** Passes a message on. The caller waits only while a buffer is full. */
  async add(message: T): Promise<void> {
    if (this.#ended) return
    const json = jsonOf(message)
    this.#settings.onMessage?.(json.text, message)
    this.#enqueue(message, json.text.length)
    await this.recording.add(message, json)
    if (this.#state !== "direct" || this.#queuedLength <= bufferMax) return
    const taken = new Promise<void>((resolve) => (this.#onChange.source = resolve))
    // A slow user holds up the model only if the store cannot replace the queue.
    if (!(await within(this.recording.failure ? times.outageMs : times.momentMs, taken))) this.#setState("stored")
  }

  /** Ends the answer with an optional last message. It returns when the stream is closed or the store has failed. */
  end(last?: T, options?: CloseOptions): Promise<void> {
    const end = async () => {
      if (last !== undefined) {
        this.#settings.onMessage?.(jsonOf(last).text, last)
        this.#enqueue(last, 0)
      }
      const closed = this.recording.close(last, options)
      this.#settings.onEnd?.(closed)
      await within(answerTimes.storeWaitMs, closed) // The next request of the user should find the answer ended.
      this.#setState("ended")
      await closed
      this.recording.forget()
    }
    return (this.#ended ??= end())
  }

  /** Ends the part of this process without a last message. The stream remains open, and the user can follow it. */
  leave(isFollowed: boolean): void {
    if (isFollowed) this.#setState("stored")
    this.recording.leave()
    void this.end()
  }

  /**
   * Passes on all values of a source, and ends the answer. If the source throws, it throws the same error.
   *
   * After a stop, it reads on, because a framework that has noticed the abort still has to call its callbacks. It
   * cancels only a source that ignores the abort.
   */
  async pipe({ next, cancel }: Puller<T>, options: PipeOptions<T>): Promise<void> {
    const { signal } = this.recording
    let hasAborted = false
    const read = async () => {
      for (let result, count = 1; !(result = await next()).done; count++) {
        const message = options.convert(result.value)
        hasAborted ||= options.isAbort(message)
        if (this.#ended && !hasAborted) return
        await this.add(message)
        // A source that never waits would keep timers and responses from running.
        if (count % 256 === 0) await sleep(0)
      }
    }
    const reading = read()
    const stopped = new Promise((resolve) => (signal.aborted ? resolve(0) : signal.addEventListener("abort", resolve)))
    try {
      await Promise.race([reading, stopped])
    } catch (error) {
      if (!signal.aborted) {
        cancel(error).catch(noop)
        await this.end(options.will, { failed: true })
        throw error
      }
    }
    if (!signal.aborted) return this.end()

    await within(times.momentMs, reading) // The user gets the abort chunk of the framework.
    const ended = this.end(hasAborted ? undefined : this.#settings.stopMessage)
    // A source that has confirmed its abort is running callbacks such as onFinish.
    if (!(await within(options.patienceMs, reading)) && hasAborted) await within(times.outageMs, reading)
    await within(options.patienceMs, cancel(signal.reason))
    await ended
  }

  #enqueue(message: T, length: number): void {
    if (this.#state !== "direct") return
    this.#queue.push(message)
    this.#queuedLength += length
    this.#onChange.user()
  }

  #setState(state: "stored" | "ended"): void {
    if (this.#state === "direct") this.#state = state
    this.#onChange.user()
    this.#onChange.source()
  }
}
