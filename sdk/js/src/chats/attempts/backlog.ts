// The runs of the folder that have no server, and the order in which this server takes them. Only a listing costs
// time for each run.
import { report } from "../../adapters/shared.ts"
import type { FolderChange, StreamEntry } from "../../reader.ts"
import { sleep } from "../../streams.ts"
import { answerTimes, backoffMs, times, writeTimes } from "../../times.ts"
import type { LeaseId } from "./leases.ts"
import type { Seat, Seats } from "./seats.ts"
import type { Settings } from "./settings.ts"
import type { Wait } from "./takeover.ts"

/** Tries a takeover, which then owns the seat. Without a seat, it only checks the run. */
export type Take = (id: LeaseId, seat: Seat | undefined) => Promise<"done" | "failed" | Wait>

interface Entry {
  name: string
  id: LeaseId
  /** Otherwise the run is paused. */
  isClosed: boolean
  /** The order among the entries that arrive together. */
  rank: number
  seenAt: number
  failures: number
  timer?: ReturnType<typeof setTimeout>
}

export const concurrentTakeovers = 4

export class Backlog {
  readonly #settings: Settings
  readonly #seats: Seats
  readonly #take: Take
  readonly #signal: AbortSignal
  readonly #entries = new Map<string, Entry>()
  // The first three get the seats, in this order. An entry keeps its place there during a check.
  readonly #queues = {
    suspects: new Set<Entry>(),
    started: new Set<Entry>(),
    reserved: new Set<Entry>(),
    check: new Set<Entry>(),
  }
  #takers = 0
  #checkers = 0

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
    this.#seats.onRoom = () => this.#serve()
    for (let failures = 0; !signal.aborted; await sleep(pauseMs(failures++), signal)) {
      try {
        for await (const changes of leases.changes(signal)) {
          failures = 0
          this.#update(changes)
        }
      } catch (error) {
        if (!signal.aborted) report(error, options)
      }
    }
    for (const name of this.#entries.keys()) this.#remove(name)
  }

  // An entry that remains is checked at this interval. Its run can have ended, or need a new deadline.
  get #checkMs(): number {
    return Math.min(this.#settings.leases.takeWithinSeconds * 500, answerTimes.backlogMs)
  }

  #update(changes: FolderChange[]): void {
    const added = changes.flatMap(({ type, data }) => {
      if (type === "stream") return this.#add(data) ?? []
      if (type === "deleted") this.#remove(data.name)
      if (type !== "listing") return []
      const names = new Set(data.streams.map(({ name }) => name))
      for (const name of this.#entries.keys()) if (!names.has(name)) this.#remove(name)
      return data.streams.flatMap((stream) => this.#add(stream) ?? [])
    })
    // The deadline of a started run can be near.
    for (const entry of added.sort((a, b) => a.rank - b.rank)) this.#enqueue(entry, entry.isClosed && !!entry.id.number)
    this.#serve()
  }

  #add({ name, closed, labels, created_at }: StreamEntry): Entry | undefined {
    if (this.#entries.get(name)?.isClosed === closed) return undefined
    this.#remove(name)
    const id = (closed || labels?.paused) && this.#settings.leases.idOf(name)
    if (!id) return undefined
    // With a random order, the servers seldom meet in an election. With a limit, the order decides who waits.
    const rank = this.#settings.maxRuns === Infinity ? Math.random() : Date.parse(created_at)
    const entry = { name, id, isClosed: closed, rank, seenAt: performance.now(), failures: 0 }
    this.#entries.set(name, entry)
    return entry
  }

  #remove(name: string): void {
    const entry = this.#entries.get(name)
    if (entry) this.#dequeue(entry)
    this.#entries.delete(name)
  }

  #has(entry: Entry): boolean {
    return this.#entries.get(entry.name) === entry
  }

  #enqueue(entry: Entry, needsCheck: boolean): void {
    if (!this.#has(entry)) return
    this.#queues.suspects.delete(entry)
    if (entry.isClosed) this.#queues[entry.id.number ? "started" : "reserved"].add(entry)
    if (needsCheck) this.#queues.check.add(entry)
    this.#enqueueAfter(entry, this.#checkMs)
  }

  #enqueueAfter(entry: Entry, ms: number): void {
    entry.timer = setTimeout(() => {
      this.#enqueue(entry, true)
      this.#serve()
    }, ms)
  }

  #dequeue(entry: Entry): void {
    clearTimeout(entry.timer)
    for (const queue of Object.values(this.#queues)) queue.delete(entry)
  }

  #serve(): void {
    if (this.#signal.aborted) return
    for (let entry; (entry = this.#next());) {
      if (this.#takers === concurrentTakeovers) return
      void this.#try(entry)
    }
    for (const entry of this.#queues.check) {
      if (this.#checkers === concurrentTakeovers) return
      void this.#check(entry)
    }
  }

  #next(): Entry | undefined {
    if (!this.#seats.hasRoom(false)) return undefined
    const { suspects, started, reserved } = this.#queues
    const [first] = suspects.size && this.#seats.hasRoom(true) ? suspects : started.size ? started : reserved
    return first
  }

  async #try(entry: Entry): Promise<void> {
    const { suspects, started, reserved } = this.#queues
    const delayMs = Math.random() * delayMsMax(this.#seats.count, suspects.size + started.size + reserved.size)
    const seat = this.#seats.take(performance.now() - entry.seenAt < this.#checkMs)!
    this.#dequeue(entry)
    this.#takers++
    await sleep(delayMs, this.#signal)
    const result = this.#has(entry) ? await this.#take(entry.id, seat) : seat.leave()
    this.#takers--
    if (this.#has(entry)) {
      if (result === "suspect") suspects.add(entry)
      // It also remains after "done", if the deletion has failed.
      this.#enqueueAfter(entry, result === "failed" ? pauseMs(entry.failures++) : this.#checkMs)
    }
    this.#serve()
  }

  async #check(entry: Entry): Promise<void> {
    this.#queues.check.delete(entry)
    this.#checkers++
    await this.#take(entry.id, undefined)
    this.#checkers--
    this.#serve()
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
