// @ts-check
// The live listing of a folder.
import { listStreams, request } from "./api.js"
import { liveSignal } from "./connection.js"
import { sleep } from "./dom.js"

const ENTRIES_MAX = 200, RELOAD_PAUSE = 500, EVENT_BYTES_MAX = 1 << 20, SILENCE_TIMEOUT = 35_000

/**
 * followFolder passes events to receive until signal ends. EventSource cannot send a key in a header.
 * @param {any} query @param {AbortSignal} signal @param {(event: FolderEvent) => unknown} receive
 * @param {() => unknown} [caughtUp] is called after the events that have arrived together
 */
export async function followFolder(query, signal, receive, caughtUp) {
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
        await caughtUp?.()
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
    this.label = label
    this.start = start
    this.signal = signal
  }

  async load() {
    /** @type {ListPage} */
    const page = await listStreams({ ...this.query, after: this.start.after }, this.signal)
    const all = [...page.streams, ...(page.prefixes ?? []).map((name) => ({ name, folder: true }))]
    this.entries = new Map(all.map((entry) => [entry.name, entry]))
    this.next = page.next ? { after: page.next, name: [...this.entries.keys()].sort().pop() ?? "" } : undefined
  }

  /**
   * follow keeps the page current. It follows the streams of all subfolders, because the events of a listing with a
   * delimiter do not report the growth of a folder.
   * @param {() => void} changed @param {(event: FolderEvent, folder?: string) => void} observe gets each event
   */
  follow(changed, observe) {
    const { prefix } = this.query
    let needsLoad = false
    const receive = (/** @type {FolderEvent} */ event) => {
      const { kind, data } = event, folder = data && "name" in data ? this.#folderOf(data.name) : undefined
      this.isLive = kind !== "lost"
      if (kind === "stream") this.#put(folder && !this.label ? { name: folder, folder: true } : data)
      if (kind === "deleted" && (!folder || this.label)) this.entries.delete(data.name)
      // Only the server knows whether a folder has lost its last stream.
      const mayLackEntries = kind === "deleted" && (this.entries.has(folder ?? "") || (this.next && !this.entries.size))
      needsLoad ||= Boolean(kind === "listing" || mayLackEntries || this.entries.size > ENTRIES_MAX)
      observe(event, folder)
      changed()
    }
    followFolder({ prefix, ...(this.label && { label: this.label }), actions: true, limit: 1 }, this.signal, receive, async () => {
      if (!needsLoad) return
      await this.load()
      needsLoad = false
      changed()
      await sleep(RELOAD_PAUSE)
    })
  }

  /** @param {string} name */
  #folderOf(name) {
    const slash = name.indexOf("/", this.query.prefix.length)
    return slash < 0 ? undefined : name.slice(0, slash + 1)
  }

  /** @param {Entry} entry */
  #put(entry) {
    if (entry.name > this.start.name && !(this.next && entry.name > this.next.name)) this.entries.set(entry.name, entry)
  }
}

/** @param {Entry} entry */
export const writtenAt = (entry) => Date.parse(entry.last_write_at ?? entry.created_at ?? "") || 0
