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
        iterator.return?.().catch(noop)
      },
    },
    { highWaterMark: 0 },
  )
}

/** Iterates over a stream, and cancels it at the end. Not all browsers can do this themselves. */
export async function* valuesOf<T>(stream: ReadableStream<T>, signal?: AbortSignal): AsyncGenerator<T, void> {
  const reader = stream.getReader()
  // In Node.js 20, the read of a response can wait for ever after the abort of its request.
  signal?.addEventListener("abort", () => void reader.cancel().catch(noop))
  try {
    for (let next; !(next = await reader.read()).done;) yield next.value
    signal?.throwIfAborted()
  } finally {
    reader.cancel().catch(noop)
  }
}

/** Returns a controller that `signal` also aborts. Abort the controller at the end, to remove its listener. */
export function childOf(signal: AbortSignal | null | undefined): AbortController {
  const child = new AbortController()
  const abort = () => child.abort(signal?.reason)
  if (signal?.aborted) abort()
  else signal?.addEventListener("abort", abort)
  child.signal.addEventListener("abort", () => signal?.removeEventListener("abort", abort))
  return child
}

/** Waits for a time, or until `signal` is aborted. */
export function sleep(ms: number, signal?: AbortSignal | null): Promise<void> {
  return new Promise((resolve) => {
    const end = childOf(signal)
    if (end.signal.aborted) return resolve()
    const timer = setTimeout(() => end.abort(), ms)
    end.signal.onabort = () => resolve(clearTimeout(timer))
  })
}

export function noop(): undefined {
  return undefined
}
