// The events of a run: in its own stream while it runs, and afterwards in the log.
import type { UIMessageChunk } from "ai"
import { GoneError, ignore } from "../../errors.ts"
import { incompleteText } from "../../adapters/shared.ts"
import { isAttempt } from "./records.ts"
import { isFields, typeOf } from "./formats.ts"
import { KeptEvents, type RunEvent } from "./kept-events.ts"
import type { Log, Outcome } from "../log/log.ts"
import { dropWaiting } from "../log/tree.ts"

export const format = "ai-sdk"
export const abortChunk: UIMessageChunk = { type: "abort" }
export const will: UIMessageChunk = { type: "error", errorText: incompleteText }

/** The events that the end of a run keeps. */
export class Events {
  /** The number of the last attempt. */
  attempts = 1
  // A run in another format has begun, and is not complete.
  #lacksEnd = false
  readonly #kept = new KeptEvents()

  get list(): RunEvent[] {
    return this.#kept.list
  }

  /** Takes over a record of the stream of a run. */
  add(record: unknown): void {
    const control = controlOf(record)
    if (control === "response" || control === "complete") this.#lacksEnd = control === "response"
    if (isAttempt(record) && typeof record.number === "number") this.attempts = record.number
    this.#kept.add(record)
  }

  ofType(...types: string[]): Record<string, unknown>[] {
    return this.list.filter(isFields).filter((event) => types.includes(typeOf(event)))
  }

  get messageId(): string | undefined {
    const id = this.ofType("start", "TEXT_MESSAGE_START")[0]?.messageId
    return typeof id === "string" ? id : undefined
  }

  /** The outcome of a closed stream of 0.2.0 or earlier, which has no label. A page ignores what follows an error. */
  get outcome(): Outcome {
    const [error] = this.ofType("error", "RUN_ERROR")
    if (error) return error.errorText === incompleteText ? "lost" : "failed"
    return this.#lacksEnd || this.ofType("abort").length ? "stopped" : "finished"
  }
}

/** Returns the kind of a record that is no event. */
export function controlOf(record: unknown): string | undefined {
  return (record as { mainstem?: string } | null)?.mainstem
}

/** Reports whether a page shows a message for these events. */
export function beginsMessage(events: unknown[]): boolean {
  return events.length > 0 && !["abort", "error"].includes(typeOf(events[0]))
}

/** Adds the end of the run whose start is the head. */
export async function addEnd(log: Log, events: Events, outcome: Outcome): Promise<void> {
  // If a retention has removed the start, the end only shows that no run is going on.
  const stored = await log.expect(log.state.head!, "run").catch(ignore(GoneError))
  const start: { id: string; continues?: string | undefined } = stored ?? log.state.run!
  const steered = events.ofType("steering-message").flatMap(({ id }) => (typeof id === "string" ? [id] : []))
  const messageId = start.continues ?? events.messageId ?? start.id
  // A page offers the other versions at a message. Without one, the user could not return to them.
  const opening = stored?.isVersion && !beginsMessage(events.list) ? [{ type: "start", messageId }] : []
  const details = { ...(steered.length && { steered }), ...(events.attempts > 1 && { attempts: events.attempts }) }
  log.extend({ type: "end", outcome, messageId, events: [...opening, ...events.list], ...details })
  dropWaiting(log, steered)
  if (log.state.run?.id === start.id) log.state.run.entry = undefined
}
