// The message of a running answer in a tab. A test compares it with that of the AI SDK, whose own function would clone
// the message after each event, and would bring the whole package into the bundle of the hook.
//
// An event replaces only the part that it changes. One of an unknown type shows when the stored message arrives.
import type { UIMessage, UIMessageChunk } from "ai"
import { type Fields, isFields } from "../format/fields.ts"
import { hasSeam, joinSeams } from "../format/seams.ts"
import { PartialJson } from "./partial-json.ts"

type Event<Prefix extends string> = Extract<UIMessageChunk, { type: `${Prefix}${string}` }>

// The fields of the events that become a part as they are.
const plainParts = new Map([
  ["custom", ["kind", "providerMetadata"]],
  ["file", ["mediaType", "url", "providerMetadata"]],
  ["reasoning-file", ["mediaType", "url", "providerMetadata"]],
  ["source-url", ["sourceId", "url", "title", "providerMetadata"]],
  ["source-document", ["sourceId", "mediaType", "title", "filename", "providerMetadata"]],
  ["steering-message", ["id", "parts"]],
])
const withoutResult = { output: undefined, errorText: undefined, preliminary: undefined }

export class LiveMessage {
  #head: Omit<UIMessage, "parts">
  #parts: Fields[] = []
  // The positions of the parts with a key of `keysOf`, and of the start of each step.
  readonly #positions = new Map<string, number[]>()
  // The positions of the texts that have not ended, and the inputs that are arriving.
  readonly #texts = new Map<string, number>()
  readonly #inputs = new Map<string, { position: number; text: string; json: PartialJson | undefined }>()
  // The number of parts at the last change. The start of a step shows only with the next one.
  #shown: number | undefined
  #message: UIMessage | undefined
  #hasFailed = false
  readonly #continuesText: boolean

  /** It changes neither this message nor its parts. */
  constructor({ parts, ...head }: UIMessage) {
    this.#head = head
    this.#continuesText = parts.some((part) => hasSeam(part, "open"))
    for (const part of parts) this.#push(part)
  }

  get length(): number {
    return this.#parts.length
  }

  /** It is `undefined` before the first change, and then the same object until the next one. */
  get message(): UIMessage | undefined {
    if (this.#shown === undefined) return undefined
    if (this.#message) return this.#message
    const message = { ...this.#head, parts: this.#parts.slice(0, this.#shown) as UIMessage["parts"] }
    this.#message = this.#continuesText ? joinSeams(message) : message
    return this.#message
  }

  /** Reports whether the message has changed. It ignores all events from the first error or invalid one on. */
  add(event: UIMessageChunk): boolean {
    this.#hasFailed ||= event.type === "error"
    try {
      if (this.#hasFailed || !this.#add(event)) return false
    } catch {
      this.#hasFailed = true
      return false
    }
    this.#shown = this.#parts.length
    this.#message = undefined
    return true
  }

  #add(event: UIMessageChunk): boolean {
    const { type } = event
    const fields = plainParts.get(type)
    if (fields) this.#push(pick(event, "type", ...fields))
    else if (/^(text|reasoning)-(start|delta|end)$/.test(type)) this.#addText(event as Event<"text-">)
    else if (/^tool-input-(start|delta|available|error)$/.test(type)) this.#addInput(event as Event<"tool-input-">)
    else if (/^tool-output-(available|error|denied)$/.test(type)) this.#addOutput(event as Event<"tool-output-">)
    else if (type === "tool-approval-request" || type === "tool-approval-response") this.#addApproval(event)
    else if (type.startsWith("data-")) return this.#addData(event as Event<"data-">)
    else if (type === "start" || type === "finish" || type === "message-metadata") return this.#describe(event)
    else if (type === "reset-step") return this.#removeFrom(this.#stepStart + 1)
    else if (type === "start-step") this.#push({ type: "step-start" })
    else return false
    return type !== "start-step"
  }

  #describe({ messageId, messageMetadata }: { messageId?: string; messageMetadata?: unknown }): boolean {
    if (messageId != null && messageId !== this.#head.id) {
      this.#head = { id: messageId, role: "assistant" }
      this.#removeFrom(0)
    }
    if (messageMetadata != null) this.#head = { ...this.#head, metadata: merge(this.#head.metadata, messageMetadata) }
    return messageId != null || messageMetadata != null
  }

  #addText(event: Event<"text-">): void {
    const [type, step] = event.type.split("-")
    const key = `${type} ${event.id}`
    if (step === "start") {
      this.#texts.set(key, this.#parts.length)
      this.#push({ type, ...(type === "reasoning" && { id: event.id }), text: "", state: "streaming" })
    }
    const position = this.#texts.get(key)
    const text = (this.#at(position).text as string) + (step === "delta" ? (event as Event<"text-delta">).delta : "")
    const end = step === "end" && { state: "done", ...(type === "text" && pick(event, "citations")) }
    this.#change(position, { text, ...pick(event, "providerMetadata"), ...end })
    if (end) this.#texts.delete(key)
  }

  #addInput(event: Event<"tool-input-">): void {
    const { toolCallId } = event
    if (event.type === "tool-input-delta") {
      const input = this.#inputs.get(toolCallId)!
      input.text += event.inputTextDelta
      input.json?.add(event.inputTextDelta)
      const value = input.json ? input.json.value : input.text
      return this.#change(input.position, { state: "input-streaming", input: value, rawInput: input.text })
    }
    const position = this.#callOfStep(event)
    const isError = event.type === "tool-input-error"
    const { input, errorText, inputEncoding } = event as Fields
    this.#change(position, {
      ...(this.#at(position).type === "dynamic-tool" ? pick(event, "toolName") : { type: `tool-${event.toolName}` }),
      state: isError ? "output-error" : event.type === "tool-input-start" ? "input-streaming" : "input-available",
      ...{ ...withoutResult, input, errorText, inputEncoding, rawInput: undefined },
      ...detailsOf(event, isError ? "result" : "call"),
      ...(!isError && pick(event, "title")),
    })
    if (event.type !== "tool-input-start") return
    this.#inputs.set(toolCallId, { position, text: "", json: inputEncoding === "text" ? undefined : new PartialJson() })
  }

