// Replaces the content of user messages that a provider rejects. It would fail each later answer of the chat.
import type { FileUIPart, UIMessage } from "ai"
import { mayBeText, titledText } from "./charsets.ts"
import { isFields } from "../fields.ts"
import { bytesOf } from "../file-parts.ts"
import { defaults, type FileOptions } from "../options.ts"

type Part = UIMessage["parts"][number]

const noText = "[The message has no text.]"
const imageTypes = /^image\/(png|jpeg|gif|webp)$/
// The first bytes of these images, in Base64.
const imageStarts = /^data:[^,]*,(iVBORw|\/9j\/|R0lGOD|UklGR)/

/** Returns a message as a model gets it. */
export function readableMessage<M extends UIMessage>(
  message: M,
  { commonFiles = defaults.commonFiles }: FileOptions,
): M {
  return commonFiles ? withCommonContent(withContent(message)) : withContent(message)
}

// Replaces only what no provider takes: an empty message, an empty image, and a file without a URL.
function withContent<M extends UIMessage>(message: M): M {
  return withUserParts(message, (given) => {
    const parts = given
      .filter((part) => !(part.type === "file" && "file" in part && !("url" in part)))
      .map((part) => (isEmptyImage(part) ? noteOf("[A file is omitted, because it is empty.]") : part))
    return parts.every(isBlank) ? [noteOf(noText)] : parts
  })
}

// Leaves texts, common images and PDFs.
function withCommonContent<M extends UIMessage>(message: M): M {
  return withUserParts(message, (given) => {
    const parts = given.filter((part) => !isBlank(part)).map((part) => (part.type === "file" ? commonFile(part) : part))
    return parts.some(({ type }) => type === "text" || type === "file") ? parts : [...parts, noteOf(noText)]
  })
}

// Changes the parts of a user message, or of those that have steered an answer.
function withUserParts<M extends { role?: string; parts: Part[] }>(owner: M, change: (parts: Part[]) => Part[]): M {
  const isSteering = (part: Part) =>
    part.type === "steering-message" && Array.isArray(part.parts) && part.parts.every(isFields)
  const parts =
    owner.role === "assistant"
      ? owner.parts.map((part) => (isSteering(part) ? withUserParts(part as Part & { parts: Part[] }, change) : part))
      : owner.role === "system"
        ? owner.parts
        : change(owner.parts)
  const isSame = parts.length === owner.parts.length && parts.every((part, i) => part === owner.parts[i])
  return isSame ? owner : { ...owner, parts }
}

function commonFile(file: FileUIPart): Part {
  if (file.providerReference) return file
  const { url, filename } = file
  // The type in a data URL outranks that of its part.
  const mediaType = /^data:([^;,]+)/.exec(url)?.[1] ?? file.mediaType
  const isInline = /^data:/.test(url)
  const isImage = imageTypes.test(mediaType) && (!isInline || imageStarts.test(url))
  if ((isImage || mediaType === "application/pdf") && (isInline ? !url.endsWith(",") : URL.canParse(url))) return file
  const bytes = isInline && mayBeText(mediaType) ? bytesOf(url) : undefined
  const text = bytes && titledText(filename || mediaType, bytes)
  return noteOf(text ?? `[A file of the type ${mediaType} is omitted, because the model cannot read it.]`)
}

function isEmptyImage(part: Part): boolean {
  return part.type === "file" && /^data:image\/[^,]*,$/.test(part.url)
}

function isBlank(part: Part): boolean {
  return part.type === "text" && !/\S/.test(part.text)
}

function noteOf(text: string): Part {
  return { type: "text", text }
}
