// The attempts that one server runs at a time. It limits their number, runs only one further attempt, and marks the
// attempts whose crash another run can have caused.
import type { NextAttempt } from "../format/tally.ts"
import type { Lease } from "./leases.ts"

export class Seats {
  /** Is called when a seat, or the turn for a further attempt, has become free. */
  onRoom: () => void = () => {}
  readonly #max: number
  readonly #taken = new Set<Seat>()
  // The attempts that have given up their seat to wait for another run, and want it back. They go first.
  readonly #returning = new Map<Seat, () => void>()
  // The attempts that follow a crash.
  readonly #suspects = new Set<Seat>()
  // The leases of the attempts whose loss would reach the limit.
  readonly #last = new Map<Seat, Lease>()

  constructor(max: number) {
    this.#max = max
  }

  get count(): number {
    return this.#taken.size
  }

  hasRoom(isFurther: boolean): boolean {
    return this.#taken.size < this.#max && !(isFurther && this.#hasFurther())
  }

  take(): Seat | undefined {
    if (!this.hasRoom(false)) return undefined
    const seat: Seat = {
      isFurther: false,
      claimFurther: () => {
        if (this.#hasFurther()) return false
        this.#suspects.add(seat)
        seat.isFurther = true
        return true
      },
      hold: (lease, { cause, isLast }) => {
        if (cause === "lost") this.#suspects.add(seat)
        if (isLast) this.#last.set(seat, lease)
      },
      vacate: () => this.#vacate(seat),
      occupy: (signal) => this.#occupy(seat, signal),
      leave: () => {
        this.#last.delete(seat)
        if (this.#suspects.delete(seat)) void this.#mark()
        this.#returning.delete(seat)
        this.#vacate(seat)
      },
    }
    this.#taken.add(seat)
    return seat
  }

  #hasFurther(): boolean {
    return [...this.#suspects].some((seat) => seat.isFurther && this.#taken.has(seat))
  }

  #vacate(seat: Seat): void {
    if (!this.#taken.delete(seat)) return
    for (const [other, wake] of this.#returning) {
      if (!this.hasRoom(other.isFurther)) continue
      this.#taken.add(other)
      this.#returning.delete(other)
      wake()
    }
    this.onRoom()
  }

  async #occupy(seat: Seat, signal: AbortSignal): Promise<void> {
    if (signal.aborted) return
    if (this.hasRoom(seat.isFurther)) this.#taken.add(seat)
    if (!this.#taken.has(seat)) {
      await new Promise<void>((wake) => {
        this.#returning.set(seat, wake)
        signal.addEventListener("abort", () => wake())
      })
    }
    if (this.#suspects.has(seat) || this.#last.has(seat)) await this.#mark()
  }

  async #mark(): Promise<void> {
    const isShared = (seat: Seat) => this.#suspects.size > Number(this.#suspects.has(seat))
    await Promise.all([...this.#last].map(([seat, lease]) => lease.mark(isShared(seat))))
  }
}

/** The right of one attempt to run on this server. */
export interface Seat {
  isFurther: boolean
  /** Takes the turn for a further attempt, and reports whether it was free. */
  claimFurther: () => boolean
  /** Takes note of the attempt that a takeover has begun. */
  hold: (lease: Lease, next: NextAttempt) => void
  /** Frees the seat while its request waits for another run, which can need this very seat. */
  vacate: () => void
  /** Waits until the attempt has its seat, and the store shows who shares the server. The model starts after it. */
  occupy: (signal: AbortSignal) => Promise<void>
  leave: () => void
}
