// A message to which a server adds events. The installed AI SDK builds the parts, so they have the form of its version.
//
// `readUIMessageStream` clones the message after each event, and each function of the AI SDK searches all parts. So the
// events go to `createUIMessageStream` in short sections, each with only the parts that it can change.
import { createUIMessageStream, readUIMessageStream, type UIMessage, type UIMessageChunk } from "ai"
import { valuesOf } from "../../streams.ts"
import type { ToolResult } from "./entries.ts"
import { withResults } from "./results.ts"

type Part = UIMessage["parts"][number]

// A section has at least this many events, because each one has a fixed cost.
const sectionLength = 100
// A model can use the ID of a call in each step. An event means one in its own step, or else the last one before it.
const callsPerId = 3

export class Draft {
  #head: Omit<UIMessage, "parts">
  readonly #parts: Part[] = []
  // The positions of the parts that an event can name, by the keys of `keysOf`.
  readonly #positions = new Map<string, number[]>()
  #stepStart = -1

  /** The draft changes neither this message nor its parts. */
  constructor({ parts, ...head }: UIMessage) {
    this.#head = head
    for (const part of parts) this.#put(this.#parts.length, part)
  }

  get message(): UIMessage {
    return { ...this.#head, parts: [...this.#parts] }
  }

  /** Returns the message with only the last call of each of these IDs. Without IDs, it is whole. */
  withCalls(ids: unknown[] | undefined): UIMessage {
    const keys = ids?.flatMap((toolCallId) => keysOf({ toolCallId }))
    return keys ? this.#extract(keys.flatMap((key) => this.#positions.get(key)?.at(-1) ?? [])) : this.message
  }

  addResults(results: ToolResult[]): void {
    const positions = results.flatMap(keysOf).flatMap((key) => this.#positions.get(key) ?? [])
    const { parts } = withResults(this.#extract(positions), results)
    parts.forEach((part, i) => this.#put(positions[i]!, part))
  }

  /** Adds the events up to the first error or invalid one. It returns whether a tab would show a change. */
  async addEvents(events: UIMessageChunk[], onError: (error: unknown) => void): Promise<boolean> {
    let hasChanged = false
    for (const section of sectionsOf(shownOf(events))) {
      const resets = section.find(({ type }) => type === "start-step" || type === "reset-step")?.type === "reset-step"
      const positions = this.#positionsFor(section, resets)
      const given = this.#extract(positions)
      const whole = await withAll(given, section)
      const result = whole ?? (await withValid(given, section, onError))
      if (result) this.#insert(result, positions, resets)
      // The AI SDK ignores an event of an unknown type.
      const isKnown = (event: UIMessageChunk) => event.type === "reset-step" || describesMessage(event)
      hasChanged ||= !!result && (result.parts.some(isContent) || section.some(isKnown))
      if (!whole) break
    }
    return hasChanged
  }

  #positionsFor(section: UIMessageChunk[], resets: boolean): number[] {
    const positions = new Set(this.#stepStart < 0 ? [] : [this.#stepStart])
    for (const key of section.flatMap(keysOf)) {
      const all = this.#positions.get(key) ?? []
      for (const position of key.startsWith("call ") ? all.slice(-callsPerId) : all) positions.add(position)
    }
    if (resets) for (let i = this.#stepStart + 1; i < this.#parts.length; i++) positions.add(i)
    return [...positions].sort((a, b) => a - b)
  }

  #extract(positions: number[]): UIMessage {
    return { ...this.#head, parts: positions.map((position) => this.#parts[position]!) }
  }

  #insert({ parts, ...head }: UIMessage, positions: number[], resets: boolean): void {
    this.#head = head
    if (resets) {
      const end = this.#stepStart + 1
      for (const key of this.#parts.splice(end).flatMap(keysOf)) {
        const all = this.#positions.get(key) ?? []
        while (all.at(-1)! >= end) all.pop()
      }
    }
    const known = positions.filter((position) => position < this.#parts.length)
    parts.forEach((part, i) => this.#put(known[i] ?? this.#parts.length, part))
  }

  #put(position: number, part: Part): void {
    const before = keysOf(this.#parts[position] ?? {})
    this.#parts[position] = part
    if (part.type === "step-start") this.#stepStart = Math.max(this.#stepStart, position)
    for (const key of keysOf(part).filter((key) => !before.includes(key))) {
      if (!this.#positions.has(key)) this.#positions.set(key, [])
      this.#positions.get(key)!.push(position)
    }
  }
}

// Returns the names of a part, or those by which an event refers to one.
function keysOf(value: object): string[] {
  const { type, id, toolCallId, approval, approvalId } = value as Record<string, string | undefined>
  const approvalKey = (approval as { id?: string } | undefined)?.id ?? approvalId
  return [
    ...(toolCallId === undefined ? [] : [`call ${toolCallId}`]),
    ...(approvalKey === undefined ? [] : [`approval ${approvalKey}`]),
    ...(type?.startsWith("data-") && id != null ? [JSON.stringify([type, id])] : []),
  ]
}

// A tab ignores what follows an error, and shows the start of a step only with the next change.
function shownOf(events: UIMessageChunk[]): UIMessageChunk[] {
  const error = events.findIndex(({ type }) => type === "error")
  const shown = error < 0 ? events : events.slice(0, error)
  const isSilent = (event: UIMessageChunk, i: number) =>
    event.type === "reset-step"
      ? shown[i - 1]?.type === "start-step"
      : /^(start-step|finish-step|finish|abort|message-metadata)$/.test(event.type)
        ? !describesMessage(event)
        : "transient" in event && event.transient
  return shown.slice(0, shown.findLastIndex((event, i) => !isSilent(event, i)) + 1)
}

function describesMessage(event: UIMessageChunk): boolean {
  return event.type === "start" || ("messageMetadata" in event && event.messageMetadata != null)
}

function isContent({ type }: Part): boolean {
  return type !== "step-start"
}

// The AI SDK knows a text or a partial input only from its start, so no section ends between this and its last delta.
function* sectionsOf(events: UIMessageChunk[]): Generator<UIMessageChunk[], void> {
  const starts = new Map<string, number>()
  const ends = events.map((_, i) => i)
  events.forEach((event, i) => {
    const [, kind, step] = /^(text|reasoning|tool-input)-(start|delta|end)$/.exec(event.type) ?? []
    if (!kind) return
    const key = `${kind} ${"toolCallId" in event ? event.toolCallId : (event as { id: string }).id}`
    if (step === "start") starts.set(key, i)
    else if (starts.has(key)) ends[starts.get(key)!] = i
  })
  for (let first = 0, end = 0, i = 0; i < events.length; i++) {
    end = Math.max(end, ends[i]!)
    if (end > i || (i + 1 - first < sectionLength && i + 1 < events.length)) continue
    yield events.slice(first, i + 1)
    first = i + 1
  }
}

// It has no result if an event is invalid.
async function withAll(message: UIMessage, events: UIMessageChunk[]): Promise<UIMessage | undefined> {
  let result: UIMessage | undefined
  const stream = createUIMessageStream({
    originalMessages: [message],
    execute: ({ writer }) => events.forEach((event) => writer.write(copyFor(message, event))),
    onFinish: ({ responseMessage }) => void (result = responseMessage),
  })
  try {
    for (const reader = stream.getReader(); !(await reader.read()).done;);
    return result
  } catch {
    return undefined
  }
}

// Returns the message before the first invalid event, unless there is no change until then.
async function withValid(message: UIMessage, events: UIMessageChunk[], onError: (error: unknown) => void) {
  const stream = new ReadableStream<UIMessageChunk>({
    start(controller) {
      for (const event of events) controller.enqueue(copyFor(message, event))
      controller.close()
    },
  })
  let result: UIMessage | undefined
  for await (result of valuesOf(readUIMessageStream({ message: structuredClone(message), stream, onError })));
  return result
}

// The AI SDK changes the chunks of data parts, and starts again if a chunk has another ID.
function copyFor({ id }: UIMessage, event: UIMessageChunk): UIMessageChunk {
  return event.type === "start" ? { ...event, messageId: id } : { ...event }
}
