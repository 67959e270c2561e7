// Escapes and compares the names of streams.
import { InvalidRequestError } from "./errors.ts"

const nameBytesMax = 1024

/**
 * Builds a stream or [folder](concepts.md#streams) name, such as `users/42/`. `path` escapes each value, so that an
 * ID from a request cannot select another folder, or act as a pattern in a token.
 *
 * ```ts
 * path`users/${"a/b"}/notes/${7}` // "users/a%2Fb/notes/7"
 * ```
 */
export function path(text: TemplateStringsArray, ...values: (string | number)[]): string {
  const segments = values.map((value) => {
    if (typeof value !== "number" && (typeof value !== "string" || !value)) {
      throw new InvalidRequestError("An ID in the name is empty. Pass a text.")
    }
    return encodeURIComponent(value).replaceAll("*", "%2A")
  })
  return escapeName(String.raw({ raw: text }, ...segments))
}

/** Returns a name as the path of a URL. Escapes remain, so the names of a listing do not change. */
export function escapeName(name: string): string {
  // A URL would resolve these segments, and address another stream.
  if (typeof name !== "string" || !name || /(^|\/)(\.|%2e){1,2}(\/|$)/i.test(name)) {
    throw new InvalidRequestError('The name is empty or has the segment "." or "..". Use another.')
  }
  return name.replace(/%(?![\da-f]{2})|[^\w\-.~:@!$&'()*+,;=/%]+/gi, encodeURIComponent)
}

/** Returns one text for all spellings of a name. */
export function canonicalName(name: string): string {
  // Most names have only one spelling.
  if (typeof name === "string" && /^[\w/-]+$/.test(name)) return name
  return escapeName(name).split("/").map(unescape).map(encodeURIComponent).join("/")
}

/** Reports whether a name is in a folder, or is this folder, in any spelling. */
export function isBelow(name: string, folder: string): boolean {
  return canonicalName(name).startsWith(canonicalName(folder))
}

/** Reports whether no stream can have this name. The nodes decode the escapes that a path does not need. */
export function isTooLong(name: string): boolean {
  const shorten = (escape: string) => (/[\w\-.~:@!$&'()*+,;=]/.test(unescape(escape)) ? unescape(escape) : escape)
  return escapeName(name).replace(/%[\da-f]{2}/gi, shorten).length > nameBytesMax
}

// Decodes each escape to one character, also if the bytes are not UTF-8.
function unescape(segment: string): string {
  return segment.replace(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(parseInt(hex, 16)))
}
