// The entry point for Mastra.
//
// Each topic of an agent is a stream, and an event has the index of its message. The agents therefore need no cache.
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
import { fromBase64, toBase64 } from "../base64.ts"
import { ClosedError, ignore, ignoreExisting, InvalidRequestError, NotFoundError } from "../errors.ts"
import type { Mainstem } from "../mainstem.ts"
import { path } from "../names.ts"
import { Json } from "../producer.ts"
import type { Batch, Position } from "../reader.ts"
import { noop, within } from "../streams.ts"
import { answerTimes, times } from "../times.ts"
import type { Writer } from "../writer.ts"
import { hasEffect } from "./effects.ts"
import { findStream, takeNew } from "./new-ids.ts"
import { bufferFull, bufferMax, messageOverhead } from "./recording.ts"
import type { AnswerOptions, DeliveryOptions } from "./options.ts"
import { entriesOf, failForUser, forUser, numbered, prefixOf, recheck, report, ttlOf } from "./shared.ts"
import { incompleteText } from "./texts.ts"
import { warnIfUntested } from "./versions.ts"

export { Mainstem } from "../mainstem.ts"
export { newId } from "./new-ids.ts"

/** The options of `MainstemPubSub`. */
export interface MainstemPubSubOptions extends AnswerOptions, DeliveryOptions {
  /**
   * Mainstem carries only the events and the abort requests of durable agents. Workflow and thread topics need
   * consumer groups and locks, so the adapter passes them to this `PubSub`.
   *
   * @defaultValue one that works only within this process.
   */
  others?: PubSub
  /**
   * A run's events expire after being idle for this long.
   *
   * @defaultValue seven days, because a run can wait for an approval.
   */
  ttlSeconds?: number | null
  /**
   * Receives errors from subscribers and background tasks.
   *
   * @defaultValue `console.error`.
   */
  onError?: (error: unknown) => void
}

type Stored = Omit<Event, "createdAt"> & { createdAt: string }

type Start = "start" | "now" | number

interface Subscriber {
  end: AbortController
  /** The subscriber has all stored events, so it can get those of this process before they are stored. */
  isDirect: boolean
  /** This process has published an event while the subscriber was catching up. It must not be overtaken. */
  isBehind: boolean
  /** The IDs of the events that it has got directly, and that the store has not yet returned. */
  ahead: Set<string>
  nextIndex: number
  /** Is called when this process has started or ended the run. */
  onRun: () => void
}

// The events of a run that this process stores in the background.
interface Backlog {
  length: number
  hasFailed: boolean
  /** This process has started a step. Otherwise it only adds events to the run of another process. */
  isRunning: boolean
}

const runTopic = "agent.stream."
const controlTopic = "agent.control."
const willPrefix = "writer-lost-"
const isAgentTopic = (topic: string) => topic.startsWith(runTopic) || topic.startsWith(controlTopic)
// A process holds the lease of a run between these events. A suspended run has no writer.
const startTypes = new Set(["iteration-start", "step-start"])
const endTypes = new Set(["finish", "error", "abort", "suspended"])

/**
 * A Mastra `PubSub` for durable agents. It takes `others` and the [common adapter options](#options-of-all-adapters),
 * except `waitUntil`. If Mastra recovers your runs after a crash, set `leaseSeconds: 0`, so that their streams stay
 * open.
 */
export class MainstemPubSub extends PubSub {
  readonly #mainstem: Mainstem
  readonly #options: MainstemPubSubOptions
  readonly #others: PubSub
  readonly #onError: (error: unknown) => void
  readonly #subscriptions = new Map<string, Map<EventCallback, Subscriber>>()
  readonly #backlogs = new Map<string, Backlog>()
  readonly #leases = new Map<string, Promise<Writer>>()
  // Each event that is not yet stored, with its topic.
  readonly #publishing = new Map<Promise<unknown>, string>()

