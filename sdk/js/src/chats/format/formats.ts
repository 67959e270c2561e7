// Turns the events of each format into chunks of the AI SDK. The Python package does the same, so that a model gets the
// same history from both.
import type { UIMessageChunk } from "ai"
import { GuessedText, Piece, pieceOf } from "./stored/guessed-text.ts"
import { type Fields, isFields, typeOf } from "./fields.ts"

type TextKind = "text" | "reasoning"
type EarlierCall = { toolCallId: string; approval?: { approved?: boolean } }

export const formats = ["ai-sdk", "ag-ui", "sse", "raw"]

const agUiTexts: Record<string, TextKind | undefined> = {
  TEXT_MESSAGE: "text",
  REASONING_MESSAGE: "reasoning",
  THINKING_TEXT_MESSAGE: "reasoning",
}

/**
 * Returns the chunks of a UI message. The text of a body becomes a text part. `earlierCalls` are the tool calls of the
 * message that the run continues.
 */
export function chunksOfEvents(events: unknown[], format: string, earlierCalls: EarlierCall[] = []): UIMessageChunk[] {
  // A run enters the log before its body shows that it is plain text with the content type of events.
  const isSse = format !== "raw" && beginsEvent(events.find((event) => typeof event === "string") ?? "")
  const translator = new Translator(earlierCalls)
  const guessed = new GuessedText()
  for (const event of events) {
    for (const value of typeof event === "string" && isSse ? valuesOfBody(event) : [event]) {
      const type = typeOf(value)
      if (value instanceof Piece) {
        if (guessed.add(value)) translator.addText("text", "body", value.text)
      } else if (isAgUi(value)) translator.addAgUi(type, value as Fields)
      else if (typeof value === "string") translator.addText("text", "body", value)
      else if (type) translator.addChunk(value as UIMessageChunk)
    }
  }
  // An interrupted text remains open, as in the format ai-sdk.
  if (typeOf(events.at(-1)) !== "abort") translator.endText()
  return translator.chunks
}

/** Returns the IDs of the calls that the translation of these events needs. A text can name any call. */
export function callIdsOf(events: unknown[]): unknown[] | undefined {
  if (events.some((event) => typeof event === "string")) return undefined
  const named = (events.filter(isAgUi) as Fields[]).flatMap((event) => [event, ...interruptsOf(event)])
  return [...new Set(named.map(({ toolCallId }) => toolCallId))]
}

export function isAgUi(event: unknown): boolean {
  const type = typeOf(event)
  return type !== type.toLowerCase() && type === type.toUpperCase()
}

/** Reports whether a text begins like a server-sent event. */
export function beginsEvent(text: string): boolean {
  return /^\s*(data|event|id|retry|):/.test(text)
}

/** Reports whether the first record of a run announces a body with one event in each line. */
export function hasJsonLines({ format, headers }: Fields): boolean {
  return format === "raw" && isFields(headers) && /ndjson|jsonl|json-lines/i.test(stringOf(headers, "content-type"))
}

// Returns what a run of AG-UI waits for, if the event is its end.
function interruptsOf({ type, outcome }: Fields): Fields[] {
  const interrupts: unknown = type === "RUN_FINISHED" && isFields(outcome) && outcome.interrupts
  return Array.isArray(interrupts) ? interrupts.filter(isFields).filter(({ id }) => typeof id === "string") : []
}

class Translator {
  readonly chunks: UIMessageChunk[] = []
  #open: { kind: TextKind; id: string } | undefined
  readonly #calls = new Map<string, { toolName: string; input: string }>()
  // The call that a further TOOL_CALL_CHUNK continues.
  #chunked: string | undefined
  // For each call of the message, whether the user has denied it.
  readonly #isDenied: Map<string, boolean>
  // The IDs of the messages that are not the model's, and that of the last message.
  readonly #foreign = new Set<string>()
  #messageId = ""

  constructor(earlierCalls: EarlierCall[]) {
    this.#isDenied = new Map(earlierCalls.map(({ toolCallId, approval }) => [toolCallId, approval?.approved === false]))
  }

  addChunk(chunk: UIMessageChunk): void {
    if (chunk.type === "steering-message") this.endText()
    this.chunks.push(chunk)
  }

  addText(kind: TextKind, id: string, delta: string): void {
    if (this.#open?.kind !== kind || this.#open.id !== id) {
      this.endText()
      this.#open = { kind, id }
      this.chunks.push({ type: `${kind}-start`, id })
    }
    this.chunks.push({ type: `${kind}-delta`, id, delta })
  }

