import { DurableStream, IdempotentProducer } from "@durable-streams/client"

// retryingFetch repeats a request for up to a minute after a network error, 429 or 5xx.
// Use it for appends only if they have producer headers.
export async function retryingFetch(url, init) {
  const deadline = Date.now() + 60_000
  for (let delay = 50; ; delay = Math.min(2 * delay, 1000)) {
    try {
      const response = await fetch(url, init)
      if ((response.status < 500 && response.status !== 429) || Date.now() > deadline) return response
      await response.body?.cancel()
    } catch (error) {
      if (init?.signal?.aborted || Date.now() > deadline) throw error
    }
    await new Promise((resolve) => setTimeout(resolve, delay * (0.5 + Math.random() / 2)))
  }
}

// startWriter creates a JSON stream with a lease and returns when the stream exists. In the
// background, it stores each value of source once and closes the stream. The promise done settles
// after that. If the source, an append or the process fails, the lease expires and adds the will.
export async function startWriter(url, source, { will, leaseSeconds = 5, headers }) {
  const lease = { ...headers, "Stream-Lease": String(leaseSeconds) }
  const contentType = "application/json"
  const created = await retryingFetch(url, {
    method: "PUT",
    headers: { ...lease, "Content-Type": contentType, "Stream-Will": JSON.stringify(will) },
  })
  if (!created.ok) throw new Error(`create ${url}: ${created.status} ${await created.text()}`)

  let failure
  const producer = new IdempotentProducer(new DurableStream({ url, headers, contentType }), crypto.randomUUID(), {
    fetch: retryingFetch,
    headers,
    onError: (error) => (failure ??= error),
  })
  async function write() {
    for await (const value of source) {
      if (failure) throw failure
      producer.append(JSON.stringify(value))
    }
    await producer.flush()
    if (failure) throw failure
    await producer.close()
  }
  // Heartbeats renew the lease while the model is silent. The next heartbeat replaces a failed one.
  const heartbeat = () => fetch(url, { method: "POST", headers: lease }).then((r) => r.text()).catch(() => {})
  const timer = setInterval(heartbeat, (leaseSeconds * 1000) / 3)
  return { done: write().finally(() => clearInterval(timer)) }
}