  constructor(mainstem: Mainstem, options: MainstemPubSubOptions = {}) {
    super()
    warnIfUntested("@mastra/core")
    this.#mainstem = mainstem
    this.#options = { ...options, ttlSeconds: options.ttlSeconds === undefined ? 7 * 86_400 : options.ttlSeconds }
    this.#others = options.others ?? new EventEmitterPubSub()
    this.#onError = (error) => report(error, options)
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

  /** Returns the lock provider from `others`, if any. */
  getLeaseProvider(): LeaseProvider | undefined {
    return isLeaseProvider(this.#others) ? this.#others : undefined
  }

  /** Adds an event to a topic. */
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
    const isRun = topic.startsWith(runTopic)
    const subscribers = [...(this.#subscriptions.get(topic) ?? [])]
    for (const [, subscriber] of subscribers) subscriber.isBehind ||= !subscriber.isDirect
    const direct = subscribers.filter(([, { isDirect }]) => isDirect)
    if (isRun && (direct.length || this.#backlogs.has(topic))) return this.#publishDirectly(topic, full, direct)
    await this.#store(topic, event.type, () => jsonOf(full)).catch(failForUser({ onError: this.#onError }))
  }

  /** Passes the events of a topic to a callback. */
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

  /** Ends a subscription. */
  async unsubscribe(topic: string, callback: EventCallback): Promise<void> {
    if (!isAgentTopic(topic)) return this.#others.unsubscribe(topic, callback)
    this.#subscriptions.get(topic)?.get(callback)?.end.abort()
  }

  override async getHistory(topic: string, offset = 0): Promise<Event[]> {
    if (!isAgentTopic(topic)) return this.#others.getHistory(topic, offset)
    const events = []
    // The subscribers of this process can have events that are still collected.
    const pending = [...this.#publishing].filter(([, its]) => its === topic).map(([published]) => published)
    await within(answerTimes.storeWaitMs, Promise.allSettled(pending))
    try {
      if (!(await this.#findEvents(topic))) return []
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

  /** Waits for the events that are being published. */
  async flush(): Promise<void> {
    await Promise.allSettled(this.#publishing.keys())
    await this.#others.flush()
  }

  override async clearTopic(topic: string): Promise<void> {
    if (!isAgentTopic(topic)) return this.#others.clearTopic(topic)
    this.#backlogs.delete(topic)
    await this.#endLease(topic)
    await this.#mainstem.delete(this.#nameOf(topic)).catch(this.#onError)
  }

  override async trimTopic(...[topic, options]: Parameters<PubSub["trimTopic"]>): Promise<void> {
    if (!isAgentTopic(topic)) await this.#others.trimTopic(topic, options)
  }

  #nameOf(topic: string): string {
    return prefixOf(this.#options, "mastra/") + path`${topic}`
  }

  // The user who asks is ahead of the store. Mastra ends an observer without an error if the run has no events, so the
  // history waits for the first one. Mastra reads it before it subscribes and several times after, but one wait suffices.
  async #findEvents(topic: string): Promise<unknown> {
    const name = this.#nameOf(topic)
    if (!topic.startsWith(runTopic) || this.#subscriptions.has(topic)) return this.#mainstem.info(name)
    const info = await findStream(this.#mainstem, name)
    if (info?.nextIndex !== 0) return info
    return recheck(async () => (await this.#mainstem.info(name))?.nextIndex || undefined, true)
  }

  async #store(topic: string, type: string, encode: () => Json, collect = false): Promise<void> {
    const options = { create: ttlOf(this.#options), collect }
    const append = async () => this.#mainstem.append(this.#nameOf(topic), encode(), options)
    const stored = append()
    const isRun = topic.startsWith(runTopic)
    const published = Promise.all([
      isRun && startTypes.has(type) && this.#acquire(topic).catch(this.#onError),
      isRun && endTypes.has(type) ? this.#end(topic, stored) : stored,
    ])
    this.#publishing.set(published, topic)
    await published.finally(() => this.#publishing.delete(published))
  }

  // The user who asks subscribes in the process of the run. After a failure, the rest of the run is not stored, because
  // observers must not get an answer with a gap.
  async #publishDirectly(topic: string, event: Event, direct: [EventCallback, Subscriber][]): Promise<void> {
    const backlog = this.#backlogs.get(topic) ?? { length: 0, hasFailed: false, isRunning: false }
    this.#backlogs.set(topic, backlog)
    const fail = (error: unknown) => {
      if (backlog.hasFailed) return
      backlog.hasFailed = true
      this.#onError(error)
      void this.#fail(topic)
    }
    const isEnd = endTypes.has(event.type)
    backlog.isRunning ||= startTypes.has(event.type)
    let json: Json
    try {
      json = jsonOf(event)
    } catch (error) {
      if (isEnd && this.#backlogs.delete(topic)) await this.#fail(topic)
      throw error
    }
    if (backlog.length > bufferMax) fail(bufferFull())
    const length = json.text.length + messageOverhead
    backlog.length += length
    const isUrgent = isEnd || startTypes.has(event.type) || hasEffect(event) || hasEffect(event.data)
    const collect = backlog.isRunning && !isUrgent
    const stored = (backlog.hasFailed ? Promise.resolve() : this.#store(topic, event.type, () => json, collect))
      .catch(fail)
      .then(() => (backlog.length -= length))
    for (const [callback, subscriber] of direct) {
      if (!backlog.hasFailed) subscriber.ahead.add(event.id)
      this.#deliver(callback, eventOf(JSON.parse(json.text) as Stored, subscriber.nextIndex++))
      if (backlog.isRunning || isEnd) subscriber.onRun()
    }
    void stored.then(() => {
      const isIdle = !backlog.isRunning && !backlog.hasFailed && !backlog.length
      if ((isEnd || isIdle) && this.#backlogs.get(topic) === backlog) this.#backlogs.delete(topic)
    })
    if (isEnd || backlog.length > bufferMax) await within(answerTimes.storeWaitMs, stored)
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
      await this.#fail(topic)
      throw error
    }
    await this.#endLease(topic)
  }

  async #fail(topic: string): Promise<void> {
    const lease = this.#leases.get(topic)
    this.#leases.delete(topic)
    await lease?.then((writer) => writer.fail()).catch(noop)
  }

  async #endLease(topic: string): Promise<void> {
    const lease = this.#leases.get(topic)
    this.#leases.delete(topic)
    const writer = await lease?.catch(noop)
    await writer?.release().catch(ignore(NotFoundError)).catch(ignore(ClosedError)).catch(this.#onError)
  }

  #register(topic: string, callback: EventCallback, nextIndex: number): Subscriber {
    this.#subscriptions.get(topic)?.get(callback)?.end.abort()
    const end = new AbortController()
    const isBehind = [...this.#publishing.values()].includes(topic)
    const subscriber: Subscriber = { end, isDirect: false, isBehind, ahead: new Set(), nextIndex, onRun: noop }
    const subscribers = this.#subscriptions.get(topic) ?? new Map<EventCallback, Subscriber>()
    this.#subscriptions.set(topic, subscribers.set(callback, subscriber))
    end.signal.addEventListener("abort", () => {
      subscribers.delete(callback)
      if (!subscribers.size) this.#subscriptions.delete(topic)
      subscriber.onRun()
    })
    return subscriber
  }

  // Mastra starts a model only after two subscriptions, which therefore return at once where they can. A new run has no
  // stored events. The abort requests of a run of this process can arrive later, because the stream keeps them.
  #needsNoWait(topic: string, start: Start): boolean {
    if (this.#options.storedOnly || start !== "start") return false
    if (topic.startsWith(runTopic)) return takeNew(topic.slice(runTopic.length))
    const subscribers = this.#subscriptions.get(runTopic + topic.slice(controlTopic.length))
    return [...(subscribers?.values() ?? [])].some(({ isDirect }) => isDirect)
  }

  // Returns when the stored events are delivered.
  async #subscribe(topic: string, callback: EventCallback, start: Start): Promise<void> {
    const first = typeof start === "number" ? start : 0
    const subscriber = this.#register(topic, callback, first)
    const { end } = subscriber
    let isLive = this.#needsNoWait(topic, start)
    const isNew = isLive && topic.startsWith(runTopic)
    const firstStep = isNew ? new Promise<void>((resolve) => (subscriber.onRun = resolve)) : undefined
    subscriber.isDirect = isNew

    // While this process runs the topic, its direct subscribers need neither the store nor the will.
    const getsRunDirectly = () => subscriber.isDirect && !!this.#backlogs.get(topic)?.isRunning
    let last: Event | undefined
    const receive = ({ messages, index, upToDate }: Batch<Stored>) => {
      for (const [i, stored] of messages.entries()) {
        last = eventOf(stored, numbered(index) + i)
        if (subscriber.ahead.delete(stored.id) || (getsRunDirectly() && stored.id.startsWith(willPrefix))) continue
        if (numbered(index) + i >= first && !end.signal.aborted) this.#deliver(callback, last)
      }
      const storedEnd = numbered(index) + messages.length
      if (!this.#backlogs.get(topic)?.hasFailed) subscriber.nextIndex = storedEnd + subscriber.ahead.size
      isLive ||= upToDate
      subscriber.isDirect ||= isLive && !subscriber.isBehind && storedEnd >= first && !this.#options.storedOnly
    }
    await new Promise<void>((resolve, reject) => {
      if (isLive) resolve()
      const follow = async () => {
        const from = typeof start === "number" ? await this.#at(topic, start) : start
        for await (const batch of this.#read(this.#nameOf(topic), from, end.signal)) {
          receive(batch)
          if (isLive) resolve()
        }
      }
      const fail = async (error: Error) => {
        if (!(error instanceof NotFoundError)) this.#onError(error)
        if (!isLive) return reject(forUser(error))
        await within(times.outageMs, firstStep) // The store can fail before the first step of a new run.
        // The interface cannot report the end of a subscription, and an observer would wait for ever.
        const waits = topic.startsWith(runTopic) && !endTypes.has(last?.type ?? "") && !getsRunDirectly()
        if (waits && !end.signal.aborted) this.#deliver(callback, errorEvent(topic))
      }
      void follow()
        .then(resolve, fail)
        .finally(() => getsRunDirectly() || end.abort())
    })
  }

  // A subscriber can precede the first event, so it creates the stream.
  async *#read(name: string, from: Position, signal: AbortSignal): AsyncGenerator<Batch<Stored>> {
    const exists = await this.#mainstem.info(name)
    if (!exists && !signal.aborted) await this.#mainstem.create(name, ttlOf(this.#options)).catch(ignoreExisting)
    yield* this.#mainstem.read<Stored>(name, { from: exists ? from : "start", signal })
  }

  #deliver(callback: EventCallback, event: Event): void {
    const acknowledge = () => Promise.resolve()
    const call = async () => callback(event, acknowledge, acknowledge)
    call().catch(this.#onError)
  }
}

// JSON has no bytes, but the chunk of a file can have them.
function jsonOf(event: Event): Json {
  const replace = (_: string, value: unknown) => (value instanceof Uint8Array ? { $bytes: toBase64(value) } : value)
  return new Json(JSON.stringify(event, replace))
}

function withBytes(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value
  const fields = value as Record<string, unknown>
  if (typeof fields.$bytes === "string" && Object.keys(fields).length === 1) return fromBase64(fields.$bytes)
  for (const [key, field] of Object.entries(fields)) if (key !== "__proto__") fields[key] = withBytes(field)
  return value
}

// An event has its own index if a CachingPubSub has numbered it.
function eventOf(stored: Stored, index: number): Event {
  return { index, deliveryAttempt: 1, ...(withBytes(stored) as Stored), createdAt: new Date(stored.createdAt) }
}

function errorEvent(topic: string): Event {
  const data = { error: { name: "Error", message: incompleteText } }
  const id = willPrefix + crypto.randomUUID()
  return { type: "error", id, runId: topic.slice(runTopic.length), createdAt: new Date(), data }
}
