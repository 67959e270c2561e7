// What the next attempt of a run keeps. sdk/attempt-cases.json has these rules as data.
//
// The copy after the record "attempt" ends with the last event of one of these kinds:
//
// - `start` or `reset-step`;
// - a whole tool call, its final result, or its approval request or response. A call with `providerExecuted` does not
//   count. Of a held call, only `tool-output-available` counts;
// - a `finish-step` that another event follows;
// - the message `{"mainstem":"saved"}` or `started`, or the last kept event of the previous attempt;
// - `finish`, `error` or `abort`.
//
// In the last case, the attempt calls no model, and only ends the run. It does the same if a request for approval is
// waiting. In AG-UI, the corresponding events are `RUN_STARTED`, `TOOL_CALL_END`, `TOOL_CALL_RESULT`, `RUN_FINISHED`
// and `RUN_ERROR`.
//
// The copy has the joined form that the events have in an `end`. It omits preliminary results and calls whose input is
// incomplete, and it ends each open text. A job that starts again from its beginning keeps only the results of the
// calls in the message that it continues.
//
// An attempt begins with the record "retry" and no copy if it has nothing to discard:
//
// - The last message of the stream is the `pause`.
// - The kept events have no open text and no open call.
// - At most one `finish-step` or `start-step` follows them, apart from `message-metadata` and transient events. After a
//   `start-step`, the attempt omits its own first one.
import type { UIMessageChunk } from "ai"
import { hasEffect } from "../../adapters/effects.ts"
import { typeOf } from "./fields.ts"
import { KeptEvents } from "./kept-events.ts"
import { type AttemptCause, type AttemptRecord, controlOf, Copies, isAttempt, type RetryRecord } from "./records.ts"
import { Starts } from "./starts.ts"
import { Tally } from "./tally.ts"

/** A call whose server has stopped before its result was stored. It may or may not have taken effect. */
export interface InterruptedCall {
  /** The ID of the call. */
  toolCallId: string
  /** The name of the tool. */
  toolName: string
  /** The input that the model has given to the tool. */
  input: unknown
}

export type Call = InterruptedCall & { dynamic?: boolean | undefined; providerExecuted?: boolean | undefined }

/** What the events of a step do not show. The records "step" have it, and an attempt does not copy them. */
export interface StepNote {
  usage?: unknown
  finishReason?: string
  model?: { provider: string; modelId: string }
  /** `prepareStep` has returned a setting that holds for the later steps, and that `job` lacks. */
  carries?: boolean
  /** Packed values. The routes of each release keep a field with this name from the tabs. */
  job?: Partial<Record<NoteField | "hidden", string | null | undefined>> | undefined
}

export type NoteField = "settings" | "details" | "values"

export interface Kept {
  events: UIMessageChunk[]
  interrupted: Call[]
  /** The calls without a result whose tools have never started. */
  unstarted: Call[]
  /** By the number of the step, from 0. */
  notes: Map<number, StepNote>
  /** The attempt only ends the run, without the model. */
  isComplete: boolean
  /** If the attempt needs no copy: the events without content that follow `events` in the stream, and remain valid. */
  inPlace?: UIMessageChunk[] | undefined
}

const endTypes = ["finish", "error", "abort"]

/** Takes the records of a run in their order. It holds only the message and the events of its last step. */
export class Progress {
  readonly tally = new Tally()
  readonly #copies = new Copies()
  readonly #notes = new Map<number, StepNote>()
  readonly #starts = new Starts()
  // The calls that the provider runs within a call of the model.
  readonly #ofProvider = new Set<string | undefined>()
  #finished = new KeptEvents()
  #unfinished: UIMessageChunk[] = []
  #hasEvents = false
  #endsWithPause = false

