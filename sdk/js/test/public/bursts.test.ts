import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { type ConnectionOptions, NotFoundError } from "../../src/index.ts"
import { setTimes } from "../times.ts"
import { apiKey, connect, urls } from "./cluster.ts"
import { all, collect, deferred, range, timeout, unique, until } from "./support.ts"

const direct = connect()
const isBatch = (url: unknown) => (url as string).endsWith("/v1/appends")
const namesOf = (count: number, folder = unique()) => range(0, count).map((i) => `${folder}/é ${i}`)
const stored = (name: string) => all(direct.messages(name, { live: false }))

/** Returns a client that sends with `send`, and the method and URL of each of its requests. */
function recording(send: typeof fetch = fetch, options: Partial<ConnectionOptions> = {}) {
  const requests: string[] = []
  const record: typeof fetch = (url, init) => (requests.push(`${init?.method} ${url as string}`), send(url, init))
  return { mainstem: connect({ fetch: record, sharedRequests: true, ...options }), requests }
}

describe("a burst of calls", { timeout }, () => {
  it("creates its streams in a few requests, as a PUT would", async () => {
    setTimes({ beatMs: timeout, ticketMs: timeout })
    const [{ mainstem, requests }, names] = [recording(), namesOf(300, `ruled/${unique()}`)]
    const create = { ttlSeconds: 600 }
    const indexes = await Promise.all(names.map((name, i) => mainstem.append(name, i, { create, id: "a" })))
    assert.deepEqual(new Set(indexes), new Set([0]))
    assert.deepEqual([requests.length, requests.filter(isBatch).length], [10, 2])
    assert.deepEqual(await stored(names[299]!), [299])
    await direct.create(names[299]!, create)
    await assert.rejects(direct.create(names[299]!), { reason: "CONFIG_MISMATCH" })

    const [ruled, exempt, repeated] = await Promise.allSettled([
      mainstem.append(`ruled/${unique()}`, 1),
      mainstem.append(`ruled/${unique()}`, 1, { create: false }),
      mainstem.append(names[0]!, 1, { id: "a" }),
    ])
    assert.ok(exempt.status === "rejected" && exempt.reason instanceof NotFoundError)
    assert.deepEqual(
      [ruled, repeated],
      [0, undefined].map((value) => ({ status: "fulfilled", value })),
    )
  })

  it("creates a stream with a PUT if the node ignores Stream-Create", async () => {
    const { mainstem, requests } = recording((url, init) => {
      const headers = new Headers(init?.headers)
      headers.delete("Stream-Create")
      return fetch(url, { ...init, headers })
    })
    const name = `ruled/${unique()}`
    assert.equal(await mainstem.append(name, 1, { create: { ttlSeconds: 600 } }), 0)
    assert.deepEqual(
      requests.map((request) => request.split(" ")[0]),
      ["POST", "PUT", "POST"],
    )
    await direct.create(name, { ttlSeconds: 600 })
  })

  for (const isRecreated of [false, true]) {
    it(`continues after its stream was ${isRecreated ? "replaced" : "deleted"}`, async () => {
      const name = unique()
      let posts = 0
      const { mainstem } = recording(async (url, init) => {
        if (init?.method === "POST" && ++posts === 2) {
          await direct.delete(name)
          if (isRecreated) await direct.create(name)
        }
        return fetch(url, init)
      })
      await Promise.all([1, 2, 3].map((message) => mainstem.append(name, message, { create: true })))
      assert.deepEqual(await stored(name), [2, 3])
    })
  }

  it("is stored once and in order if batches are lost, or arrive late", async () => {
    setTimes({ beatMs: 1, ticketMs: timeout })
    const late: (() => Promise<unknown>)[] = []
    const { mainstem } = recording(async (url, init) => {
      if (!isBatch(url)) return fetch(url, init)
      const send = () => fetch(url, { ...init, signal: null }).then((response) => response.text())
      if (late.push(send) % 2) await send()
      throw new TypeError("fetch failed")
    })
    const [names, sent] = [namesOf(6), [] as number[]]
    await until("four batches", async () => {
      const round = range(sent.length, sent.length + 3)
      const append = (name: string, i: number) =>
        round.map((n) => mainstem.append(name, n, { create: true, id: i % 2 ? `${n}` : undefined }))
      await Promise.all(names.flatMap(append))
      sent.push(...round)
      return late.length >= 4
    })
    for (const send of late) await send()
    for (const name of names) assert.deepEqual(await stored(name), sent)
  })

  // Each of these proxies could route by path, and leaves only one sign of itself.
  const proxies: Record<string, [typeof fetch, Partial<ConnectionOptions>?]> = {
    "adds a header": [
      (url, init) => fetch(url, { ...init, headers: [...new Headers(init?.headers), ["Via", "1.1 a"]] }),
    ],
    "has another port": [
      async (url, init) =>
        Object.defineProperty(await fetch((url as string).replace("http://127.0.0.1:1", urls[0]!), init), "url", {
          value: url,
        }),
      { url: "http://127.0.0.1:1" },
    ],
    "replaces Connection": [
      async (url, init) => {
        const response = await fetch(url, init)
        const headers = new Headers(response.headers)
        headers.set("Connection", "keep-alive")
        return Object.defineProperty(response, "headers", { value: headers })
      },
    ],
    "adds the token": [
      (url, init) =>
        fetch(url, { ...init, headers: [...new Headers(init?.headers), ["Authorization", `Bearer ${apiKey}`]] }),
      { token: undefined },
    ],
  }
  for (const [sign, [send, options]] of Object.entries(proxies)) {
    it(`names each stream in a path if a proxy ${sign}`, async () => {
      const { mainstem, requests } = recording(send, options)
      for (const names of [namesOf(12), namesOf(12)]) {
        await Promise.all(names.map((name) => mainstem.append(name, 1, { create: true })))
      }
      assert.deepEqual([requests.length, requests.filter(isBatch)], [24, []])
    })
  }

  it("has 64 requests in flight, behind which no live read and no writer waits", async () => {
    const [release, folder] = [deferred(), unique()]
    const { mainstem, requests } = recording(
      async (url, init) => {
        if ((url as string).includes(folder)) await release.promise
        return fetch(url, init)
      },
      { sharedRequests: false },
    )
    const writer = await mainstem.writer(unique())
    const gone = new AbortController()
    const calls = namesOf(100, folder).flatMap((name) => [mainstem.delete(name), mainstem.info(name)])
    const aborted = mainstem.info(`${folder}/aborted`, gone)
    const read = collect(mainstem.messages(writer.name))
    await writer.close("a")
    assert.deepEqual([await read.ended, read.values], [undefined, ["a"]])
    gone.abort()
    await assert.rejects(aborted, { name: "AbortError" })
    const held = () => requests.filter((request) => request.includes(folder)).length
    assert.equal(held(), 2 * 64)
    release.resolve()
    await Promise.all(calls)
    assert.equal(held(), 200)
  })

  it("lets a read pass those that wait for the creation of their streams", async () => {
    setTimes({ patienceMs: 50 })
    const [mainstem, names] = [connect(), namesOf(64, `ruled/${unique()}`)]
    const reads = names.map((name) => all(mainstem.messages(name, { live: false })))
    assert.equal(await mainstem.info(unique()), undefined)
    await Promise.all(names.map((name) => mainstem.append(name, 1)))
    assert.deepEqual((await Promise.all(reads)).flat(), Array(64).fill(1))
  })

  it("fails together at a silent node", async () => {
    setTimes({ silenceMs: 50 })
    const { mainstem, requests } = recording(() => deferred<Response>().promise, { url: urls[0]!, retrySeconds: 0 })
    const results = await Promise.allSettled(namesOf(200).map((name) => mainstem.delete(name)))
    assert.ok(results.every((result) => result.status === "rejected" && /timeout/.test(`${result.reason}`)))
    assert.equal(requests.length, 64)
  })
})
