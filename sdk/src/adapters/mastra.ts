import {
  type Event,
  type EventCallback,
  EventEmitterPubSub,
  isLeaseProvider,
  type LeaseProvider,
  PubSub,
  type PubSubDeliveryMode,
  type SubscribeOptions,
} from "@mastra/core/events"
import { ClosedError, ConflictError, ignore, InvalidRequestError, NotFoundError } from "../errors.ts"
import type { Mainstem } from "../mainstem.ts"
import { path } from "../names.ts"
import type { Batch, Position } from "../reader.ts"
import { noop } from "../streams.ts"
import type { Writer } from "../writer.ts"
import { type AnswerOptions, entriesOf, incompleteText, numbered, ttlOf } from "./shared.ts"

export { Mainstem } from "../mainstem.ts"

export interface MainstemPubSubOptions extends AnswerOptions {
  /** Carries the topics of workflows and threads, which need consumer groups and locks. Default: this process only. */
  others?: PubSub
  /** Default: seven days, because a run can wait for an approval. */
  ttlSeconds?: number | null
  /** Receives the errors of subscribers and of work in the background. Default: `console.error`. */
  onError?: (error: unknown) => void
}

type Stored = Omit<Event, "createdAt"> & { createdAt: string }

const runTopic = "agent.stream."
const isAgentTopic = (topic: string) => topic.startsWith(runTopic) || topic.startsWith("agent.control.")
// A process holds the lease of a run between these events. A suspended run has no writer.
const startTypes = new Set(["iteration-start", "step-start"])
const endTypes = new Set(["finish", "error", "abort", "suspended"])

/**
 * The `PubSub` of Mastra for the events and the abort requests of durable agents. Each such topic is a stream, and the
 * index of an event is the number of its message. The agents therefore need no cache: set `cache: false`.
 */
export class MainstemPubSub extends PubSub {
  readonly #mainstem: Mainstem
  readonly #options: MainstemPubSubOptions
  readonly #others: PubSub
  readonly #onError: (error: unknown) => void
  readonly #subscriptions = new Map<string, Map<EventCallback, AbortController>>()
  readonly #leases = new Map<string, Promise<Writer>>()
  readonly #publishing = new Set<Promise<unknown>>()

  constructor(mainstem: Mainstem, options: MainstemPubSubOptions = {}) {
    super()
    this.#mainstem = mainstem
    this.#options = { ...options, ttlSeconds: options.ttlSeconds === undefined ? 7 * 86_400 : options.ttlSeconds }
    this.#others = options.others ?? new EventEmitterPubSub()
    this.#onError = options.onError ?? console.error
  }

  override get supportsOffsets(): boolean {
    return true
  }

  override get supportedModes(): readonly PubSubDeliveryMode[] {
    return this.#others.supportedModes
  }

  override get redeliversUnacked(): boolean {
    return this.#others.redeliversUnacked
  }