  add(record: unknown): void {
    this.tally.add(record)
    this.#endsWithPause = controlOf(record) === "pause"
    const [first, ...copy] = this.#copies.add(record)
    this.#starts.add(first)
    if (controlOf(first) === "step") {
      const { number, ...note } = first as StepNote & { number: number }
      const earlier = this.#notes.get(number)
      this.#notes.set(number, { ...earlier, ...note, job: { ...earlier?.job, ...note.job } })
    }
    if (isAttempt(first)) {
      this.#finished = new KeptEvents()
      this.#unfinished = []
      for (const event of copy) this.#finished.add(event)
    } else if (controlOf(first) === "saved" || controlOf(first) === "started") this.#finishStep()
    else if (controlOf(first) === undefined && typeOf(first)) this.#addEvent(first as UIMessageChunk)
  }

  /** `approved` has the approved calls of the message that the run continues. None starts before the first event. */
  kept(approved: Call[] = []): Kept {
    const finished = this.#finished.list as UIMessageChunk[]
    const start = finished.some(isStart) ? [] : this.#unfinished.filter(isStart).slice(0, 1)
    const whole = new Set(finished.filter(isWholeInput).map(callIdOf))
    const isHalf = (event: UIMessageChunk) => event.type.startsWith("tool-input-") && !whole.has(callIdOf(event))
    const events = [...start, ...finished.filter((event) => !isHalf(event))]
    const notes = this.#notes
    if (events.some(({ type }) => endTypes.includes(type)))
      return { events, interrupted: [], unstarted: [], notes, isComplete: true }
    const { running, waits } = callsOf(events, this.#hasEvents ? approved : [])
    const isHeld = ({ toolCallId }: Call) => this.#starts.held.has(toolCallId)
    const ends = endsOfOpenText(events)
    const isSettled = !running.length && !waits && !ends.length && !finished.some(isHalf)
    return {
      events: [...events, ...ends],
      interrupted: running.filter((call) => !isHeld(call)),
      unstarted: running.filter(isHeld),
      notes,
      isComplete: waits,
      inPlace: isSettled ? this.#inPlace() : undefined,
    }
  }

  // Only after a pause is it certain that the sender has got no event that the stream lacks.
  #inPlace(): Kept["inPlace"] {
    const rest = this.#unfinished.filter(changesParts).map(({ type }) => type)
    const isEmpty = ["", "start-step", "finish-step"].includes(rest.join())
    return this.#endsWithPause && isEmpty ? this.#unfinished.filter((event) => !isStart(event)) : undefined
  }

  #addEvent(event: UIMessageChunk): void {
    this.#hasEvents = true
    // The last step of an answer has no successor. A model could not go on after it, so it is repeated.
    if (this.#unfinished.at(-1)?.type === "finish-step") this.#finishStep()
    if (event.type === "tool-output-available" && event.preliminary) return
    this.#unfinished.push(event)
    if (this.#showsEffect(event) || event.type === "reset-step" || endTypes.includes(event.type)) this.#finishStep()
  }

  // Reports whether a tool of the application can have run. Until then, the call of the model can be dropped whole.
  #showsEffect(event: UIMessageChunk): boolean {
    if (!hasEffect(event) || event.type === "steering-message") return false
    const isOfProvider = "providerExecuted" in event && !!event.providerExecuted
    if (isWholeInput(event)) this.#ofProvider[isOfProvider ? "add" : "delete"](callIdOf(event))
    const id = event.type === "tool-approval-response" ? this.#askedBy(event.approvalId) : callIdOf(event)
    if (isOfProvider || this.#ofProvider.has(id)) return false
    return event.type === "tool-output-available" || id === undefined || !this.#starts.held.has(id)
  }

  #askedBy(approvalId: string): string | undefined {
    const request = this.#unfinished.findLast(
      (event) => event.type === "tool-approval-request" && event.approvalId === approvalId,
    )
    return request && callIdOf(request)
  }

  #finishStep(): void {
    const events = this.#unfinished.splice(0)
    for (const event of events) this.#finished.add(event)
    this.#hasEvents = true
    this.tally.onStep(events.at(-1)?.type !== "reset-step" && events.some(isContent))
  }
}

