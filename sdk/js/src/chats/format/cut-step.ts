// A provider can send an earlier item as a reference to its stored response, as OpenAI does. It does not store a
// response that was aborted, and then refuses each later prompt of the chat.
import type { UIMessage } from "ai"
import { isFields } from "./fields.ts"
import { interruptedText, unstartedText } from "./results.ts"

type Part = UIMessage["parts"][number]

/**
 * Returns an answer whose last step needs no stored response, if a stop or a failure has cut this step. Without
 * `isCut`, only a text that has not ended shows this.
 */
export function withoutCutReferences<M extends UIMessage>(message: M, isCut = false): M {
  const start = message.parts.findLastIndex(({ type }) => type === "step-start") + 1
  const step = message.parts.slice(start)
  const isStreaming = step.some((part) => "state" in part && part.state === "streaming")
  // A tool of the application runs only after a whole response.
  if (!(isCut || isStreaming) || step.some((part) => !isOfProvider(part) && hasResult(part))) return message
  const hasReferences = step.some((part) => withoutReference(part) !== part)
  const parts = step.flatMap((part) => {
    if (isOfProvider(part)) return hasResult(part) && !hasReferences ? [part] : []
    const own = withoutReference(part)
    // Reasoning is valid only together with the item that has followed it.
    return own !== part && part.type === "reasoning" ? [] : [own]
  })
  return { ...message, parts: [...message.parts.slice(0, start), ...parts] }
}

function isOfProvider(part: Part): boolean {
  return "providerExecuted" in part && !!part.providerExecuted
}

function hasResult(part: Part): boolean {
  if (!("toolCallId" in part)) return false
  if (part.state === "output-error") return part.errorText !== interruptedText && part.errorText !== unstartedText
  return part.state === "output-available"
}

function withoutReference(part: Part): Part {
  const field = "toolCallId" in part ? "callProviderMetadata" : "providerMetadata"
  const metadata = (part as Record<string, unknown>)[field]
  const providers = isFields(metadata) ? Object.entries(metadata) : []
  if (!providers.some(([, values]) => isFields(values) && "itemId" in values)) return part
  const rest = providers.map(([name, values]) => [name, { ...(values as object), itemId: undefined }] as const)
  return { ...part, [field]: Object.fromEntries(rest) }
}