  // Returns the position of a call, and adds it if this step lacks it. A model can use an ID again in a later step.
  #callOfStep({ type, toolCallId, dynamic }: { type: string; toolCallId: string; dynamic?: boolean }): number {
    const position = this.#find(`call ${toolCallId}`) ?? -1
    const isSame = type === "tool-input-error" || (this.#parts[position]?.type === "dynamic-tool") === !!dynamic
    if (position > this.#stepStart && isSame) return position
    this.#push({ type: dynamic ? "dynamic-tool" : "tool-", toolCallId })
    return this.#parts.length - 1
  }

  #addOutput(event: Event<"tool-output-">): void {
    const position = this.#find(`call ${event.toolCallId}`)
    const state = event.type.slice("tool-".length)
    if (event.type === "tool-output-denied") return this.#change(position, { state })
    const isError = event.type === "tool-output-error"
    const { type, rawInput } = this.#at(position)
    this.#change(position, {
      state,
      ...withoutResult,
      ...(isError ? { errorText: event.errorText } : { output: event.output, preliminary: event.preliminary }),
      rawInput: isError && type !== "dynamic-tool" ? rawInput : undefined,
      inputEncoding: undefined,
      ...detailsOf(event, "result"),
    })
  }

  #addApproval(event: Event<"tool-approval-">): void {
    const { approvalId: id, reason } = event
    if (event.type === "tool-approval-request") {
      const position = this.#find(`call ${event.toolCallId}`)
      const approval = {
        id,
        ...pick({ descriptor: event.approvalDescriptor, requestReason: reason }, "descriptor", "requestReason"),
        ...("inputSchemaInput" in event && { inputSchemaInput: event.inputSchemaInput }),
        ...(event.isAutomatic && { isAutomatic: true }),
        ...pick(event, "signature"),
      }
      this.#change(position, { state: "approval-requested", approval })
      return this.#note(`approval ${id}`, position!)
    }
    const position = this.#positions.get(`approval ${id}`)?.find((one) => approvalIdOf(this.#parts[one]) === id)
    const approval = { ...(this.#at(position).approval as Fields), ...pick(event, "approved", "reason") }
    this.#change(position, { state: "approval-responded", approval, ...detailsOf(event, "call") })
  }

  #addData(event: Event<"data-">): boolean {
    if (event.transient) return false
    const position = this.#positions.get(keysOf(event)[0] ?? "")?.[0]
    if (position === undefined) this.#push({ ...event })
    else this.#change(position, { data: event.data })
    return true
  }

  get #stepStart(): number {
    return this.#find("step") ?? -1
  }

  #removeFrom(start: number): boolean {
    this.#texts.clear()
    this.#inputs.clear()
    const removed = this.#parts.splice(start)
    for (const key of removed.flatMap(keysOf)) {
      const positions = this.#positions.get(key)!
      while (positions.at(-1)! >= start) positions.pop()
    }
    return removed.length > 0
  }

  #find(key: string): number | undefined {
    return this.#positions.get(key)?.at(-1)
  }

  #at(position: number | undefined): Fields {
    if (position === undefined) throw new Error("The event refers to a missing part.")
    return this.#parts[position]!
  }

  #change(position: number | undefined, fields: Fields): void {
    this.#parts[position!] = { ...this.#at(position), ...fields }
  }

  #push(part: object): void {
    for (const key of keysOf(part)) this.#note(key, this.#parts.length)
    this.#parts.push(part as Fields)
  }

  #note(key: string, position: number): void {
    if (!this.#positions.has(key)) this.#positions.set(key, [])
    this.#positions.get(key)!.push(position)
  }
}

function keysOf(part: object): string[] {
  const { type, id, toolCallId } = part as Record<string, string | undefined>
  if (type === "step-start") return ["step"]
  if (type?.startsWith("data-")) return id == null ? [] : [JSON.stringify([type, id])]
  if (toolCallId === undefined) return []
  const approvalId = approvalIdOf(part)
  return [`call ${toolCallId}`, ...(approvalId === undefined ? [] : [`approval ${approvalId}`])]
}

function approvalIdOf(part: object | undefined): string | undefined {
  return (part as { approval?: { id?: string } } | undefined)?.approval?.id
}

function detailsOf(event: Fields, source: "call" | "result"): Fields {
  const { providerMetadata } = event
  return {
    ...pick(event, "providerExecuted", "toolMetadata"),
    ...(providerMetadata != null && { [`${source}ProviderMetadata`]: providerMetadata }),
  }
}

// Returns those of the fields that have a value.
function pick(event: Fields, ...fields: string[]): Fields {
  return Object.fromEntries(fields.filter((field) => event[field] != null).map((field) => [field, event[field]]))
}

function merge(base: unknown, update: unknown): unknown {
  if (!isFields(base) || !isFields(update)) return update
  const entries = Object.entries(update).filter(([key]) => !["__proto__", "constructor", "prototype"].includes(key))
  return { ...base, ...Object.fromEntries(entries.map(([key, value]) => [key, merge(base[key], value)])) }
}
