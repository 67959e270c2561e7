// Gets the wakes of a subscription: by a claim, or as a webhook. consumer-wake.ts works on one wake.
import { type Consumer, type MessageHandler, type MessageInfo, report } from "./consumer-visit.ts"
import { type Lease, WakeWork } from "./consumer-wake.ts"
import {
  ConflictError,
  GoneError,
  ignoreExisting,
  InvalidRequestError,
  NotFoundError,
  PermissionError,
  UnavailableError,
  WrongUrlError,
} from "./errors.ts"
import { lacks } from "./extensions.ts"
import { escapeName } from "./names.ts"
import { noRules } from "./reader.ts"
import { sleep } from "./streams.ts"
import { consumerTimes, times } from "./times.ts"
import { WebhookError, type WebhookRequest, type WebhookVerifier } from "./webhooks.ts"

/** The options that `mainstem.consume` and `mainstem.webhook` share. */
export interface HandlerOptions {
  /**
   * The number of streams on which the handler works at once.
   *
   * @defaultValue `16`.
   */
  concurrency?: number
  /**
   * Receives each error after which the work continues, such as an error of the handler, an outage or a lost
   * lease. If the handler has thrown the error, `info` describes its message.
   *
   * @defaultValue writes the error to the console.
   */
  onError?: (error: unknown, info: MessageInfo | undefined) => unknown
}

/** The options of `mainstem.consume`. */
export interface ConsumeOptions extends HandlerOptions {
  /**
   * Where a new subscription begins in the streams that already exist. With `"now"`, it omits their stored
   * messages. An existing subscription always continues where it was.
   *
   * @defaultValue `"start"`.
   */
  from?: "start" | "now"
  /**
   * With `"close"`, the handler gets the messages of a stream only after the stream is closed. The last one
   * has `upToDate`.
   *
   * @defaultValue `"append"`.
   */
  wakeOn?: "append" | "close"
  /**
   * The time after which another process takes over from one that has died, from 1 to 600. A handler can take
   * longer than this, unless it blocks the event loop. An existing subscription keeps its lease.
   *
   * @defaultValue `30`.
   */
  leaseSeconds?: number
  /**
   * Stops the consumer. In each stream, the handler still gets the remaining messages of the current append.
   * The consumer then acknowledges its work, and another process can take over at once.
   *
   * @defaultValue none.
   */
  signal?: AbortSignal | undefined
}

/** The options of `mainstem.webhook`. */
export interface WebhookOptions extends HandlerOptions {
  /**
   * After this time, a request begins no further append, and leaves the remaining work to the next request.
   * Choose it so that the handler can finish its append within the time limit of your host.
   *
   * @defaultValue `20`.
   */
  seconds?: number
}

interface Subscription {
  type: string
  pattern: string | null
  wake_stream: string | null
  wake_on?: string[]
}

const json = { "Content-Type": "application/json" }
// A consumer needs only the newest event of its wake stream.
const wakeStreamBytes = 65_536
const tooOld = "The cluster does not support consumers. Upgrade all its nodes, and remove cluster.max_feature_level."

/** Checks the arguments of `mainstem.consume` or `mainstem.webhook`. */
export function consumerOf<T>(
  client: Pick<Consumer, "reader" | "connection" | "acknowledger">,
  name: string,
  handler: MessageHandler<T>,
  { concurrency = 16, onError }: HandlerOptions,
): Consumer {
  if (typeof name !== "string" || typeof handler !== "function") {
    throw new InvalidRequestError("The name is no text, or the handler is no function. Check the arguments.")
  }
  if (!Number.isInteger(concurrency) || concurrency < 1) {
    throw new InvalidRequestError("concurrency is not a positive whole number. Pass 1 or more.")
  }
  const path = `${client.connection.basePath}__ds/subscriptions/${escapeName(encodeURIComponent(name))}`
  return { ...client, name, path, handler: handler as MessageHandler, concurrency, onError, failed: new Map() }
}

