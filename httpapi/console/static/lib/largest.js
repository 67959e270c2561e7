// @ts-check
// The largest streams and folders of a prefix. The server has no index by size, so the page walks all of them, and keeps the top.
import { getStreams } from "./api.js"
import { addUsage, usagePages } from "./usage.js"

export const LARGEST_MAX = 100

/** @typedef {Entry & {size_bytes: number}} Sized */

export class Largest {
  /** @type {Sized[]} the largest one first */ entries = []
  /** @type {Usage | undefined} of the streams that the walk has passed */ total
  /** The number of streams that have been compared, alone or as a part of their folder. */
  compared = 0
  /** @type {number | undefined} */ finishedAt
  /** @type {Error | undefined} */ error

  /** With a label, it compares the matching streams of all subfolders. @param {string} prefix @param {string} label */
  constructor(prefix, label) {
    this.prefix = prefix
    this.label = label
  }

  /** walk calls changed after each page, and at its end. It never throws. @param {AbortSignal} signal @param {() => void} changed */
  async walk(signal, changed) {
    try {
      if (!this.label) await this.#walkFolders(signal, changed)
      if (this.label || this.compared < (this.total?.streams ?? 0)) await this.#walkStreams(signal, changed)
      this.finishedAt = Date.now()
    } catch (error) {
      this.error = /** @type {Error} */ (error)
    }
    changed()
  }

  /** @param {string} name */
  remove(name) {
    this.entries = this.entries.filter((entry) => entry.name !== name)
  }

  /** @param {AbortSignal} signal @param {() => void} changed */
  async #walkFolders(signal, changed) {
    /** @type {Usage | undefined} the last folder, which the next page can continue */
    let last
    for await (const { usage, folders } of usagePages(this.prefix, signal)) {
      this.total = addUsage(usage, this.total)
      this.compared += folders.reduce((sum, folder) => sum + folder.streams, 0)
      if (last && folders[0]?.name === last.name) {
        folders[0] = addUsage(folders[0], last)
        this.remove(last.name)
      }
      last = folders.at(-1) ?? last
      this.#keep(folders.map((folder) => ({ ...folder, folder: true })))
      changed()
    }
  }

  /** @param {AbortSignal} signal @param {() => void} changed */
  async #walkStreams(signal, changed) {
    const query = { prefix: this.prefix, ...(this.label ? { label: this.label } : { delimiter: "/" }), actions: true, limit: 1000 }
    for (let after = ""; ;) {
      const { streams, next } = await getStreams({ ...query, after }, signal)
      this.compared += streams.length
      this.#keep(streams)
      changed()
      if (!next) return
      after = next
    }
  }

  /** @param {Sized[]} candidates */
  #keep(candidates) {
    this.entries = this.entries.concat(candidates).sort((a, b) => b.size_bytes - a.size_bytes).slice(0, LARGEST_MAX)
  }
}
