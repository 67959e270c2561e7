// What the server stores about a failed call.
import { describeError, MainstemError, shareWithCopies } from "../errors.ts"

/**
 * Throw this from a consumer's handler to get its message again later, as a [timer](guides/timers.md) or after a
 * rate limit. Only that stream waits, and it does not count towards `concurrency` meanwhile.
 *
 * ```ts
 * function checkRateLimit({ status, headers }: Response) {
 *   if (status === 429) throw new RetryAfterError(headers.get("Retry-After"))
 * }
 * ```
 *
 * `when` is a number of seconds, a `Date`, or the text of a `Retry-After` header. The delay is limited to 30 days. The
 * call counts as an attempt, but not as a failure, and is not reported to `onError`. A `Date` in the past retries at
 * once. Any other value that is not a positive delay makes the call an ordinary failure.
 */
export class RetryAfterError extends MainstemError {
  override name = "RetryAfterError"
  /** The requested delay, or 0 for the normal backoff. */
  readonly seconds: number

  constructor(when: number | Date | string | null | undefined, options: { cause?: unknown } = {}) {
    const delay = Math.max(secondsOf(when) || 0, 0)
    super(`The handler asked for a retry${delay ? ` in ${delay} s` : ""}`, options)
    this.seconds = delay
  }
}
shareWithCopies({ RetryAfterError })

export interface Failure {
  text: string
  /** 0 selects the normal backoff. */
  delayMs: number
}

const textBytesMax = 256

export function failureOf(error: unknown): Failure {
  const delayMs = error instanceof RetryAfterError ? Math.ceil(error.seconds * 1000) : 0
  return { text: shorten(describeError(error)) || "The handler failed.", delayMs }
}

function secondsOf(retryAfter: number | Date | string | null | undefined): number {
  // The time can pass between the handler's check and this call.
  if (retryAfter instanceof Date) return Math.max(retryAfter.getTime() - Date.now(), 1) / 1000
  if (typeof retryAfter !== "string" || !Number.isNaN(Number(retryAfter))) return Number(retryAfter)
  // An HTTP date is always in GMT, but one of its obsolete forms omits the zone.
  const date = Date.parse(retryAfter.endsWith("GMT") ? retryAfter : `${retryAfter} GMT`)
  return Math.ceil((date - Date.now()) / 1000)
}

/** Cuts out the middle, because the root cause comes last. */
function shorten(text: string): string {
  const bytes = new TextEncoder().encode(text)
  if (bytes.length <= textBytesMax) return text
  const half = textBytesMax / 2 - 2
  const ends = [bytes.subarray(0, half), bytes.subarray(-half)]
  return ends.map((end) => new TextDecoder().decode(end).replaceAll("\ufffd", "")).join("…")
}
