// Lets several live reads share one request.
import { type Connection, isEventStream } from "./connection.ts"
import { eventsOf, type ServerEvent } from "./sse.ts"
import { noop, sleep } from "./streams.ts"
import { times } from "./times.ts"

/** The data of the event `control`. */
export interface Control {
  streamNextOffset: string
  streamNextIndex?: number
  streamCursor?: string
  upToDate?: boolean
  streamClosed?: boolean
  streamCloseReason?: string
  streamCloseWill?: boolean
}

/** One live read, with the fields of /v1/reads in docs/http-api.md. */
export interface Part {
  stream?: string
  offset?: string
  prefix?: string
  delimiter?: string | undefined
  label?: string[]
  ticket: string | null
}

interface Member {
  /** Its offset follows the events that have arrived. */
  part: Part
  /** The events that the caller has not taken yet, and the length of those that have arrived while it was busy. */
  events: ServerEvent[]
  length: number
  /** Set while the caller waits. */
  wake?: (() => void) | undefined
  isRefused?: boolean
}

export const partsMax = 1000
// A read whose caller is so far behind leaves the request, because the others must continue.
const queuedLengthMax = 1 << 20

/**
 * Follows many streams and folders with one request. It replaces the request when a read joins or leaves, and when the
 * response has reached its maximum duration.
 *
 * It repeats nothing. After each other end or failure, a read first sends a single request, which gets the errors, the
 * repetitions, the next node and a new ticket.
 */
export class SharedReads {
  readonly #connection: Connection
  readonly #onIdle: () => void
  readonly #members = new Set<Member>()
  #isRunning = false
  #request: AbortController | undefined
  #onChange: () => void = noop
  // The number of requests that have ended since the last event, unless this client has ended them.
  #failures = 1

  /** `onIdle` is called when the last read has left, and the request has ended. */
  constructor(connection: Connection, onIdle: () => void) {
    this.#connection = connection
    this.#onIdle = onIdle
  }

  get size(): number {
    return this.#members.size
  }

  has(part: Part): boolean {
    return [...this.#members].some((member) => member.part === part)
  }

  /** Yields the events of a part until its end or the abort. The result is `true` if the part was refused. */
  async *follow(part: Part, signal: AbortSignal): AsyncGenerator<ServerEvent[], boolean> {
    const member: Member = { part, events: [], length: 0 }
    signal.addEventListener("abort", () => this.#cancel(member))
    this.#members.add(member)
    this.#onChange()
    if (!this.#isRunning) void this.#run()
    for (;;) {
      signal.throwIfAborted()
      member.length = 0
      member.wake = undefined
      if (member.events.length) yield member.events.splice(0)
      else if (this.#members.has(member)) await new Promise<void>((resolve) => (member.wake = resolve))
      else return !!member.isRefused
    }
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    await sleep(times.gatherMs)
    while (this.size) {
      const members = [...this.#members]
      const request = new AbortController()
      this.#request = request
      await this.#receive(members, request).catch(noop)
      if (!request.signal.aborted) {
        // One failure after the end of a response can be that of a node. More suggest a proxy that refuses the route.
        const isRefused = ++this.#failures > 2
        for (const member of members) this.#remove(member, isRefused)
      }
      request.abort()
    }
    this.#isRunning = false
    this.#onIdle()
  }

  async #receive(members: Member[], request: AbortController): Promise<void> {
    const { signal } = request
    const changed = new Promise<void>((resolve) => (this.#onChange = resolve))
    const body = JSON.stringify(members.map(({ part }) => part))
    const headers = { "Content-Type": "application/json" }
    const init = { method: "POST", headers, body, signal, keepsToken: true, redirect: "manual" } as const
    const response = await this.#connection.request("/v1/reads?live=sse", init, isEventStream)
    const responseMs = Math.max(times.responseMsMin, times.partMs * members.length)
    const pauses = [changed.then(() => sleep(times.gatherMs, signal)), sleep(responseMs, signal)]
    void Promise.all(pauses).then(() => request.abort())
    let current: Member | undefined
    for await (const events of eventsOf(response)) {
      this.#failures = 0
      for (const event of events) {
        if (event.type !== "part" && event.type !== "end") {
          if (current && this.#members.has(current)) this.#deliver(current, event)
          continue
        }
        const { part, status, reason, problem } = JSON.parse(event.data) as PartEvent
        if (reason === "timeout") return request.abort() // Only the whole response has a maximum duration.
        if (!status) current = members[part]
        else this.#remove(members[part]!, status > 200 && status < 500 && problem?.reason !== "TICKET_EXPIRED")
      }
    }
  }

  #deliver(member: Member, event: ServerEvent): void {
    member.events.push(event)
    if (member.wake) member.wake()
    else member.length += event.data.length
    if (event.type === "data") return // It stays with its control event.
    const control = event.type === "control" && (JSON.parse(event.data) as Control)
    if (control) member.part.offset = control.streamNextOffset
    if (control && control.streamClosed) this.#remove(member, false)
    if (member.length > queuedLengthMax) this.#cancel(member)
  }

  // Removes a read that the node still serves.
  #cancel(member: Member): void {
    if (!this.#members.has(member)) return
    this.#remove(member, false)
    this.#onChange()
    if (!this.size) this.#request?.abort()
  }

  #remove(member: Member, isRefused: boolean): void {
    if (this.#members.delete(member)) member.isRefused = isRefused
    member.wake?.()
  }
}

/** The data of the events `part` and `end`. */
interface PartEvent {
  part: number
  status?: number
  reason?: string
  problem?: { reason?: string }
}
