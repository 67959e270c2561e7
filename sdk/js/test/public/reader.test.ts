import assert from "node:assert/strict"
import { getEventListeners, once } from "node:events"
import { describe, it } from "node:test"
import { DurableStream } from "@durable-streams/client"
import { InvalidRequestError, NotFoundError, Reader, WrongUrlError } from "../../src/browser.ts"
import { apiKey, connect, freeAddresses, urls } from "./cluster.ts"
import { all, collect, range, timeout, unique, until } from "./support.ts"

const mainstem = connect()

/** Returns a response that breaks after `length` bytes, or ends there. */
function cut(response: Response, length: number, breaks: boolean): Response {
  const transform = new TransformStream<Uint8Array, Uint8Array>({
    async transform(chunk, controller) {
      controller.enqueue(chunk.subarray(0, length))
      if ((length -= chunk.length) >= 0) return
      await new Promise(setImmediate)
      if (breaks) controller.error(new TypeError("network error"))
      else controller.terminate()
    },
  })
  return new Response(response.body?.pipeThrough(transform), response)
}

/** Simulates two nodes. The one at port 1 has no leader, and lacks the last message. */
function leaderlessFetch(): typeof fetch {
  let requests = 0
  return (input) => {
    const { port, searchParams } = new URL(input as string)
    const offset = searchParams.get("offset")
    const respond = (body: unknown, init: ResponseInit) => Promise.resolve(Response.json(body, init))
    if (++requests > 50) return respond({ detail: "the reader spins" }, { status: 400 })
    if (port === "2") {
      const headers = { "Stream-Next-Offset": "2", "Stream-Up-To-Date": "true", "Stream-Closed": "true" }
      return respond(offset === "1" ? ["b"] : [], { headers })
    }
    if (offset === "now") return respond({ reason: "NO_LEADER" }, { status: 503 })
    return respond(offset === "-1" ? ["a"] : [], { headers: { "Stream-Next-Offset": "1", "Stream-Staleness": "9000" } })
  }
}

