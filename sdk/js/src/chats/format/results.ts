// The results and approvals that a browser adds to the tool calls of an answer. Browsers and servers use these
// functions.
import type { UIMessage } from "ai"
import type { ToolResult } from "./entries.ts"

type Part = UIMessage["parts"][number]
export type ToolPart = Extract<Part, { toolCallId: string }>

/** The error of a call that a crash or a hand-over has interrupted. */
export const unknownText = "The server stopped while this tool was running. It is unknown whether the call took effect."
/** The error of a call without a result in the history. */
export const interruptedText = "The tool call was interrupted."
/** The error of a call whose tool has certainly not started. */
export const unstartedText = "The tool was not started, so the call had no effect."

export function toolsOf(message: UIMessage | undefined): ToolPart[] {
  return message?.parts.filter((part) => "toolCallId" in part) ?? []
}

/** Returns the calls of a message that its user has approved, and that have no result. */
export function approvedOf(message: UIMessage | undefined): ToolPart[] {
  return toolsOf(message).filter(({ state, approval }) => state === "approval-responded" && approval?.approved)
}

export function nameOf(call: ToolPart): string {
  return call.type === "dynamic-tool" ? call.toolName : call.type.slice("tool-".length)
}

/** Returns the results and approvals that the browser has for the open tool calls of the stored message. */
export function resultsOf(stored: UIMessage, ofBrowser: UIMessage): ToolResult[] {
  const calls = new Map(toolsOf(ofBrowser).map((call) => [call.toolCallId, call]))
  return toolsOf(stored).flatMap((before): ToolResult[] => {
    const { toolCallId } = before
    const call = calls.get(toolCallId)
    if (!call || !isOpen(before.state)) return []
    const { state } = call
    const approval = decisionOf(before, call)
    if (state === "output-available") return [{ toolCallId, state, output: call.output, approval }]
    if (state === "output-error") return [{ toolCallId, state, errorText: textOrNone(call.errorText) ?? "", approval }]
    const isDecision = state === "approval-responded" && before.state === "approval-requested"
    return isDecision && approval ? [{ toolCallId, state, approval }] : []
  })
}

// A browser can only respond to the approval that the server has requested, and only once.
function decisionOf(stored: ToolPart, ofBrowser: ToolPart): ToolResult["approval"] {
  if (!stored.approval || stored.approval.id !== ofBrowser.approval?.id) return undefined
  const { approved, reason } = (stored.approval.approved === undefined ? ofBrowser : stored).approval ?? {}
  return typeof approved === "boolean" ? { approved, reason: textOrNone(reason) } : undefined
}

function textOrNone(value: unknown): string | undefined {
  return typeof value === "string" ? value : undefined
}

export function withResults<M extends UIMessage>(message: M, results: ToolResult[]): M {
  const parts = message.parts.map((part) => {
    const result = "toolCallId" in part && isOpen(part.state) && results.find((r) => r.toolCallId === part.toolCallId)
    if (!result) return part
    const approval = result.approval && { ...part.approval, ...result.approval }
    return { ...part, ...result, approval } as Part
  })
  return { ...message, parts }
}

/** Returns a message for a model, which would take an interrupted call for one without an effect, and repeat it. */
export function withUnknownOutcomes<M extends UIMessage>(message: M): M {
  const errorText = `${interruptedText} It is unknown whether the call took effect.`
  const explain = (part: Part) =>
    "errorText" in part && part.errorText === interruptedText ? ({ ...part, errorText } as Part) : part
  return { ...message, parts: message.parts.map(explain) }
}

export function isOpen(state: string): boolean {
  return state === "input-available" || state === "approval-requested" || state === "approval-responded"
}
