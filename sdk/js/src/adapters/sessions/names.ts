// The names of the streams of sessions.
import { InvalidRequestError } from "../../errors.ts"
import { escapeName } from "../../names.ts"

// A name has up to three keys and 1,024 bytes, so 400 bytes remain for the prefix.
const segmentBytesMax = 200

export function folderOf(prefix: string): string {
  if (escapeName(prefix).endsWith("/")) return prefix
  throw new InvalidRequestError(`The prefix ${prefix} is no folder. End it with a slash.`)
}

export function checkKey(key: unknown): string {
  if (typeof key === "string") return key
  throw new InvalidRequestError(`The key of a session has the type ${typeof key}. Pass a string.`)
}

/** Returns a valid segment that no other key has. A key that cannot be a segment becomes ~ and its hash. */
export async function segmentOf(key: string): Promise<string> {
  if (!/^\.{0,2}$|^~|\p{Surrogate}/u.test(checkKey(key))) {
    const segment = encodeURIComponent(key).replace(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16)}`)
    if (segment.length <= segmentBytesMax) return segment
  }
  // UTF-8 cannot hold half of a surrogate pair.
  const units = new DataView(new ArrayBuffer(2 * key.length))
  for (let i = 0; i < key.length; i++) units.setUint16(2 * i, key.charCodeAt(i), true)
  return `~${await sha256(units)}`
}

export function isHash(segment: string): boolean {
  return segment.startsWith("~")
}

/** Returns 96 bits of the hash of a text. */
export async function digestOf(text: string): Promise<string> {
  return (await sha256(new TextEncoder().encode(text))).slice(0, 24)
}

async function sha256(data: BufferSource): Promise<string> {
  const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", data))
  return Array.from(hash, (byte) => byte.toString(16).padStart(2, "0")).join("")
}
