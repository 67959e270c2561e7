// Starts the batches of a worker as slots become free, and decides how many more to fetch.
import { times } from "../times.ts"
import type { LeasedBatch } from "./batch.ts"
import { messagesMax } from "./pace.ts"
import type { Slots } from "./slots.ts"

/** The most leases that a worker can hold, and the most acks in a request. */
export const leasesMax = 1000

export class Scheduler {
  /** The batches that wait for a slot, oldest first, with their arrival times. */
  readonly queued = new Map<LeasedBatch, number>()
  readonly #slots: Slots
  readonly #streamsPerCall: number
  #running = 0
  // The started batch that is about to gather queued ones into its call. Until then, they get no slots.
  #gatherer: LeasedBatch | undefined
  // When the recent fast, successful batches ended.
  #successes: number[] = []
  #askedAt = 0

  constructor(slots: Slots, streamsPerCall: number) {
    this.#slots = slots
    this.#streamsPerCall = streamsPerCall
  }

  get size(): number {
    return this.queued.size + this.#running
  }

  /**
   * Returns the number of leases to ask for: enough for the free slots, plus a prefetch that grows with the throughput.
   * The prefetch must last for a round trip, so it counts at least the successes since the last request.
   */
  demand(now: number): number {
    this.#successes = this.#successes.filter((at) => at >= Math.min(now - times.momentMs, this.#askedAt))
    this.#askedAt = now
    let messages = 0
    for (const { grant } of this.queued.keys()) messages += grant.messages?.length ?? 0
    const { free } = this.#slots
    const wanted = messages < messagesMax ? free * this.#streamsPerCall + 2 * this.#successes.length : free
    return Math.max(0, Math.min(wanted - this.queued.size, leasesMax - this.size))
  }

  fill(): void {
    for (const batch of this.queued.keys()) {
      if (this.#slots.isFull || this.#gatherer) return
      if (!this.#slots.take(batch)) continue
      this.queued.delete(batch)
      this.#running++
      const { stream, messages } = batch.grant
      const gathers = this.#streamsPerCall > 1 && messages && batch.mayShareCall && !this.#slots.hasStray(stream)
      if (gathers) this.#gatherer = batch
      void batch.run()
    }
  }

  /** Starts the queued batches that fit into a call with room for this many more messages. */
  join(room: number): LeasedBatch[] {
    const joined: LeasedBatch[] = []
    for (const batch of this.queued.keys()) {
      if (!room || joined.length + 1 >= this.#streamsPerCall) break
      const count = batch.grant.messages?.length ?? Infinity
      if (count > room || !batch.mayShareCall || !this.#slots.join(batch)) continue
      this.queued.delete(batch)
      this.#running++
      joined.push(batch)
      room -= count
    }
    this.#gatherer = undefined
    this.fill()
    return joined
  }

  /** Reverses `join` for one batch. */
  requeue(batch: LeasedBatch): void {
    this.#running--
    this.#slots.release(batch)
    this.queued.set(batch, performance.now())
    this.fill()
  }

  remove(batch: LeasedBatch, now: number): void {
    if (batch.next === batch.grant.next_index && now - batch.startedAt < times.momentMs) this.#successes.push(now)
    if (this.queued.delete(batch)) return
    if (batch === this.#gatherer) this.#gatherer = undefined
    this.#running--
    this.#slots.release(batch)
    // Cancellations come in groups, and the next batch may be among them. The worker fills the slot afterwards.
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
