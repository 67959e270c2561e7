// Buffer exists only in Node.js, and Uint8Array.toBase64 only in recent runtimes.

export function toBase64(bytes: Uint8Array): string {
  // For a file, Buffer is a hundred times faster.
  const { Buffer } = globalThis as { Buffer?: { from(bytes: Uint8Array): { toString(encoding: "base64"): string } } }
  if (Buffer) return Buffer.from(bytes).toString("base64")
  let binary = ""
  for (let i = 0; i < bytes.length; i += 8192) binary += String.fromCharCode(...bytes.subarray(i, i + 8192))
  return btoa(binary)
}

export function toBase64Url(bytes: Uint8Array): string {
  return toBase64(bytes).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "")
}

/** Accepts both alphabets. */
export function fromBase64(text: string): Uint8Array<ArrayBuffer> {
  const binary = atob(text.replaceAll("-", "+").replaceAll("_", "/"))
  const bytes = new Uint8Array(binary.length)
  for (let i = 0; i < bytes.length; i++) bytes[i] = binary.charCodeAt(i)
  return bytes
}
