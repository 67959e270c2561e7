// Tools for streams and waits. They have no imports, because workerd, Bun and Deno use them too.
// Some equal those of the package. This folder cannot import these, because the next release may change them.

/**
 * Returns a stream of the values of `source`, which starts at the first read. A cancellation aborts the signal,
 * because a generator that waits for data would not notice `return`.
 */
export function readableOf<T>(source: (signal: AbortSignal) => AsyncIterable<T>): ReadableStream<T> {
  const cancelled = new AbortController()
  const iterator = source(cancelled.signal)[Symbol.asyncIterator]()
  return new ReadableStream<T>(
    {
      async pull(controller) {
        const next = await iterator.next()
        if (next.done) controller.close()
        else controller.enqueue(next.value)
      },
      cancel() {
        cancelled.abort()
        iterator.return?.().catch(() => {})
      },
    },
    { highWaterMark: 0 },
  )
}

/** Iterates over a stream, and cancels it at the end. */
export async function* valuesOf<T>(stream: ReadableStream<T>, signal?: AbortSignal): AsyncGenerator<T, void> {
  const reader = stream.getReader()
  signal?.addEventListener("abort", () => void reader.cancel().catch(() => {}))
  try {
    for (let next; !(next = await reader.read()).done;) yield next.value
    signal?.throwIfAborted()
  } finally {
    reader.cancel().catch(() => {})
  }
}

/** Returns the result of `work`, or throws at the abort, also if `work` ignores the signal. */
export function unlessAborted<T>(work: T | Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    if (signal.aborted) reject(signal.reason as Error)
    signal.addEventListener("abort", () => reject(signal.reason as Error))
    Promise.resolve(work).then(resolve, reject)
  })
}

/** Waits for a time, or until `signal` is aborted. */
export function sleep(ms: number, signal?: AbortSignal | null): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted) return resolve()
    const end = () => {
      clearTimeout(timer)
      signal?.removeEventListener("abort", end)
      resolve()
    }
    const timer = setTimeout(end, ms)
    signal?.addEventListener("abort", end)
  })
}

/** Waits until `work` has succeeded or failed, but at most for a time. It returns whether `work` has ended. */
export function within(ms: number, work: Promise<unknown> | undefined): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, ms, false)
    const end = () => (clearTimeout(timer), resolve(true))
    Promise.resolve(work).then(end, end)
  })
}
