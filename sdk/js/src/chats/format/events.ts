// The events of a run: in its own stream while it runs, and afterwards in the log.
import { hasEffect } from "../../adapters/effects.ts"
import { incompleteText } from "../../adapters/texts.ts"
import type { Outcome } from "./entries.ts"
import { isFields, typeOf } from "./fields.ts"
import { KeptEvents, type RunEvent } from "./kept-events.ts"
import { type Late, settleCalls } from "./open-calls.ts"
import { beginsAttempt, controlOf, isAttempt } from "./records.ts"
import { Starts } from "./starts.ts"

/** The events that the end of a run keeps. */
export class Events {
  /** The number of the last attempt. */
  attempts = 1
  /** What the writer knows of its tools after a stop. */
  late: Late | undefined
  readonly #starts = new Starts()
  // For a run in another format: it is not complete.
  #lacksEnd: boolean | undefined
  readonly #kept = new KeptEvents()
  #hasError = false
  #afterError: unknown[] = []

  get list(): RunEvent[] {
    return this.#kept.list
  }

  /** Takes over a record of the stream of a run. */
  add(record: unknown): void {
    const control = controlOf(record)
    if (control === "response" || control === "complete") this.#lacksEnd = control === "response"
    if (beginsAttempt(record) && typeof record.number === "number") this.attempts = record.number
    this.#starts.add(record)
    this.#kept.add(record)
    this.#followError(record)
  }

  /** Returns the fields of an end with this outcome. */
  endOf(outcome: Outcome): { events: unknown[]; afterError?: unknown[]; running?: true } {
    if (outcome === "finished") return { events: this.list }
    const { events, isRunning } = settleCalls(this.list, this.#starts, this.late)
    const hidden = this.#afterError.length > 0 && this.#hasError && { afterError: [...this.#afterError] }
    return { events, ...hidden, ...(isRunning && (outcome === "stopped" || this.late) && { running: true }) }
  }

  ofType(...types: string[]): Record<string, unknown>[] {
    return this.list.filter(isFields).filter((event) => types.includes(typeOf(event)))
  }

  get messageId(): string | undefined {
    const id = this.ofType("start", "TEXT_MESSAGE_START")[0]?.messageId
    return typeof id === "string" ? id : undefined
  }

  /**
   * The outcome of a closed stream without a label. `expectsLabel`: its writer would have set one, so somebody else has
   * closed the stream. A tab ignores what follows an error.
   */
  outcomeOf(expectsLabel: boolean): Outcome {
    const [error] = this.ofType("error", "RUN_ERROR")
    if (error) return error.errorText === incompleteText ? "lost" : "failed"
    const lacksEnd = this.#lacksEnd ?? (expectsLabel && !this.ofType("finish").length)
    return lacksEnd || this.ofType("abort").length ? "stopped" : "finished"
  }

  // The copy of an attempt ends at the error, so only an attempt that starts again forgets what has followed it.
  #followError(record: unknown): void {
    if (isAttempt(record) && !record.kept) this.#afterError = []
    if (this.#hasError && typeOf(record).startsWith("tool-") && hasEffect(record)) this.#afterError.push(record)
    this.#hasError = typeOf(record) === "error" || (this.#hasError && !isAttempt(record))
  }
}

/** Reports whether a tab shows a message for these events. */
export function beginsMessage(events: unknown[]): boolean {
  return events.length > 0 && !["abort", "error"].includes(typeOf(events[0]))
}
