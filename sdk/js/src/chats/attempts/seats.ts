// The attempts that one server runs at a time. It limits their number, runs the suspects of crashes one by one, and
// marks the attempts whose crash another run can have caused.
//
// A crash takes all attempts of a process, although only one of them may be its cause. Four rules separate them:
//
// - If a run has lost its last `k` attempts, its next lease is `1 + r × (k − 1)` times as long, where `r` is a random
//   number from 0 to 1. Round it up to whole seconds. It is at most half the deadline, but at least the usual lease.
// - An attempt whose loss would reach the limit creates its lease stream with the label `shared=true`. It loses this
//   label while it is the only attempt at work in its process. Store each change of the label before the model of a new
//   attempt starts.
// - A run at its limit gets a further attempt if its lost lease stream has this label, or if its last attempt was a
//   further one and was not lost. This ends when one of the counts is three above the limit.
// - Further attempts are suspects: a server runs only one at a time, and checks this before the election. It renews the
//   deadline of the runs that wait. On a server that follows the folder, a run that has lost its last three attempts
//   is a suspect too, but only until its first periodic check.
//
// Below its limit, a run thus waits about a minute for other suspects. With a webhook or a queue, it does not wait.
import type { NextAttempt } from "../format/tally.ts"
import type { Lease } from "./leases.ts"

// One or two crashes are ordinary, and must not make runs wait for each other.
const crashesOfSuspect = 3

export class Seats {
  /** Is called when a seat has become free. */
  onRoom: () => void = () => {}
  readonly #max: number
  readonly #taken = new Set<Seat>()
  // The attempts that have given up their seat to wait for another run, and want it back. They go first.
  readonly #returning = new Map<Seat, () => void>()
  // The attempts that run one by one. Only one of them has a seat.
  readonly #suspects = new Set<Seat>()
  // The attempts whose model can have started.
  readonly #working = new Set<Seat>()
  // The leases of the attempts whose loss would reach the limit.
  readonly #last = new Map<Seat, Lease>()

  constructor(max: number) {
    this.#max = max
  }

  get count(): number {
    return this.#taken.size
  }

  hasRoom(isSuspect: boolean): boolean {
    return this.#taken.size < this.#max && (!isSuspect || !this.#hasSuspect())
  }

  /**
   * Below its limit, a suspect waits for another one only with `isPatient`. Three stalls of the store make all runs
   * suspects, and these must not run one by one for hours.
   */
  take(isPatient = false): Seat | undefined {
    if (!this.hasRoom(false)) return undefined
    const seat: Seat = {
      admit: ({ right, lostInRow }) => {
        const isSuspect = right === "further" || (right === "usual" && isPatient && lostInRow >= crashesOfSuspect)
        if (isSuspect && this.#hasSuspect()) return false
        if (isSuspect) this.#suspects.add(seat)
        return true
      },
      hold: (lease, { isLast }) => {
        if (isLast) this.#last.set(seat, lease)
      },
      vacate: () => this.#vacate(seat),
      occupy: (signal) => this.#occupy(seat, signal),
      leave: () => {
        this.#last.delete(seat)
        this.#suspects.delete(seat)
        if (this.#working.delete(seat)) void this.#mark()
        this.#returning.delete(seat)
        this.#vacate(seat)
      },
    }
    this.#taken.add(seat)
    return seat
  }

  #hasSuspect(): boolean {
    return [...this.#suspects].some((seat) => this.#taken.has(seat))
  }

  #vacate(seat: Seat): void {
    if (!this.#taken.delete(seat)) return
    for (const [other, wake] of this.#returning) {
      if (!this.hasRoom(false)) break
      if (!this.hasRoom(this.#suspects.has(other))) continue
      this.#taken.add(other)
      this.#returning.delete(other)
      wake()
    }
    this.onRoom()
  }

  async #occupy(seat: Seat, signal: AbortSignal): Promise<void> {
    if (signal.aborted) return
    if (this.hasRoom(this.#suspects.has(seat))) this.#taken.add(seat)
    if (!this.#taken.has(seat)) {
      await new Promise<void>((wake) => {
        this.#returning.set(seat, wake)
        signal.addEventListener("abort", () => wake())
      })
    }
    if (signal.aborted) return
    this.#working.add(seat)
    await this.#mark()
  }

  async #mark(): Promise<void> {
    const isAlone = (seat: Seat) => this.#working.size === 1 && this.#working.has(seat)
    await Promise.all([...this.#last].map(([seat, lease]) => lease.mark(!isAlone(seat))))
  }
}

/** The right of one attempt to run on this server. */
export interface Seat {
  /** Reports whether the attempt may begin. A suspect may not while another one has a seat. */
  admit: (next: NextAttempt) => boolean
  /** Takes note of the attempt that a takeover has begun. */
  hold: (lease: Lease, next: NextAttempt) => void
  /** Frees the seat while its request waits for another run, which can need this very seat. */
  vacate: () => void
  /** Waits until the attempt has its seat, and the store shows who shares the server. The model starts after it. */
  occupy: (signal: AbortSignal) => Promise<void>
  leave: () => void
}
