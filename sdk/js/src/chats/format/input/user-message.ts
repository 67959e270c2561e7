// The table of the parts and fields of a user message, and the check of a new one. It equals the table in
// sdk/user-messages.json. What the table lacks belongs to the application, and stays.
import type { UIMessage } from "ai"
import { InvalidRequestError } from "../../../errors.ts"
import { type Fields, isFields } from "../fields.ts"
import type { ChatsOptions } from "../options.ts"
import { base64Of, dataUrlOf, isPermittedUrl } from "./file-urls.ts"

/**
 * "text:N" is a string of at most N characters, "=A" the string A, and "@A" the rule A in `named`. "url" is the URL of
 * a file. A "removed" field is left out, and a "refused" one makes its object invalid. A list has alternatives. An
 * object has fields: "?" marks the optional ones, and "*" stands for all others.
 */
type Rule = string | Rule[] | { [field: string]: Rule }

interface Table {
  limits: { depth: number; parts: number }
  message: Record<string, Rule>
  /** The parts of the AI SDK that a model gets. */
  parts: Record<string, Rule>
  /** The content of AG-UI, OpenAI and Anthropic, which Python passes on. */
  otherParts: Record<string, Rule>
  /** The parts of the AI SDK that no converter reads in a user message. */
  ignoredParts: string[]
  /** With these, a browser would control Pydantic AI. */
  removedParts: string[]
  /** The context of the store refuses these, because tabs would take them for the model's. */
  answerParts: string[]
  named: Record<string, Rule>
}

export const table: Table = {
  limits: { depth: 200, parts: 1000 },
  message: { id: "text:1024", role: "=user", "metadata?": "json", parts: "json" },
  parts: {
    text: {
      text: "text",
      "state?": ["=streaming", "=done"],
      "providerMetadata?": "@providerMetadata",
      "provider_metadata?": "removed",
      "citations?": "json",
      "cache_control?": "@cache",
    },
    file: {
      url: "url",
      "mediaType?": "text:255",
      "filename?": "text:1024",
      "providerMetadata?": "@providerMetadata",
      "provider_metadata?": "removed",
      "providerReference?": "removed",
    },
    "data-*": { "id?": "text:1024", "data?": "json" },
  },
  otherParts: {
    image: "@media",
    audio: "@media",
    video: "@media",
    document: "@media",
    binary: { "mimeType?": "text:255", "url?": "url", "data?": "base64", "filename?": "text:1024" },
    file: { file: { "file_id?": "refused", file_data: "url", "filename?": "text:1024" }, "file_id?": "refused" },
    image_url: { "image_url?": "@link" },
    audio_url: { "audio_url?": "@link" },
    video_url: { "video_url?": "@link" },
    input_audio: { input_audio: { data: "base64", format: "text:16" } },
    input_text: { text: "text" },
    input_image: { "file_id?": "refused", image_url: "url" },
    input_file: { "file_id?": "refused", "file_data?": "url", "file_url?": "url", "filename?": "text:1024" },
    container_upload: { "file_id?": "refused" },
  },
  ignoredParts: ["custom", "source-document", "source-url", "step-start"],
  removedParts: [
    "data-capability-load-delta",
    "data-compaction",
    "data-model-settings-delta",
    "data-tool-availability-delta",
  ],
  answerParts: ["tool-*", "dynamic-tool", "reasoning", "reasoning-file", "steering-message"],
  named: {
    cache: { type: "=ephemeral", "ttl?": ["=5m", "=1h"] },
    detail: ["=auto", "=low", "=high", "=original"],
    media: {
      "source?": [
        { type: "=data", value: "base64", mimeType: "text:255" },
        { type: "=url", value: "url", "url?": "url", "mimeType?": "text:255" },
        { type: "=base64", data: "base64", media_type: "text:255", "value?": "refused" },
        { type: "=text", data: "text", media_type: "=text/plain", "value?": "refused" },
        { type: "=url", url: "url", "value?": "refused" },
        { "type?": "refused", "value?": "refused" },
        "text",
      ],
      "url?": "url",
      "file_id?": "refused",
      "source_type?": ["=base64", "=text", "=url"],
      "metadata?": "@pydantic",
    },
    providerMetadata: {
      "anthropic?": {
        "cacheControl?": "@cache",
        "citations?": { enabled: "boolean" },
        "title?": "text:1024",
        "context?": "text",
      },
      "bedrock?": { "cachePoint?": { type: "=default", "ttl?": ["=5m", "=1h"] }, "citations?": { enabled: "boolean" } },
      "openai?": { "imageDetail?": "@detail" },
      "openrouter?": { "cacheControl?": "@cache" },
      "openaiCompatible?": {
        "type?": "removed",
        "role?": "removed",
        "content?": "removed",
        "text?": "removed",
        "file?": "removed",
        "image_url?": "removed",
        "video_url?": "removed",
      },
      "pydantic_ai?": "@pydantic",
      "*": {},
    },
    link: ["url", { url: "url" }],
    pydantic: { "file_id?": "removed", "force_download?": "removed", "vendor_metadata?": {}, "filename?": "text:1024" },
  },
}

/** The reason for which a value does not fit its rule. */
export class Flaw {
  readonly kind: "invalid" | "unpermitted"
  field = ""

  constructor(kind: Flaw["kind"]) {
    this.kind = kind
  }
}

