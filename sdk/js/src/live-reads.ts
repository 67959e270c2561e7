// Chooses the connection for each live read, because a browser opens only a few.
import type { Connection, RequestOptions } from "./connection.ts"
import { ignore, NotFoundError } from "./errors.ts"
import type { Reply } from "./replies.ts"
import { type Part, partsMax, SharedReads } from "./shared-reads.ts"
import type { ServerEvent } from "./sse.ts"
import { childOf, noop, sleep, unlessAborted, within } from "./streams.ts"
import { times } from "./times.ts"

/** The three ways to continue a live read of a stream or a folder. Each begins after the last value that was taken. */
export interface LiveRead<T> {
  /** Reads on a connection of its own. */
  alone(signal: AbortSignal, keepsToken: boolean): AsyncIterable<T, void>
  /** Sends one ordinary request, which asks for a ticket. There is no part while more data is stored. */
  poll(init: RequestOptions & { signal: AbortSignal }): Promise<{ value: T; part: Part | undefined }>
  /** Converts the events of its part in a shared request. */
  valuesOf(events: ServerEvent[], signal: AbortSignal): Iterable<T> | AsyncIterable<T, void>
  /** The read receives nothing while its tab is hidden, because all tabs share the connections. */
  pausesWhenHidden?: boolean
}

// A browser opens six HTTP/1.1 connections to a host. These limits count those of all live reads of the tab.
// A few reads have their own, because they then need no ticket, and a CDN can serve them. With more, all of them share
// one, because other windows and tabs need the rest.
const aloneMax = 2
// If a read cannot share, one further connection serves the polls, and one stays free for writes and stops.
const refusedAloneMax = 4
const sharedMax = 5

// Only browsers and their workers use these four, so no state passes between the requests of a server.
const connections = new Set<object>()
const dueRenewals: (() => Promise<void>)[] = []
let lastPoll: Promise<unknown> | undefined
let lastWait: Promise<unknown> | undefined

const runtime = globalThis as { document?: Partial<Document>; importScripts?: unknown }

/** Chooses the connection for each live read. Outside of browsers, each read has its own. */
export class LiveReads {
  readonly #nodes: string[]
  readonly #shared: SharedReads | undefined
  #count = 0
  // The rounds that have their own connection although they could share.
  readonly #fewRounds = new Set<AbortController>()

  constructor(connection: Connection, sharedRequests = true) {
    this.#nodes = connection.nodes
    if (sharedRequests) this.#shared = new SharedReads(connection, () => connections.delete(this.#shared!))
  }

