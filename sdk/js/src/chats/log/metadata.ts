// The small values that an application stores with a chat and with its messages.
//
// Those of a chat are in its state and its labels. Those of messages are a chain of entries in which each takes over
// the smaller ones, as with deletions. A page of the history thus reads a logarithmic number of them.
import { GoneError, ignore, InvalidRequestError } from "../../errors.ts"
import { isFields } from "../format/fields.ts"
import { merged, type Metadata } from "../format/views.ts"
import { idLengthMax, type Log, type MetadataRow } from "./log.ts"

// The list has the metadata of a chat from the labels of its log, which have 1 KiB together.
const chatBytesMax = 256
const messageBytesMax = 1024
// A page reads the metadata of all messages.
const totalBytesMax = 1024 * 1024
// To store this number of rows again costs less than a further read.
const fewRows = 16

/** Returns a change of metadata as it would arrive in JSON. */
export function checkMetadata(
  values: unknown,
  messageId: unknown,
): { values: Metadata; messageId: string | undefined } {
  if (messageId != null && !(typeof messageId === "string" && messageId && messageId.length <= idLengthMax)) {
    throw new InvalidRequestError("messageId is invalid. Pass the ID of a message.")
  }
  const parsed =
    Object.prototype.toString.call(values) === "[object Object]" && parseObject(() => JSON.stringify(values))
  if (!parsed) throw new InvalidRequestError("The metadata is invalid. Pass an object with values that JSON can hold.")
  return { values: parsed, messageId: (messageId as string | null) ?? undefined }
}

/** Returns the object in a JSON text, or `undefined` if there is none. */
export function parseObject(text: () => string): Metadata | undefined {
  try {
    const value: unknown = JSON.parse(text())
    return isFields(value) ? value : undefined
  } catch {
    return undefined
  }
}

/** Merges values into the metadata of the chat or of a message. `null` removes a key. */
export async function setMetadata(
  log: Log,
  { values, messageId: id }: ReturnType<typeof checkMetadata>,
): Promise<void> {
  if (id === undefined) {
    const whole = mergedWithin(log.state.metadata, values, chatBytesMax)
    log.state.metadata = Object.keys(whole).length ? whole : undefined
    return
  }
  const earlier = await entriesSince(log, -1)
  const all = latestOf(earlier)
  const old = all.get(id)?.values ?? {}
  const row = { id, at: log.length, values: mergedWithin(old, values, messageBytesMax) }
  if (JSON.stringify(row.values) === JSON.stringify(old)) return
  if (bytesOf(row.values) > bytesOf(old) && bytesOf([...all.set(id, row).values()]) > totalBytesMax) {
    throw new InvalidRequestError(
      `The messages of the chat have more than ${totalBytesMax} bytes of metadata. Remove some.`,
    )
  }
  // The new entry takes over the small ones before it, so that a reader needs few of them.
  let rows = [row]
  while (earlier[0] && earlier[0].rows.length <= Math.max(fewRows, 2 * rows.length)) {
    rows = [...latestOf([{ rows }, earlier.shift()!]).values()]
  }
  log.state.messageMetadata = log.add({ type: "metadata", rows, previous: earlier[0]?.number })
}

/** Returns the metadata of the messages. It can omit what has last changed at the entry `since` or before. */
export async function metadataRows(log: Log, since = -1): Promise<MetadataRow[]> {
  return [...latestOf(await entriesSince(log, since)).values()]
}

// Newest first.
async function entriesSince(log: Log, since: number): Promise<{ number: number; rows: MetadataRow[] }[]> {
  const entries = []
  for (let number = log.state.messageMetadata; number !== undefined && number > since;) {
    const entry = await log.expect(number, "metadata").catch(ignore(GoneError))
    if (!entry) break // A retention removes the messages before their metadata.
    entries.push({ number, rows: entry.rows })
    number = entry.previous !== undefined && entry.previous < number ? entry.previous : undefined
  }
  return entries
}

function latestOf(entries: { rows: MetadataRow[] }[]): Map<string, MetadataRow> {
  const latest = new Map<string, MetadataRow>()
  for (const { rows } of entries) for (const row of rows) if (!latest.has(row.id)) latest.set(row.id, row)
  return latest
}

function mergedWithin(old: Metadata | undefined, values: Metadata, bytesMax: number): Metadata {
  const whole = merged(old ?? {}, values)
  if (bytesOf(whole) <= bytesMax) return whole
  throw new InvalidRequestError(
    `The metadata has more than ${bytesMax} bytes as JSON. Store larger values in your database.`,
  )
}

function bytesOf(value: unknown): number {
  return new TextEncoder().encode(JSON.stringify(value)).length
}