interface Reading {
  fileUrls: readonly string[] | undefined
  /** An invalid optional field is a flaw. Otherwise, it is left out. */
  isStrict: boolean
}

/** Throws if a message that a browser has sent last is a user message that does not fit the table. */
export function checkUserMessage(
  message: UIMessage,
  { fileUrls, context }: Pick<ChatsOptions, "fileUrls" | "context">,
  isRevision: boolean,
): void {
  if (message.role !== "user") return
  if (message.parts.length > table.limits.parts) {
    throw new InvalidRequestError(`The user message has too many parts. Send at most ${table.limits.parts}.`)
  }
  // A browser that supplies the context can also send whole answers.
  if (context === "store") checkAnswerParts(message)
  for (const part of message.parts) {
    if (!part.type) throw new InvalidRequestError("A part of the user message has no type. Give it one, such as text.")
    const flaw = readPart(part, { fileUrls, isStrict: true })
    if (!(flaw instanceof Flaw)) continue
    if (flaw.kind === "invalid") {
      throw new InvalidRequestError(
        `A part of the user message has an invalid ${flaw.field}. Send its type, such as a string, within its limit.`,
      )
    }
    // An edit or a regeneration repeats the files of a stored message.
    if (flaw.kind === "unpermitted" && !isRevision) {
      throw new InvalidRequestError(
        "A file of the message has a URL that is not permitted. Attach the file itself, or list the URL in fileUrls.",
      )
    }
  }
}

/** Throws if a user message has a part that only a model makes. */
export function checkAnswerParts({ role, parts }: UIMessage): void {
  if (role === "user" && parts.some(isOfAnswer)) {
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
    if (owners.length && depth >= table.limits.depth) {
      throw new InvalidRequestError(`A message exceeds a limit. Give it at most ${depth} levels of JSON.`)
    }
    level = owners.flatMap((owner) => Object.values(owner) as unknown[])
  }
}

/** Returns a part as a chat stores it, or `undefined` if it is removed. */
export function readPart(part: Fields & { type: string }, reading: Reading): Fields | Flaw | undefined {
  const { type } = part
  if (table.removedParts.includes(type)) return undefined
  const key = type.startsWith("data-") ? "data-*" : type
  const isOther = !Object.hasOwn(table.parts, key) || (type === "file" && "file" in part && !("url" in part))
  const rules = isOther ? table.otherParts : table.parts
  return Object.hasOwn(rules, key) ? (read(part, rules[key]!, reading) as Fields | Flaw) : part
}

/** Replaces each half of a surrogate pair that stands alone. The clients of providers cannot encode it. */
export function wellFormed(text: string): string {
  if (!/\p{Surrogate}/u.test(text)) return text
  return new TextDecoder("utf-8", { ignoreBOM: true }).decode(new TextEncoder().encode(text))
}

function isOfAnswer(part: { type: string }): boolean {
  return "toolCallId" in part || table.answerParts.includes(part.type.startsWith("tool-") ? "tool-*" : part.type)
}

// Returns a value as a chat stores it, or its flaw.
function read(value: unknown, rule: Rule, reading: Reading): unknown {
  if (Array.isArray(rule)) {
    const results = rule.map((one) => read(value, one, reading))
    const flaws = results.filter((result) => result instanceof Flaw)
    if (flaws.length < results.length) return results.find((result) => !(result instanceof Flaw))
    return flaws.find(({ kind }) => kind !== "invalid") ?? flaws[0]
  }
  if (typeof rule !== "string") return isFields(value) ? readFields(value, rule, reading) : new Flaw("invalid")
  if (rule.startsWith("@")) return read(value, table.named[rule.slice(1)]!, reading)
  if (rule === "json" || (rule === "boolean" && typeof value === "boolean")) return value
  if (typeof value !== "string") return new Flaw("invalid")
  if (rule === "base64") return base64Of(value) ?? new Flaw("invalid")
  if (rule === "url" && value.startsWith("data:")) return dataUrlOf(value) ?? new Flaw("invalid")
  if (rule === "url") return isPermittedUrl(value, reading.fileUrls) ? value : new Flaw("unpermitted")
  const [name, lengthMax = Infinity] = rule.split(":")
  const fits = name === "text" ? value.length <= Number(lengthMax) : rule === `=${value}`
  return fits ? wellFormed(value) : new Flaw("invalid")
}

function readFields(fields: Fields, rules: Record<string, Rule>, reading: Reading): Fields | Flaw {
  const result = new Map(Object.entries(fields))
  const { "*": other, ...named } = rules
  const others = other ? [...result.keys()].filter((field) => !Object.hasOwn(named, `${field}?`)) : []
  for (const [key, rule] of [...Object.entries(named), ...others.map((field) => [`${field}?`, other!] as const)]) {
    const field = key.replace(/\?$/, "")
    const given = result.get(field)
    if (rule === "removed" || (field !== key && (given === undefined || (given === null && rule !== "json")))) {
      result.delete(field)
      continue
    }
    // Providers and applications add values to metadata over time, so it causes no refusal.
    const isStrict = reading.isStrict && !/metadata$/i.test(field)
    const value = read(given, rule, { ...reading, isStrict })
    if (!(value instanceof Flaw)) result.set(field, value)
    else if (field === key || isStrict || rule === "refused" || value.kind !== "invalid") {
      return Object.assign(value, { field })
    } else result.delete(field)
  }
  return Object.fromEntries(result)
}
