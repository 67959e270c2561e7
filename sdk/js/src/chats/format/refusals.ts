// The reasons for which a request gets no model, and their texts for the user.
import { incompleteText } from "../../adapters/texts.ts"

/**
 * Why the log has not taken a request. For "late", "stale" and "unpermitted", see `Placement`. "deleted": the chat was
 * deleted after the request had arrived. "blocked": a deletion blocks the folder of the chat. "repeated": a request
 * with the same `answerId` was first, and the stream of the run has its answer. "lost": the server of the request has
 * died before the log had it.
 */
export type Refusal = "late" | "stale" | "unpermitted" | "deleted" | "blocked" | "repeated" | "lost"

/** Returns the error for a tab whose request the log has refused for its content. */
export function errorTextOf(refusal: Refusal | undefined): string | undefined {
  if (refusal === "stale") return "The chat has changed on another page. Reload this one."
  if (refusal === "lost") return incompleteText
  if (refusal !== "unpermitted") return undefined
  return "The browser may not supply the result of this tool. If the tool runs there, name it in the option pageTools."
}
