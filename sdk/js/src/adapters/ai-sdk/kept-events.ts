// Reduces the events of a run to those that its message needs.
import { isFields, typeOf } from "./formats.ts"

export type RunEvent = string | Record<string, unknown>

// For each type of delta: the field with the ID of its part, and the one with its text.
const deltas = new Map<string, [string, string]>([
  ["text-delta", ["id", "delta"]],
  ["reasoning-delta", ["id", "delta"]],
  ["tool-input-delta", ["toolCallId", "inputTextDelta"]],
  ["TEXT_MESSAGE_CONTENT", ["messageId", "delta"]],
  ["REASONING_MESSAGE_CONTENT", ["messageId", "delta"]],
  ["TOOL_CALL_ARGS", ["toolCallId", "delta"]],
])

export class KeptEvents {
  readonly list: RunEvent[] = []

  add(event: RunEvent): void {
    const last = this.list.at(-1)
    if (typeof event === "string" && typeof last === "string") this.list.splice(-1, 1, last + event)
    else if (!(isFields(event) && isFields(last) && appendDelta(last, event))) this.list.push(event)
  }
}

function appendDelta(to: Record<string, unknown>, event: Record<string, unknown>): boolean {
  const fields = to.type === event.type && deltas.get(typeOf(event))
  if (!fields) return false
  const [id, text] = fields
  const [before, delta] = [to[text], event[text]]
  if (to[id] !== event[id] || typeof before !== "string" || typeof delta !== "string") return false
  to[text] = before + delta
  if (event.providerMetadata) to.providerMetadata = event.providerMetadata
  return true
}