  getLeaseProvider(): LeaseProvider | undefined {
    return isLeaseProvider(this.#others) ? this.#others : undefined
  }

  async publish(
    topic: string,
    event: Omit<Event, "id" | "createdAt">,
    options?: { localOnly?: boolean },
  ): Promise<void> {
    if (!isAgentTopic(topic)) return this.#others.publish(topic, event, options)
    const full = { id: crypto.randomUUID(), createdAt: new Date(), ...event }
    if (options?.localOnly) {
      for (const callback of this.#subscriptions.get(topic)?.keys() ?? []) this.#deliver(callback, full)
      return
    }
    const stored = this.#mainstem.append(this.#nameOf(topic), full, { create: ttlOf(this.#options) })
    const isRun = topic.startsWith(runTopic)
    const published = Promise.all([
      isRun && startTypes.has(event.type) && this.#acquire(topic).catch(this.#onError),
      isRun && endTypes.has(event.type) ? this.#end(topic, stored) : stored,
    ])
    this.#publishing.add(published)
    await published.finally(() => this.#publishing.delete(published))
  }

  async subscribe(topic: string, callback: EventCallback, options?: SubscribeOptions): Promise<void> {
    if (!isAgentTopic(topic)) return this.#others.subscribe(topic, callback, options)
    if (options?.group) throw new InvalidRequestError("The topics of agents have no groups. Subscribe without one.")
    return this.#subscribe(topic, callback, options?.startFrom === "latest" ? "now" : "start")
  }

  override subscribeWithReplay(topic: string, callback: EventCallback): Promise<void> {
    if (!isAgentTopic(topic)) return this.#others.subscribeWithReplay(topic, callback)
    return this.#subscribe(topic, callback, "start")
  }

  override async subscribeFromOffset(topic: string, offset: number, callback: EventCallback): Promise<void> {
    if (!isAgentTopic(topic)) return this.#others.subscribeFromOffset(topic, offset, callback)
    return this.#subscribe(topic, callback, offset)
  }

  async unsubscribe(topic: string, callback: EventCallback): Promise<void> {
    if (!isAgentTopic(topic)) return this.#others.unsubscribe(topic, callback)
    this.#subscriptions.get(topic)?.get(callback)?.abort()
  }

  override async getHistory(topic: string, offset = 0): Promise<Event[]> {
    if (!isAgentTopic(topic)) return this.#others.getHistory(topic, offset)
    const events = []
    try {
      const batches = this.#mainstem.read<Stored>(this.#nameOf(topic), {
        from: await this.#at(topic, offset),
        live: false,
      })
      for await (const [index, stored] of entriesOf(batches)) if (index >= offset) events.push(eventOf(stored, index))
    } catch (error) {
      ignore(NotFoundError)(error)
    }
    return events
  }

  async flush(): Promise<void> {
    await Promise.allSettled(this.#publishing)
    await this.#others.flush()
  }

  override async clearTopic(topic: string): Promise<void> {
    if (!isAgentTopic(topic)) return this.#others.clearTopic(topic)
    await this.#release(topic)
    await this.#mainstem.delete(this.#nameOf(topic)).catch(this.#onError)
  }

  override async trimTopic(...[topic, options]: Parameters<PubSub["trimTopic"]>): Promise<void> {
    if (!isAgentTopic(topic)) await this.#others.trimTopic(topic, options)
  }

  #nameOf(topic: string): string {
    return (this.#options.prefix ?? "mastra/") + path`${topic}`
  }

  // Returns the position of an event, or the end of the stream if the event does not exist yet.
  async #at(topic: string, index: number): Promise<Position> {
    const info = index > 0 ? await this.#mainstem.info(this.#nameOf(topic)) : undefined
    return info ? { index: Math.min(index, numbered(info.nextIndex)) } : "start"
  }

  // The writer only holds the lease. The events that precede and follow it must keep their order, so all are appended.
  #acquire(topic: string): Promise<Writer> {
    const held = this.#leases.get(topic)
    if (held) return held
    const options = { ...ttlOf(this.#options), leaseSeconds: this.#options.leaseSeconds, will: errorEvent(topic) }
    const lease = this.#mainstem.writer(this.#nameOf(topic), options)
    const forget = () => this.#leases.get(topic) === lease && this.#leases.delete(topic)
    this.#leases.set(topic, lease)
    lease.then((writer) => writer.signal.addEventListener("abort", forget), forget)
    return lease
  }

  // Without the last event of a run, only the will can end its observers.
  async #end(topic: string, stored: Promise<unknown>): Promise<void> {
    try {
      await stored
    } catch (error) {
      const lease = this.#leases.get(topic)
      this.#leases.delete(topic)
      await lease?.then((writer) => writer.fail()).catch(noop)
      throw error
    }
    await this.#release(topic)
  }

  async #release(topic: string): Promise<void> {
    const lease = this.#leases.get(topic)
    this.#leases.delete(topic)
    const writer = await lease?.catch(noop)
    await writer?.release().catch(ignore(NotFoundError)).catch(ignore(ClosedError)).catch(this.#onError)
  }

  // Returns when the stored events are delivered.
  async #subscribe(topic: string, callback: EventCallback, start: "start" | "now" | number): Promise<void> {
    this.#subscriptions.get(topic)?.get(callback)?.abort()
    const end = new AbortController()
    const subscribers = this.#subscriptions.get(topic) ?? new Map<EventCallback, AbortController>()
    this.#subscriptions.set(topic, subscribers.set(callback, end))
    end.signal.addEventListener("abort", () => {
      subscribers.delete(callback)
      if (!subscribers.size) this.#subscriptions.delete(topic)
    })

    const first = typeof start === "number" ? start : 0
    let last: Event | undefined
    let isLive = false
    await new Promise<void>((resolve, reject) => {
      const follow = async () => {
        const from = typeof start === "number" ? await this.#at(topic, start) : start
        for await (const batch of this.#read(this.#nameOf(topic), from, end.signal)) {
          for (const [i, stored] of batch.messages.entries()) {
            const index = numbered(batch.index) + i
            if (index >= first && !end.signal.aborted) this.#deliver(callback, (last = eventOf(stored, index)))
          }
          if ((isLive ||= batch.upToDate)) resolve()
        }
      }
      const fail = (error: Error) => {
        if (!isLive) return reject(error)
        if (!(error instanceof NotFoundError)) this.#onError(error)
        // The interface cannot report the end of a subscription, and an observer would wait for ever.
        if (topic.startsWith(runTopic) && !endTypes.has(last?.type ?? "")) this.#deliver(callback, errorEvent(topic))
      }
      void follow()
        .then(resolve, fail)
        .finally(() => end.abort())
    })
  }

  // A subscriber can precede the first event, so it creates the stream.
  async *#read(name: string, from: Position, signal: AbortSignal): AsyncGenerator<Batch<Stored>> {
    let hasExisted = false
    try {
      for await (const batch of this.#mainstem.read<Stored>(name, { from, signal })) {
        hasExisted = true
        yield batch
      }
    } catch (error) {
      if (hasExisted || !(error instanceof NotFoundError)) throw error
      await this.#mainstem.create(name, ttlOf(this.#options)).catch(ignore(ConflictError))
      yield* this.#mainstem.read<Stored>(name, { signal })
    }
  }

  #deliver(callback: EventCallback, event: Event): void {
    const acknowledge = () => Promise.resolve()
    const call = async () => callback(event, acknowledge, acknowledge)
    call().catch(this.#onError)
  }
}

// An event has its own index if a CachingPubSub has numbered it.
function eventOf(stored: Stored, index: number): Event {
  return { index, deliveryAttempt: 1, ...stored, createdAt: new Date(stored.createdAt) }
}

function errorEvent(topic: string): Event {
  const data = { error: { name: "Error", message: incompleteText } }
  return { type: "error", id: crypto.randomUUID(), runId: topic.slice(runTopic.length), createdAt: new Date(), data }
}
