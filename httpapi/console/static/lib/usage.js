// @ts-check
// The sizes of folders. The server has no index of them, so the page counts them, and then adds the growth that it sees.
import { getStreams } from "./api.js"
import { writtenAt } from "./folder.js"

const COUNTED_PAGES_MAX = 10, KNOWN_SIZES_MAX = 10_000, PAUSE_MAX = 60_000
// The pause after a count is a multiple of its duration, which limits its share of the server.
const PAUSE_FACTOR = 30, OUTDATED_PAUSE_FACTOR = 8

/**
 * usagePages returns the pages of the usage of a prefix. The first folder of a page can continue the last one of the page before.
 * @param {string} prefix @param {AbortSignal} signal @returns {AsyncGenerator<UsagePage>}
 */
export async function* usagePages(prefix, signal) {
  for (let after = ""; ;) {
    /** @type {UsagePage} */
    const page = await getStreams({ prefix, usage: true, after }, signal)
    yield page
    if (!page.next) return
    after = page.next
  }
}

/** @type {(a: Usage, b?: Usage) => Usage} */
export const addUsage = (a, b) => !b ? a : { ...(writtenAt(a) > writtenAt(b) ? a : b),
  streams: a.streams + b.streams, size_bytes: a.size_bytes + b.size_bytes }

/** pauseAfter returns how long to rest after work that has taken some milliseconds. @param {number} took */
export const pauseAfter = (took, factor = PAUSE_FACTOR) => Math.min(PAUSE_MAX, factor * took)

// LiveUsage has the usage of a prefix and of its folders.
export class LiveUsage {
  /** @type {Usage | undefined} */ total
  /** @type {Map<string, Usage>} */ folders = new Map()
  /** @type {string | undefined} the folder in which the count has stopped */ partialFolder
  isPartial = false
  countsAll = false
  countedAt = 0
  /** It is true after a change of an unknown size, until a count has covered it. */
  isOutdated = false

  #took = 0
  #isCounting = false
  #unknownChanges = 0
  /** @type {Map<string, Entry>} the last event of each stream */ #seen = new Map()

  /** @param {string} prefix */
  constructor(prefix) {
    this.prefix = prefix
  }

  /** countAll lifts the limit of COUNTED_PAGES_MAX, and makes a count due. */
  countAll() {
    this.countsAll = true
    this.#took = 0
  }

  /** countIfDue reports whether it has counted. @param {AbortSignal} signal */
  async countIfDue(signal) {
    const start = Date.now(), changes = this.#unknownChanges
    const pause = pauseAfter(this.#took, this.isOutdated ? OUTDATED_PAUSE_FACTOR : PAUSE_FACTOR)
    if (this.#isCounting || start < this.countedAt + pause) return false
    this.#isCounting = true
    try {
      await this.#count(signal)
    } finally {
      this.#isCounting = false
    }
    this.countedAt = Date.now()
    this.#took = this.countedAt - start
    this.isOutdated = this.#unknownChanges !== changes
    return true
  }

  /** receive applies an event of the streams below the prefix. @param {FolderEvent} event @param {string} [folder] that of its stream */
  receive({ kind, data }, folder) {
    if (kind !== "stream") {
      if (kind === "deleted") this.#seen.delete(data.name)
      else this.#seen.clear() // Events can be missing.
      return this.#noteUnknownChange()
    }
    const before = this.#seen.get(data.name)
    if (!before || this.#isCounting) this.#noteUnknownChange()
    if (!before && this.#seen.size === KNOWN_SIZES_MAX) this.#seen.clear()
    this.#seen.set(data.name, data)
    const growth = (data.size_bytes ?? 0) - ((before ?? data).size_bytes ?? 0)
    for (const usage of [this.total, folder && this.folders.get(folder)]) {
      if (!usage) continue
      usage.size_bytes = Math.max(0, usage.size_bytes + growth)
      if (data.last_write_at && writtenAt(data) > writtenAt(usage)) usage.last_write_at = data.last_write_at
    }
  }

  #noteUnknownChange() {
    this.#unknownChanges++
    this.isOutdated = true
  }

  /** @param {AbortSignal} signal */
  async #count(signal) {
    /** @type {Map<string, Usage>} */
    const folders = new Map()
    let total, last, next, pages = 0
    for await (const page of usagePages(this.prefix, signal)) {
      total = addUsage(page.usage, total)
      for (const folder of page.folders) folders.set(folder.name, addUsage(folder, folders.get(folder.name)))
      last = page.folders.at(-1)?.name ?? last
      next = page.next
      if (++pages === COUNTED_PAGES_MAX && !this.countsAll) break
    }
    Object.assign(this, { total, folders, isPartial: Boolean(next), partialFolder: next && last })
  }
}