describe("reader", { concurrency: true, timeout }, () => {
  for (const live of [false, true]) {
    it(`leaves a node without a leader, with live: ${live}`, async () => {
      const read = (...ports: number[]) => {
        const url = ports.map((port) => `http://127.0.0.1:${port}`)
        return all(new Reader({ url, fetch: leaderlessFetch(), retrySeconds: 0 }).messages("a", { live }))
      }
      assert.deepEqual(await read(1, 2), ["a", "b"])
      await assert.rejects(read(1), { name: "UnavailableError", reason: "NO_LEADER" })
    })
  }

  it("gets the current end with live: false, although a cache ignores the headers of requests", async () => {
    const stored: number[] = []
    const cache = new Map<unknown, string>()
    const headers = { "Content-Type": "application/json", "Stream-Next-Offset": "1", "Stream-Up-To-Date": "true" }
    const reader = new Reader({
      url: "http://127.0.0.1:1",
      fetch: (url) => {
        if (!cache.has(url)) cache.set(url, JSON.stringify(stored))
        return Promise.resolve(new Response(cache.get(url), { headers }))
      },
    })
    for (const message of [1, 2]) {
      stored.push(message)
      assert.deepEqual(await all(reader.messages("a", { live: false })), stored)
    }
  })

  it("returns each message once, at whichever byte an SSE response ends", async () => {
    const read = async (length: number) => {
      const name = unique()
      await mainstem.create(name)
      let connections = 0
      const reader = connect({
        fetch: async (url, init) => {
          if (!(url as string).includes("live=sse")) return fetch(url, init)
          if (++connections > 1) {
            await mainstem.stop(name, "last")
            return fetch(url, init)
          }
          await mainstem.append(name, "grüße")
          const response = await fetch(url, init)
          await mainstem.append(name, "x".repeat(300))
          return cut(response, length, length % 2 === 0)
        },
      })
      assert.deepEqual(await all(reader.messages(name)), ["grüße", "x".repeat(300), "last"], `after ${length} bytes`)
    }
    await Promise.all(range(0, 90).map((i) => read(i * 3)))
  })

  it("ends a response whose body does not react to the abort", async () => {
    let [isRead, isCancelled] = [false, false]
    const source = { pull: () => void (isRead = true), cancel: () => void (isCancelled = true) }
    const reader = connect({
      fetch: () => Promise.resolve(new Response(new ReadableStream(source, { highWaterMark: 0 }))),
    })
    const abort = new AbortController()
    const page = reader.page(unique(), { signal: abort.signal })
    await until("the read of the body", () => isRead)
    abort.abort()
    await assert.rejects(page, { name: "AbortError" })
    assert.ok(isCancelled)
  })

  it("repeats a read whose body breaks, and continues after many short responses", async () => {
    const name = unique()
    await mainstem.append(name, "first", { create: true })
    let requests = 0
    const reader = connect({
      fetch: async (url, init) =>
        ++requests === 2 || requests > 7 ? fetch(url, init) : cut(await fetch(url, init), 3, true),
    })
    const read = collect(reader.messages(name))
    await until("the eighth request", () => requests > 7)
    await mainstem.stop(name, "last")
    assert.deepEqual([await read.ended, read.values], [undefined, ["first", "last"]])
  })

  it("skips nothing if a read from now is repeated while it waits for the stream", async () => {
    const name = `ruled/${unique()}`
    let hasFailed = false
    const failOnce: typeof fetch = async (input, init) => {
      if (hasFailed || new Headers(init?.headers).has("Stream-Rules")) return fetch(input, init)
      hasFailed = true
      await mainstem.append(name, 1)
      await mainstem.stop(name, 2)
      return Response.json({ reason: "NO_LEADER" }, { status: 503 })
    }
    assert.deepEqual(await all(connect({ fetch: failOnce }).messages(name, { from: "now" })), [1, 2])
  })

  it("continues at an offset, or at the end", async () => {
    const name = unique()
    await mainstem.append(name, 1, { create: true })
    const { offset } = (await mainstem.info(name))!
    await mainstem.append(name, 2)
    const fromNow = collect(mainstem.read(name, { from: "now" }))
    await until("the first batch", () => fromNow.values.length)
    await mainstem.stop(name, 3)
    await fromNow.ended
    assert.deepEqual(
      fromNow.values.flatMap((batch) => batch.messages),
      [3],
    )
    assert.deepEqual(await all(mainstem.messages(name, { from: { offset } })), [2, 3])
  })

  it("ends its connection after an abort or a break, and removes its listeners", async () => {
    const name = unique()
    await mainstem.append(name, 1, { create: true })
    for (const how of ["abort", "break"]) {
      const live: AbortSignal[] = []
      const reader = connect({
        fetch: (url, init) => ((url as string).includes("live=") && live.push(init!.signal!), fetch(url, init)),
      })
      const controller = new AbortController()
      for await (const batch of reader.read(name, { signal: controller.signal })) {
        await until("the live request", () => live.length)
        if (how === "break") break
        if (batch.upToDate) setImmediate(() => controller.abort())
      }
      await until(`the end of the connection after the ${how}`, () => live.every((signal) => signal.aborted))
      assert.equal(getEventListeners(controller.signal, "abort").length, 0)
    }
  })

  it("fails when the stream is deleted", async () => {
    const name = unique()
    await mainstem.append(name, 1, { create: true })
    const read = collect(mainstem.messages(name))
    await until("the message", () => read.values.length)
    await mainstem.delete(name)
    assert.ok((await read.ended) instanceof NotFoundError)
    assert.equal(await mainstem.info(name), undefined)
  })

  it("refuses a stream of another type", async () => {
    const name = unique()
    await mainstem.create(name, { headers: { "Content-Type": "text/plain" } })
    for (const live of [true, false]) await assert.rejects(all(mainstem.messages(name, { live })), InvalidRequestError)
  })

  it("gives the official client the token and all nodes, and sends the token nowhere else", async () => {
    const [dead] = await freeAddresses(1)
    const reader = new Reader({ url: [`http://${dead}`, `${urls[0]}/v1/stream/`], token: apiKey })
    const url = reader.url(unique())
    const stream = await DurableStream.create({ url, fetch: reader.fetch, contentType: "text/plain" })
    await stream.append("text")
    assert.equal(await (await stream.stream({ live: false })).text(), "text")
    await assert.rejects(reader.fetch(`${urls[1]}/v1/stream/a`), WrongUrlError)
  })

  it("does not repeat an append of the official client without producer headers", async () => {
    let requests = 0
    const reader = connect({ fetch: () => (requests++, Promise.resolve(new Response(null, { status: 503 }))) })
    assert.equal((await reader.fetch(reader.url("a"), { method: "POST", body: "1" })).status, 503)
    assert.equal(requests, 1)
  })
})

// The document is global, so no other test runs at the same time.
describe("reader in a page", { timeout }, () => {
  it("continues after its tab was hidden while it connected", async (t) => {
    const document = Object.assign(new EventTarget(), { hidden: false })
    Object.assign(globalThis, { document })
    t.after(() => Reflect.deleteProperty(globalThis, "document"))
    const setHidden = async (hidden: boolean) => {
      Object.assign(document, { hidden }).dispatchEvent(new Event("visibilitychange"))
      await new Promise(setImmediate)
    }
    const name = unique()
    await mainstem.append(name, 0, { create: true })
    let connections = 0
    const reader = connect({
      async fetch(url, init) {
        if (!(url as string).includes("live=")) return fetch(url, init)
        // The first response ends at once, and the next two requests get none.
        if (++connections === 1) return cut(await fetch(url, init), 0, true)
        if (connections <= 3) await once(init!.signal!, "abort")
        return fetch(url, init)
      },
    })
    const read = collect(reader.messages(name))
    for (const i of [1, 2]) {
      assert.equal(await Promise.race([read.ended, until("a connection", () => connections > i)]), true)
      await setHidden(true)
      await mainstem.append(name, i)
      await setHidden(false)
    }
    await mainstem.stop(name, 3)
    assert.deepEqual([await read.ended, read.values], [undefined, range(0, 4)])
    assert.equal(getEventListeners(document, "visibilitychange").length, 0)
  })
})