/** Returns the records with which an attempt begins. */
export function firstRecordsOf(
  kept: Kept,
  number: number,
  cause: AttemptCause | undefined,
  waited?: boolean,
): unknown[] {
  if (kept.inPlace) return [{ mainstem: "retry", number } satisfies RetryRecord]
  const held = kept.unstarted.length ? kept.unstarted.map(({ toolCallId }) => toolCallId) : undefined
  const record: AttemptRecord = { mainstem: "attempt", number, cause, kept: kept.events.length, held, waited }
  return [record, ...kept.events]
}

/** Returns the interrupted calls as the application gets them. */
export function interruptedOf(kept: Kept | undefined): InterruptedCall[] {
  return (kept?.interrupted ?? []).map(({ toolCallId, toolName, input }) => ({ toolCallId, toolName, input }))
}

/** Returns the events that end a run whose kept events are complete. */
export function lastEventsOf({ events }: Kept): UIMessageChunk[] {
  if (events.some(({ type }) => endTypes.includes(type))) return []
  const isInStep = events.findLast(({ type }) => type === "start-step" || type === "finish-step")?.type === "start-step"
  return [...(isInStep ? [{ type: "finish-step" } as const] : []), { type: "finish", finishReason: "tool-calls" }]
}

/** Returns the events that close the texts which these events leave open. */
export function endsOfOpenText(events: UIMessageChunk[]): UIMessageChunk[] {
  const ends = new Map<string, UIMessageChunk>()
  for (const event of events) {
    if (event.type === "finish-step" || event.type === "reset-step") ends.clear()
    if (event.type === "text-end" || event.type === "reasoning-end") ends.delete(event.type + event.id)
    if (event.type !== "text-start" && event.type !== "reasoning-start") continue
    const type = event.type === "text-start" ? "text-end" : "reasoning-end"
    ends.set(type + event.id, { type, id: event.id })
  }
  return [...ends.values()]
}

/** Returns the ID of the call that has its final result with this event. */
export function endedCallOf(event: UIMessageChunk): string | undefined {
  const isFinal = event.type.startsWith("tool-output-") && !(event as { preliminary?: boolean }).preliminary
  return isFinal || event.type === "tool-input-error" ? callIdOf(event) : undefined
}

export function callIdOf(event: UIMessageChunk): string | undefined {
  return "toolCallId" in event ? event.toolCallId : undefined
}

// Returns the calls that may have started and have no result, and whether another one waits for its user.
function callsOf(events: UIMessageChunk[], approved: Call[]): { running: Call[]; waits: boolean } {
  const calls = new Map(approved.map((call) => [call.toolCallId, { call, step: -1, waits: false }]))
  const approvals = new Map<string, string>()
  let step = 0
  for (const event of events) {
    if (event.type === "start-step") step++
    if (event.type === "reset-step") for (const [id, call] of calls) if (call.step === step) calls.delete(id)
    if (event.type === "tool-input-available") calls.set(event.toolCallId, { call: event, step, waits: false })
    if (event.type === "tool-approval-request") approvals.set(event.approvalId, event.toolCallId)
    const id = "approvalId" in event ? approvals.get(event.approvalId) : undefined
    const concerned = id === undefined ? undefined : calls.get(id)
    if (concerned) concerned.waits = event.type === "tool-approval-request" && !event.isAutomatic
    const ended = event.type === "tool-approval-response" && !event.approved ? id : endedCallOf(event)
    if (ended !== undefined) calls.delete(ended)
  }
  const open = [...calls.values()]
  // A provider can send the result of its own tool in a later step.
  const running = open.filter(({ call, step, waits }) => !waits && !(call.providerExecuted && step >= 0))
  return { running: running.map(({ call }) => call), waits: open.some(({ waits }) => waits) }
}

function isStart({ type }: UIMessageChunk): boolean {
  return type === "start"
}

function changesParts(event: UIMessageChunk): boolean {
  return !isStart(event) && event.type !== "message-metadata" && !("transient" in event && event.transient)
}

function isContent(event: UIMessageChunk): boolean {
  return event.type === "text-delta" || event.type === "file" || hasEffect(event)
}

function isWholeInput({ type }: UIMessageChunk): boolean {
  return type === "tool-input-available" || type === "tool-input-error"
}
