// What a handler receives, and where its errors go.
import type { Connection } from "../connection.ts"
import type { Reader } from "../reader.ts"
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
  /** Whether this was the last message of the stream when the consumer read it. */
  upToDate: boolean
  /**
   * The attempt number, starting at 1. Errors, timeouts and expired leases count, across all workers. A handler
   * always gets `attempt` and `signal`, but they are not enumerable, so `{ ...info }` omits them.
   */
  readonly attempt?: number
  /** Aborts when the call times out or its lease is lost. A clean stop of the consumer does not abort it. */
  readonly signal?: AbortSignal
}

// This is not in MessageInfo, because programs build values of the type Required<MessageInfo>.
export interface CrashCount {
  /**
   * How many earlier attempts ended with an expired lease, usually because the process died. Errors and timeouts
   * do not count. It is always set, but not enumerable, and is 0 below feature level 13.
   */
  readonly crashes?: number
}

export type CallInfo = Required<MessageInfo & CrashCount>

// The second member turns off TypeScript's strict check of callbacks, so an override may take a MessageHandler.
export type Handler<T> = ((message: T, info: Required<MessageInfo> & CrashCount) => unknown) & {
  readonly name?: string
}

// An implementation of overloads gets the union of their parameter types, which is then `any`.
// eslint-disable-next-line @typescript-eslint/no-explicit-any, @typescript-eslint/no-redundant-type-constituents
export type AnyHandler<T> = Handler<T> | any

// Spies and wrappers take their types from the last overload. Those written for 0.5.0 pass only four fields, and those
// written for 0.6.0 rely on all, so only `any` serves both.
// eslint-disable-next-line @typescript-eslint/no-explicit-any
export type UncheckedHandler<T> = (message: T, info: any) => unknown

/** Processes one message. The message counts as done when the function returns, or when its promise resolves. */
export type MessageHandler<T = unknown> = (message: T, info: MessageInfo & CrashCount) => unknown

export interface Consumer {
  reader: Reader
  connection: Connection
  /** Has no token of its own, because an acknowledgement needs that of its wake. */
  acknowledger: Connection
  name: string
  /** The path of the subscription in a URL. */
  path: string
  handler: (message: unknown, info: CallInfo) => unknown
  /** Takes the calls with more than one message. */
  batchHandler?: (messages: unknown[], infos: CallInfo[]) => unknown
  /** Is set together with `batchHandler`. */
  suspects?: Suspects
  /** The most messages in a call. */
  callSize: number
  pace: Pace
  /** The cluster's limit for retry delays. While it is 0, a node may reject `retry_after_ms` and `whole_appends`. */
  retryAfterMsMax: number
  timeoutMs: number | undefined
  concurrency: number
  onError: ((error: unknown, info: MessageInfo | undefined) => unknown) | undefined
}

export const json = { "Content-Type": "application/json" }

// Only a call that reads its signal gets a controller.
const controllers = new WeakMap<MessageInfo, AbortController>()
const cancellations = new WeakMap<MessageInfo, unknown>()
const lazySignal = hidden("signal", function () {
  const controller = controllers.get(this) ?? new AbortController()
  controllers.set(this, controller)
  if (cancellations.has(this)) controller.abort(cancellations.get(this))
  return controller.signal
})
// A shared accessor is cheaper to define than a value.
const firstAttempt = hidden("attempt", () => 1)
const noCrashes = hidden("crashes", () => 0)

/** Returns a plain object with four enumerable fields, because programs compare, extend and serialise it. */
export function messageInfo(
  stream: string,
  index: number,
  keyPrefix: string,
  upToDate: boolean,
  attempt: number,
  crashes = 0,
) {
  const info: MessageInfo = { stream, index, key: keyPrefix + index, upToDate }
  Object.defineProperty(info, "attempt", attempt === 1 ? firstAttempt : hidden("attempt", () => attempt))
  Object.defineProperty(info, "crashes", crashes ? hidden("crashes", () => crashes) : noCrashes)
  return Object.defineProperty(info, "signal", lazySignal) as CallInfo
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

/** Passes an error to `onError`, whose own failure must not end the consumer. */
export function report({ name, onError }: Consumer, error: unknown, info?: MessageInfo): void {
  const place = info ? ` at message ${info.index} of ${info.stream}` : ""
  const log = (cause: unknown) => console.error("%s", `The consumer ${name} has an error${place}:`, cause)
  if (onError) new Promise((resolve) => resolve(onError(error, info))).catch(log)
  else log(error instanceof RetryAfterError ? failureOf(error).text.replace(/\s+/g, " ") : error)
}

/** Describes a property that is not enumerable until a program assigns its own value. */
function hidden(name: string, get: (this: MessageInfo) => unknown): PropertyDescriptor {
  return {
    configurable: true,
    get,
    set(value: unknown) {
      Object.defineProperty(this, name, { value, writable: true, enumerable: true })
    },
  }
}
