// What client-scenarios.json cannot express about message IDs and text.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { UnavailableError } from "../../src/index.ts"
import { connect } from "./cluster.ts"
import { all, timeout, unique } from "./support.ts"

const probedAs = (probe: ResponseInit) =>
  connect({
    retrySeconds: 0,
    fetch: async (url, init) => (init?.method === "OPTIONS" ? new Response(null, probe) : fetch(url, init)),
  })

describe("appends with IDs", { timeout }, () => {
  it("share requests, also between streams", async () => {
    const posts: string[] = []
    const counting: typeof fetch = (url, init) => {
      if (init?.method === "POST") posts.push(url as string)
      return fetch(url, init)
    }
    const mainstem = connect({ fetch: counting, sharedRequests: true })
    const numbers = [...Array(300).keys()]
    const send = async (name: string) => {
      const indexes = await Promise.all(numbers.map((n) => mainstem.append(name, n, { id: `${n >> 1}`, create: true })))
      // A retry after a lost response is a duplicate too.
      assert.ok(indexes.every((index, n) => index === undefined || index === n / 2))
      const want = numbers.filter((n) => n % 2 === 0)
      assert.deepEqual(await all(mainstem.messages(name, { live: false })), want)
    }
    let streams = 0
    while (!posts.some((url) => url.endsWith("/v1/appends"))) {
      assert.ok((streams += 16) < 200, "No request was shared between streams.")
      await Promise.all(numbers.slice(0, 16).map(() => send(unique())))
    }
    assert.ok(posts.length <= 30 * streams, `${posts.length} requests`)
  })

  it("wait for a successful probe, unless a proxy refuses it", async () => {
    const [name, options] = [unique(), { id: "a", create: true }]
    await assert.rejects(probedAs({ status: 503 }).append(name, 1, options), UnavailableError)
    const old = probedAs({ headers: { "Stream-Extensions": "labels" } })
    await assert.rejects(old.append(name, 1, options), /does not support message IDs/)
    assert.equal(await probedAs({ status: 405 }).append(name, 1, options), 0)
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
