import assert from "node:assert/strict"
import { once } from "node:events"
import { describe, it } from "node:test"
import {
  ClosedError,
  ConflictError,
  InvalidRequestError,
  LeaseExpiredError,
  NotFoundError,
  type Writer,
} from "../../src/index.ts"
import { connect, urls } from "./cluster.ts"
import { all, deferred, losingFetch, overtakenFetch, range, timeout, unique, until, withLimits } from "./support.ts"

const mainstem = connect()
const leaseOf = async (name: string) =>
  (await mainstem.fetch(mainstem.url(name), { method: "HEAD" })).headers.get("Stream-Lease")

describe("writer", { concurrency: true, timeout }, () => {
  it("sends the first message at once, and joins those that arrive during the request", async () => {
    const bodies: unknown[] = []
    const client = connect({ fetch: (url, init) => (init?.body && bodies.push(init.body), fetch(url, init)) })
    const writer = await client.writer(unique(), { leaseSeconds: 0 })
    void writer.write("a")
    void writer.write(["b", "c"])
    void writer.write(null)
    await writer.close("d")
    assert.deepEqual([...new Set(bodies)], ['["a"]', '[["b","c"],null,"d"]'])
    assert.deepEqual(await all(mainstem.messages(writer.name)), ["a", ["b", "c"], null, "d"])
    assert.equal(writer.signal.aborted, false)
    await assert.rejects(writer.write("late"), ClosedError)
  })

  it("names the remedy if the answer is finished", async () => {
    const name = unique()
    await mainstem.create(name)
    await assert.rejects(mainstem.create(name, { headers: { "stream-closed": "true" } }), /different closed status/)
    await mainstem.stop(name)
    const expected = {
      name: "ConflictError",
      status: 409,
      reason: "CONFIG_MISMATCH",
      message: /is closed\. Use a new name/,
    }
    await assert.rejects(mainstem.writer(name), { ...expected, causeCode: "CLOSED" })
  })

  it("stores each message once although each response is lost", async () => {
    const writer = await connect({ fetch: losingFetch() }).writer(unique())
    for (const i of range(0, 5)) await writer.write(i)
    await writer.close(5)
    assert.deepEqual(await all(mainstem.messages(writer.name)), range(0, 6))
  })

  it("stops repeating a heartbeat when it has ended", async () => {
    const heartbeat = deferred<AbortSignal>()
    let heartbeats = 0
    const send: typeof fetch = (url, init) => {
      if (init?.method !== "POST" || !new Headers(init.headers).has("Stream-Lease")) return fetch(url, init)
      heartbeats++
      heartbeat.resolve(init.signal!)
      return deferred<Response>().promise
    }
    const writer = await connect({ fetch: send, retrySeconds: Infinity }).writer(unique(), { leaseSeconds: 600 })
    const signal = await heartbeat.promise
    await writer.close()
    assert.deepEqual([signal.aborted, heartbeats], [true, 1])
  })

  it("closes an empty stream without its will", async () => {
    const writer = await mainstem.writer(unique(), { will: "lost" })
    await writer.close()
    assert.deepEqual(await all(mainstem.messages(writer.name)), [])
  })

  it("splits a backlog that exceeds the limit of a body", async () => {
    const writer = await mainstem.writer<string>(unique(), { leaseSeconds: 0 })
    for (const i of range(0, 110)) void writer.write(`${i}`.padEnd(100_000))
    await writer.close()
    assert.deepEqual((await all(mainstem.messages(writer.name, { live: false }))).map(Number), range(0, 110))
  })

  it("aborts its signal and cancels a silent source when another client stops the stream", async () => {
    const writer = await mainstem.writer(unique(), { will: "lost" })
    const cancelled = deferred<unknown>()
    const piped = writer.pipe(new ReadableStream({ cancel: cancelled.resolve }))
    assert.equal(await connect({ fetch: losingFetch() }).stop(writer.name, "stopped"), true)
    assert.equal(await mainstem.stop(writer.name, "again"), false)
    assert.equal(await piped, "stopped")
    assert.ok((await cancelled.promise) instanceof ClosedError)
    assert.equal((writer.signal.reason as Error).name, "ClosedError")
    assert.deepEqual(await all(mainstem.messages(writer.name)), ["stopped"])
  })

  it("aborts its signal when the stream is deleted", async () => {
    const writer = await mainstem.writer(unique())
    await Promise.all([once(writer.signal, "abort"), mainstem.delete(writer.name)])
    await assert.rejects(writer.close(), NotFoundError)
  })

  it("appends the will at once if the source fails", async () => {
    const writer = await mainstem.writer(unique(), { will: ["verloren ✗"], leaseSeconds: 3600 })
    async function* source() {
      yield await Promise.resolve("a")
      throw new Error("the model has failed")
    }
    await assert.rejects(writer.pipe(source()), /the model has failed/)
    assert.deepEqual(await all(mainstem.messages(writer.name)), ["a", ["verloren ✗"]])
  })

  it("appends the will at once if the source cannot be read", async () => {
    const writer = await mainstem.writer(unique(), { will: "lost", leaseSeconds: 3600 })
    await assert.rejects(writer.pipe(Promise.resolve(new ReadableStream()) as never), /await it/)
    assert.deepEqual(await all(mainstem.messages(writer.name)), ["lost"])
  })

  it(`leaves a new stream with the name of its own alone`, async () => {
    const replaced = deferred()
    const send: typeof fetch = (url, init) =>
      init?.method === "PUT" ? fetch(url, init) : replaced.promise.then(() => fetch(url, init))
    const writer = await connect({ fetch: send }).writer(unique(), { will: "lost", leaseSeconds: 3600 })
    await mainstem.delete(writer.name)
    await mainstem.create(writer.name)
    replaced.resolve()
    await until("the abort or a heartbeat", async () => writer.signal.aborted || (await leaseOf(writer.name)))
    await assert.rejects(writer.close("late"), ConflictError)
    assert.deepEqual([await leaseOf(writer.name), (await mainstem.info(writer.name))?.nextIndex], [null, 0])
  })

  it("stores not even its first message in a new stream with the name of its own", async () => {
    const ends = [(writer: Writer) => writer.write("erased"), (writer: Writer) => writer.fail()]
    for (const end of ends) {
      const writer = await mainstem.writer(unique(), { will: "lost", leaseSeconds: 0 })
      await mainstem.delete(writer.name)
      await mainstem.create(writer.name)
      await assert.rejects(end(writer), { name: "ConflictError", reason: "STREAM_REPLACED" })
      const { nextIndex, closed } = (await mainstem.info(writer.name))!
      assert.deepEqual([nextIndex, closed], [0, false])
    }
  })

  it("rejects bytes, wherever they are in a message", async () => {
    const writer = await mainstem.writer(unique(), { will: "lost" })
    const bytes = new Uint8Array([72])
    for (const message of [bytes.buffer, { file: [bytes] }, new Blob([bytes]), new Uint8Array()]) {
      assert.throws(() => writer.write(message), /has bytes/)
    }
    await writer.write({ 0: 72, empty: {} })
    await assert.rejects(writer.pipe(new Response("Hi").body!), /TextDecoderStream/)
    assert.deepEqual(await all(mainstem.messages(writer.name)), [{ 0: 72, empty: {} }, "lost"])
  })

  it("does not bring a deleted stream back through a rule", async () => {
    const writer = await mainstem.writer(`ruled/${unique()}`, { leaseSeconds: 0 })
    await mainstem.delete(writer.name)
    await assert.rejects(writer.write("erased"), NotFoundError)
    await assert.rejects(mainstem.stop(writer.name, "stopped"), NotFoundError)
    await assert.rejects(mainstem.append(writer.name, 1, { create: false }), NotFoundError)
    assert.equal(await mainstem.info(writer.name), undefined)
    await mainstem.append(writer.name, 1, { create: { ttlSeconds: 77 } })
    assert.equal((await all(mainstem.list(writer.name)))[0]?.ttl_seconds, 77)
  })

  it("starts a lease after a claim only if it has won", async () => {
    const name = unique()
    await mainstem.create(name)
    const winner = await mainstem.writer(name, { leaseSeconds: 3600 })
    assert.equal(await winner.claim("a"), true)
    await until("the lease", () => leaseOf(name))
    await winner.release()
    const requests: unknown[] = []
    const client = connect({ fetch: (url, init) => (requests.push(init?.body ?? init?.method), fetch(url, init)) })
    const loser = await client.writer(name)
    assert.equal(await loser.claim("b"), false)
    assert.deepEqual([[...new Set(requests)], await leaseOf(name)], [["PUT", '["b"]'], null])
  })

  it("appends the will, and nothing after a message that the server rejects", async () => {
    const tooLarge = () => Promise.resolve(Response.json({ reason: "BODY_TOO_LARGE" }, { status: 413 }))
    const client = connect({ fetch: (url, init) => (init?.body === '["large"]' ? tooLarge() : fetch(url, init)) })
    const writer = await client.writer(unique(), { will: "lost", leaseSeconds: 3600 })
    await writer.write("a")
    void writer.write("large")
    void writer.write("b")
    await assert.rejects(writer.close(), InvalidRequestError)
    assert.deepEqual(await all(mainstem.messages(writer.name)), ["a", "lost"])
  })

  it("keeps the lease during a pause, and loses it without a network", async () => {
    let heartbeats = 0
    let offline = false
    const send: typeof fetch = (url, init) =>
      offline ? Promise.reject(new TypeError("offline")) : (init?.method && heartbeats++, fetch(url, init))
    async function pause(leaseSeconds: number) {
      const writer = await connect({ fetch: send }).writer(unique(), { will: "verloren ✗", leaseSeconds })
      heartbeats = 0
      await until(
        "more heartbeats than fit into the lease",
        () => heartbeats > leaseSeconds + 1 || writer.signal.aborted,
      )
      return writer
    }
    // A busy machine can stand still for longer than the short lease.
    let writer = await pause(5)
    if (writer.signal.aborted) writer = await pause(30)
    await writer.write("alive")
    offline = true
    assert.deepEqual(await all(mainstem.messages(writer.name)), ["alive", "verloren ✗"])
    offline = false
    await assert.rejects(writer.close(), LeaseExpiredError)
  })

  // A lease of more than 15 s would also outlast the ordinary timeout of a request.
  it("leaves a node that hangs before the lease ends", () =>
    withLimits([9, 14, 14], async (leaseSeconds) => {
      let hangs = false
      const client = connect({
        fetch: async (url, init) => {
          if (hangs && (url as string).startsWith(urls[0]!)) await once(init!.signal!, "abort")
          else if (hangs) reached.resolve(url)
          return fetch(url, init)
        },
      })
      const reached = deferred<unknown>()
      const writer = await client.writer(unique(), { will: "lost", leaseSeconds })
      hangs = true
      await reached.promise
      await writer.close("alive")
      assert.deepEqual(await all(mainstem.messages(writer.name)), ["alive"])
    }))

  it("passes the stream to another writer, which starts its own lease", async () => {
    const first = await mainstem.writer(unique(), { will: "first" })
    void first.write("a")
    await first.release()
    assert.equal(await leaseOf(first.name), null)
    const second = await mainstem.writer(first.name, { leaseSeconds: 3600 })
    await until("the lease", async () => (await leaseOf(first.name)) === "3600")
    await second.close("b")
    assert.deepEqual(await all(mainstem.messages(first.name)), ["a", "b"])
  })

  it("elects one of several writers although responses are lost", async () => {
    const name = unique()
    const writers = await Promise.all(range(0, 4).map(() => connect({ fetch: losingFetch() }).writer(name)))
    const won = await Promise.all(writers.map((writer, i) => writer.claim(i)))
    assert.equal(won.filter(Boolean).length, 1)
    await writers[won.indexOf(true)]!.close()
    assert.deepEqual(await all(mainstem.messages(name)), [won.indexOf(true)])
  })
})

