// Limits the bytes of preliminary results. A subagent repeats its whole message after each token, and only the latest
// one matters. _chats/format/previews.py has the same rules.
import type { UIMessageChunk } from "ai"
import { answerTimes } from "../../times.ts"
import { inherit } from "./kept-events.ts"

// The characters that a call can send without a pause.
const freeLength = 32 * 1024
// Beyond this total, the pauses grow with it. A call of an hour thus sends about 8 MB.
const steadyLength = 1024 * 1024
// No result may arrive after one of these events, if its tool has returned it before.
const boundaries = ["finish-step", "reset-step", "finish", "abort", "error"]

interface Call {
  start: number
  sent: number
  held: UIMessageChunk | undefined
}

/** Takes the events of a run in their order. All times are in milliseconds of one clock. */
export class Previews {
  readonly #calls = new Map<string, Call>()
  readonly #waiting = new Set<Call>()

  /** When the next held result may leave. */
  get dueAt(): number | undefined {
    return this.#waiting.size ? Math.min(...[...this.#waiting].map(dueAtOf)) : undefined
  }

  /** Returns the events that leave now. */
  add(event: UIMessageChunk, now: number): UIMessageChunk[] {
    if (boundaries.includes(event.type)) return [...this.take(Infinity), event]
    const { toolCallId } = event as { toolCallId?: string }
    if (toolCallId === undefined) return [event]
    const call = this.#calls.get(toolCallId) ?? { start: now, sent: 0, held: undefined }
    const { held } = call
    const replaces = event.type === "tool-output-available" || event.type === "tool-output-error"
    const own = { ...event } // A source can reuse its object.
    if (held && replaces) inherit(own, held)
    if (event.type !== "tool-output-available" || !event.preliminary) {
      this.#calls.delete(toolCallId)
      this.#waiting.delete(call)
      return held && !replaces ? [held, own] : [own]
    }
    call.held = own
    this.#calls.set(toolCallId, call)
    this.#waiting.add(call)
    return dueAtOf(call) <= now ? [this.#release(call)] : []
  }

  /** Returns the held results that may leave at this time. */
  take(now: number): UIMessageChunk[] {
    return [...this.#waiting].filter((call) => dueAtOf(call) <= now).map((call) => this.#release(call))
  }

  #release(call: Call): UIMessageChunk {
    const held = call.held!
    call.held = undefined
    call.sent += JSON.stringify(held).length
    this.#waiting.delete(call)
    return held
  }
}

function dueAtOf({ start, sent }: Call): number {
  return (
    start + (Math.max(0, sent - freeLength) / 1024) * answerTimes.previewMsPerKiB * Math.max(1, sent / steadyLength)
  )
}
