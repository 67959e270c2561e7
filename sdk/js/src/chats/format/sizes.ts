// The limits of a chat in bytes, and the size that they count. docs/limits.md lists them.
import type { UIMessage } from "ai"
import { InvalidRequestError } from "../../errors.ts"
import type { Step } from "./entries.ts"
import { type ChatsOptions, defaults } from "./options.ts"

/** An object or a list needs at least this much memory, although two characters can write it. */
const containerBytes = 32
const stringBytes = 16

// An answer that `useChat` continues can have several photos as data URLs.
const answerBytesMax = 64 * 1024 * 1024
// A body may have this number of objects and lists, however low its limit is. They need about 16 MiB.
const fewContainers = 256 * 1024

/** Returns the limit for a model's messages, for a page, and for the messages that wait. */
export function pageBytesOf({ maxContextBytes }: ChatsOptions): number {
  return maxContextBytes ?? defaults.maxContextBytes
}

/** Throws if the last message of a request is too large. An answer that a tab continues can exceed the context. */
export function checkMessageSize(message: UIMessage, options: ChatsOptions): void {
  const bytesMax = message.role === "user" ? pageBytesOf(options) : answerBytesMax
  if (sizeOf(message) > bytesMax)
    throw tooLarge(`The message has more than ${bytesMax} bytes. Send less text or smaller files.`)
}

/** Reports whether an answer has room for more from a browser. Each request could otherwise add a whole body to it. */
export function takesMore(steps: Step[], more: object, options: ChatsOptions): boolean {
  const ofBrowser = steps.filter((step) => step.type === "results" || (step.type === "message" && step.replaces))
  return sizeOf([ofBrowser, more]) <= pageBytesOf(options)
}

/** Throws unless an answer has room for these results of tools. */
export function checkResultsSize(steps: Step[], results: object[], options: ChatsOptions): void {
  if (!results.length || takesMore(steps, results, options)) return
  throw tooLarge(
    `The results of tools in this answer have more than ${pageBytesOf(options)} bytes. Send a new message.`,
  )
}

/** Throws if a body within its limit would need many times this memory after it is parsed. */
export function checkContainers(json: string, bytesMax: number): void {
  const countMax = Math.max(fewContainers, Math.floor(bytesMax / containerBytes))
  // The output of a tool can be a text of JSON, which is parsed too.
  let escaped = 0
  for (const brackets = /\\u00[57][bB]/g; brackets.test(json);) escaped++
  if (containersIn(json) + escaped > countMax)
    throw tooLarge(`The request has more than ${countMax} objects and lists. Send less data.`)
  const stringsMax = (countMax * containerBytes) / stringBytes
  if (stringsIn(json) > stringsMax) throw tooLarge(`The request has more than ${stringsMax} strings. Send less data.`)
}

/** Returns the bytes of a value as JSON, but at least `containerBytes` for each object and list, and half for a string. */
export function sizeOf(value: object): number {
  return sizeOfJson(JSON.stringify(value))
}

export function sizeOfJson(json: string): number {
  return Math.max(
    new TextEncoder().encode(json).length,
    containersIn(json) * containerBytes,
    stringsIn(json) * stringBytes,
  )
}

/**
 * Returns the size with which a file counts for a model. A provider gets a text as JSON, in which a control character
 * has six bytes. Such a text counts like a file whose Base64 is as long.
 */
export function sizeInPrompt(bytes: Uint8Array, mediaType: string): number {
  if (!mediaType.startsWith("text/") && !isUtf8(bytes)) return bytes.length
  let escaped = bytes.length
  for (let i = 0; i < bytes.length; i++) {
    const byte = bytes[i]!
    if (byte < 32 && byte !== 9 && byte !== 10 && byte !== 13) escaped += 5
  }
  return Math.max(bytes.length, Math.floor((escaped * 3) / 4))
}

function isUtf8(bytes: Uint8Array): boolean {
  try {
    new TextDecoder("utf-8", { fatal: true }).decode(bytes)
    return true
  } catch {
    return false
  }
}

function tooLarge(text: string): Error {
  return new InvalidRequestError(text, { reason: "BODY_TOO_LARGE" })
}

// Counts the objects and lists in JSON without parsing it. A bracket within a string counts too.
function containersIn(json: string): number {
  let count = 0
  for (const bracket of "{[") {
    for (let i = json.indexOf(bracket); i >= 0; i = json.indexOf(bracket, i + 1)) count++
  }
  return count
}

// Counts the strings in JSON, with the keys, by the quotes that follow no backslash.
function stringsIn(json: string): number {
  let quotes = 0
  for (let i = json.indexOf('"'); i >= 0; i = json.indexOf('"', i + 1)) if (json[i - 1] !== "\\") quotes++
  return Math.floor(quotes / 2)
}
