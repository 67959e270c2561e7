// The encodings of text files. Converters and providers read only UTF-8.
import { InvalidRequestError } from "../../../errors.ts"

// Both packages know these.
const charsets = /^(utf-16([lb]e)?|iso-8859-(1|2|15)|latin1|windows-125[0-8]|shift_jis|euc-(jp|kr)|gbk|big5|koi8-r)$/i
const textTypes = /^text\/|^application\/(json|xml|(x-)?csv)$/
// Browsers give these types to Markdown and to CSV, but also to binary files.
const excelType = "application/vnd.ms-excel"
const mixedTypes = ["application/octet-stream", excelType]

/** Returns a text file with a declared charset in UTF-8, and any other file as it is. */
export function inUtf8(bytes: Uint8Array, mediaType: string, charset = ""): Uint8Array {
  const text = isDeclared(mediaType, charset) ? textOf(bytes, charset) : undefined
  return text === undefined ? bytes : new TextEncoder().encode(text)
}

/** Reports whether a model gets the text of a file with this type, if it has one. */
export function mayBeText(mediaType: string): boolean {
  return textTypes.test(mediaType) || mixedTypes.includes(mediaType)
}

/** Returns a file without a declared charset as a text for a model, or `undefined` if it is no text. */
export function titledText(name: string, bytes: Uint8Array): string | undefined {
  const text = textOf(bytes, "utf-8")
  return text === undefined ? undefined : `[File ${name}]\n${text}`
}

/** Throws for a text file that cannot be decoded, because the model would not get it. */
export function checkText(bytes: Uint8Array, mediaType: string, charset = ""): void {
  const isText = textTypes.test(mediaType) || (mediaType === excelType && !bytes.includes(0))
  if (!isText || textOf(bytes, isDeclared(mediaType, charset) ? charset : "utf-8") !== undefined) return
  throw new InvalidRequestError('The file is not text in UTF-8. Save it as UTF-8, for example as "CSV UTF-8" in Excel.')
}

function isDeclared(mediaType: string, charset: string): boolean {
  return mediaType.startsWith("text/") && charsets.test(charset)
}

// Returns `undefined` if the bytes are no text. A byte order mark outranks the charset.
function textOf(bytes: Uint8Array, charset: string): string | undefined {
  const marked = { "255,254": "utf-16le", "254,255": "utf-16be" }[bytes.subarray(0, 2).join()]
  try {
    const decoder = new TextDecoder(marked ?? charset, { fatal: true })
    // Without `stream`, some versions of Node.js take Windows-1252 for Latin-1.
    const text = decoder.decode(bytes, { stream: true }) + decoder.decode()
    return text.includes("\0") ? undefined : text
  } catch {
    return undefined
  }
}
