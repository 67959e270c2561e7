import { DurableStream } from "@durable-streams/client"

const plainFetch = globalThis.fetch // protectWrites replaces the global function.
const contentType = "application/json"
const needsNoRetry = ({ status }) => status < 500 && status !== 429

// retryingFetch repeats a request for up to a minute after a network error, 429 or 5xx.
// Use it for appends only if they have producer headers.
export async function retryingFetch(url, init) {
  const deadline = Date.now() + 60_000
  for (let delay = 50; ; delay = Math.min(2 * delay, 1000)) {
    try {
      const response = await plainFetch(url, init)
      if (needsNoRetry(response) || Date.now() > deadline) return response
      await response.body?.cancel()
    } catch (error) {
      if (init?.signal?.aborted || Date.now() > deadline) throw error
    }
    await new Promise((resolve) => setTimeout(resolve, delay * (0.5 + Math.random() / 2)))
  }
}

// writerFetch returns a fetch for one writer of one JSON stream. It adds producer headers, so that a
// repeated append is stored once. The writer must send one append at a time, as the packages do.
//
// With a will, the stream gets a lease. Heartbeats renew the lease until the stream is closed, a write
// is rejected, or the caller uses the method stop. To take over, pass the same id and a higher epoch.
export function writerFetch({ id = crypto.randomUUID(), epoch = 0, will, leaseSeconds = 5 } = {}) {
  let nextSeq = 0, tail, rejection, timer, stopped = will === undefined

  async function write(url, init) {
    if (init?.method !== "PUT" && init?.method !== "POST") return retryingFetch(url, init)
    // A write after a rejected append would leave a gap, or close an incomplete answer without the will.
    if (rejection) return new Response(rejection.body, rejection)
    const headers = new Headers(init.headers)
    const response = await (init.method === "PUT" ? create : append)(url, { ...init, headers })
    if (!response.ok && needsNoRetry(response) && init.method === "POST") {
      stop()
      rejection = { status: response.status, headers: response.headers, body: await response.clone().text() }
    }
    if (response.ok && !stopped) timer ??= setInterval(heartbeat, (leaseSeconds * 1000) / 3, url, init.headers)
    return response
  }

  async function create(url, init) {
    if (will !== undefined) {
      init.headers.set("Stream-Lease", leaseSeconds)
      init.headers.set("Stream-Will", asciiJSON(will))
    }
    const response = await retryingFetch(url, init)
    tail = response.headers.get("Stream-Next-Offset")
    return response
  }

  async function append(url, init) {
    const seq = Number(init.headers.get("Producer-Seq") ?? nextSeq)
    identify(init.headers, seq)
    // Only the first append fences the old writer. The new writer gets 412 if the old writer has appended since the PUT.
    if (epoch > 0 && seq === 0 && tail) init.headers.set("If-Match", `"${tail}"`)
    try {
      const response = await retryingFetch(url, init)
      if (response.ok) nextSeq = seq + 1
      return response
    } finally {
      if (init.headers.has("Stream-Closed")) stop()
    }
  }

  async function heartbeat(url, headersOfWriter) {
    const headers = new Headers(headersOfWriter)
    headers.set("Stream-Lease", leaseSeconds)
    identify(headers, 0)
    try {
      const response = await plainFetch(url, { method: "POST", headers })
      if (!response.ok && needsNoRetry(response)) stop()
      await response.body?.cancel()
    } catch {
      // The next heartbeat replaces a failed one.
    }
  }

  function identify(headers, seq) {
    headers.set("Producer-Id", id)
    headers.set("Producer-Epoch", epoch)
    headers.set("Producer-Seq", seq)
  }

  function stop() {
    stopped = true
    clearInterval(timer)
  }

  return Object.assign(write, { stop })
}

let writers // by URL

// protectWrites sends the requests of the global fetch for one URL through writerFetch, until the writer
// closes the stream. The transport for the AI SDK needs this, because it has no option for a fetch.
export function protectWrites(url, options) {
  if (!writers) {
    writers = new Map()
    const next = globalThis.fetch
    globalThis.fetch = (input, init) => (writers.get(String(input)) ?? next)(input, init)
  }
  const key = new URL(url).href, write = writerFetch(options)
  writers.set(key, async (input, init) => {
    const response = await write(input, init)
    const isLast = new Headers(init?.headers).has("Stream-Closed") || (init?.method === "PUT" && !response.ok)
    if (isLast && needsNoRetry(response)) writers.delete(key)
    return response
  })
}

// startWriter creates a JSON stream with a lease and returns when the stream exists. It runs writeAll in
// the background. The promise done settles after that.
export async function startWriter(url, source, { headers, ...options }) {
  const write = writerFetch(options)
  const stream = await DurableStream.create({ url, headers, contentType, fetch: write })
  return { done: writeAll(stream, source).finally(write.stop) }
}

// writeAll appends the values of source and closes the stream. If the source or an append fails, the
// stream remains open, so that its lease can add the will.
export async function writeAll(stream, source) {
  let last, failure
  for await (const value of source) {
    if (failure) break
    // The client combines the values that arrive during a request.
    last = stream.append(JSON.stringify(value)).catch((error) => (failure ??= error))
  }
  await last
  if (failure) throw failure
  await stream.close()
}

function asciiJSON(value) {
  return JSON.stringify(value).replace(/[^ -~]/g, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`)
}
