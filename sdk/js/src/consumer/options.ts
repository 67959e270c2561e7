// The options of `consume` and `webhook`.
import type { OptionNames } from "../option-names.ts"
import type { MessageInfo } from "./handler.ts"

/** The options that `mainstem.consume` and `mainstem.webhook` share. */
export interface HandlerOptions {
  /**
   * How many streams are handled concurrently.
   *
   * @defaultValue `16`.
   */
  concurrency?: number
  /**
   * The time limit for one handler call. A call that exceeds it counts as a failed attempt, and its `signal` is
   * aborted. If the call is still running five seconds later, the consumer continues without it, so it can
   * overlap with its retry.
   *
   * @defaultValue no limit.
   */
  timeoutSeconds?: number
  /**
   * Receives non-fatal errors, such as a handler error, an outage or a lost lease. For a handler error, `info`
   * describes the message.
   *
   * @defaultValue writes the error to the console.
   */
  onError?: (error: unknown, info: MessageInfo | undefined) => unknown
}

/** The options of `mainstem.consume`. */
export interface ConsumeOptions extends HandlerOptions {
  /**
   * One or more patterns of streams to leave out.
   *
   * @defaultValue none.
   */
  exclude?: string | readonly string[]
  /**
   * Shares the streams among all workers, like a consumer group. Each stream is leased to one worker at a time, so
   * its messages stay in order. Without this option, one process works while the
   * others stand by.
   *
   * @defaultValue `false`.
   */
  shared?: boolean
  /**
   * Where a new subscription starts in existing streams. `"now"` skips their stored messages. An existing
   * subscription always resumes from its cursors.
   *
   * @defaultValue `"start"`.
   */
  from?: "start" | "now"
  /**
   * With `"close"`, a stream's messages are delivered only once it is closed. The last one has `upToDate`.
   *
   * @defaultValue `"append"`.
   */
  wakeOn?: "append" | "close"
  /**
   * How long a dead worker's streams wait for another worker, from 1 to 600 seconds. The worker renews its leases in
   * the background, so a handler can run for longer, unless it blocks the event loop. An existing subscription keeps
   * its lease period.
   *
   * @defaultValue `30`.
   */
  leaseSeconds?: number
  /**
   * Stops the consumer gracefully: running calls finish and are acknowledged. With `shared`, another process can take
   * over the other streams at once. Without it, the consumer first delivers the rest of the current append.
   *
   * @defaultValue none.
   */
  signal?: AbortSignal | undefined
}

export interface BatchOptions extends ConsumeOptions {
  /**
   * The maximum number of messages per call.
   *
   * @defaultValue `100`.
   */
  batchSize?: number
  /**
   * The maximum number of streams per call. Raise it if most streams contain only a few messages. `concurrency` then
   * limits calls instead of streams, and all streams in a call time out or are cancelled together. If the call fails,
   * even with a `RetryAfterError`, each stream is retried in a separate call.
   *
   * @defaultValue `1`.
   */
  streamsPerCall?: number
}

/** The options of `mainstem.webhook`. */
export interface WebhookOptions extends HandlerOptions {
  /**
   * The time budget per request. Once it is spent, the handler finishes the current append and leaves the rest to
   * the next request. Keep it well below your platform's time limit.
   *
   * @defaultValue `20`.
   */
  seconds?: number
}

const handlerOptions: OptionNames<HandlerOptions> = { concurrency: true, timeoutSeconds: true, onError: true }
export const consumeOptions: OptionNames<ConsumeOptions> = {
  ...handlerOptions,
  exclude: true,
  shared: true,
  from: true,
  wakeOn: true,
  leaseSeconds: true,
  signal: true,
}
export const batchOptions: OptionNames<BatchOptions> = { ...consumeOptions, batchSize: true, streamsPerCall: true }
export const webhookOptions: OptionNames<WebhookOptions> = { ...handlerOptions, seconds: true }
