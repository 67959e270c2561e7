// The check of a browser's user message. It covers the fields that the converters of both packages read, and those that
// name a file at a provider. All else belongs to the application, and stays. sdk/user-messages.json has the cases.
import type { UIMessage } from "ai"
import { InvalidRequestError } from "../../../errors.ts"
import { type Fields, isFields } from "../fields.ts"
import { bytesOf } from "../file-parts.ts"
import { defaults, type FileOptions } from "../options.ts"
import { checkText, mayBeText } from "./charsets.ts"
import { base64Of, dataUrlOf, type FileUrls, isPermittedUrl, permitsReferences } from "./file-urls.ts"

export const depthMax = 200
const partsMax = 1000
const lengthsMax = { mediaType: 255, filename: 1024 }
// With these, a browser would control Pydantic AI.
const removedParts = /^data-(compaction|(capability-load|model-settings|tool-availability)-delta)$/
// Tabs would take these for the model's.
const answerParts = /^tool-|^(dynamic-tool|reasoning|reasoning-file|steering-message)$/
// The content of AG-UI, Anthropic and LangChain, and that of OpenAI, with the fields that lead to a file.
const mediaParts = /^(image|audio|video|document|binary|container_upload)$/
const mediaFields = /^(url|source)$/
const openAiParts = /^((image|audio|video)_url|input_image|input_file|file)$/
const openAiFields = /^(url|(image|audio|video|file)_url|file_data|file)$/
const providerId = /^(file[-_]|assistant-|files\/)|:\/\//
// The provider openaiCompatible copies its options over the part.
const replacingOptions = ["type", "role", "content", "text", "file", "image_url", "video_url"]

/** A part has an invalid field, or a URL that is not permitted. */
export class Flaw extends Error {
  readonly isInvalid: boolean

  constructor(field?: string) {
    super(
      field
        ? `A part of the user message has an invalid ${field}. Send its type, such as a string, within its limit.`
        : "A file of the message has a URL that is not permitted. Attach the file itself, or list the URL in fileUrls.",
    )
    this.isInvalid = !!field
  }
}

/** Throws if a message that a browser has sent last is a user message with a flaw. */
export function checkUserMessage(
  message: UIMessage,
  { fileUrls, commonFiles = defaults.commonFiles }: FileOptions,
  isRevision: boolean,
): void {
  if (message.role !== "user") return
  if (message.parts.length > partsMax) {
    throw new InvalidRequestError(`The user message has too many parts. Send at most ${partsMax}.`)
  }
  checkAnswerParts(message)
  for (const part of message.parts) {
    if (!part.type) throw new InvalidRequestError("A part of the user message has no type. Give it one, such as text.")
    const read = readPart(part, fileUrls, true)
    // An edit or a regeneration repeats the files of a stored message.
    if (read instanceof Flaw && (read.isInvalid || !isRevision)) throw new InvalidRequestError(read.message)
    if (commonFiles && !isRevision && part.type === "file") checkInlineText(read as Fields)
  }
}

// `readPart` has converted a declared charset.
function checkInlineText({ url, mediaType }: Fields): void {
  const type = typeof url === "string" ? /^data:([^;]*)/.exec(url)?.[1] : undefined
  const bytes = type !== undefined && mayBeText(type || String(mediaType)) && bytesOf(url as string)
  if (bytes) checkText(bytes, type || String(mediaType))
}

/** Throws if a user message has a part that only a model makes. */
function checkAnswerParts({ parts }: UIMessage): void {
  if (parts.some((part) => "toolCallId" in part || answerParts.test(part.type))) {
    throw new InvalidRequestError(
      "The user message has a part of an answer, such as a tool call. Send text, files and data.",
    )
  }
}

/** Throws if Python could not read a message: it is too deep, or has a number that JSON cannot store. */
export function checkJson(message: UIMessage): void {
  let level: unknown[] = [message]
  for (let depth = 0; level.length; depth++) {
    if (level.includes(Infinity) || level.includes(-Infinity)) {
      throw new InvalidRequestError("A message has a number that is too large. Send it as a string.")
    }
    // With a set, a message that contains itself cannot multiply.
    const owners = [...new Set(level.filter((value) => typeof value === "object" && value !== null))]
    if (owners.length && depth >= depthMax) {
      throw new InvalidRequestError(`A message exceeds a limit. Give it at most ${depth} levels of JSON.`)
    }
    level = owners.flatMap((owner) => Object.values(owner) as unknown[])
  }
}

