// The closed lease streams of the folder, and the order in which this server takes their runs.
import { report } from "../../adapters/shared.ts"
import type { StreamEntry } from "../../reader.ts"
import { sleep } from "../../streams.ts"
import { answerTimes, backoffMs, times, writeTimes } from "../../times.ts"
import type { LeaseId } from "./leases.ts"
import type { Seat, Seats } from "./seats.ts"
import type { Settings } from "./settings.ts"
import type { Wait } from "./takeover.ts"

/** Tries a takeover, which then owns the seat. Without a seat, it only looks after the run. */
export type Take = (id: LeaseId, seat: Seat | undefined) => Promise<"done" | "failed" | Wait>

interface Entry {
  id: LeaseId
  createdAt: number
  /** "busy": a takeover is running, or is to be repeated. One of a format that this package leaves alone stays so. */
  state: "busy" | Wait
  failures: number
  checkedAt: number
}

export const concurrentTakeovers = 4

export class Backlog {
  readonly #settings: Settings
  readonly #seats: Seats
  readonly #take: Take
  readonly #signal: AbortSignal
  readonly #entries = new Map<string, Entry>()
  #takers = 0

  constructor(settings: Settings, seats: Seats, take: Take, signal: AbortSignal) {
    this.#settings = settings
    this.#seats = seats
    this.#take = take
    this.#signal = signal
  }

  /** Follows the folder until the signal is aborted. */
  async follow(): Promise<void> {
    const { leases, options } = this.#settings
    const signal = this.#signal
    this.#seats.onRoom = () => this.#takeDue()
    for (let failures = 0; !signal.aborted; await sleep(pauseMs(failures++), signal)) {
      const checks = setInterval(() => this.#takeDue(), this.#checkMs / 4)
      try {
        for await (const { streams } of leases.mainstem.follow(leases.folder, { shallow: true, signal })) {
          failures = 0
          this.#update(streams.filter(({ closed }) => closed))
        }
      } catch (error) {
        report(error, options)
      } finally {
        clearInterval(checks)
      }
    }
  }

  // A run for which this server has no room is checked at this interval. It can have ended, or need a new deadline.
  get #checkMs(): number {
    return this.#settings.leases.takeWithinSeconds * 500
  }

  #update(closed: StreamEntry[]): void {
    const names = new Set(closed.map(({ name }) => name))
    for (const name of this.#entries.keys()) if (!names.has(name)) this.#entries.delete(name)
    for (const { name, created_at } of closed) {
      const id = !this.#entries.has(name) && this.#settings.leases.idOf(name)
      const createdAt = Date.parse(created_at)
      if (id) this.#entries.set(name, { id, createdAt, state: "room", failures: 0, checkedAt: performance.now() })
    }
    this.#takeDue()
  }

  #takeDue(): void {
    while (this.#takers < concurrentTakeovers && !this.#signal.aborted) {
      const due = this.#due()
      if (!due.length) return
      // With a random order, the servers seldom meet in an election. With a limit, the order decides who waits.
      const [name, entry] =
        this.#settings.maxRuns === Infinity
          ? due[Math.floor(Math.random() * due.length)]!
          : due.reduce((oldest, other) => (other[1].createdAt < oldest[1].createdAt ? other : oldest))
      const delayMs = Math.random() * delayMsMax(this.#seats.count, due.length)
      this.#takers++
      void this.#try(name, entry, delayMs).then(() => {
        this.#takers--
        this.#takeDue()
      })
    }
  }

  #due(): [string, Entry][] {
    const hasRoom = { room: this.#seats.hasRoom(false), turn: this.#seats.hasRoom(true) }
    const before = performance.now() - this.#checkMs
    return [...this.#entries].filter(
      ([, { state, checkedAt }]) => state !== "busy" && (hasRoom[state] || checkedAt <= before),
    )
  }

  async #try(name: string, entry: Entry, delayMs: number): Promise<void> {
    entry.state = "busy"
    const seat = this.#seats.take()
    await sleep(delayMs, this.#signal)
    if (!this.#entries.has(name)) return seat?.leave()
    const result = await this.#take(entry.id, seat)
    entry.checkedAt = performance.now()
    if (result === "room" || result === "turn") entry.state = result
    if (result !== "failed") return
    // A run that cannot be taken must not hold up the others.
    void sleep(pauseMs(entry.failures++), this.#signal).then(() => {
      entry.state = "room"
      this.#takeDue()
    })
  }
}

/** Returns the pause after a number of failures in a row. */
export function pauseMs(failures: number): number {
  return Math.min(backoffMs(failures) + failures * times.beatMs, times.silenceMs)
}

// A server slows down with its share of the runs, so that one which starts a moment later gets some too. The delays
// of a backlog add up to about the same time, whatever its size.
function delayMsMax(own: number, due: number): number {
  const rounds = Math.ceil((own + due) / concurrentTakeovers)
  return Math.min((writeTimes.tickMs + (answerTimes.spreadMs * own) / (own + due)) / rounds, 2 * writeTimes.tickMs)
}
