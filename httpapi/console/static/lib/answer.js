// @ts-check
// Builds one message of a conversation from stored events. Any writer can choose them, so no field has a known type.
import { generatedText, parse } from "./messages.js"

const PARTS_MAX = 300, CHARACTERS_MAX = 100_000, VALUE_MAX = 5000, EVENT_MAX = 1 << 20
const WILL = "The answer is incomplete, because its writer has failed. Ask again."
const ANSWER_TYPE = /^(text|reasoning)-(start|delta|end)$|^tool-(input|output|approval)-|^(RUN|TEXT_MESSAGE|TOOL_CALL)_/
const ENDS = new Map([["complete", "finished"], ["stopped", "stopped"], ["incomplete", "incomplete"]]) // of Python in 0ad1fcd
const TOOL_STATES = new Map([["input-streaming", "Called"], ["input-available", "Called"], ["output-available", "Done"],
  ["approval-requested", "Needs approval"], ["output-error", "Error"], ["output-denied", "Denied"]])

/** @type {(value: unknown) => any[]} */
export const listOf = (value) => Array.isArray(value) ? value : []

/** @param {unknown} value */
function textOf(value) {
  try {
    return typeof value === "string" ? value : JSON.stringify(value) ?? ""
  } catch {
    return "The value is nested too deeply."
  }
}

/** @type {(text: string) => string} */
const shortened = (text) => text.length > VALUE_MAX ? `${text.slice(0, VALUE_MAX)}…` : text

/** oldControl returns the kind of a message of Python in 0ad1fcd that is no event. @param {any} record */
function oldControl(record) {
  if (record?.format === "sse" || record?.format === "raw") return "response"
  return record?.attempt !== undefined && Object.keys(record).length === 1 ? "attempt" : undefined
}

/**
 * ChatMessage is a question or an answer. It reads the events of the AI SDK, AG-UI and TanStack AI, also as the text of SSE.
 * Of other events, it takes the text that the view Text shows.
 */
export class ChatMessage {
  /** @type {Part[]} */ parts = []
  /** @type {string | undefined} "waiting", or how the answer has ended */ outcome
  /** @type {unknown} */ id
  reason = ""
  isCut = false
  isRecognised = false // an event was that of an answer
  isRunning = false
  /** @type {string | undefined} the stream with its events */ stream
  /** @type {unknown} the number of the last attempt of its run, if that is not the first */ attempt
  #needsEnd = false // The Python package ends each whole answer with a message.
  /** @type {unknown} */ #format
  #characters = 0
  #earlierParts = 0
  #sse = "" // the beginning of an event
  #decoder = new TextDecoder()

  /** @param {any} [message] a UIMessage of the AI SDK, or a message with content */
  constructor(message = { role: "assistant" }) {
    this.id = message?.id
    this.role = textOf(message?.role).slice(0, 40)
    if (typeof message?.content === "string") this.#write("text", message.content)
    for (const part of listOf(message?.parts ?? message?.content)) {
      if (part?.toolCallId) this.addResult(part)
      else if (part?.type === "text" || part?.type === "reasoning") this.#write(part.type, part.text ?? part.content, true)
      else if (part?.type !== "step-start") this.#attach(part)
    }
  }

  /** startRun keeps the parts so far for a run that continues this answer. @param {unknown} [format] */
  startRun(format) {
    Object.assign(this, { outcome: undefined, reason: "" })
    this.#earlierParts = this.parts.length
    this.#format = format
  }

