import { setTimeout as sleep } from "node:timers/promises"
import { readableOf } from "./streams.ts"

/** Returns the first result of `check` that is truthy. The limit only ends a hang, and comes before that of the suite. */
export async function until<T>(
  what: string,
  check: () => T | Promise<T>,
  limitMs = timeout / 2,
): Promise<Exclude<T, false | undefined | null>> {
  for (const deadline = Date.now() + limitMs; Date.now() < deadline; await sleep(25)) {
    const result = await check()
    if (result) return result as Exclude<T, false | undefined | null>
  }
  throw new Error(`timeout while waiting for ${what}`)
}

/** Repeats a failed test with the next time limit, because a busy machine can stand still for longer than the first. */
export async function withLimits(seconds: number[], test: (seconds: number) => Promise<void>): Promise<void> {
  const [first, ...others] = seconds
  const result = test(first!)
  await (others.length ? result.catch(() => withLimits(others, test)) : result)
}

export async function all<T>(values: AsyncIterable<T>): Promise<T[]> {
  const result = []
  for await (const value of values) result.push(value)
  return result
}

/** Reads in the background. `ended` has the error, if any. */
export function collect<T>(source: AsyncIterable<T>): { values: T[]; ended: Promise<Error | undefined> } {
  const values: T[] = []
  const read = async () => {
    for await (const value of source) values.push(value)
    return undefined
  }
  return { values, ended: read().catch((error: unknown) => error as Error) }
}

export function range(from: number, to: number): number[] {
  return Array.from({ length: to - from }, (_, i) => from + i)
}

export function unique(): string {
  return crypto.randomUUID()
}

export function deferred<T = void>(): { promise: Promise<T>; resolve: (value: T) => void } {
  let resolve!: (value: T) => void
  return { promise: new Promise<T>((settle) => (resolve = settle)), resolve }
}

/** A fetch that loses the first response to each write, after the node has processed the request. */
export function losingFetch(): typeof fetch {
  const seen = new Set<string>()
  return async (url, init) => {
    const response = await fetch(url, init)
    const key = JSON.stringify([new URL(url as string).pathname, init?.method, [...new Headers(init?.headers)]])
    if (!init?.method || seen.has(key)) return response
    seen.add(key)
    await response.body?.cancel()
    throw new TypeError("fetch failed")
  }
}

/** A fetch that loses the response to the first append to a stream, and runs `other` before the repetition. */
export function overtakenFetch(name: string, other: () => Promise<unknown>): typeof fetch {
  let isLost = false
  return async (url, init) => {
    const response = await fetch(url, init)
    if (isLost || init?.method !== "POST" || !response.ok || !(url as string).endsWith(name)) return response
    isLost = true
    await other()
    throw new TypeError("fetch failed")
  }
}

/** A fetch for nodes that are far away. */
export function slowFetch(latencyMs: number): typeof fetch {
  return latencyMs ? async (url, init) => (await sleep(latencyMs), fetch(url, init)) : fetch
}

/** A fetch for nodes that can all fail. Their open responses then break. */
export function failingFetch(): { fetch: typeof fetch; fail: () => void } {
  const failed = new AbortController()
  return {
    fetch: (url, init) => fetch(url, { ...init, signal: AbortSignal.any([init!.signal!, failed.signal]) }),
    fail: () => failed.abort(new TypeError("fetch failed")),
  }
}

/** A fetch whose requests wait until `open` is called. */
export function gatedFetch(): { fetch: typeof fetch; open: () => void } {
  const gate = deferred()
  return { fetch: async (url, init) => (await gate.promise, fetch(url, init)), open: gate.resolve }
}

/** Returns a stream of the values. It waits for each promise, and omits its result if there is none. */
export function streamOf<T>(...values: (T | Promise<void>)[]): ReadableStream<T> {
  return readableOf(async function* () {
    for (const value of values) {
      const result = await value
      if (result !== undefined) yield result
    }
  })
}

export function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => (signal.aborted ? resolve() : signal.addEventListener("abort", () => resolve())))
}

/** Ends a test or a suite that hangs. Beside the other suites, a process can get a tenth of a core. */
export const timeout = 240_000

/** The models of all adapters run at once. If they are faster than a busy machine, their readers never catch up. */
export const tokenPause = 300

/** The times for a test whose store hangs. Its models, users and stops go on without it, and no new client gives up. */
export const hangingStore = { storeWaitMs: 50, closeMs: 50, contactMs: timeout }

/** The times for a test whose model ignores its stop. */
export const deafModel = { cancelMs: 50 }
