// Builds messages from entries with the code of the AI SDK, so that they equal those of the tab.
import type { UIMessage, UIMessageChunk } from "ai"
import { Draft } from "./draft.ts"
import { endingOf } from "./endings.ts"
import type { Step } from "./entries.ts"
import { callIdsOf, chunksOfEvents, formats } from "./formats.ts"
import { isOpen, type ToolPart, toolsOf } from "./results.ts"
import { joinSeams, withOpenSeam } from "./seams.ts"

type Part = UIMessage["parts"][number]

/** Returns the message of some entries, unless no tab has shown one. `onError` gets events that are invalid. */
export async function build(id: string, steps: Step[], onError: (error: unknown) => void) {
  if (steps.length === 1 && steps[0]!.type === "message") return steps[0]!.message
  let draft: Draft | undefined
  let format = "ai-sdk"
  for (const step of steps) {
    if (step.type === "message") draft = new Draft(step.message)
    if (step.type === "results") draft?.addResults(step.results)
    if (step.type === "run") format = step.format
    if (step.type !== "end" || !formats.includes(format)) continue
    const chunks = chunksOfEvents(step.events, format, toolsOf(draft?.withCalls(callIdsOf(step.events))))
    const next = draft ?? new Draft({ id, role: "assistant", parts: [] })
    if (await next.addEvents(chunks, onError)) draft = next
    if (step.outcome !== "finished") draft &&= new Draft(settleTools(draft.message))
    if (endingOf([step])?.finishReason === "length") draft &&= new Draft(withOpenSeam(draft.message))
  }
  return draft && joinSeams(draft.message)
}

/** Returns the message after some events. */
export async function replay(
  id: string,
  earlier: UIMessage | undefined,
  events: UIMessageChunk[],
  onError: (error: unknown) => void,
): Promise<UIMessage | undefined> {
  const draft = new Draft(earlier ?? { id, role: "assistant", parts: [] })
  return (await draft.addEvents(events, onError)) || earlier ? draft.message : undefined
}

/** Ends the tool calls without a result in all messages but the last, which the tab can still complete. */
export function settleEarlierTools<M extends UIMessage>(messages: M[]): M[] {
  return messages.map((message, i) => (i < messages.length - 1 ? settleTools(message) : message))
}

/**
 * Gives an error to each tool call without a final result, as models need one. It omits a call with a partial input.
 */
export function settleTools<M extends UIMessage>(message: M): M {
  const parts = message.parts.flatMap((part): Part[] => {
    // A browser or an import can bring a part that has the ID of a call, and no state.
    if (!("toolCallId" in part) || typeof part.state !== "string") return [part]
    if (part.state === "input-streaming") return []
    if (part.state === "output-available" && part.preliminary) return [interrupted(part)]
    // A tab of version 6 of the AI SDK that resumes an answer gets no chunk for the response to an approval.
    if (part.state.startsWith("output-") && part.approval && part.approval.approved === undefined) {
      return [{ ...part, approval: { ...part.approval, approved: part.state !== "output-denied" } } as Part]
    }
    const isRunning =
      part.state === "input-available" || (part.state === "approval-responded" && part.approval?.approved)
    return [isRunning ? interrupted(part) : part]
  })
  return { ...message, parts }
}

function interrupted(call: ToolPart): Part {
  const part: Record<string, unknown> = { ...call, state: "output-error", errorText: "The tool call was interrupted." }
  delete part.output
  delete part.preliminary
  // A call with a preliminary result has run, so it was approved.
  if (call.state === "output-available" && call.approval) part.approval = { ...call.approval, approved: true }
  return part as Part
}

/** Denies the open approvals in all messages but the last. Version 6 of the AI SDK rejects a prompt that has one. */
export function denyEarlierApprovals<M extends UIMessage>(messages: M[]): M[] {
  const deny = (part: Part): Part => {
    if (!("toolCallId" in part) || !isOpen(part.state) || !part.approval || part.approval.approved) return part
    const reason = part.approval.approved === false ? part.approval.reason : "The user has not responded."
    return { ...part, state: "output-denied", approval: { ...part.approval, approved: false, reason } } as Part
  }
  const last = messages.length - 1
  return messages.map((message, i) => (i < last ? { ...message, parts: message.parts.map(deny) } : message))
}

/** Omits the steps of earlier answers that have only reasoning, as after a stop. Providers reject such a message. */
export function omitEmptySteps<M extends UIMessage>(messages: M[]): M[] {
  const isText = (part: Part) => part.type === "text" || part.type === "reasoning"
  const isContent = (part: Part) => (part.type === "text" ? !!part.text : part.type === "file" || "toolCallId" in part)
  return messages.flatMap((message, i) => {
    if (message.role !== "assistant" || i === messages.length - 1) return [message]
    const steps: Part[][] = [[]]
    for (const part of message.parts) {
      if (part.type === "step-start" || part.type === "steering-message") steps.push([])
      steps.at(-1)!.push(part)
    }
    const parts = steps.flatMap((step) => (step.some(isContent) ? step : step.filter((part) => !isText(part))))
    if (parts.length === message.parts.length) return [message]
    return parts.some(({ type }) => type !== "step-start") ? [{ ...message, parts }] : []
  })
}

/**
 * The chunk tool-input-available calls `onToolCall`. From the result, a tab builds the same input, and calls nothing.
 */
export function withoutCalls(chunks: UIMessageChunk[]): UIMessageChunk[] {
  const lastIndexes = new Map(chunks.map((chunk, i) => ["toolCallId" in chunk ? chunk.toolCallId : undefined, i]))
  const responses = new Set(chunks.flatMap((c) => (c.type === "tool-approval-response" ? [c.approvalId] : [])))
  return chunks.flatMap((chunk): UIMessageChunk[] => {
    if (chunk.type !== "tool-input-available" || chunk.providerExecuted) return [chunk]
    const { input, ...call } = chunk
    const { toolCallId, dynamic } = call
    const last = chunks[lastIndexes.get(toolCallId)!]!
    const isAnswered = last.type === "tool-approval-request" && responses.has(last.approvalId)
    if (!last.type.startsWith("tool-output-") && !isAnswered) return [chunk]
    return [
      { ...call, type: "tool-input-start" },
      { type: "tool-input-delta", toolCallId, inputTextDelta: JSON.stringify(input) ?? "" },
      // An error would keep the text of the input in the part, and a result removes it.
      ...(last.type === "tool-output-error"
        ? [{ type: "tool-output-available" as const, toolCallId, dynamic, output: null }]
        : []),
    ]
  })
}
