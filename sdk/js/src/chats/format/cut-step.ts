// A provider can send an earlier item as a reference to its stored response, as OpenAI does. It does not store a
// response that was aborted, and then refuses each later prompt of the chat.
import type { UIMessage } from "ai"
import { isFields } from "./fields.ts"
import { interruptedText, unstartedText } from "./results.ts"
import { hasSeam, withoutSuperseded } from "./seams.ts"

type Part = UIMessage["parts"][number]

/**
 * Ends the texts and the reasoning that a stop or a failure has left open. A browser can send such a part back, so its
 * metadata keeps the fact that it was cut.
 */
export function withEndedTexts(message: UIMessage): UIMessage {
  const end = (part: Part): Part => {
    if ((part.type !== "text" && part.type !== "reasoning") || part.state !== "streaming") return part
    const mainstem = { ...part.providerMetadata?.mainstem, cut: true }
    const providerMetadata = part.providerMetadata && { ...part.providerMetadata, mainstem }
    return { ...part, state: "done", ...(providerMetadata && { providerMetadata }) }
  }
  return message.parts.some(isCutText) ? { ...message, parts: message.parts.map(end) } : message
}

/**
 * Returns an answer whose steps need no stored response, if a stop or a failure has cut them. Without `isCut`, only a
 * text that has not ended shows this for the last step. In a continued answer, an interrupted call shows it.
 */
export function withoutCutReferences<M extends UIMessage>(message: M, isCut = false): M {
  const steps = stepsOf(message)
  const isCutStep = (step: Part[]) =>
    step === steps.at(-1)
      ? isCut || step.some(isCutText)
      : step.some((part) => "errorText" in part && part.errorText === interruptedText)
  if (!steps.some(isCutStep)) return message
  // A tool of the application runs only after a whole response.
  const isWhole = (step: Part[]) => !isCutStep(step) || step.some((part) => !isOfProvider(part) && hasResult(part))
  return { ...message, parts: steps.flatMap((step) => (isWhole(step) ? step : withoutReferences(step))) }
}

/** Removes the references from each step with a seam. A stored response has only one piece of a joined text. */
export function withoutSeamReferences<M extends UIMessage>(message: M): M {
  const isJoined = (parts: Part[]) => parts.some((part) => hasSeam(part))
  if (!isJoined(message.parts)) return message
  const parts = stepsOf(message).flatMap((step) => (isJoined(step) ? withoutReferences(withoutSuperseded(step)) : step))
  return { ...message, parts }
}

function stepsOf({ parts }: UIMessage): Part[][] {
  const steps: Part[][] = [[]]
  for (const part of parts) {
    if (part.type === "step-start") steps.push([])
    steps.at(-1)!.push(part)
  }
  return steps
}

function withoutReferences(step: Part[]): Part[] {
  const hasReferences = step.some((part) => withoutReference(part) !== part)
  return step.flatMap((part) => {
    if (isOfProvider(part)) return hasResult(part) && !hasReferences ? [part] : []
    const own = withoutReference(part)
    // Reasoning is valid only together with the item that has followed it.
    return own !== part && part.type === "reasoning" ? [] : [own]
  })
}

function isCutText(part: Part): boolean {
  if (part.type !== "text" && part.type !== "reasoning") return false
  return part.state === "streaming" || !!part.providerMetadata?.mainstem?.cut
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
