// The entries that a log has read on its walks. A walk can pass through the whole chat, so the oldest reads are dropped.

// The reads for one jump fit several times, and all those of an ordinary request do.
const bytesMax = 16 * 1024 * 1024

export class EntryCache<T> {
  // In the order of their reads.
  readonly #entries = new Map<number, { entry: T; bytes: number }>()
  #bytes = 0

  get(number: number): T | undefined {
    return this.#entries.get(number)?.entry
  }

  has(number: number): boolean {
    return this.#entries.has(number)
  }

  set(number: number, entry: T, bytes: number): void {
    this.delete(number)
    this.#entries.set(number, { entry, bytes })
    this.#bytes += bytes
  }

  delete(number: number): void {
    this.#bytes -= this.#entries.get(number)?.bytes ?? 0
    this.#entries.delete(number)
  }

  /** Drops the oldest entries beyond the limit. Call it before the entries of a read are set, so that these all stay. */
  trim(): void {
    for (const number of this.#entries.keys()) {
      if (this.#bytes <= bytesMax) return
      this.delete(number)
    }
  }
}
