// The encodings of text files. Converters and providers read only UTF-8.

// Both packages know these.
const charsets = /^(utf-16([lb]e)?|iso-8859-(1|2|15)|latin1|windows-125[0-8]|shift_jis|euc-(jp|kr)|gbk|big5|koi8-r)$/i

/** Returns a text file with a declared charset in UTF-8, and any other file as it is. */
export function inUtf8(bytes: Uint8Array, mediaType: string, charset = ""): Uint8Array {
  const text = mediaType.startsWith("text/") && charsets.test(charset) ? textOf(bytes, charset) : undefined
  return text === undefined ? bytes : new TextEncoder().encode(text)
}

/** Returns `undefined` if the bytes are no text. A byte order mark outranks the charset. */
export function textOf(bytes: Uint8Array, charset = "utf-8"): string | undefined {
  const marked = { "255,254": "utf-16le", "254,255": "utf-16be" }[bytes.subarray(0, 2).join()]
  try {
    const text = new TextDecoder(marked ?? charset, { fatal: true }).decode(bytes)
    return text.includes("\0") ? undefined : text
  } catch {
    return undefined
  }
}
