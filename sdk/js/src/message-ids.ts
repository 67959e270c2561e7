// Message IDs, with which the server deduplicates appends.
import type { Connection } from "./connection.ts"
import { InvalidRequestError } from "./errors.ts"
import { lacks } from "./extensions.ts"
import { sleep } from "./streams.ts"
import { times } from "./times.ts"

// A node accepts 256 IDs in an append, and many proxies refuse a header above 8 KiB.
const idsMax = 256
const headerLengthMax = 4096
const idBytesMax = 1024
// A new cluster needs a moment to reach its feature level.
const probesMax = 4

// The connections whose last append with IDs was confirmed.
const confirmed = new WeakSet<Connection>()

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

/** Sends an append with IDs, which an older node would ignore. */
export async function withIds<T extends { duplicates?: boolean[] | undefined }>(
  connection: Connection,
  name: string,
  send: () => Promise<T>,
): Promise<T> {
  for (let probes = 1; !confirmed.has(connection) && (await lacks(connection, "message-ids", name)); probes++) {
    if (probes === probesMax) {
      throw new InvalidRequestError(
        "The cluster does not support message IDs. Upgrade all its nodes, and remove cluster.max_feature_level.",
      )
    }
    await sleep(times.beatMs)
  }
  const stored = await send()
  if (!stored.duplicates) {
    confirmed.delete(connection)
    throw new InvalidRequestError(
      "The append was stored, but the server has not confirmed its ID, so it may be a duplicate. " +
        "Upgrade all nodes, and let each proxy pass Stream-Message-Ids and Stream-Duplicate.",
    )
  }
  confirmed.add(connection)
  return stored
}
