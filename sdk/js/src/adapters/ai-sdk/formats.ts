// Turns the events of each format into chunks of the AI SDK. The Python package does the same, so that a model gets the
// same history from both.
import type { UIMessageChunk } from "ai"

type Fields = Record<string, unknown>
type TextKind = "text" | "reasoning"

export const formats = ["ai-sdk", "ag-ui", "sse", "raw"]

// The fields in which the events of common models have their text.
const textPaths = [["text"], ["delta"], ["delta", "text"], ["choices", "0", "delta", "content"]]
const agUiTexts: Record<string, TextKind | undefined> = {
  TEXT_MESSAGE: "text",
  REASONING_MESSAGE: "reasoning",
  THINKING_TEXT_MESSAGE: "reasoning",
}

/** Returns the chunks of a UI message. The text of a body becomes a text part. */
export function chunksOfEvents(events: unknown[], format: string): UIMessageChunk[] {
  // A run enters the log before its body shows that it is plain text with the content type of events.
  const isSse = format !== "raw" && beginsEvent(events.find((event) => typeof event === "string") ?? "")
  const translator = new Translator()
  for (const event of events) {
    for (const value of typeof event === "string" && isSse ? valuesOfBody(event) : [event]) {
      const type = typeOf(value)
      if (isAgUi(value)) translator.addAgUi(type, value as Fields)
      else if (typeof value === "string" || value !== event) translator.addText("text", "body", textOf(value))
      else if (type) translator.addChunk(value as UIMessageChunk)
    }
  }
  // An interrupted text remains open, as in the format ai-sdk.
  if (typeOf(events.at(-1)) !== "abort") translator.endText()
  return translator.chunks
}

/** Returns the type of an event. That of a string is empty. */
export function typeOf(event: unknown): string {
  return isFields(event) && typeof event.type === "string" ? event.type : ""
}

export function isFields(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value)
}

export function isAgUi(event: unknown): boolean {
  const type = typeOf(event)
  return type !== type.toLowerCase() && type === type.toUpperCase()
}

/** Reports whether a text begins like a server-sent event. */
export function beginsEvent(text: string): boolean {
  return /^\s*(data|event|id|retry|):/.test(text)
}

class Translator {
  readonly chunks: UIMessageChunk[] = []
  #open: { kind: TextKind; id: string } | undefined
  readonly #calls = new Map<string, { toolName: string; input: string }>()

  addChunk(chunk: UIMessageChunk): void {
    if (chunk.type === "steering-message") this.endText()
    this.chunks.push(chunk)
  }

  addText(kind: TextKind, id: string, delta: string | undefined): void {
    if (delta === undefined) return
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
    const kind = agUiTexts[type.replace(/_[^_]*$/, "")]
    const [toolCallId, delta] = [String(event.toolCallId), typeof event.delta === "string" ? event.delta : ""]
    const call = this.#calls.get(toolCallId)
    if (kind && delta) this.addText(kind, String(event.messageId), delta)
    if (type === "RUN_ERROR") this.chunks.push({ type: "error", errorText: String(event.message) })
    if (type === "TOOL_CALL_START") this.#calls.set(toolCallId, { toolName: String(event.toolCallName), input: "" })
    if (!call) return
    if (type === "TOOL_CALL_ARGS") call.input += delta
    if (type === "TOOL_CALL_END") {
      this.endText()
      const input = jsonOrText(call.input || "{}")
      this.chunks.push({ type: "tool-input-available", toolCallId, toolName: call.toolName, input })
    }
    if (type === "TOOL_CALL_RESULT") {
      this.chunks.push({ type: "tool-output-available", toolCallId, output: event.content ?? null })
    }
  }
}

/** Returns the data of each server-sent event: an object, or else its text. */
export function valuesOfBody(body: string): (string | Fields)[] {
  return body.split("\n\n").flatMap((event) => {
    const lines = event.split("\n").filter((line) => line.startsWith("data:"))
    const data = lines.map((line) => line.replace(/^data: ?/, "")).join("\n")
    if (!lines.length || data === "[DONE]") return []
    const value = jsonOrText(data)
    return [typeof value === "string" || isFields(value) ? value : data]
  })
}

export function textOf(value: unknown): string | undefined {
  const at = (keys: string[]) => keys.reduce((inner, key) => (inner as Fields | null | undefined)?.[key], value)
  return [value, ...textPaths.map(at)].find((text) => typeof text === "string")
}

function jsonOrText(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return text
  }
}
