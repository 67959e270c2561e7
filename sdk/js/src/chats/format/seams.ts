// Joins a text that was cut at the token limit with its continuation, so that a page renders one Markdown document and
// a model gets one message. The log keeps the events of both runs. The mark `seam` in the text's metadata lets a tab or
// a later attempt join them from the message alone.
import type { TextUIPart, UIMessage } from "ai"

type Part = UIMessage["parts"][number]
type Seam = "open" | "joined"

/** Marks the text with which a message ends, if there is one. */
export function withOpenSeam(message: UIMessage): UIMessage {
  const last = message.parts.findLast(isContent)
  if (last?.type !== "text") return message
  return { ...message, parts: message.parts.map((part) => (part === last ? withSeam(last, "open") : part)) }
}

/** Puts each cut text into one step with the content that follows it, and into one part with a text. */
export function joinSeams<M extends UIMessage>(message: M): M {
  if (!message.parts.some((part) => hasSeam(part, "open"))) return message
  const parts: Part[] = []
  for (const part of message.parts) {
    const cut = isContent(part) && part.type !== "steering-message" ? parts.findLast(isContent) : undefined
    if (cut?.type !== "text" || !hasSeam(cut, "open")) {
      parts.push(part)
      continue
    }
    supersedeReasoning(parts, parts.lastIndexOf(cut))
    // The reasoning of the continuation moves in front of the text.
    const between = parts.splice(parts.lastIndexOf(cut)).filter((one) => one !== cut && one.type !== "step-start")
    parts.push(...between, ...(part.type === "text" ? [joinTexts(cut, part)] : [withSeam(cut, "joined"), part]))
  }
  return { ...message, parts }
}

/** Reports whether a part is a text with this mark, or by default with either one. */
export function hasSeam(part: Part, seam?: Seam): boolean {
  const own = part.type === "text" && part.providerMetadata?.mainstem?.seam
  return seam ? own === seam : !!own
}

/** Replaces the earlier reasoning of a joined step with that of its last response. Anthropic can reject a mix. */
export function withoutSuperseded(step: Part[]): Part[] {
  const parts: Part[] = []
  let place: number | undefined
  for (const part of step) {
    if (hasSeam(part)) place = undefined
    if (part.type !== "reasoning") parts.push(part)
    else if (part.providerMetadata?.mainstem?.superseded) place ??= parts.length
    else parts.splice(place === undefined ? parts.length : place++, 0, part)
  }
  return parts
}

// One response can have several reasoning parts, and the join removes the boundaries between responses.
function supersedeReasoning(parts: Part[], cut: number): void {
  let hasReasoning = false
  let isEarlier = false
  for (let i = parts.length - 1; i >= 0; i--) {
    const part = parts[i]!
    const isBoundary = part.type === "step-start" || ("toolCallId" in part && !part.providerExecuted)
    if (isBoundary && i < cut) return
    if (isBoundary || i === cut) isEarlier = hasReasoning
    if (part.type !== "reasoning") continue
    hasReasoning = true
    if (isEarlier)
      parts[i] = { ...part, providerMetadata: { ...part.providerMetadata, mainstem: { superseded: true } } }
  }
}

function joinTexts(cut: TextUIPart, rest: TextUIPart): TextUIPart {
  const citations = [cut.citations ?? []].flat()
  for (const citation of [rest.citations ?? []].flat()) {
    const moved = { ...citation }
    if (moved.startIndex !== undefined) moved.startIndex += cut.text.length
    if (moved.endIndex !== undefined) moved.endIndex += cut.text.length
    citations.push(moved)
  }
  const text = { ...rest, text: cut.text + rest.text, ...(citations.length && { citations }) }
  return hasSeam(rest) ? text : withSeam(text, "joined")
}

function withSeam(part: TextUIPart, seam: Seam): TextUIPart {
  return { ...part, providerMetadata: { ...part.providerMetadata, mainstem: { seam } } }
}

function isContent(part: Part): boolean {
  if (part.type === "text") return !!part.text
  if ("toolCallId" in part) return part.state !== "input-streaming"
  return part.type === "file" || part.type === "steering-message"
}
