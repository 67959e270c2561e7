// The requests of tabs that wait for a change. The nodes see the application as one client, so they cannot keep one user
// from taking all its live reads. Here, equal polls share one read, and each prefix has a share of live reads. The tabs
// that read a running answer count too. A prefix can be a whole team, so it borrows further reads, and gives them back
// when a node lacks room.
import type { Mainstem } from "../../mainstem.ts"
import type { Batch, Reader, ReadOptions } from "../../reader.ts"
import { childOf, sleep } from "../../streams.ts"
import { times } from "../../times.ts"
import { type ChatsOptions, pollSecondsMax } from "../format/options.ts"

/** What a poll waits for. Both functions have no result if nothing has changed. */
export interface Watch<T> {
  prefix: string
  /** Polls with the same key wait for the same change. */
  key: string
  /** Waits with a live read until the abort. */
  follow: (signal: AbortSignal) => Promise<T | undefined>
  /** Looks once, without a live read. */
  check: (signal: AbortSignal) => Promise<T | undefined>
}

/** What a response needs to follow the stream of a run. */
export type RunReader = Pick<Reader, "info" | "read">

/** Some hosts end a request without running its remaining code, so what it holds expires. */
interface Held {
  until: number
}

/** The work of one request, for which others wait. Each gets its promise, or nothing if it has to take over. */
interface Shared extends Held {
  others: Set<(result?: Promise<unknown>) => void>
}

const liveReadsShare = 32
const ofClients = new WeakMap<Mainstem, Polls>()

export class Polls {
  readonly #mainstem: Mainstem
  readonly #shared = new Map<string, Shared>()
  readonly #liveReads = new Map<string, Set<Held>>()
  #firstPrefix: string | undefined
  #hasSeveralPrefixes = false

  private constructor(mainstem: Mainstem) {
    this.#mainstem = mainstem
  }

  /** Each client has its own, because another one can have other rights. */
  static of(mainstem: Mainstem): Polls {
    if (!ofClients.has(mainstem)) ofClients.set(mainstem, new Polls(mainstem))
    return ofClients.get(mainstem)!
  }

  /** Returns a reader that checks its stream at each beat while the prefix has no live read left. */
  static readerOf(mainstem: Mainstem, prefix: string, options: ChatsOptions): RunReader {
    const polls = Polls.of(mainstem)
    async function* read<T>(
      name: string,
      { from = "start", signal }: ReadOptions = {},
    ): AsyncGenerator<Batch<T>, void> {
      while (!signal?.aborted) {
        const end = childOf(signal)
        const live = polls.#takeLiveRead(prefix, options, end)
        // Like a poll, the read gives its place back after a time, also if its tab has stopped receiving.
        if (live) void sleep(pollSecondsMax * 1000, end.signal).then(() => end.abort())
        try {
          for await (const batch of mainstem.read<T>(name, { from, live, signal: end.signal })) {
            from = { offset: batch.offset }
            yield batch
            if (batch.closed) return
          }
        } catch (error) {
          if (!signal?.aborted) throw error // For the caller, each read is a live one.
        } finally {
          end.abort()
        }
        if (!live) await sleep(times.beatMs, signal)
      }
    }
    return { info: (name, more) => mainstem.info(name, more), read }
  }

  /** Returns the change, or nothing after the time or the abort. */
  async wait<T>(watch: Watch<T>, options: ChatsOptions, ms: number, signal: AbortSignal): Promise<T | undefined> {
    const end = childOf(signal)
    void sleep(ms, end.signal).then(() => end.abort())
    try {
      return await this.share(watch.key, end.signal, () => this.#watch(watch, options, end.signal))
    } finally {
      end.abort()
    }
  }

  /**
   * Calls `work`, or takes the result of the request that is doing the same. If that request is aborted, another one
   * takes over. There is no result after the abort.
   */
  async share<T>(key: string, signal: AbortSignal, work: () => Promise<T>): Promise<T | undefined> {
    let shared = this.#shared.get(key)
    if (shared && isHeld(shared)) {
      const next = await waitFor(shared, signal)
      if (next !== "own") return next?.result as Promise<T> | undefined
    } else {
      shared = { until: 0, others: shared?.others ?? new Set() }
      this.#shared.set(key, shared)
    }
    Object.assign(shared, hold())
    const result = work()
    try {
      return await result
    } catch (error) {
      if (!signal.aborted) throw error
    } finally {
      // The last request has the most time left.
      const next = signal.aborted ? [...shared.others].at(-1) : undefined
      if (next) next()
      else {
        if (this.#shared.get(key) === shared) this.#shared.delete(key)
        for (const other of shared.others) other(result)
      }
    }
  }

  async #watch<T>(watch: Watch<T>, options: ChatsOptions, signal: AbortSignal): Promise<T | undefined> {
    while (!signal.aborted) {
      const end = childOf(signal)
      try {
        const isLive = this.#takeLiveRead(watch.prefix, options, end)
        const change = await (isLive ? watch.follow : watch.check)(end.signal)
        if (isLive ? signal.aborted || !end.signal.aborted : change !== undefined) return change
      } finally {
        end.abort()
      }
      await sleep(times.beatMs, signal)
    }
  }

  // Reports whether the prefix gets a read. It lasts until the abort, which also takes a borrowed one back.
  #takeLiveRead(prefix: string, { maxLiveReads }: ChatsOptions, end: AbortController): boolean {
    this.#firstPrefix ??= prefix
    this.#hasSeveralPrefixes ||= prefix !== this.#firstPrefix
    const reads = this.#liveReads.get(prefix) ?? new Set()
    const [oldest] = reads
    if (oldest && !isHeld(oldest)) reads.delete(oldest)
    if (reads.size >= (maxLiveReads ?? liveReadsShare)) {
      if (maxLiveReads || this.#isCrowded()) return false
      void this.#lend(end)
      return true
    }
    const read = hold()
    this.#liveReads.set(prefix, reads.add(read))
    end.signal.addEventListener("abort", () => reads.delete(read) && !reads.size && this.#liveReads.delete(prefix))
    return true
  }

  // On some hosts, one request cannot abort the read of another.
  async #lend(end: AbortController): Promise<void> {
    while (!end.signal.aborted && !this.#isCrowded()) await sleep(times.beatMs, end.signal)
    end.abort()
  }

  // If all users share one prefix, a limit would protect none of them.
  #isCrowded(): boolean {
    return this.#hasSeveralPrefixes && performance.now() - this.#mainstem["connection"].fullAt < times.outageMs
  }
}

/** Like `Reader.messages`. */
export async function* messagesOf<T>(reader: RunReader, name: string, options: ReadOptions): AsyncGenerator<T, void> {
  for await (const { messages } of reader.read<T>(name, options)) {
    for (const message of messages) {
      if (options.signal?.aborted) return
      yield message
    }
  }
}

// Waits for the result of another request, for the right to take over, or for the abort.
function waitFor({ others }: Shared, signal: AbortSignal): Promise<{ result: Promise<unknown> } | "own" | undefined> {
  return new Promise((resolve) => {
    if (signal.aborted) return resolve(undefined)
    const end = (next?: { result: Promise<unknown> } | "own") => {
      others.delete(wake)
      signal.removeEventListener("abort", leave)
      resolve(next)
    }
    const wake = (result?: Promise<unknown>) => end(result ? { result } : "own")
    const leave = () => end()
    others.add(wake)
    signal.addEventListener("abort", leave)
  })
}

function hold(): Held {
  return { until: performance.now() + pollSecondsMax * 1000 + times.beatMs }
}

function isHeld({ until }: Held): boolean {
  return performance.now() < until
}
