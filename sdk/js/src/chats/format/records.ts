// The records in the stream of a run: its events, and those of Mainstem between them. Browsers and servers use this
// file.
import type { UIMessageChunk } from "ai"
import { incompleteText } from "../../adapters/texts.ts"
import type { Overlap } from "./options.ts"
import type { ChatRequest } from "./request.ts"

/** The field `job` of the first record. docs/design/chat-format.md describes it. */
export interface Job {
  incarnation: string
  deadline: number
  history: boolean
  format: string
  key: string
  data?: unknown
  body?: Record<string, unknown> | undefined
  continues?: string | undefined
  files?: true | undefined
  /** The server that has stored the record does not answer, so the first attempt has a record too. */
  reserved?: true | undefined
  waits?:
    | {
        overlap: Overlap
        /** This package ignores it. Without "store", a server of 0.7.0 would trust the browser. */
        context: string
        request: Pick<ChatRequest, "messages" | "trigger" | "seen"> & {
          message_id?: string | undefined
          context?: "store" | undefined
        }
      }
    | undefined
}

export type AttemptCause = "lost" | "handover" | "retry"

/** The attempts of jobs of version 0.2.0 have only the first field. */
export interface AttemptRecord {
  mainstem: "attempt"
  number?: number
  cause?: AttemptCause | undefined
  /** The number of the following records that are its copy. */
  kept?: number
  /** The kept calls whose tools have never started. */
  held?: string[] | undefined
  /** The earlier attempts have only waited for another run, and count for no limit. */
  waited?: boolean | undefined
}

/** The last record of an attempt whose model has failed. */
export interface PauseRecord {
  mainstem: "pause"
  seconds: number
  /** The seconds from the first of the failures in a row to the end of this pause. */
  spent: number
}

/** Begins an attempt that discards nothing, and so needs no copy. Version 0.3.0 ignores it. */
export interface RetryRecord {
  mainstem: "retry"
  number: number
}

export const format = "ai-sdk"
export const abortChunk: UIMessageChunk = { type: "abort" }
export const will: UIMessageChunk = { type: "error", errorText: incompleteText }

/** The last chunk of a response whose run continues elsewhere. A tab that can resume does so instead. */
export const movedChunk = {
  type: "error",
  errorText: "The answer continues on another server. Reload the page.",
  mainstem: "moved",
}

/** Returns the kind of a record that is no event. */
export function controlOf(record: unknown): string | undefined {
  return (record as { mainstem?: string } | null)?.mainstem
}

export function isAttempt(record: unknown): record is AttemptRecord {
  return (record as AttemptRecord | null)?.mainstem === "attempt"
}

/** Reports whether an attempt begins with this record, with or without a copy. */
export function beginsAttempt(record: unknown): record is Pick<AttemptRecord, "number" | "cause" | "waited"> {
  return isAttempt(record) || controlOf(record) === "retry"
}

/**
 * An attempt discards the events before it, and repeats those that it keeps. A crash or a stop can cut this copy, so a
 * reader holds it back until it is whole.
 */
export class Copies {
  #held: [AttemptRecord, ...unknown[]] | undefined

  /**
   * Takes the next record of a run, and returns those that take effect: itself, none, or an attempt with its whole
   * copy.
   */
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
