// The encodings of text files. Converters and providers read only UTF-8.

// Both packages know these.
const charsets = /^(utf-16([lb]e)?|iso-8859-(1|2|15)|latin1|windows-125[0-8]|shift_jis|euc-(jp|kr)|gbk|big5|koi8-r)$/i
// The bytes 128 to 159 of Windows-1252, which Node.js 20 takes for control characters.
const westernCharacters = "€\ufffd‚ƒ„…†‡ˆ‰Š‹Œ\ufffdŽ\ufffd\ufffd‘’“”•–—˜™š›œ\ufffdžŸ"
// eslint-disable-next-line no-control-regex
const binaryCharacter = /[\x00-\x08\x0e-\x19\x1c-\x1f]/
const guess = " (not UTF-8, read as Windows-1252; letters outside of ASCII can be wrong)"

/** Returns a text file with a declared charset in UTF-8, and any other file as it is. */
export function inUtf8(bytes: Uint8Array, mediaType: string, charset = ""): Uint8Array {
  const text = mediaType.startsWith("text/") && charsets.test(charset) ? textOf(bytes, charset) : undefined
  return text === undefined ? bytes : new TextEncoder().encode(text)
}

/** Returns a file without a declared charset as a text for a model, or `undefined` if it is binary. */
export function titledText(name: string, bytes: Uint8Array): string | undefined {
  const text = textOf(bytes, "utf-8")
  if (text !== undefined) return `[File ${name}]\n${text}`
  // Excel and other programs on Windows save this charset in Western Europe and America.
  const western = textOf(bytes, "windows-1252")
  return western === undefined || binaryCharacter.test(western) ? undefined : `[File ${name}${guess}]\n${western}`
}

// Returns `undefined` if the bytes are no text. A byte order mark outranks the charset.
function textOf(bytes: Uint8Array, charset: string): string | undefined {
  const marked = { "255,254": "utf-16le", "254,255": "utf-16be" }[bytes.subarray(0, 2).join()]
  try {
    const decoder = new TextDecoder(marked ?? charset, { fatal: true })
    const text = decoder.decode(bytes)
    if (text.includes("\0")) return undefined
    if (decoder.encoding !== "windows-1252") return text
    return text.replace(/[\x80-\x9f]/g, (one) => westernCharacters[one.charCodeAt(0) - 0x80]!)
  } catch {
    return undefined
  }
}