/** Claims each wake of a subscription and works on it, until the signal is aborted. */
export async function consume(consumer: Consumer, pattern: string, options: ConsumeOptions): Promise<void> {
  const { signal } = options
  const worker = crypto.randomUUID()
  let wakeStream: string | undefined
  while (!signal?.aborted) {
    try {
      // A subscription that an operator has deleted is not created again, because it would repeat all messages.
      wakeStream ??= await subscribe(consumer, pattern, options)
      const events = wakeEvents(consumer, wakeStream, signal)
      while (!(await events.next()).done) {
        const lease = await claim(consumer, worker)
        if (lease) await new WakeWork(consumer, lease, consumerTimes.wakeMsMax, signal).run()
        else consumer.failed.clear() // Another process can move the cursors.
      }
    } catch (error) {
      if (signal?.aborted && error === signal.reason) return
      // A proxy can respond with 404 while it has no node.
      if (!(error instanceof UnavailableError || (wakeStream && error instanceof WrongUrlError))) throw error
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
  let work: WakeWork | undefined
  return async (request) => {
    try {
      const { subscription_id, wake_id, generation, callback_token } = await verifier.verify(request)
      if (subscription_id !== consumer.name) {
        throw new WebhookError(`The webhook is for ${subscription_id}, not for ${consumer.name}. Check its URL.`)
      }
      if (!work && (await lacks(consumer.connection, "consumers", "any"))) throw new UnavailableError(tooOld)
      // A new leader can send a wake again.
      if (work?.isActive) return new Response(null, { status: 503 })
      const lease: Lease = { endpoint: "callback", wake_id, generation, token: callback_token }
      work = new WakeWork(consumer, lease, Math.min(seconds * 1000, consumerTimes.wakeMsMax))
      await work.run()
      return new Response(null, { status: 204 })
    } catch (error) {
      report(consumer, error)
      return new Response(null, { status: error instanceof WebhookError ? 401 : 503 })
    }
  }
}

/** Creates the subscription unless it exists, and returns the name of its wake stream. */
async function subscribe(consumer: Consumer, pattern: string, options: ConsumeOptions) {
  const { connection, name, path } = consumer
  const { from = "start", wakeOn = "append", leaseSeconds = 30, signal } = options
  const wanted = {
    type: "pull-wake",
    pattern: escapeName(pattern),
    wake_stream: `_wakes/${encodeURIComponent(name)}`,
    wake_on: [wakeOn],
    lease_ttl_ms: Math.round(leaseSeconds * 1000),
    from,
  }
  // An old node would ignore `from`. A new cluster needs a moment to reach its feature level.
  for (let tries = 0; await lacks(connection, "consumers", "any", signal); tries++) {
    if (tries % 60 === 3) report(consumer, new UnavailableError(tooOld))
    await sleep(times.beatMs, signal)
  }
  const put = { method: "PUT", headers: json, body: JSON.stringify(wanted), signal }
  if (await connection.request(path, put).catch(ignoreExisting)) return wanted.wake_stream

  const found = await connection.json<Subscription>(path, { signal })
  const describe = ({ type, pattern, wake_on = ["append"] }: Subscription) =>
    `${type} for ${pattern ?? "single streams"} on ${wake_on.join(" and ")}`
  if (describe(found) === describe(wanted)) return found.wake_stream!
  throw new ConflictError(
    `The subscription ${name} exists as ${describe(found)}, not as ${describe(wanted)}. Use another name, or delete it.`,
    { status: 409, reason: "SUBSCRIPTION_ALREADY_EXISTS" },
  )
}

/** Yields at once, and then whenever a claim can succeed. It ends if the wake stream has lost its position. */
async function* wakeEvents({ connection }: Consumer, name: string, signal: AbortSignal | undefined) {
  const headers = { ...json, "Stream-Retention-Bytes": `${wakeStreamBytes}` }
  await connection.stream(name, { method: "PUT", headers, signal }).catch(ignoreExisting)
  try {
    for (let query = "?offset=now"; ;) {
      const response = await connection.stream(name, { signal, headers: noRules }, query)
      if (response.headers.has("Stream-Closed"))
        throw new ConflictError(`The wake stream ${name} is closed. Delete it.`)
      query = `?offset=${response.headers.get("Stream-Next-Offset")}&live=long-poll`
      yield
    }
  } catch (error) {
    const isRestored = error instanceof InvalidRequestError && error.reason === "INVALID_OFFSET"
    if (!(error instanceof NotFoundError || error instanceof GoneError || isRestored)) throw error
  }
}

// A stop does not abort a claim, because the lease would then have no worker that gives it back.
async function claim({ connection, name, path }: Consumer, worker: string): Promise<Lease | undefined> {
  const post = { method: "POST", headers: json, body: JSON.stringify({ worker }) }
  try {
    return { ...(await connection.json<Lease>(`${path}/claim`, post)), endpoint: "ack" }
  } catch (cause) {
    if (cause instanceof ConflictError) return undefined
    // A claim needs the same right as the read of the wake stream before it. Only an administrator gets 404.
    if (!(cause instanceof NotFoundError || cause instanceof PermissionError)) throw cause
    const text = `The subscription ${name} was deleted. A new start of the consumer creates it again.`
    throw new NotFoundError(text, { status: cause.status, reason: cause.reason, cause })
  }
}
