// The options of `consume` and `webhook`.
import type { MessageInfo } from "./handler.ts"

/** The options that `mainstem.consume` and `mainstem.webhook` share. */
export interface HandlerOptions {
  /**
   * The number of streams on which the handler works at once.
   *
   * @defaultValue `16`.
   */
  concurrency?: number
  /**
   * The time limit for one handler call. A call that exceeds it counts as a failed attempt, and its `signal` is
   * aborted. If the call is still running five seconds later, the consumer continues without it, so it can
   * overlap with its retry. This option needs a cluster at feature level 12.
   *
   * @defaultValue no limit.
   */
  timeoutSeconds?: number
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
   * Lets all processes that run this consumer work at once. Each stream is leased to one of them at a time, so
   * its messages stay in order. Without this option, or below feature level 12, one process works while the
   * others stand by.
   *
   * @defaultValue `false`.
   */
  shared?: boolean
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
   * Stops the consumer. Running calls finish and are acknowledged. With `shared`, another process can take over the
   * other streams at once. Without it, the handler first gets the remaining messages of the current append.
   *
   * @defaultValue none.
   */
  signal?: AbortSignal | undefined
}

export interface BatchOptions extends ConsumeOptions {
  /**
   * The most messages in one call.
   *
   * @defaultValue `100`.
   */
  batchSize?: number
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
