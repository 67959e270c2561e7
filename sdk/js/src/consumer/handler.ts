// What a handler receives, and where its errors go.
import type { Connection } from "../connection.ts"
import { failureOf, RetryAfterError } from "./failure.ts"
import type { Pace } from "./pace.ts"
import type { Suspects } from "./suspects.ts"

/** The metadata that a handler receives with its message. */
export interface MessageInfo {
  /** The name of the stream. */
  stream: string
  /** The index of the message in its stream. */
  index: number
  /** An idempotency key that is stable across redeliveries and unique within the cluster. */
  key: string
  /** When the cluster stored the message. */
  appendedAt: Date
  /** Whether this was the last message of the stream when the consumer read it. */
  upToDate: boolean
  /** The attempt number, starting at 1. Errors, delays, timeouts and expired leases count, across all workers. */
  attempt: number
  /**
   * How many earlier attempts ended with an expired lease, usually because the process died. Errors and timeouts
   * do not count.
   */
  crashes: number
  /** Aborts when the call times out or its lease is lost. A clean stop of the consumer does not abort it. */
  readonly signal: AbortSignal
}

/** Processes one message. The message counts as done when the function returns, or when its promise resolves. */
export type MessageHandler<T = unknown> = (message: T, info: MessageInfo) => unknown

export interface Consumer {
  connection: Connection
  name: string
  /** The path of the subscription in a URL. */
  path: string
  handler: (message: unknown, info: MessageInfo) => unknown
  /** Takes the calls with more than one message. */
  batchHandler?: (messages: unknown[], infos: MessageInfo[]) => unknown
  /** Is set together with `batchHandler`. */
  suspects?: Suspects
  /** The most messages in a call. */
  callSize: number
  /** The most streams in a call. */
  streamsPerCall: number
  pace: Pace
  /** The cluster's limit for retry delays. It is 0 until the first response. */
  retryAfterMsMax: number
  timeoutMs: number | undefined
  concurrency: number
  onError: ((error: unknown, info: MessageInfo | undefined) => unknown) | undefined
}

export const json = { "Content-Type": "application/json" }

// Only a call that reads its signal gets a controller.
const controllers = new WeakMap<MessageInfo, AbortController>()
const cancellations = new WeakMap<MessageInfo, unknown>()
// One accessor for all messages keeps the objects in one shape.
const lazySignal = {
  enumerable: true,
  get(this: MessageInfo) {
    const controller = controllers.get(this) ?? new AbortController()
    controllers.set(this, controller)
    if (cancellations.has(this)) controller.abort(cancellations.get(this))
    return controller.signal
  },
}

export function messageInfo(
  stream: string,
  index: number,
  keyPrefix: string,
  appendedAt: Date | undefined,
  upToDate: boolean,
  attempt: number,
  crashes = 0,
) {
  const info = { stream, index, key: keyPrefix + index, appendedAt, upToDate, attempt, crashes }
  return Object.defineProperty(info, "signal", lazySignal) as MessageInfo
}

export function cancelCall(call: MessageInfo[], reason: unknown): void {
  for (const info of call) {
    cancellations.set(info, reason)
    controllers.get(info)?.abort(reason)
  }
}

export function usesSignal(info: MessageInfo): boolean {
  return controllers.has(info)
}

/** Passes an error to `onError`, whose own failure must not end the consumer. A chosen delay is no error. */
export function report({ name, onError }: Consumer, error: unknown, info?: MessageInfo): void {
  if (error instanceof RetryAfterError && error.seconds) return
  const place = info ? ` at message ${info.index} of ${info.stream}` : ""
  const log = (cause: unknown) => console.error("%s", `The consumer ${name} has an error${place}:`, cause)
  if (onError) new Promise((resolve) => resolve(onError(error, info))).catch(log)
  else log(error instanceof RetryAfterError ? failureOf(error).text.replace(/\s+/g, " ") : error)
}