  /** Returns the values of a read until the abort. */
  async *follow<T>(read: LiveRead<T>, signal: AbortSignal | undefined): AsyncGenerator<T, void> {
    const state = { keepsToken: false, refusedUntil: this.#shared ? 0 : Infinity }
    while (!signal?.aborted) {
      const end = childOf(signal)
      // Each change starts a new round, which pauses if the tab is hidden.
      if (read.pausesWhenHidden) {
        runtime.document?.addEventListener?.("visibilitychange", () => end.abort(), { signal: end.signal })
      }
      if (++this.#count > aloneMax) for (const round of this.#fewRounds) round.abort()
      try {
        for await (const value of this.#round(read, state, end)) {
          state.keepsToken = true
          yield value
        }
      } catch (error) {
        if (!end.signal.aborted) throw error
      } finally {
        this.#count--
        this.#fewRounds.delete(end)
        end.abort()
      }
    }
  }

  // The caller aborts the signal at the end.
  async *#round<T>(
    read: LiveRead<T>,
    state: { keepsToken: boolean; refusedUntil: number },
    end: AbortController,
  ): AsyncGenerator<T, void> {
    const { signal } = end
    const start = performance.now()
    const { keepsToken } = state
    const isRefused = start < state.refusedUntil
    if (!runtime.document && !runtime.importScripts) return yield* read.alone(signal, keepsToken)
    if (isRefused ? this.#hasRoom(refusedAloneMax) : connections.size < aloneMax && this.#count <= aloneMax) {
      if (!isRefused) this.#fewRounds.add(end)
      connections.add(signal)
      signal.addEventListener("abort", () => connections.delete(signal))
      return yield* read.alone(signal, keepsToken)
    }
    const poll = () => read.poll({ signal, keepsToken })
    const { value, part } = await (isRefused ? unlessAborted(inSlot(poll), signal) : poll())
    yield value
    signal.throwIfAborted()
    if (!part) return
    if (read.pausesWhenHidden) await whileHidden(signal)
    if (!isRefused && (yield* this.#share(read, part, end))) state.refusedUntil = performance.now() + times.refusedMs
    await sleep(Math.max(0, start + times.pollMs - performance.now()), signal)
  }

  // Returns whether the read cannot share.
  async *#share<T>(read: LiveRead<T>, part: Part, end: AbortController): AsyncGenerator<T, boolean> {
    const shared = this.#shared!
    if (!part.ticket || shared.size >= partsMax || !(connections.has(shared) || this.#hasRoom(sharedMax))) return true
    connections.add(shared)
    const events = shared.follow(part, end.signal)
    void this.#keepTicket(read, part, end)
    let next = await events.next()
    for (; !next.done; next = await events.next()) yield* read.valuesOf(next.value, end.signal)
    return next.value
  }

  // The next shared request can start at any time, and then needs a valid ticket. The part keeps receiving meanwhile,
  // so the value of the poll is not needed. Without a new ticket, the round ends, and the next one reports the error.
  async #keepTicket<T>(read: LiveRead<T>, part: Part, end: AbortController): Promise<void> {
    const { signal } = end
    const isShared = () => this.#shared!.has(part)
    const renew = async () => {
      const result = isShared() ? await read.poll({ signal, keepsToken: true }).catch(noop) : undefined
      if (result?.part?.ticket) part.ticket = result.part.ticket
      else if (isShared()) end.abort()
    }
    await sleep(times.renewMs, signal)
    while (isShared()) {
      await new Promise<void>((resolve) => queueRenewal(() => renew().then(resolve)))
      await sleep(times.renewMs, signal)
    }
  }

  // HTTP/2 and HTTP/3 have no such limit. A browser names the protocol only for the origin of the web page, or with the
  // header Timing-Allow-Origin.
  #hasRoom(connectionsMax: number): boolean {
    const isMultiplexed = ({ name, nextHopProtocol }: PerformanceEntry & { nextHopProtocol?: string }) =>
      /^h[23]/.test(nextHopProtocol ?? "") && this.#nodes.some((node) => name.startsWith(`${node}/`))
    return connections.size < connectionsMax || !!performance.getEntriesByType?.("resource").some(isMultiplexed)
  }
}

/** In a hidden tab, waits for the abort that ends the round, and throws. */
export async function whileHidden(signal: AbortSignal): Promise<void> {
  signal.throwIfAborted()
  if (runtime.document?.hidden) await unlessAborted(new Promise(noop), signal)
}

/**
 * Returns the first response for a stream that can be missing. A rule can let `wait` keep its connection until the
 * stream is created, so a tab sends one such request at a time. The other reads repeat `probe`, to which no rule
 * applies.
 */
export async function whenCreated(
  probe: () => Promise<Reply>,
  wait: (signal: AbortSignal) => Promise<Reply>,
  signal: AbortSignal,
): Promise<Reply> {
  let response = await probe().catch(ignore(NotFoundError))
  if (response) return response
  const end = childOf(signal)
  const waited = Promise.resolve(lastWait).then(() => wait(end.signal))
  lastWait = waited.catch(noop)
  try {
    while (!response && !(await within(times.pollMs, waited)))
      response = await inSlot(probe).catch(ignore(NotFoundError))
    return response ?? (await waited)
  } finally {
    end.abort()
  }
}

/** Queues a renewal. A few share one slot of the polls, on the connections that no live read has. */
function queueRenewal(renew: () => Promise<void>): void {
  const next = async () => {
    const renewals = dueRenewals.slice(0, Math.max(1, sharedMax - connections.size))
    await Promise.all(renewals.map((renewal) => renewal()))
    dueRenewals.splice(0, renewals.length)
    if (dueRenewals.length) void inSlot(next)
  }
  if (dueRenewals.push(renew) === 1) void inSlot(next)
}

/** Sends a poll after those that wait already. */
function inSlot<T>(poll: () => Promise<T>): Promise<T> {
  const slot = Promise.resolve(lastPoll)
  const result = slot.then(poll)
  // A poll that takes longer than a beat, because it is repeated, no longer holds up the others.
  lastPoll = slot.then(() => Promise.all([within(times.beatMs, result), sleep(times.pollGapMs)]))
  return result
}
