// `useChat` cannot begin a message again. At an attempt, it therefore gets the chunks that take back the unfinished
// part of the last step.
import type { UIMessageChunk } from "ai"
import { noop } from "../../streams.ts"
import { KeptEvents } from "./kept-events.ts"
import { replay, withoutCalls } from "./messages.ts"
import { callIdOf, endsOfOpenText } from "./progress.ts"
import { controlOf, Copies, isAttempt } from "./records.ts"

/** The last chunk for a `useChat` that cannot follow an attempt. */
export const restartChunk: UIMessageChunk = {
  type: "error",
  errorText: "The answer has started again. Reload the page.",
}

export class Rewinder {
  readonly #continues: boolean
  readonly #copies = new Copies()
  #shown = new KeptEvents()
  // The tab has the start of a step that the attempt has discarded. The next step takes its place.
  #hasEmptyStep = false
  // No chunk removes a steering message before a step. The next attempt takes it again.
  readonly #steered = new Set<string>()

  /** `continues`: the tab has parts of the message that are not from this run. */
  constructor(continues: boolean) {
    this.#continues = continues
  }

  /** Takes the next record of a run, and returns the chunks for the tab. It has no result if the tab cannot follow. */
  async add(record: UIMessageChunk): Promise<UIMessageChunk[] | undefined> {
    const [first, ...copy] = this.#copies.add(record)
    if (isAttempt(first)) return this.#rewindTo(copy)
    if (!first || controlOf(first) !== undefined) return []
    this.#shown.add(first)
    if (first.type === "steering-message") {
      if (this.#steered.has(first.id)) return []
      this.#steered.add(first.id)
      return [first]
    }
    if (first.type !== "start-step" || !this.#hasEmptyStep) return [first]
    this.#hasEmptyStep = false
    return []
  }

  async #rewindTo(kept: UIMessageChunk[]): Promise<UIMessageChunk[] | undefined> {
    const shown = this.#shown.list as UIMessageChunk[]
    const surplus = stepsOf(shown) + Number(this.#hasEmptyStep) - stepsOf(kept)
    this.#shown = new KeptEvents()
    for (const event of kept) this.#shown.add(event)
    if (surplus > 1) return undefined
    this.#hasEmptyStep = surplus > 0
    if (sizeOf(shown) === sizeOf(kept)) return endsOfOpenText(shown)
    if (!(await knowsResets())) return undefined
    if (surplus > 0) return [{ type: "reset-step" }]
    if (this.#continues && !stepsOf(kept)) return undefined
    for (const event of lastStepOf(shown)) if (event.type === "steering-message") this.#steered.delete(event.id)
    return [{ type: "reset-step" }, ...withoutCalls(lastStepOf(kept))]
  }
}

function stepsOf(events: UIMessageChunk[]): number {
  return events.filter(({ type }) => type === "start-step").length
}

function lastStepOf(events: UIMessageChunk[]): UIMessageChunk[] {
  return events.slice(events.map(({ type }) => type).lastIndexOf("start-step") + 1)
}

// Counts the parts and their characters. An attempt only removes, so the same size means the same content.
function sizeOf(events: UIMessageChunk[]): number {
  const calls = new Set(events.filter(({ type }) => type.startsWith("tool-input-")).map(callIdOf))
  const sizeOfEvent = (event: UIMessageChunk) =>
    "delta" in event
      ? event.delta.length
      : Number(/^(text-start|reasoning-start|data-|source-|custom)|file$/.test(event.type))
  return events.reduce((sum, event) => sum + sizeOfEvent(event), calls.size)
}

// Version 6 of the AI SDK lacks the chunk, and its tabs reject an unknown one.
async function knowsResets(): Promise<boolean> {
  const chunks: UIMessageChunk[] = [{ type: "text-start", id: "t" }, { type: "reset-step" }]
  return (await replay("m", undefined, chunks, noop))?.parts.length === 0
}
