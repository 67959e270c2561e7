// Runs the batches of a worker within its concurrency, and decides how many more to fetch.
import { times } from "../times.ts"
import type { LeasedBatch } from "./batch.ts"

/** The most leases that a worker can hold, and the most acks in a request. */
export const leasesMax = 1000
/** The most messages in a batch. A worker that has queued as many stops prefetching. */
export const messagesMax = 100_000

export class Slots {
  /** The batches that wait for a slot, oldest first, with their arrival times. */
  readonly queued = new Map<LeasedBatch, number>()
  /** The running batch of each stream. */
  readonly running = new Map<string, LeasedBatch>()
  readonly #concurrency: number
  // When the recent fast, successful batches ended.
  #successes: number[] = []

  constructor(concurrency: number) {
    this.#concurrency = concurrency
  }

  get size(): number {
    return this.queued.size + this.running.size
  }

  /** Returns the number of leases to ask for: the free slots, plus a prefetch that grows with the throughput. */
  demand(now: number): number {
    this.#successes = this.#successes.filter((at) => now - at < times.momentMs)
    let messages = 0
    for (const { grant } of this.queued.keys()) messages += grant.messages?.length ?? 0
    const prefetch = messages < messagesMax ? 2 * this.#successes.length : 0
    return Math.max(0, Math.min(this.#concurrency + prefetch, leasesMax) - this.size)
  }

  fill(): void {
    for (const batch of this.queued.keys()) {
      if (this.running.size >= this.#concurrency) return
      if (this.running.has(batch.grant.stream)) continue // A cancelled call is still running.
      this.queued.delete(batch)
      this.running.set(batch.grant.stream, batch)
      void batch.run()
    }
  }

  remove(batch: LeasedBatch, now: number): void {
    if (batch.next === batch.grant.next_index && now - batch.startedAt < times.momentMs) this.#successes.push(now)
    if (this.queued.delete(batch)) return
    this.running.delete(batch.grant.stream)
    // Cancellations come in groups, and the next batch may be among them. The next response fills the slot.
    if (!batch.isCancelled) this.fill()
  }

  /** Gives back the queued batches that arrived before a time. */
  release(before: number): void {
    for (const [batch, arrivedAt] of this.queued) {
      if (arrivedAt >= before) return
      batch.end()
    }
  }
}
