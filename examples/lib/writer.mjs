// The writers of other packages need this wrapper. Your own code and the adapters of @mainstem/sdk do not.

const needsNoRetry = ({ status }) => status < 500 && status !== 429

// writerFetch returns a fetch for one writer of one JSON stream. It gives the stream a TTL, and adds
// producer headers, so that mainstem.fetch can repeat an append. The writer must send one append at a time.
//
// With a will, the stream gets a lease. Heartbeats renew the lease until the stream is closed, a write
// is rejected, or the caller uses the method stop. To take over, pass the same id and a higher epoch.
export function writerFetch(mainstem, options = {}) {
  const { id = crypto.randomUUID(), epoch = 0, will, leaseSeconds = 5, ttlSeconds = 86_400 } = options
  let nextSeq = 0, tail, rejection, timer, stopped = will === undefined

  async function write(url, init) {
    if (init?.method !== "PUT" && init?.method !== "POST") return mainstem.fetch(url, init)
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
    init.headers.set("Stream-TTL", ttlSeconds)
    if (will !== undefined) {
      init.headers.set("Stream-Lease", leaseSeconds)
      init.headers.set("Stream-Will", asciiJSON(will))
    }
    const response = await mainstem.fetch(url, init)
    tail = response.headers.get("Stream-Next-Offset")
    return response
  }

  async function append(url, init) {
    const seq = Number(init.headers.get("Producer-Seq") ?? nextSeq)
    identify(init.headers, seq)
    // Only the first append fences the old writer. The new writer gets 412 if the old writer has appended since the PUT.
    if (epoch > 0 && seq === 0 && tail) init.headers.set("If-Match", `"${tail}"`)
    try {
      const response = await mainstem.fetch(url, init)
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
      const response = await mainstem.fetch(url, { method: "POST", headers, signal: AbortSignal.timeout(leaseSeconds * 1000) })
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

function asciiJSON(value) {
  return JSON.stringify(value).replace(/[^ -~]/g, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`)
}
