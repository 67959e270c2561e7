// Removes from the messages of a browser what would make a converter name a file of the provider, fetch a URL that is
// not permitted, or throw. It applies where they enter, so the messages of the server never pass it.
import type { FileUIPart, UIMessage } from "ai"
import { type Fields, isFields } from "../fields.ts"
import { isFile } from "../file-parts.ts"
import { type FileUrls, isPermittedUrl, permitsReferences } from "./file-urls.ts"
import { depthMax, Flaw, readPart, wellFormed } from "./user-message.ts"

type Part = UIMessage["parts"][number]

const omitted = { type: "text", text: "[A file is omitted, because its source is not permitted.]" } as const
// The values by which the AI SDK and Pydantic AI know a file in the output of a tool.
const namesReference = /^((image-)?file-(id|reference)|uploaded-file)$/
const referenceFields = ["fileId", "file_id", "providerReference"]
const namesUrl = /^(file|image|audio|video|document)-url$/

/** Returns a message of a browser as a chat stores it. */
export function permittedMessage<M extends UIMessage>(message: M, fileUrls: FileUrls): M {
  if (message.role === "user") return { ...message, parts: userParts(message.parts, fileUrls) }
  const parts = message.parts.map((part) => {
    if (part.type === "steering-message" && Array.isArray(part.parts)) {
      return { ...part, parts: userParts(part.parts, fileUrls) }
    }
    if (isFile(part.type)) return fileOfAnswer(part as FileUIPart, fileUrls)
    return "toolCallId" in part ? resultOf(part, fileUrls) : part
  })
  return { ...message, parts }
}

function userParts(given: unknown[], fileUrls: FileUrls): Part[] {
  return given.flatMap((one): Part[] => {
    if (!isFields(one) || typeof one.type !== "string") return []
    const part = readPart(one as Fields & { type: string }, fileUrls) as Part | Flaw | undefined
    if (part instanceof Flaw) return part.isInvalid ? [] : [{ ...omitted }]
    return !part ? [] : [part.type === "file" && "url" in part ? withMediaType(part) : part]
  })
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
  if (!permitsReferences(fileUrls)) delete part.providerReference
  return isPermitted(part.url, fileUrls) ? part : { ...omitted }
}

function isPermitted(url: unknown, fileUrls: FileUrls): boolean {
  return typeof url === "string" && (url.startsWith("data:") || isPermittedUrl(url, fileUrls))
}

// Nobody can fetch a path. A converter makes a text of any other value, such as a list.
function isFetched(url: unknown, fileUrls: FileUrls): boolean {
  return url !== undefined && !(typeof url === "string" && url.startsWith("/")) && !isPermitted(url, fileUrls)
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
  if (depth >= depthMax) return null
  if (Array.isArray(value)) return value.map((one) => valueOf(one, fileUrls, depth + 1))
  const { type, kind, data, url } = value as Fields
  const names = [type, kind].filter((name) => typeof name === "string")
  const hasUrl = names.some((name) => namesUrl.test(name)) && url !== undefined
  const source = type === "file" && isFields(data) ? data : {}
  const isReference = names.some((name) => namesReference.test(name)) && referenceFields.some((field) => field in value)
  if ((isReference || source.type === "reference") && !permitsReferences(fileUrls)) return { ...omitted }
  if (isFetched(hasUrl ? url : source.type === "url" ? source.url : undefined, fileUrls)) return { ...omitted }
  const entries = Object.entries(value).filter(([key]) => !hasUrl || key !== "force_download")
  return Object.fromEntries(entries.map(([key, one]) => [wellFormed(key), valueOf(one, fileUrls, depth + 1)]))
}
