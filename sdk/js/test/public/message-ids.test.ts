// What client-scenarios.json cannot express about message IDs and text.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { setTimes } from "../times.ts"
import { connect } from "./cluster.ts"
import { all, timeout, unique } from "./support.ts"

/**
 * Returns a client of a fake node, and the number of IDs in each part of each request. A busy real node can cause a
 * retry, which adds a request and is a duplicate of its first attempt.
 */
function withFakeNode({ hasIndexes }: { hasIndexes: boolean }) {
  const streams = new Map<string, Set<string>>()
  const requests: number[][] = []
  const store = (name: string, list: string) => {
    const known = streams.get(name) ?? new Set<string>()
    streams.set(name, known)
    const duplicates = list.split(",").map((id) => known.size === known.add(id).size)
    requests.at(-1)!.push(duplicates.length)
    return { status: 204, duplicate: duplicates.join(), next_index: hasIndexes ? known.size : undefined }
  }
  const respond = (url: string, init: RequestInit) => {
    if (init.method !== "POST") return new Response(null, { headers: { "Stream-Extensions": "message-ids" } })
    requests.push([])
    if (url.endsWith("/v1/appends")) {
      const parts = JSON.parse(init.body as string) as { stream: string; message_ids: string }[]
      return Response.json({ results: parts.map((part) => store(part.stream, part.message_ids)) })
    }
    const result = store(url.split("/").at(-1)!, new Headers(init.headers).get("Stream-Message-Ids")!)
    const headers = new Headers({
      "Stream-Duplicate": result.duplicate,
      "Stream-Next-Offset": "1",
      "Stream-Ticket": "t",
    })
    if (hasIndexes) headers.set("Stream-Next-Index", `${result.next_index}`)
    return new Response(null, { status: 204, headers })
  }
  const fake: typeof fetch = (url, init) => Promise.resolve(respond(url as string, init!))
  return { mainstem: connect({ fetch: fake, sharedRequests: true }), requests }
}

describe("appends with IDs", { timeout }, () => {
  for (const hasIndexes of [true, false]) {
    it(`share requests and report each duplicate, ${hasIndexes ? "with" : "without"} indexes`, async () => {
      setTimes({ beatMs: 1e9, ticketMs: 1e9, silenceMs: 1e9 })
      const { mainstem, requests } = withFakeNode({ hasIndexes })
      const [names, numbers] = [[..."abcdefgh"], [...Array(300).keys()]]
      const ask = () => Promise.all(names.map((name) => mainstem.append(name, 0, { id: "for a ticket" })))
      await ask().then(ask)
      requests.length = 0
      const send = (name: string) => Promise.all(numbers.map((n) => mainstem.append(name, n, { id: `${n >> 1}` })))
      const want = numbers.map((n) => (n % 2 ? undefined : hasIndexes ? 1 + n / 2 : -1))
      for (const got of await Promise.all(names.map(send))) assert.deepEqual(got, want)
      const batches = [1, 256, 43].map((count) => names.map(() => count))
      assert.deepEqual(requests, batches)
    })
  }

  it("report only duplicates as such in a compacted stream", async () => {
    const [mainstem, name] = [connect(), unique()]
    await mainstem.create(name, { headers: { "Stream-Compact": "state" } })
    const row = { type: "t", key: "k", value: 1, headers: { operation: "insert" } }
    assert.equal(await mainstem.append(name, row, { id: "a" }), -1)
    assert.equal(await mainstem.append(name, row, { id: "a" }), undefined)
    assert.equal(await mainstem.append(name, row), undefined)
  })

  it("are stored once and in order, also through shared requests", async () => {
    const posts: string[] = []
    const counting: typeof fetch = (url, init) => {
      if (init?.method === "POST") posts.push(url as string)
      return fetch(url, init)
    }
    const mainstem = connect({ fetch: counting, sharedRequests: true })
    await mainstem.append(unique(), 0, { id: "for the probe", create: true })
    setTimes({ beatMs: 1e9, ticketMs: 1e9 })
    const names = Array.from({ length: 8 }, () => unique())
    const send = (numbers: number[]) =>
      Promise.all(
        names.flatMap((name) => numbers.map((n) => mainstem.append(name, n, { id: `${n >> 1}`, create: true }))),
      )
    await send([0, 1]) // Each stream gets a ticket.
    const indexes = await send([2, 3, 4, 5])
    assert.ok(posts.some((url) => url.endsWith("/v1/appends")))
    // A retry after a lost response is a duplicate too.
    assert.ok(indexes.every((index, i) => index === undefined || index === 1 + (i % 4) / 2))
    for (const name of names) assert.deepEqual(await all(mainstem.messages(name, { live: false })), [0, 2, 4])
  })

  it("fail if the server ignores the ID", async () => {
    const stripping: typeof fetch = (url, init) => {
      const headers = new Headers(init?.headers)
      headers.delete("Stream-Message-Ids")
      return fetch(url, { ...init, headers })
    }
    await assert.rejects(connect({ fetch: stripping }).append(unique(), 1, { id: "a", create: true }), /not confirmed/)
  })
})

describe("a Content-Type header", { timeout }, () => {
  for (const [type, want] of [
    ["application/ld+json", '["a"][{"b":1}]'],
    ["application/LD+JSON; charset=utf-8", '["a"][{"b":1}]'],
    ["text/plain", 'a[{"b":1}]'],
  ] as const) {
    it(`of ${type} stores ${want}`, async () => {
      const [mainstem, name, headers] = [connect(), unique(), { "Content-Type": type }]
      for (const message of ["a", { b: 1 }]) await mainstem.append(name, message, { headers, create: true })
      assert.equal((await all(mainstem.text(name, { live: false }))).join(""), want)
    })
  }
})

describe("a writer of text", { timeout }, () => {
  it("stores strings, bytes and its will unchanged", async () => {
    const [mainstem, name, contentType] = [connect(), unique(), "text/plain"]
    await assert.rejects(mainstem.writer(name, { contentType, will: "a\n" }), /printable ASCII/)
    const writer = await mainstem.writer(name, { contentType, will: "failed" })
    const reused = Buffer.from("b")
    for (const piece of ["", "é\n", reused]) void writer.write(piece)
    reused.fill(0)
    await writer.fail()
    assert.equal((await all(mainstem.text(name))).join(""), "é\nbfailed")
  })
})
