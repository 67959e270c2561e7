// Temporary producers, with which the server recognises a retried append. They leave nothing in a stream.
import { UnavailableError } from "./errors.ts"
import { canonicalName } from "./names.ts"
import { writeTimes } from "./times.ts"

/** The values of `Producer-Id` and `Producer-Epoch`. */
export interface Identity {
  readonly id: string
  readonly epoch: number
}

/** A failed attempt: an error, or the result of a part. */
interface Failure {
  status?: number | undefined
  reason?: string | undefined
  cause?: unknown
}

export const temporaryPrefix = "temp~"
const reservedMax = 10_000
// The codes of Node.js for a connection that was never established.
const unsentCodes = ["ECONNREFUSED", "ENETUNREACH", "ENOTFOUND", "EAI_AGAIN", "UND_ERR_CONNECT_TIMEOUT"]

/** The idle producers of a client. Each has one append in flight, and a new epoch for each append. */
export class TemporaryProducers {
  readonly #idle: Identity[] = []
  // A failed append can still be on its way. The next one for its stream fences it, so that it cannot arrive later.
  readonly #reserved = new Map<string, Identity>()

  take(name: string): Identity {
    const key = this.#reserved.size ? canonicalName(name) : ""
    const reserved = this.#reserved.get(key)
    this.#reserved.delete(key)
    return reserved ?? this.#idle.pop() ?? { id: temporaryPrefix + crypto.randomUUID(), epoch: 0 }
  }

  /** Takes a producer back after the outcome of its append. */
  release({ id, epoch }: Identity, name: string, failure: Failure | undefined, doubt: Doubt): void {
    if (failure?.reason === "PRODUCER_FENCED") return // A copy of this process uses the ID too.
    const next = { id, epoch: epoch + 1 }
    if (!failure || !doubt.exists || this.#reserved.size >= reservedMax) this.#idle.push(next)
    else this.#reserved.set(canonicalName(name), next)
  }
}

/** Tracks whether a failed attempt of an append may have been stored. */
export class Doubt {
  readonly #isTemporary: boolean
  // The wall clock goes on while a serverless function is frozen or a laptop sleeps.
  #since: number | undefined

  constructor(isTemporary: boolean) {
    this.#isTemporary = isTemporary
  }

  get exists(): boolean {
    return this.#since !== undefined
  }

  /** Records a failed attempt, with its `Date.now()`. */
  note(sentAt: number, { status = 0, reason, cause }: Failure): void {
    const isRefused = (status >= 400 && status < 500) || (status === 503 && !!reason && reason !== "OUTCOME_UNKNOWN")
    const code = (cause as { cause?: { code?: string } } | undefined)?.cause?.code
    if (!isRefused && !unsentCodes.includes(code ?? "")) this.#since ??= sentAt
  }

  /** Throws if the server can have forgotten the producer, so that a retry could store the append twice. */
  checkRetry(): void {
    if (!this.#isTemporary || this.#since === undefined || Date.now() - this.#since < writeTimes.doubtMs) return
    throw new UnavailableError(
      "The append may have been stored, and it is too late for a safe retry. To retry for longer, pass an id.",
    )
  }
}