  endText(): void {
    if (this.#open) this.chunks.push({ type: `${this.#open.kind}-end`, id: this.#open.id })
    this.#open = undefined
  }

  addAgUi(type: string, event: Fields): void {
    const subject = type.replace(/_[^_]*$/, "")
    const kind = agUiTexts[subject]
    const continues = type === "TOOL_CALL_CHUNK" && (event.toolCallId ?? this.#chunked) === this.#chunked
    if (this.#chunked && !continues && (kind || subject === "TOOL_CALL" || subject === "RUN")) {
      this.#complete(this.#chunked)
      this.#chunked = undefined
    }
    if (kind) this.#addPiece(kind, event)
    if (subject === "TOOL_CALL") this.#addTool(type.slice(subject.length + 1), event)
    if (type === "REASONING_ENCRYPTED_VALUE") this.#addSignature(event)
    if (type === "RUN_ERROR") this.chunks.push({ type: "error", errorText: String(event.message) })
    for (const interrupt of interruptsOf(event)) {
      const id = stringOf(interrupt, "id")
      const toolCallId = interrupt.toolCallId
      if (typeof toolCallId === "string" && this.#isDenied.has(toolCallId)) {
        this.chunks.push({ type: "tool-approval-request", toolCallId, approvalId: id })
      } else this.chunks.push({ type: "data-interrupt", id, data: interrupt })
    }
  }

  #addPiece(kind: TextKind, event: Fields): void {
    const id = stringOf(event, "messageId") || this.#messageId
    this.#messageId = id
    if (["user", "system", "developer"].includes(stringOf(event, "role"))) this.#foreign.add(id)
    const delta = stringOf(event, "delta")
    if (delta && !this.#foreign.has(id)) this.addText(kind, id, delta)
  }

  // A provider accepts earlier reasoning only with this value.
  #addSignature(event: Fields): void {
    const open = this.#open
    const encryptedValue = stringOf(event, "encryptedValue")
    if (open?.kind !== "reasoning" || open.id !== event.entityId || !encryptedValue) return
    this.chunks.push({ type: "reasoning-end", id: open.id, providerMetadata: { agUi: { encryptedValue } } })
    this.#open = undefined
  }

  #addTool(step: string, event: Fields): void {
    const toolCallId = stringOf(event, "toolCallId") || (this.#chunked ?? "")
    if (step === "START" || (step === "CHUNK" && toolCallId && !this.#chunked)) {
      this.#calls.set(toolCallId, { toolName: String(event.toolCallName), input: "" })
      this.#chunked = step === "CHUNK" ? toolCallId : undefined
    }
    const call = this.#calls.get(toolCallId)
    if (call && (step === "ARGS" || step === "CHUNK")) call.input += stringOf(event, "delta")
    if (call && step === "END") this.#complete(toolCallId)
    if (step !== "RESULT" || !this.#isDenied.has(toolCallId)) return
    if (this.#isDenied.get(toolCallId)) this.chunks.push({ type: "tool-output-denied", toolCallId })
    else this.chunks.push({ type: "tool-output-available", toolCallId, output: event.content ?? null })
  }

  #complete(toolCallId: string): void {
    const { toolName, input } = this.#calls.get(toolCallId)!
    this.#isDenied.set(toolCallId, this.#isDenied.get(toolCallId) ?? false)
    this.endText()
    this.chunks.push({ type: "tool-input-available", toolCallId, toolName, input: jsonOrText(input || "{}") })
  }
}

/** Returns the object of AG-UI or the text of each server-sent event. It omits the events without text of an answer. */
export function valuesOfBody(body: string): (Piece | Fields)[] {
  return body.split("\n\n").flatMap((event): (Piece | Fields)[] => {
    const fields = (name: string) => event.split("\n").filter((line) => line.startsWith(`${name}:`))
    const lines = fields("data").map((line) => line.replace(/^data: ?/, ""))
    const data = lines.join("\n")
    if (!lines.length || data === "[DONE]") return []
    const value = jsonOrText(data)
    if (isAgUi(value)) return [value as Fields]
    const name = fields("event").at(-1)?.slice("event:".length).trim() ?? ""
    const piece = pieceOf(value, data, name)
    return piece ? [piece] : []
  })
}

/** Returns the text of an event that is a line of JSON. */
export function pieceOfLine(line: string): Piece | undefined {
  const value = jsonOrText(line)
  return value === line ? undefined : pieceOf(value, line)
}

function stringOf(fields: Fields, key: string): string {
  const value = fields[key]
  return typeof value === "string" ? value : ""
}

function jsonOrText(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return text
  }
}
