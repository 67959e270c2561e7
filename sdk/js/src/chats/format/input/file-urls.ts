// The URLs that a browser may give to a file, and the one form of a data URL that all converters read.
import { toBase64 } from "../../../base64.ts"
import { inUtf8 } from "./charsets.ts"
import { bytesOf, hashOf, referenceOf } from "../file-parts.ts"

/** The option `fileUrls`. */
export type FileUrls = readonly string[] | undefined

const spaces = [0x20, 0x09, 0x0d, 0x0a]
// A parser of URLs removes spaces and control characters, and then resolves the segment "..".
// eslint-disable-next-line no-control-regex
const leavesPrefix = /^ |[\x00-\x1f]|^([^?#]*[/\\])?(\.|%2e){2}([/\\?# ]|$)|^https?:\/\/([/\\?# ]|$)/i

/** Reports whether a URL refers to a file of the chat, or the option `fileUrls` permits it. */
export function isPermittedUrl(url: string, fileUrls: FileUrls): boolean {
  const hash = hashOf(url)
  if (hash && url === referenceOf(hash)) return true
  if (!url || leavesPrefix.test(url) || /\p{Surrogate}/u.test(url)) return false
  return !!fileUrls?.some((prefix) => url.startsWith(prefix))
}

/** Reports whether a browser may name the files in the application's account at a provider. */
export function permitsReferences(fileUrls: FileUrls): boolean {
  return !!fileUrls?.includes("providerReference")
}

/** Reports whether a text can be a prefix in `fileUrls`. Without a slash after its host, it permits other hosts. */
export function isUrlPrefix(text: string): boolean {
  return text !== "" && !/^[^/]*\/\/[^/]+$/.test(text)
}

/** Returns a data URL with padded Base64 and a type without parameters, or `undefined` if it is invalid. */
export function dataUrlOf(url: string): string | undefined {
  const comma = url.indexOf(",")
  if (comma < 0) return undefined
  const header = url.slice(0, comma)
  const content = url.slice(comma + 1)
  const data = header.endsWith(";base64") ? base64Of(content) : toBase64(unescaped(content))
  const type = /^data:([\w.+-]{1,100}\/[\w.+-]{1,100})(;|$)/.exec(header)?.[1] ?? ""
  if (data === undefined) return undefined
  const charset = /;charset=([\w-]+)/i.exec(header)?.[1]
  const bytes = charset && bytesOf(`data:;base64,${data}`)
  return `data:${type};base64,${bytes ? toBase64(inUtf8(bytes, type, charset)) : data}`
}

/** Returns Base64 with the standard alphabet and with padding, or `undefined` if the text is no Base64. */
export function base64Of(text: string): string | undefined {
  const compact = /[ \t\r\n_-]/.test(text) ? standardized(text) : text
  const digits = compact.slice(0, compact.length - (compact.endsWith("==") ? 2 : compact.endsWith("=") ? 1 : 0))
  if (/[^\w+/-]/.test(digits) || digits.length % 4 === 1) return undefined
  return digits + "=".repeat(-digits.length & 3)
}

// For each match, `replace` would need many times the memory of a character.
function standardized(text: string): string {
  const bytes = new TextEncoder().encode(text)
  let length = 0
  for (const byte of bytes) {
    if (!spaces.includes(byte)) bytes[length++] = byte === 0x2d ? 0x2b : byte === 0x5f ? 0x2f : byte
  }
  return new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes.subarray(0, length))
}

function unescaped(text: string): Uint8Array {
  const bytes = new TextEncoder().encode(text)
  let length = 0
  for (let i = 0; i < bytes.length; i++) {
    const digits = bytes[i] === 0x25 ? String.fromCharCode(bytes[i + 1] ?? 0, bytes[i + 2] ?? 0) : ""
    const isEscape = /^[\da-f]{2}$/i.test(digits)
    bytes[length++] = isEscape ? parseInt(digits, 16) : bytes[i]!
    if (isEscape) i += 2
  }
  return bytes.subarray(0, length)
}