  /** addResult takes over a tool call of a message, or its result. @param {any} call */
  addResult(call) {
    const decision = call?.state === "approval-responded" && (call.approval?.approved ? "Approved" : "Denied")
    const name = call?.toolName ?? (typeof call?.type === "string" ? call.type.replace(/^tool-/, "") : undefined)
    this.#tool(call?.toolCallId, decision || TOOL_STATES.get(call?.state),
      { name, input: call?.input, output: call?.errorText ?? call?.output })
  }

  /** add takes over a message of the stream of an answer. @param {any} record */
  add(record) {
    const control = record?.mainstem ?? oldControl(record)
    if (control !== undefined) return this.#control(control, record.format)
    const stored = typeof record?.part === "string" && !record.type ? record.part : record
    if (typeof stored !== "string") return this.#addEvent(record)
    // Python stores the bytes of a character that is divided between two chunks as lone surrogates.
    const text = stored.replace(/[\uDC80-\uDCFF]+/gu, (bytes) =>
      this.#decoder.decode(Uint8Array.from(bytes, (byte) => byte.charCodeAt(0) - 0xDC00), { stream: true }))
    if (!this.#format && /^(event: .*\n)?data: /.test(text)) this.#format = "sse"
    if (!this.#format || this.#format === "raw") return this.#write("text", text)
    const events = (this.#sse + text).split(/\r?\n\r?\n/)
    this.#sse = (events.pop() ?? "").slice(0, EVENT_MAX)
    this.isRecognised = true
    for (const event of events) {
      const data = [...event.matchAll(/^data: ?(.*)/gm)].map(([, line]) => line).join("\n")
      const value = /^["{]/.test(data) ? parse(data) : undefined
      if (data !== "[DONE]") this.#addEvent(value ?? data)
    }
  }

  /** close decides how an answer has ended whose stream is closed. @param {Entry} stream */
  close({ close_reason: reason, close_cause: cause, labels: { outcome = "" } = {} }) {
    if (["finished", "stopped", "failed"].includes(outcome)) this.outcome = outcome
    if (reason === "lease_expired" && (!this.outcome || this.outcome === "incomplete")) {
      this.outcome = cause === "failure" ? "failed" : "lost"
    }
    if (reason === "request" && this.outcome === "incomplete") this.outcome = "failed"
    this.outcome ??= this.#needsEnd ? "stopped" : "finished"
  }

  /** @param {unknown} kind @param {unknown} format */
  #control(kind, format) {
    this.isRecognised = true
    if (kind === "response") this.#format = format
    if (kind === "response" || kind === "complete") this.#needsEnd = kind === "response"
    if (kind !== "attempt") return
    this.parts.length = this.#earlierParts
    this.#characters = 0
    this.#sse = ""
    this.startRun(this.#format)
  }

  /** @param {any} e */
  #addEvent(e) {
    if (this.outcome && this.outcome !== "stopped") return // A page ignores what follows an error.
    const call = e?.toolCallId
    this.isRecognised ||= typeof e?.type === "string" && ANSWER_TYPE.test(e.type)
    switch (e?.type) {
      case "text-start": case "TEXT_MESSAGE_START": return this.#write("text", "", true)
      case "text-delta": case "TEXT_MESSAGE_CONTENT": case "TEXT_MESSAGE_CHUNK": return this.#write("text", e.delta ?? e.textDelta)
      case "reasoning-delta": case "REASONING_MESSAGE_CONTENT": case "REASONING_MESSAGE_CHUNK": case "THINKING_TEXT_MESSAGE_CONTENT":
        return this.#write("reasoning", e.delta)
      case "tool-input-start": case "tool-input-available": case "TOOL_CALL_START":
        return this.#tool(call, "Called", { name: e.toolName ?? e.toolCallName, input: e.input })
      case "tool-input-delta": case "TOOL_CALL_ARGS": case "TOOL_CALL_CHUNK":
        return this.#tool(call, "Called", { name: e.toolCallName, delta: e.inputTextDelta ?? e.delta })
      case "tool-approval-request": return this.#tool(call, "Needs approval")
      case "tool-output-available": case "TOOL_CALL_RESULT": return this.#tool(call, "Done", { output: e.output ?? e.content })
      case "tool-input-error": case "tool-output-error":
        return this.#tool(call, "Error", { name: e.toolName, input: e.input, output: e.errorText })
      case "tool-output-denied": return this.#tool(call, "Denied")
      case "file": case "source-url": case "source-document": case "steering-message": return this.#attach(e)
      case "finish":
        if (e.finishReason === "length" || e.finishReason === "content-filter") this.reason = `The model has ended with "${e.finishReason}".`
        return
      case "abort": return this.#end("stopped", e.reason)
      case "error": case "RUN_ERROR":
        return this.#end(e.code === "aborted" ? "stopped" : "failed", e.errorText ?? e.message ?? (e.error ?? e.data?.error)?.message)
    }
    if (typeof e?.type === "string" && e.type.startsWith("data-")) return e.transient || this.#attach(e)
    if (ENDS.has(e?.end)) return this.#end(ENDS.get(e.end))
    if (e?.error && !e.type) return this.#end("failed", e.error.message ?? e.error)
    this.isRecognised ||= Boolean(e?.choices?.[0]?.delta)
    this.#write("reasoning", e?.choices?.[0]?.delta?.reasoning_content ?? e?.delta?.thinking)
    if (typeof e?.type !== "string" || !ANSWER_TYPE.test(e.type)) this.#write("text", generatedText(e))
  }

  /** @param {string | undefined} outcome @param {unknown} [reason] */
  #end(outcome, reason) {
    if (this.outcome && outcome !== "failed") return
    this.outcome = reason === WILL ? "incomplete" : outcome
    this.reason = shortened(textOf(reason))
  }

  /** #write adds text to the last part, if that has the same kind. @param {Part["kind"]} kind @param {unknown} value */
  #write(kind, value, isNew = false) {
    const text = this.#allowed(textOf(value)), last = this.parts.at(-1)
    if (last?.kind === kind && !isNew && this.parts.length > this.#earlierParts) last.text += text
    else if (text || (isNew && last?.kind === kind && last.text)) this.#push({ kind, text })
  }

  /** @param {any} part */
  #attach(part) {
    this.#push({ kind: "data", name: textOf(part?.type).slice(0, 100), text: this.#allowed(shortened(textOf(part))) })
  }

  /** @param {unknown} id @param {string | undefined} state @param {Record<string, unknown>} fields */
  #tool(id, state, { name, input, delta, output } = {}) {
    const part = this.parts.findLast((p) => p.kind === "tool" && p.id === id) ?? this.#push({ kind: "tool", id, text: "" })
    part.state = state ?? part.state
    if (name !== undefined) part.name = textOf(name).slice(0, 100)
    if (input !== undefined) part.text = shortened(textOf(input))
    if (delta !== undefined) part.text = shortened(part.text + textOf(delta))
    if (output !== undefined) part.output = shortened(textOf(output))
  }

  /** @param {Part} part */
  #push(part) {
    if (this.parts.length < PARTS_MAX) this.parts.push(part)
    else this.isCut = true
    return part
  }

  /** @param {string} text */
  #allowed(text) {
    const allowed = text.slice(0, CHARACTERS_MAX - this.#characters)
    this.#characters += allowed.length
    this.isCut ||= allowed.length < text.length
    return allowed
  }
}
