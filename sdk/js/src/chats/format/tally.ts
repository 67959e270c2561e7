// Counts the attempts of a run, and decides about the next one. sdk/attempt-cases.json has these rules as data.
import { type AttemptCause, beginsAttempt, controlOf, type Job, type PauseRecord } from "./records.ts"

/** How the lease stream of the last attempt was closed. */
export interface LeaseEnd {
  cause: "lost" | "handover"
  /** It has the label `shared`, so another run can have caused the crash. */
  isShared: boolean
}

export interface NextAttempt {
  /** The first attempt has none. */
  cause: AttemptCause | undefined
  /** "further": the run has reached its limit, but not alone. "none": it fails. */
  right: "usual" | "further" | "none"
  /** The number of the last attempts that were all lost. */
  lostInRow: number
  /** The loss of this attempt would reach the limit, or has passed it. */
  isLast: boolean
}

interface Counts {
  lost: number
  lostInRow: number
  /** The attempts in a row that have stored no step. */
  fruitless: number
}

const noCounts: Counts = { lost: 0, lostInRow: 0, fruitless: 0 }
const furtherAttemptsMax = 3
const pauseSecondsMax = 30

/** Takes the records of a run in their order. */
export class Tally {
  /** The number of the last attempt, or 0 for a reservation. */
  number = 1
  /** The pauses since the last step that has added something to the answer. */
  pauses = { count: 0, spent: 0 }
  #isPaused = false
  // The last attempt has stored a step of its own.
  #hasAdvanced = false
  // Of the attempts before the last one.
  #counts: Counts = noCounts

  add(record: unknown): void {
    if (controlOf(record) === "job" && (record as { job?: Job }).job?.reserved) this.number = 0
    if (controlOf(record) === "pause") {
      this.pauses = { count: this.pauses.count + 1, spent: (record as Partial<PauseRecord>).spent ?? 0 }
      this.#isPaused = true
    }
    if (!beginsAttempt(record) || record.number === this.number) return
    this.#counts = this.#countsAfter(record.cause, !!record.waited)
    this.number = record.number ?? this.number + 1
    this.#hasAdvanced = false
    this.#isPaused = false
  }

  /** A loop can save nothing, or reset its step, before each failure. Its pauses must still add up. */
  onStep(hasContent: boolean): void {
    this.#hasAdvanced = true
    if (hasContent) this.pauses = { count: 0, spent: 0 }
  }

  /** `hasWaited`: the attempts so far have only waited for another run of the chat. */
  next(end: LeaseEnd, maxAttempts: number, hasWaited = false): NextAttempt {
    const cause = !this.number ? undefined : this.#isPaused ? "retry" : end.cause
    const counts = this.#countsAfter(cause, hasWaited)
    const used = usedOf(counts)
    // A further attempt that ends in an orderly way keeps its right.
    const isExcused = cause === "lost" ? end.isShared : usedOf(this.#counts) >= maxAttempts
    const mayGoOn = isExcused && used < maxAttempts + furtherAttemptsMax
    const right = used < maxAttempts ? "usual" : mayGoOn ? "further" : "none"
    return { cause, right, lostInRow: counts.lostInRow, isLast: used + 1 >= maxAttempts }
  }

  /**
   * Returns the pause after a failure of the model. `tookSeconds` is the duration of the attempt, `askedSeconds` the
   * wait that the provider wants, and `random` a number from 0 to 1.
   */
  pauseAfter(tookSeconds: number, askedSeconds: number, random: number): PauseRecord {
    const { count, spent } = this.pauses
    const seconds = Math.ceil(Math.max(Math.min(2 ** count, pauseSecondsMax) * (1 - random / 4), askedSeconds))
    return { mainstem: "pause", seconds, spent: seconds + (count ? spent + Math.round(tookSeconds) : 0) }
  }

  // A server of 0.3.0 takes a pause for a loss, so the record "pause" decides.
  #countsAfter(cause: AttemptCause | undefined, hasWaited: boolean): Counts {
    if (!this.number || hasWaited) return noCounts
    const { lost, lostInRow, fruitless } = this.#counts
    const isLost = !this.#isPaused && cause !== "handover"
    return {
      lost: lost + Number(isLost),
      lostInRow: isLost ? lostInRow + 1 : 0,
      fruitless: this.#hasAdvanced ? 0 : fruitless + Number(!this.#isPaused),
    }
  }
}

function usedOf({ lost, fruitless }: Counts): number {
  return Math.max(lost, fruitless)
}
