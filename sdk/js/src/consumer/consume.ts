// `consume` and `webhook`. Both run a worker.
import type { Connection } from "../connection.ts"
import { InvalidRequestError, UnavailableError, WrongUrlError } from "../errors.ts"
import { escapeName } from "../names.ts"
import { sleep } from "../streams.ts"
import { consumerTimes, times } from "../times.ts"
import { WebhookError, type WebhookRequest, type WebhookVerifier } from "../webhooks.ts"
import { type Consumer, type MessageInfo, report } from "./handler.ts"
import type { BatchOptions, ConsumeOptions, HandlerOptions, WebhookOptions } from "./options.ts"
import { Pace } from "./pace.ts"
import { exclusivePolicy, sharedPolicy, webhookPolicy } from "./policy.ts"
import { Slots } from "./slots.ts"
import { type Patterns, subscribe } from "./subscription.ts"
import { Suspects } from "./suspects.ts"
import { Worker } from "./worker.ts"

/** Checks the arguments of `mainstem.consume` or `mainstem.webhook`. */
export function consumerOf<T>(
  connection: Connection,
  name: string,
  handler: (message: T, info: MessageInfo) => unknown,
  { concurrency = 16, timeoutSeconds = Infinity, onError }: HandlerOptions,
): Consumer {
  if (typeof name !== "string" || typeof handler !== "function") {
    throw new InvalidRequestError("The name is no text, or the handler is no function. Check the arguments.")
  }
  checkCounts({ concurrency })
  if (!(timeoutSeconds > 0)) {
    throw new InvalidRequestError("timeoutSeconds is not a positive number. Pass a time such as 60, or omit it.")
  }
  // A longer timer would overflow and fire at once.
  const timeoutMs = timeoutSeconds * 1000 < 2 ** 31 ? timeoutSeconds * 1000 : undefined
  const path = `${connection.basePath}__ds/subscriptions/${escapeName(encodeURIComponent(name))}`
  const settings = { name, path, handler: handler as Consumer["handler"], concurrency, onError, timeoutMs }
  return { connection, ...settings, callSize: 1, streamsPerCall: 1, pace: new Pace(), retryAfterMsMax: 0 }
}

/** Checks the arguments of `mainstem.consumeBatches`. */
export function batchConsumerOf<T>(
  connection: Connection,
  name: string,
  handler: (messages: T[], infos: MessageInfo[]) => unknown,
  { batchSize = 100, streamsPerCall = 1, ...options }: BatchOptions,
): Consumer {
  if (typeof handler !== "function") {
    throw new InvalidRequestError("The handler is not a function. Pass it as the third argument.")
  }
  checkCounts({ batchSize, streamsPerCall })
  const consumer = consumerOf<T>(connection, name, (message, info) => handler([message], [info]), options)
  const batchHandler = (messages: unknown[], infos: MessageInfo[]) => handler(messages as T[], infos)
  return { ...consumer, callSize: batchSize, streamsPerCall, batchHandler, suspects: new Suspects() }
}

function checkCounts(options: Record<string, number>): void {
  for (const [name, count] of Object.entries(options)) {
    if (Number.isInteger(count) && count > 0) continue
    throw new InvalidRequestError(`${name} is not a positive whole number. Pass 1 or more.`)
  }
}

/** Handles the messages of a subscription until the signal is aborted. */
export async function consume(consumer: Consumer, pattern: Patterns, options: ConsumeOptions): Promise<void> {
  const { shared = false, signal } = options
  const policy = shared ? sharedPolicy() : exclusivePolicy(consumer)
  let isSubscribed = false
  while (!signal?.aborted) {
    try {
      // A subscription that an operator has deleted is not created again, because it would repeat all messages.
      if (!isSubscribed) await subscribe(consumer, pattern, options)
      isSubscribed = true
      return await new Worker(consumer, policy).run(signal)
    } catch (error) {
      if (signal?.aborted && error === signal.reason) return
      // A proxy can respond with 404 while it has no node.
      const isOutage = error instanceof UnavailableError || (isSubscribed && error instanceof WrongUrlError)
      if (!isOutage) throw error
      report(consumer, error)
    }
    await sleep(times.beatMs, signal)
  }
}

/** Returns the function that serves the requests of a webhook. */
export function webhook(
  consumer: Consumer,
  verifier: WebhookVerifier,
  { seconds = 20 }: WebhookOptions,
): (request: WebhookRequest) => Promise<Response> {
  if (!(seconds > 0)) throw new InvalidRequestError("seconds is not a positive number. Pass a time such as 20.")
  const durationMs = Math.min(seconds * 1000, consumerTimes.wakeMsMax)
  const workers = new RouteWorkers(consumer, durationMs)
  return async (request) => {
    try {
      const { subscription_id, callback_token } = await verifier.verify(request)
      if (subscription_id !== consumer.name) {
        throw new WebhookError(`The webhook is for ${subscription_id}, not for ${consumer.name}. Check its URL.`)
      }
      return new Response(null, { status: (await workers.run(callback_token)) ? 204 : 503 })
    } catch (error) {
      report(consumer, error)
      return new Response(null, { status: error instanceof WebhookError ? 401 : 503 })
    }
  }
}

/** Runs a worker for each request of a webhook, so that a call that hangs in one delays only its own stream. */
class RouteWorkers {
  readonly #consumer: Consumer
  readonly #durationMs: number
  readonly #slots: Slots
  // A serverless host can drop a request with its timers and promises. Its slots must not stay taken.
  readonly #heartbeats = new Map<Worker, number>()

  constructor(consumer: Consumer, durationMs: number) {
    this.#consumer = consumer
    this.#durationMs = durationMs
    this.#slots = new Slots(consumer.concurrency)
  }

  /** Runs a worker to its end. The result is `false` if earlier requests use all slots. */
  async run(token: string): Promise<boolean> {
    if (this.#heartbeats.size) await sleep(0) // After a blocked event loop, overdue heartbeats go first.
    for (const [worker, seenAt] of this.#heartbeats) {
      if (performance.now() - seenAt < times.silenceMs) continue
      this.#slots.evict(worker)
      this.#heartbeats.delete(worker)
    }
    if (this.#slots.isFull) return false

    const policy = webhookPolicy(this.#consumer, token)
    const worker = new Worker(this.#consumer, policy, policy.awaitsStrays ? this.#slots : undefined)
    const beat = () => this.#heartbeats.set(worker, performance.now())
    beat()
    const heartbeat = setInterval(beat, times.beatMs)
    const limit = setTimeout(() => worker.stop(), this.#durationMs)
    try {
      await worker.run()
      return true
    } finally {
      clearInterval(heartbeat)
      clearTimeout(limit)
      this.#heartbeats.delete(worker)
    }
  }
}
