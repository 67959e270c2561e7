// What a model gets of the values that a browser has sent. It applies to each prompt, because a chat can have messages
// that no check has seen: those of an earlier release, of other options, or of a browser that supplies the context.
import type { FileUIPart, UIMessage } from "ai"
import type { Step } from "../entries.ts"
import { type Fields, isFields } from "../fields.ts"
import { isFile } from "../file-parts.ts"
import { isPermittedUrl } from "./file-urls.ts"
import { Flaw, readPart, table, wellFormed } from "./user-message.ts"

type Part = UIMessage["parts"][number]
type FileUrls = readonly string[] | undefined

const notes = {
  unpermitted: "[A file is omitted, because its source is not permitted.]",
  empty: "[A file is omitted, because it is empty.]",
  noText: "[The message has no text.]",
}
// The values by which the AI SDK and Pydantic AI know a file in the output of a tool.
const namesReference = /^((image-)?file-(id|reference)|uploaded-file)$/
const namesUrl = /^(file|image|audio|video|document)-url$/

/** Returns a message whose files and user messages, also those that have steered it, fit the table. */
export function permittedMessage<M extends UIMessage>(message: M, fileUrls: FileUrls): M {
  if (message.role === "user") return { ...message, parts: userParts(message.parts, fileUrls) }
  const parts = message.parts.map((part) =>
    part.type === "steering-message" && Array.isArray(part.parts)
      ? { ...part, parts: userParts(part.parts, fileUrls) }
      : isFile(part.type)
        ? fileOfAnswer(part as FileUIPart, fileUrls)
        : part,
  )
  return { ...message, parts }
}

/** Returns a message whose tool results name no file that a user message could not name. */
export function withPermittedResults<M extends UIMessage>(message: M, fileUrls: FileUrls): M {
  return { ...message, parts: message.parts.map((part) => ("toolCallId" in part ? resultOf(part, fileUrls) : part)) }
}

/** The same for the entries of a message. The results of the server's own tools are in its events, and stay. */
export function permittedSteps(steps: Step[], fileUrls: FileUrls): Step[] {
  return steps.map((step) => {
    if (step.type === "message") return { ...step, message: withPermittedResults(step.message, fileUrls) }
    return step.type === "results" ? { ...step, results: step.results.map((one) => resultOf(one, fileUrls)) } : step
  })
}

function userParts(given: unknown[], fileUrls: FileUrls): Part[] {
  const parts = given.flatMap((one): Part[] => {
    if (!isFields(one) || typeof one.type !== "string") return []
    const part = readPart(one as Fields & { type: string }, { fileUrls, isStrict: false }) as Part | Flaw | undefined
    if (part instanceof Flaw) return part.kind === "invalid" ? [] : [noteOf(part.kind)]
    if (part?.type === "file") return [isParsable(part.url) ? withMediaType(part) : noteOf("unpermitted")]
    return !part || (part.type === "text" && !/[^ \t\r\n]/.test(part.text)) ? [] : [part]
  })
  // Providers reject a message without content, and an empty text.
  return parts.some(({ type }) => type === "text" || type === "file") ? parts : [...parts, noteOf("noText")]
}

// The AI SDK throws for an invalid host or port.
function isParsable(url: string): boolean {
  return !/^https?:/.test(url) || URL.canParse(url)
}

// Converters take the type from the part or from its data URL, so both need one.
function withMediaType(part: FileUIPart): FileUIPart {
  const ofUrl = /^data:([^;]*)/.exec(part.url)?.[1]
  const mediaType = part.mediaType || ofUrl || "application/octet-stream"
  const safe = /^[\w.+-]+\/[\w.+-]+/.exec(mediaType)?.[0] ?? "application/octet-stream"
  return { ...part, mediaType, url: ofUrl === "" ? `data:${safe}${part.url.slice("data:".length)}` : part.url }
}

// The metadata of such a file has signatures, which its provider needs.
function fileOfAnswer(given: FileUIPart, fileUrls: FileUrls): Part {
  const part = { ...given }
  delete part.providerReference
  return isPermitted(part.url, fileUrls) ? part : noteOf("unpermitted")
}

function isPermitted(url: unknown, fileUrls: FileUrls): boolean {
  return typeof url === "string" && (url.startsWith("data:") || (isPermittedUrl(url, fileUrls) && isParsable(url)))
}

function resultOf<R extends object>(result: R, fileUrls: FileUrls): R {
  const { output, errorText, approval } = result as Fields
  const reason = isFields(approval) && approval.reason
  return {
    ...result,
    ...(output !== undefined && { output: outputOf(output, fileUrls) }),
    ...(errorText !== undefined && { errorText: outputOf(errorText, fileUrls) }),
    ...(typeof reason === "string" && { approval: { ...(approval as Fields), reason: wellFormed(reason) } }),
  }
}

// AG-UI has each output as a text, and Pydantic AI parses the JSON in it.
function outputOf(output: unknown, fileUrls: FileUrls): unknown {
  if (typeof output !== "string" || !/^\s*[[{]/.test(output)) return valueOf(output, fileUrls, 0)
  try {
    const parsed: unknown = JSON.parse(output)
    const permitted = JSON.stringify(valueOf(parsed, fileUrls, 0))
    return permitted === JSON.stringify(parsed) ? wellFormed(output) : permitted
  } catch {
    return wellFormed(output)
  }
}

function valueOf(value: unknown, fileUrls: FileUrls, depth: number): unknown {
  if (typeof value === "string") return wellFormed(value)
  if (typeof value !== "object" || value === null || "toJSON" in Object(Object.getPrototypeOf(value))) return value
  if (depth >= table.limits.depth) return null
  if (Array.isArray(value)) return value.map((one) => valueOf(one, fileUrls, depth + 1))
  const { type, kind, data, url } = value as Fields
  const names = [type, kind].filter((name) => typeof name === "string")
  const hasUrl = names.some((name) => namesUrl.test(name)) && url !== undefined
  const source = type === "file" && isFields(data) ? data : {}
  const isReference = names.some((name) => namesReference.test(name)) || source.type === "reference"
  if (isReference || (hasUrl && !isPermitted(url, fileUrls))) return noteOf("unpermitted")
  if (source.type === "url" && !isPermitted(source.url, fileUrls)) return noteOf("unpermitted")
  const entries = Object.entries(value).filter(([key]) => !hasUrl || key !== "force_download")
  return Object.fromEntries(entries.map(([key, one]) => [wellFormed(key), valueOf(one, fileUrls, depth + 1)]))
}

function noteOf(name: keyof typeof notes): Part {
  return { type: "text", text: notes[name] }
}
