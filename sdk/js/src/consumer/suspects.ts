// A batch handler's search for the message that has failed a call.

const streamsMax = 10_000

/**
 * Has a range of suspect messages for each stream, by its key prefix. A range outlasts its lease, because a retry
 * delay or the end of a time slice can interrupt the search. Another worker starts its own.
 */
export class Suspects {
  readonly #ranges = new Map<string, { from: number; end: number; size: number }>()

  /** Records that a call with `count` messages has failed, and limits their next calls to `size` messages. */
  narrow(prefix: string, from: number, count: number, size: number): void {
    const ranges = this.#ranges
    ranges.delete(prefix)
    if (ranges.size >= streamsMax) ranges.delete(ranges.keys().next().value!)
    ranges.set(prefix, { from, end: from + count, size })
  }

  /** Returns the most messages for a call that starts at an index, and forgets a range that the cursor has left. */
  limit(prefix: string, index: number): number {
    const range = this.#ranges.get(prefix)
    if (range && range.from <= index && index < range.end) return Math.min(range.size, range.end - index)
    this.#ranges.delete(prefix)
    return Infinity
  }
}