describe("append", { concurrency: true, timeout }, () => {
  it("keeps the order of concurrent calls, and stores each message once", async () => {
    const client = connect({ fetch: losingFetch() })
    const name = unique()
    const spellings = [`${name}/a=ü`, `${name}/a%3d%C3%BC`]
    await Promise.all(range(0, 10).map((i) => client.append(spellings[i % 2]!, i, { create: { ttlSeconds: 600 } })))
    await client.append(spellings[0]!, 10)
    assert.deepEqual(await all(mainstem.messages(spellings[1]!, { live: false })), range(0, 11))
    assert.deepEqual(
      (await all(mainstem.list(name))).map((entry) => entry.ttl_seconds),
      [600],
    )
  })

  it("returns its own number if another client appends before a repetition", async () => {
    const name = unique()
    await mainstem.create(name)
    const client = connect({ fetch: overtakenFetch(name, () => mainstem.append(name, "other")) })
    assert.equal(await client.append(name, "mine"), 0)
    assert.deepEqual(await all(mainstem.messages(name, { live: false })), ["mine", "other"])
  })

  it("continues after a failure and after a new creation", async () => {
    const name = unique()
    await assert.rejects(mainstem.append(name, 1), NotFoundError)
    await mainstem.append(name, 2, { create: true })
    await connect({ fetch: losingFetch() }).delete(name)
    await mainstem.append(name, 3, { create: true })
    await assert.rejects(mainstem.append(name, undefined), InvalidRequestError)
    await assert.rejects(mainstem.append(name, 4, { checkpoint: "✗" }), InvalidRequestError)
    assert.deepEqual(await all(mainstem.messages(name, { live: false })), [3])
  })
})
