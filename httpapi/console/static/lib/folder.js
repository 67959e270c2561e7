// @ts-check
// The live listing of a folder, and its usage.
import { getStreams, listStreams, request } from "./api.js"
import { liveSignal } from "./connection.js"
import { sleep } from "./dom.js"

const ENTRIES_MAX = 200, COUNTED_PAGES_MAX = 10, EVENT_BYTES_MAX = 1 << 20, SILENCE_TIMEOUT = 35_000

/**
 * followFolder passes events to receive until signal ends. EventSource cannot send a key in a header.
 * @param {any} query @param {AbortSignal} signal @param {(event: FolderEvent) => unknown} receive
 */
export async function followFolder(query, signal, receive) {
  for (; !signal.aborted; await sleep(2000)) {
    if (liveSignal().aborted) continue
    const done = new AbortController(), open = AbortSignal.any([signal, liveSignal(), done.signal]), utf8 = new TextDecoder()
    try {
      const { parts } = await request(`/v1/streams?${new URLSearchParams({ ...query, live: "sse" })}`,
        { signal: open, live: true, timeout: SILENCE_TIMEOUT })
      let rest = "", size = -1 // size counts the events after the first listing.
      for await (const part of parts) {
        const events = (rest + utf8.decode(part, { stream: true })).split("\n\n")
        rest = events.pop() ?? ""
        for (const text of events) {
          const [, kind, data] = /^event: (\w+)\ndata: (.*)/ms.exec(text) ?? []
          if (!kind) continue
          size += size < 0 ? 1 : data.length
          await receive(/** @type {FolderEvent} */ ({ kind, data: JSON.parse(data) }))
        }
        if (size > EVENT_BYTES_MAX) break // The pause limits the cost of a very busy folder.
      }
    } catch {
      if (!signal.aborted) receive({ kind: "lost" })
    }
    done.abort()
  }
}

// Listing is one page of the streams and folders with a prefix. With a label, it has the matching streams of all subfolders.
export class Listing {
  /** @type {Map<string, Entry>} */ entries = new Map()
  /** @type {{after: string, name: string} | undefined} the position and the name at which the next page begins */ next
  isLive = false

  /** @param {string} prefix @param {{after: string, name: string}} start @param {AbortSignal} signal */
  constructor(prefix, start, signal, label = "") {
    this.query = { prefix, ...(label ? { label } : { delimiter: "/" }), actions: true, limit: 100 }
    this.start = start
    this.signal = signal
  }

  /** @param {ListPage} [first] the first page, if it is known */
  async load(first) {
    const { after } = this.start, isUsable = first && !after && (!first.next || first.streams.length || first.prefixes)
    /** @type {ListPage} */
    const page = isUsable ? first : await listStreams({ ...this.query, after }, this.signal)
    const all = [...page.streams, ...(page.prefixes ?? []).map((name) => ({ name, folder: true }))]
    this.entries = new Map(all.map((entry) => [entry.name, entry]))
    this.next = page.next ? { after: page.next, name: [...this.entries.keys()].sort().pop() ?? "" } : undefined
  }

  /** @param {() => void} changed */
  follow(changed) {
    followFolder(this.query, this.signal, async ({ kind, data }) => {
      const { entries, next } = this
      this.isLive = kind !== "lost"
      if (kind === "listing") await this.load(data)
      else if (kind === "deleted") entries.delete(data.name)
      else if (data && data.name > this.start.name && !(next && data.name > next.name)) {
        entries.set(data.name, { ...data, folder: kind === "folder" })
      }
      if (this.entries.size > ENTRIES_MAX || (kind === "deleted" && next && !entries.size)) await this.load()
      changed()
    })
  }
}

/**
 * measure adds up the usage of a prefix and of its folders. Unless all is set, it can stop early.
 * @param {string} prefix @param {boolean} all @param {AbortSignal} signal
 */
export async function measure(prefix, all, signal) {
  /** @type {Map<string, Usage>} */
  const folders = new Map()
  let total, last, after = ""
  for (let pages = 0; !pages || (after && (all || pages < COUNTED_PAGES_MAX)); pages++) {
    const page = await getStreams({ prefix, usage: true, after }, signal)
    total = add(page.usage, total)
    for (const folder of page.folders) folders.set((last = folder.name), add(folder, folders.get(folder.name)))
    after = page.next
  }
  return { total, folders, isPartial: Boolean(after), partialFolder: after && last }
}

/** @type {(a: Usage, b?: Usage) => Usage} */
const add = (a, b) => !b ? a : { ...(writtenAt(a) > writtenAt(b) ? a : b),
  streams: a.streams + b.streams, size_bytes: a.size_bytes + b.size_bytes }

/** @param {Entry} entry */
export const writtenAt = (entry) => Date.parse(entry.last_write_at ?? entry.created_at ?? "") || 0