/** Returns a part as a chat stores it, or `undefined` if it is removed. Unless `isStrict`, an invalid name is left out. */
export function readPart(part: Fields & { type: string }, fileUrls: FileUrls, isStrict = false) {
  const { type, text, file } = part
  try {
    if (removedParts.test(type)) return undefined
    if (type === "text" && typeof text !== "string") return new Flaw("text")
    if (type === "text") return withOptions({ ...part, text: wellFormed(text as string) }, fileUrls)
    const isOfOpenAi = !("url" in part) && isFields(file) && ("file_data" in file || "file_id" in file)
    if (type === "file" && !isOfOpenAi) return withOptions(fileOf(part, fileUrls, isStrict), fileUrls)
    if (openAiParts.test(type)) return contentOf(part, openAiFields, fileUrls)
    if (!mediaParts.test(type)) return part
    const media = contentOf(part, mediaFields, fileUrls)
    return isFields(part.metadata) ? { ...media, metadata: forPydanticAi(part.metadata, fileUrls) } : media
  } catch (error) {
    if (error instanceof Flaw) return error
    throw error
  }
}

/** Replaces each half of a surrogate pair that stands alone. The clients of providers cannot encode it. */
export function wellFormed(text: string): string {
  if (!/\p{Surrogate}/u.test(text)) return text
  return new TextDecoder("utf-8", { ignoreBOM: true }).decode(new TextEncoder().encode(text))
}

function fileOf(given: Fields, fileUrls: FileUrls, isStrict: boolean): Fields {
  const file = without(given, permitsReferences(fileUrls) ? [] : ["providerReference"])
  if (!isFields(file.providerReference) || file.url !== "") file.url = urlOf(file.url, "url", fileUrls)
  for (const [field, lengthMax] of Object.entries(lengthsMax)) {
    const value = file[field]
    if (typeof value === "string" && value.length <= lengthMax) file[field] = wellFormed(value)
    else if (isStrict && value !== undefined && value !== null) throw new Flaw(field)
    else delete file[field]
  }
  return file
}

function contentOf(given: Fields, leadsToFile: RegExp, fileUrls: FileUrls, depth = 0): Fields {
  const content = { ...given }
  const { type, value, data } = given
  const id = given.source_type === "id" || type === "binary" ? given.id : given.file_id
  const isReference = (typeof id === "string" && providerId.test(id)) || (type === "file" && "value" in given)
  if (isReference && !permitsReferences(fileUrls)) throw new Flaw("value" in given ? "source" : "file_id")
  if (depth >= depthMax) throw new Flaw("source")
  const inner = (one: unknown) => (isFields(one) ? contentOf(one, leadsToFile, fileUrls, depth + 1) : one)
  for (const [field, one] of Object.entries(given)) {
    if (!leadsToFile.test(field) || one === null || one === undefined) continue
    const isHolder = isFields(one) ? field !== "url" : field === "source" || field === "file"
    content[field] = isHolder ? inner(one) : urlOf(one, field, fileUrls)
  }
  if (type === "content" && Array.isArray(given.content)) content.content = given.content.map(inner)
  if (type === "url" && "value" in given) content.value = urlOf(value, "source", fileUrls)
  if (type === "data" && typeof value === "string") content.value = base64Of(value) ?? invalid("source")
  if (type === "binary" && typeof data === "string") content.data = base64Of(data) ?? invalid("data")
  return content
}

function urlOf(url: unknown, field: string, fileUrls: FileUrls): string {
  if (typeof url !== "string") return invalid(field)
  if (url.startsWith("data:")) return dataUrlOf(url) ?? invalid(field)
  if (isPermittedUrl(url, fileUrls)) return url
  throw new Flaw()
}

// The AI SDK takes only an object for each provider.
function withOptions(given: Fields, fileUrls: FileUrls): Fields {
  if (!isFields(given.providerMetadata)) return without(given, ["provider_metadata", "providerMetadata"])
  const options = Object.fromEntries(Object.entries(given.providerMetadata).filter(([, one]) => isFields(one)))
  if (isFields(options.openaiCompatible)) options.openaiCompatible = without(options.openaiCompatible, replacingOptions)
  if (isFields(options.pydantic_ai)) options.pydantic_ai = forPydanticAi(options.pydantic_ai, fileUrls)
  return { ...without(given, ["provider_metadata"]), providerMetadata: options }
}

function forPydanticAi(options: Fields, fileUrls: FileUrls): Fields {
  const wrong = isFields(options.vendor_metadata) ? [] : ["vendor_metadata"]
  return without(options, ["force_download", ...wrong, ...(permitsReferences(fileUrls) ? [] : ["file_id"])])
}

function without(fields: Fields, names: string[]): Fields {
  return Object.fromEntries(Object.entries(fields).filter(([name]) => !names.includes(name)))
}

function invalid(field: string): never {
  throw new Flaw(field)
}
