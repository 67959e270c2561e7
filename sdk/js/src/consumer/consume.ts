// `consume` and `webhook`. Both run a worker, or fall back to wakes where the fetch request is not available.
import { ignore, InvalidRequestError, PermissionError, UnavailableError, WrongUrlError } from "../errors.ts"
import { escapeName } from "../names.ts"
import { sleep } from "../streams.ts"
import { consumerTimes, times } from "../times.ts"
import { WebhookError, type WebhookRequest, type WebhookVerifier } from "../webhooks.ts"
import { Fallback } from "./compat/fallback.ts"
import { type CallInfo, type Consumer, report } from "./handler.ts"
import type { BatchOptions, ConsumeOptions, HandlerOptions, WebhookOptions } from "./options.ts"
import { Pace } from "./pace.ts"
import { exclusivePolicy, sharedPolicy, webhookPolicy } from "./policy.ts"
import { Slots } from "./slots.ts"
import { createWakeStream, subscribe } from "./subscription.ts"
import { FetchSupport } from "./support.ts"
import { Suspects } from "./suspects.ts"
import { Worker } from "./worker.ts"

type Client = Pick<Consumer, "reader" | "connection" | "acknowledger">

/** Checks the arguments of `mainstem.consume` or `mainstem.webhook`. */
export function consumerOf<T>(
  client: Client,
  name: string,
  handler: (message: T, info: CallInfo) => unknown,
  { concurrency = 16, timeoutSeconds = Infinity, onError }: HandlerOptions,
): Consumer {
  if (typeof name !== "string" || typeof handler !== "function") {
    throw new InvalidRequestError("The name is no text, or the handler is no function. Check the arguments.")
  }
  if (!Number.isInteger(concurrency) || concurrency < 1) {
    throw new InvalidRequestError("concurrency is not a positive whole number. Pass 1 or more.")
  }
  if (!(timeoutSeconds > 0)) {
    throw new InvalidRequestError("timeoutSeconds is not a positive number. Pass a time such as 60, or omit it.")
  }
  // A longer timer would overflow and fire at once.
  const timeoutMs = timeoutSeconds * 1000 < 2 ** 31 ? timeoutSeconds * 1000 : undefined
  const path = `${client.connection.basePath}__ds/subscriptions/${escapeName(encodeURIComponent(name))}`
  const settings = { name, path, handler: handler as Consumer["handler"], concurrency, onError, timeoutMs }
  return { ...client, ...settings, callSize: 1, pace: new Pace(), retryAfterMsMax: 0 }
}

/** Checks the arguments of `mainstem.consumeBatches`. */
export function batchConsumerOf<T>(
  client: Client,
  name: string,
  handler: (messages: T[], infos: CallInfo[]) => unknown,
  { batchSize = 100, ...options }: BatchOptions,
): Consumer {
  if (typeof handler !== "function") {
    throw new InvalidRequestError("The handler is not a function. Pass it as the third argument.")
  }
  if (!Number.isInteger(batchSize) || batchSize < 1) {
    throw new InvalidRequestError("batchSize is not a positive whole number. Pass 1 or more.")
  }
  const consumer = consumerOf<T>(client, name, (message, info) => handler([message], [info]), options)
  const batchHandler = (messages: unknown[], infos: CallInfo[]) => handler(messages as T[], infos)
  return { ...consumer, callSize: batchSize, batchHandler, suspects: new Suspects() }
}

/** Handles the messages of a subscription until the signal is aborted. */
export async function consume(consumer: Consumer, pattern: string, options: ConsumeOptions): Promise<void> {
  const { connection } = consumer
  const { shared = false, signal } = options
  const policy = shared ? sharedPolicy() : exclusivePolicy(consumer)
  const support = new FetchSupport(consumer, shared)
  const fallback = new Fallback(consumer)
  let wakeStream: string | null | undefined
  while (!signal?.aborted) {
    try {
      // A subscription that an operator has deleted is not created again, because it would repeat all messages.
      if (wakeStream === undefined) wakeStream = await subscribe(consumer, pattern, options)
      if (!wakeStream || (await support.mayWork(signal))) {
        if (wakeStream) await createWakeStream(connection, wakeStream, signal).catch(ignore(PermissionError))
        const refusal = await new Worker(consumer, policy).run(signal)
        if (!refusal) return
        if (!wakeStream) throw refusal
        support.onRefusal(refusal)
      }
      if (await fallback.consume(wakeStream, support, signal)) continue
    } catch (error) {
      if (signal?.aborted && error === signal.reason) return
      // A proxy can respond with 404 while it has no node.
      const isOutage = error instanceof UnavailableError || (wakeStream !== undefined && error instanceof WrongUrlError)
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
  const support = new FetchSupport(consumer, false)
  const fallback = new Fallback(consumer)
  const workers = new RouteWorkers(consumer, durationMs)
  return async (request) => {
    try {
      const wake = await verifier.verify(request)
      const { subscription_id, callback_token } = wake
      if (subscription_id !== consumer.name) {
        throw new WebhookError(`The webhook is for ${subscription_id}, not for ${consumer.name}. Check its URL.`)
      }
      if (await support.mayWork()) {
        const refusal = await workers.run(callback_token)
        if (refusal === "busy") return new Response(null, { status: 503 })
        if (!refusal) return new Response(null, { status: 204 })
        support.onRefusal(refusal)
      }
      return new Response(null, { status: await fallback.serve(wake, durationMs) })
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

  /** Returns the result of `Worker.run`, or "busy" if earlier requests use all slots. */
  async run(token: string): Promise<Error | "busy" | undefined> {
    if (this.#heartbeats.size) await sleep(0) // After a blocked event loop, overdue heartbeats go first.
    for (const [worker, seenAt] of this.#heartbeats) {
      if (performance.now() - seenAt < times.silenceMs) continue
      this.#slots.evict(worker)
      this.#heartbeats.delete(worker)
    }
    if (this.#slots.isFull) return "busy"

    const policy = webhookPolicy(this.#consumer, token)
    const worker = new Worker(this.#consumer, policy, policy.awaitsStrays ? this.#slots : undefined)
    const beat = () => this.#heartbeats.set(worker, performance.now())
    beat()
    const heartbeat = setInterval(beat, times.beatMs)
    const limit = setTimeout(() => worker.stop(), this.#durationMs)
    try {
      return await worker.run()
    } finally {
      clearInterval(heartbeat)
      clearTimeout(limit)
      this.#heartbeats.delete(worker)
    }
  }
}
