import type { UIMessage, UIMessageChunk } from "ai"

/**
 * Returns the chunks from which `useChat` builds this message. A page that resumes starts with an empty message, so it
 * needs them before an answer that continues the message.
 */
export function chunksOf({ id, metadata, parts }: UIMessage): UIMessageChunk[] {
  const chunks = parts.flatMap((part, i) => chunksOfPart(part, `earlier-${i}`))
  return [{ type: "start", messageId: id, messageMetadata: metadata }, ...chunks]
}

function chunksOfPart(part: UIMessage["parts"][number], id: string): UIMessageChunk[] {
  if (part.type === "step-start") return [{ type: "start-step" }]
  if (part.type === "text" || part.type === "reasoning") {
    return [
      { type: `${part.type}-start`, id, providerMetadata: part.providerMetadata },
      { type: `${part.type}-delta`, id, delta: part.text },
      { type: `${part.type}-end`, id },
    ]
  }
  // The chunk of a file, a source or data has the fields of its part.
  if (!("toolCallId" in part)) return [part]

  const { toolCallId, input, providerExecuted, title, approval } = part
  const toolName = part.type === "dynamic-tool" ? part.toolName : part.type.slice("tool-".length)
  const call = { toolCallId, providerExecuted, dynamic: part.type === "dynamic-tool" }
  const chunks: UIMessageChunk[] = [
    { type: "tool-input-available", ...call, toolName, input, title, providerMetadata: part.callProviderMetadata },
  ]
  if (approval) chunks.push({ type: "tool-approval-request", toolCallId, approvalId: approval.id })
  if (approval?.approved !== undefined) {
    const { id: approvalId, approved, reason } = approval
    chunks.push({ type: "tool-approval-response", approvalId, approved, reason })
  }
  if (part.state === "output-available") chunks.push({ type: "tool-output-available", ...call, output: part.output })
  if (part.state === "output-error") chunks.push({ type: "tool-output-error", ...call, errorText: part.errorText })
  if (part.state === "output-denied") chunks.push({ type: "tool-output-denied", toolCallId })
  return chunks
}
