// Reduces the events of a run to those that its message needs, while they arrive. The writer and the log then need
// about as much room as the message. _chats/format/kept_events.py keeps the same events.
//
// - The deltas of a part become one event, also if those of other parts lie between them.
// - Updates of metadata are merged.
// - A result replaces the preliminary ones, a data part the one with its ID, and the whole input of a call its deltas.
// - Transient parts, the text of a step that is reset, and all events after an error are omitted.
// - Of server-sent events, only the text stays. AG-UI loses its state, snapshots, steps, and custom and raw events.
// - An event of an unknown type stays, because a later reader can need it.
import { GuessedText, Piece } from "./stored/guessed-text.ts"
import { type Fields, isFields, typeOf } from "./fields.ts"
import { beginsEvent, hasJsonLines, isAgUi, pieceOfLine, valuesOfBody } from "./formats.ts"
import { Copies } from "./records.ts"

export type RunEvent = string | Fields

// The field with the text of each type of delta.
const deltaFields = new Map([
  ["text-delta", "delta"],
  ["reasoning-delta", "delta"],
  ["tool-input-delta", "inputTextDelta"],
  ["TOOL_CALL_ARGS", "delta"],
])
// AG-UI begins a new part if two texts alternate, so these deltas join only their neighbours.
const agUiDelta = /^(TEXT_MESSAGE|REASONING_MESSAGE|THINKING_TEXT_MESSAGE|TOOL_CALL)_(CONTENT|CHUNK)$/
// The events of AG-UI that belong to no message.
const agUiState = /^(STATE_|STEP_|MESSAGES_SNAPSHOT$|ACTIVITY_DELTA$|CUSTOM$|RAW$)/
// A result has these fields of the results before it, unless it has its own.
const inheritedFields = ["providerExecuted", "providerMetadata", "toolMetadata"]

export class KeptEvents {
  readonly #copies = new Copies()
  #events: RunEvent[] = []
  // For each part, the last kept event, which the next one can extend or replace.
  #latest = new Map<string, Fields>()
  // The parts that have got a delta in this step.
  readonly #growing = new Set<string>()
  #body = new Body(false)
  #hasError = false
  // The AI SDK shows the start of a step only with the next change, so this change must stay behind it.
  #isStepEmpty = false

