// An attempt discards the events before it, and repeats those that it keeps. A crash or a stop can cut this copy, so a
// reader holds it back until it is whole. Pages and servers use this file.

export type AttemptCause = "lost" | "handover" | "retry"

/** The attempts of jobs of version 0.2.0 have only the first field. */
export interface AttemptRecord {
  mainstem: "attempt"
  number?: number
  cause?: AttemptCause
  /** The number of the following records that are its copy. */
  kept?: number
}

export function isAttempt(record: unknown): record is AttemptRecord {
  return (record as AttemptRecord | null)?.mainstem === "attempt"
}

export class Copies {
  #held: [AttemptRecord, ...unknown[]] | undefined

  /** Takes the next record of a run, and returns those that take effect: itself, none, or an attempt with its whole copy. */
  add<T>(record: T): T[] {
    const type = (record as { type?: unknown } | null)?.type
    if (isAttempt(record)) this.#held = [record]
    else if (type === "abort" || type === "error") this.#held = undefined
    else this.#held?.push(record)
    const held = this.#held
    if (!held) return [record]
    if (held.length <= (held[0].kept ?? 0)) return []
    this.#held = undefined
    return held as T[]
  }
}
