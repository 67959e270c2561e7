// Helpers for promises, signals and web streams.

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

/** Returns the result of `work`, or throws at the abort, also if `work` ignores the signal. */
export function unlessAborted<T>(work: T | Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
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
    const end = () => {
      clearTimeout(timer)
      resolve(true)
    }
    Promise.resolve(work).then(end, end)
  })
}

export function noop(): undefined {
  return undefined
}

/** Returns the text of a body, or `undefined` as soon as it has more than `bytesMax`. */
export async function textWithin(
  body: ReadableStream<Uint8Array> | null,
  bytesMax: number,
): Promise<string | undefined> {
  const decoder = new TextDecoder()
  let text = ""
  let size = 0
  for await (const bytes of body ? valuesOf(body) : []) {
    size += bytes.length
    if (size > bytesMax) return undefined
    text += decoder.decode(bytes, { stream: true })
  }
  return text + decoder.decode()
}