  get list(): RunEvent[] {
    return [...this.#events, ...this.#body.pending]
  }

  /** Takes over a record of the stream of a run. */
  add(record: unknown): void {
    for (const effective of this.#copies.add(record)) this.#add(effective)
  }

  #add(record: unknown): void {
    if (isFields(record) && record.mainstem) return this.#addControl(record)
    if (this.#hasError) return // A tab ignores what follows an error.
    if (typeof record === "string") for (const event of this.#body.add(record)) this.#add(event)
    else if (typeOf(record)) this.#addEvent(record as Fields)
  }

  #addControl(record: Fields): void {
    const { mainstem, format } = record
    if (mainstem === "complete") this.#body.end()
    if (mainstem === "response") {
      this.#events.push(...this.#body.take())
      this.#body = new Body(format !== "raw", hasJsonLines(record))
    } else if (mainstem === "attempt") {
      this.#events = []
      this.#latest.clear()
      this.#body.reset()
      this.#hasError = false
    }
  }

  #addEvent(whole: Fields): void {
    const event = essenceOf(whole)
    if (!event) return
    const type = typeOf(event)
    const part = partOf(event)
    const earlier = part === "neighbour" && this.#body.hasText ? undefined : this.#latest.get(part)
    if (earlier && !this.#isStepEmpty && absorb(earlier, event)) return
    if (earlier && replaces(event, earlier)) {
      if (earlier.type === "tool-output-available") inherit(event, earlier)
      this.#events.splice(this.#events.lastIndexOf(earlier), 1)
    }
    if (type === "reset-step") this.#emptyStep()
    if (type.endsWith("-step")) this.#endStep(type)
    else if (part) this.#isStepEmpty = false
    if (type !== "TOOL_CALL_ARGS" || this.#body.hasText) this.#latest.delete("neighbour")
    if (part) this.#latest.set(part, event)
    if (deltaFields.has(type)) this.#growing.add(part)
    this.#events.push(...this.#body.take(), event)
    this.#hasError = type === "error" || type === "RUN_ERROR"
  }

  // A delta does not cross the boundary of a step, because the versions of the AI SDK differ there.
  #endStep(type: string): void {
    if (type === "reset-step") this.#latest.clear()
    for (const part of this.#growing) if (deltaFields.has(typeOf(this.#latest.get(part)))) this.#latest.delete(part)
    this.#growing.clear()
    this.#isStepEmpty ||= type === "start-step"
  }

  // A reset removes the parts that its step has begun. Their first events stay, because later ones can refer to them.
  #emptyStep(): void {
    const begun = new Set<string>()
    const step = this.#events.splice(this.#events.findLastIndex((event) => typeOf(event) === "start-step") + 1)
    for (const event of step) {
      const type = typeOf(event)
      const part = isFields(event) ? partOf(event) : ""
      if (type.endsWith("-start") || type === "tool-input-available") begun.add(part)
      const isContent = type.endsWith("-delta") || type === "tool-output-available"
      if (!(isContent && begun.has(part))) this.#events.push(event)
    }
  }
}

/** Gives a result the fields that it would get from the one that it replaces. */
export function inherit(result: Fields, earlier: Fields): void {
  for (const field of inheritedFields) if (earlier[field] != null) result[field] ??= earlier[field]
}

/** The strings of a run since its last other event. Of server-sent events, it keeps only the text. */
class Body {
  // It is undefined until the first event is complete.
  #isSse: boolean | undefined
  #text = new GuessedText()
  // What has not been parsed.
  #rest = ""
  #endsLine = false
  // The incomplete last line, if each line of the body is an event in JSON.
  #line: string | undefined
  #hasBegun = false

  constructor(canBeSse: boolean, hasLines = false) {
    this.#line = hasLines ? "" : undefined
    this.#isSse = canBeSse ? undefined : false
  }

  get hasText(): boolean {
    return this.#text.isPending || (!this.#isSse && !!this.#rest)
  }

  get pending(): string[] {
    const { pending } = this.#text
    const text = pending && this.#isSse ? `data: ${JSON.stringify(pending)}\n\n` : pending
    // Alone, the beginning of a line would count as plain text.
    const whole = text + (this.#isSse && !beginsEvent(this.#rest) ? "" : this.#rest)
    return whole ? [whole] : []
  }

  /** Returns the events of AG-UI that the text completes. */
  *add(text: string): Generator<unknown, void> {
    // A route can label plain text as lines of JSON.
    if (!this.#hasBegun && /^\s*[^\s{["]/.test(text)) this.#line = undefined
    this.#hasBegun = true
    if (this.#line !== undefined) return this.#addLines(this.#line, text)
    const endsEvent = text.includes("\n\n") || (this.#endsLine && text.startsWith("\n"))
    this.#rest += text
    this.#endsLine = text.endsWith("\n")
    if (!endsEvent) return
    this.#isSse ??= beginsEvent(this.#rest)
    if (!this.#isSse) return
    const end = this.#rest.lastIndexOf("\n\n") + 2
    const events = this.#rest.slice(0, end)
    const rest = this.#rest.slice(end)
    this.#rest = ""
    for (const value of valuesOfBody(events)) {
      if (value instanceof Piece) this.#text.add(value)
      else yield value
    }
    this.#rest = rest
  }

  /** Takes over a last line without a line break. */
  end(): void {
    if (this.#line) this.#addLines(this.#line, "\n")
  }

  take(): string[] {
    const { pending } = this
    this.#text.markTaken()
    this.#rest = ""
    return pending
  }

  reset(): void {
    this.#text = new GuessedText()
    this.#rest = ""
  }

  #addLines(line: string, part: string): void {
    const lines = part.includes("\n") ? (line + part).split("\n") : [line + part]
    this.#line = lines.pop()
    for (const piece of lines.map(pieceOfLine)) if (piece) this.#text.add(piece)
  }
}

// Returns a copy of an event with the fields that can affect its message, unless it has none.
function essenceOf(event: Fields): Fields | undefined {
  const type = typeOf(event)
  if (type.startsWith("data-")) return event.transient ? undefined : { ...event }
  if (!isAgUi(event)) return { ...event }
  if (agUiState.test(type)) return undefined
  // A client that reconnects learns from the IDs which of its messages belong to the run.
  if (type === "ACTIVITY_SNAPSHOT") return { type, messageId: event.messageId }
  // RUN_STARTED can repeat the whole chat as its input.
  return Object.fromEntries(Object.entries(event).filter(([field]) => field !== "rawEvent" && field !== "input"))
}

// Returns a key for what an event changes. It is empty if the event stands alone.
function partOf(event: Fields): string {
  const type = typeOf(event)
  const key = (kind: string, id: unknown) => (id == null ? "" : JSON.stringify([kind, id]))
  if (agUiDelta.test(type)) return "neighbour"
  if (type.startsWith("data-")) return key(type, event.id)
  if (type === "ACTIVITY_SNAPSHOT") return key(type, event.messageId)
  if (/^(text|reasoning)-(start|delta|end)$/.test(type)) return key(type.split("-")[0]!, event.id)
  return event.messageMetadata == null ? key("tool", event.toolCallId) : "metadata"
}

// Puts an event into the previous one of its part, and returns whether this was possible.
function absorb(earlier: Fields, event: Fields): boolean {
  const type = typeOf(event)
  if (earlier.type !== type) return false
  if (type.startsWith("data-")) earlier.data = event.data
  if (type.startsWith("data-") || type === "ACTIVITY_SNAPSHOT") return true
  if (type === "message-metadata") {
    const merged = merge(earlier.messageMetadata, event.messageMetadata)
    earlier.messageMetadata = merged ?? earlier.messageMetadata
    return !!merged
  }
  const field = agUiDelta.test(type) ? "delta" : deltaFields.get(type)
  if (!field || earlier.messageId !== event.messageId || earlier.toolCallId !== event.toolCallId) return false
  const before = earlier[field]
  const delta = event[field]
  if (typeof before !== "string" || typeof delta !== "string") return false
  earlier[field] = before + delta
  if (event.providerMetadata != null) earlier.providerMetadata = event.providerMetadata
  return true
}

// The whole input of a call replaces its deltas, and each result the one before it.
function replaces(event: Fields, earlier: Fields): boolean {
  if (earlier.type === "tool-input-delta")
    return event.type === "tool-input-available" || event.type === "tool-input-error"
  return earlier.type === "tool-output-available" && (event.type === earlier.type || event.type === "tool-output-error")
}

// Returns metadata with the effect of both. There is none if an object follows another value: this value has removed
// the earlier fields, and the object alone would keep them.
function merge(first: unknown, second: unknown): Fields | undefined {
  if (!isFields(first) || !isFields(second)) return undefined
  const merged = new Map(Object.entries(first))
  for (const [key, value] of Object.entries(second)) {
    const inner = isFields(value) && merged.has(key) ? merge(merged.get(key), value) : value
    if (inner === undefined) return undefined
    merged.set(key, inner)
  }
  return Object.fromEntries(merged)
}
