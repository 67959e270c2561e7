// What the end of a run says about its calls without a result. docs/design/chat-format.md has the texts, in "Tools at a
// stop".
//
// The writer of a stopped run adds its end at once, with the field `running` if a tool goes on. It waits up to 5 s for
// the results, and then replaces this `end` with one that has them, and lacks the field. A client that takes the `end`
// from a stopped stream sets the field if a call can have started, and has no result. Before you add a run after an
// `end` with this field, wait up to 6 s for its replacement. Both rules also hold if up to 16 `message` entries, and no
// `branch`, have followed the `end`. The writer then adds these entries again after the new `end`.
import type { UIMessageChunk } from "ai"
import { typeOf } from "./fields.ts"
import { endedCallOf } from "./progress.ts"
import { unstartedText } from "./results.ts"
import type { Starts } from "./starts.ts"

/** What only the writer of a stopped run knows. */
export interface Late {
  /** The results that the stop has kept out of the events. */
  results: UIMessageChunk[]
  /** The approved calls of the message that the run continues. */
  approved: string[]
  /** Another result can follow. */
  isRunning: boolean
}

/** Returns the events for the end of a run that has not finished, and whether one of its tools can still be running. */
export function settleCalls(events: unknown[], starts: Starts, late?: Late): { events: unknown[]; isRunning: boolean } {
  const open = openCallsOf(events as UIMessageChunk[], [...starts.held, ...starts.started, ...(late?.approved ?? [])])
  const results = late?.results.filter((result) => open.delete(endedCallOf(result)!)) ?? []
  for (const [toolCallId, dynamic] of open) {
    if (!starts.held.has(toolCallId)) continue
    open.delete(toolCallId)
    results.push({ type: "tool-output-error", toolCallId, errorText: unstartedText, ...(dynamic && { dynamic }) })
  }
  // A tab ignores what follows an error.
  const end = events.length - Number(["abort", "error"].includes(typeOf(events.at(-1))))
  return {
    events: [...events.slice(0, end), ...results, ...events.slice(end)],
    isRunning: open.size > 0 && (late?.isRunning ?? true),
  }
}

// Returns the calls of the last step that wait for a tool, each with its field `dynamic`. `earlier` precede all steps.
function openCallsOf(events: UIMessageChunk[], earlier: string[]): Map<string, boolean | undefined> {
  const open = new Map<string, boolean | undefined>(earlier.map((id) => [id, undefined]))
  for (const event of events) {
    if (!typeOf(event)) continue
    if (event.type === "start-step" || event.type === "reset-step") open.clear()
    else if (event.type === "tool-input-available" && !event.providerExecuted) open.set(event.toolCallId, event.dynamic)
    else if (event.type === "tool-approval-request" && !event.isAutomatic) open.delete(event.toolCallId)
    else open.delete(endedCallOf(event) ?? "")
  }
  return open
}
