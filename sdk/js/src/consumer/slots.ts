// Limits the calls that run at once: `concurrency` in all, and one for each stream.
import type { Grant } from "./reads.ts"

/** What the slots need from a leased batch. */
interface Occupant {
  readonly grant: Grant
  readonly owner: object
  readonly next: number
  isSkipped: boolean
}

/** The requests of a webhook share this. It has no promises, which Cloudflare Workers tie to one request. */
export class Slots {
  readonly #concurrency: number
  readonly #running = new Map<string, Occupant>()
  // The running batches that have joined the call of another, and so occupy no slot.
  readonly #joined = new Set<Occupant>()
  // A stray is a batch that has ended although its call still runs. It keeps its slot unless its message was skipped.
  readonly #strays = new Map<string, Occupant>()

  constructor(concurrency: number) {
    this.#concurrency = concurrency
  }

  get free(): number {
    let free = this.#concurrency - this.#running.size + this.#joined.size
    for (const [stream, stray] of this.#strays) if (!stray.isSkipped && !this.#running.has(stream)) free--
    return free
  }

  /** Whether no batch can start, not even in the slot of a stray. */
  get isFull(): boolean {
    return this.#running.size - this.#joined.size >= this.#concurrency
  }

  /** Reports whether a batch got a slot. It shares that of its stream's stray, for which it must then wait. */
  take(batch: Occupant): boolean {
    const { stream } = batch.grant
    const stray = this.#strays.get(stream)
    const hasRoom = this.free > 0 || (stray && !stray.isSkipped)
    if (!hasRoom || this.#running.has(stream)) return false
    this.#running.set(stream, batch)
    return true
  }

  /** Reports whether a batch can join the call of another. No other call for its stream may be running. */
  join(batch: Occupant): boolean {
    const { stream } = batch.grant
    if (this.#running.has(stream) || this.hasStray(stream)) return false
    this.#running.set(stream, batch)
    this.#joined.add(batch)
    return true
  }

  release(batch: Occupant): void {
    const { stream } = batch.grant
    this.#joined.delete(batch)
    if (this.#running.get(stream) === batch) this.#running.delete(stream)
    const stray = this.#strays.get(stream)
    if (stray) stray.isSkipped ||= batch.isSkipped
  }

  addStray(batch: Occupant): void {
    this.#strays.set(batch.grant.stream, batch)
  }

  removeStray(batch: Occupant): void {
    if (this.#strays.get(batch.grant.stream) === batch) this.#strays.delete(batch.grant.stream)
  }

  hasStray(stream: string): boolean {
    return this.#strays.has(stream)
  }

  /** Forgets a stray whose message the cursor has passed. */
  onGrant({ stream, index }: Grant): void {
    if (index > (this.#strays.get(stream)?.next ?? Infinity)) this.#strays.delete(stream)
  }

  /** Forgets the calls of a worker that its host has terminated. */
  evict(owner: object): void {
    for (const batches of [this.#running, this.#strays]) {
      for (const [stream, batch] of batches) if (batch.owner === owner) batches.delete(stream)
    }
  }
}
