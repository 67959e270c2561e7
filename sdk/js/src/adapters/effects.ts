// The events that must not wait for a tick. If a stop or a crash lost one, the store would hide what a tool has done.

const types = [
  // the AI SDK
  "tool-input-(available|error)|tool-output-(available|error|denied)|tool-approval-(request|response)|steering-message",
  // AG-UI, and the names of the custom events of TanStack AI
  "TOOL_CALL_(END|RESULT)|approval-requested",
  // Mastra
  "tool-(call|result|error|call-approval|call-suspended)|suspended",
  // assistant-ui
  "tool-call-args-text-finish|result",
].join("|")
const isType = new RegExp(`^(${types})$`)
// In the data stream of assistant-ui, the lines 9 and a have a tool call and its result.
const inBody = new RegExp(`"type": ?"(${types})"|^[9a]:\\{`, "m")

/**
 * Reports whether an event, or a part of a body, has a complete tool call, its result, an approval or a steering
 * message.
 */
export function hasEffect(message: unknown): boolean {
  if (typeof message === "string") return inBody.test(message)
  const { type, name, preliminary } = (message ?? {}) as Record<string, unknown>
  const kind = type === "CUSTOM" ? name : type
  return typeof kind === "string" && isType.test(kind) && !preliminary
}
