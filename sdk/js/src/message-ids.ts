// Message IDs, with which the server deduplicates appends.
import { InvalidRequestError } from "./errors.ts"

// A node accepts 256 IDs in an append, and many proxies refuse a header above 8 KiB.
const idsMax = 256
const headerLengthMax = 4096
const idBytesMax = 1024

/** Returns an ID in the form for its header. */
export function escapeId(id: unknown): string {
  if (typeof id !== "string" || !id || /\p{Surrogate}/u.test(id) || new TextEncoder().encode(id).length > idBytesMax) {
    throw new InvalidRequestError("The id is invalid. Pass a string of 1 to 1,024 bytes.")
  }
  return encodeURIComponent(id)
}

/** The IDs of the calls that share one append. */
export class IdList {
  /** The value of `Stream-Message-Ids`. */
  header = ""
  /** The number of JSON messages, or else of bytes, for each ID. */
  readonly counts: number[] = []

  hasRoom(id: string): boolean {
    return this.counts.length < idsMax && this.header.length + id.length < headerLengthMax
  }

  /** Returns the position of the ID in the list. */
  add(id: string, count: number): number {
    this.header += `${this.header && ","}${id}=${count}`
    return this.counts.push(count) - 1
  }

  /** Sums the counts of the stored IDs from a position on. */
  storedFrom(position: number, duplicates: boolean[]): number {
    return this.counts.reduce((sum, count, i) => (i < position || duplicates[i] ? sum : sum + count), 0)
  }
}

/** Throws unless the server has confirmed the IDs of a stored append. A proxy can drop their header. */
export function checkConfirmed<T extends { duplicates?: boolean[] | undefined }>(stored: T): T {
  if (stored.duplicates) return stored
  throw new InvalidRequestError(
    "The append was stored, but the server has not confirmed its ID, so it may be a duplicate. " +
      "Let each proxy pass Stream-Message-Ids and Stream-Duplicate.",
  )
}
