// Reads of text, and persistent reads.
import assert from "node:assert/strict"
import { after, before, describe, it, type TestContext } from "node:test"
import {
  AuthenticationError,
  type ConnectionOptions,
  createToken,
  InvalidRequestError,
  NotFoundError,
  PermissionError,
  TokenExpiredError,
  WrongUrlError,
} from "../../src/index.ts"
import { setTimes } from "../times.ts"
import { connect, privateKey, urls } from "./cluster.ts"
import { all, collect, range, timeout, unique, until } from "./support.ts"

const mainstem = connect()
const persistent = true
const plain = { "Content-Type": "text/plain" }

/** Each append as Latin-1, and the text that it completes. */
const log = [
  ["\xef\xbb\xbfone\r", "\ufeffone\r"],
  ["\n 10 %\r 99 %\r", "\n 10 %\r 99 %\r"],
  ["\n\ndata: \xf0\x9f", "\n\ndata: "],
  ["\x98\x80 \xff\x00", "😀 \ufffd\0"],
  ["end \xe2\x82", "end "],
] as const
const wholeLog = log.map(([, text]) => text).join("")

async function send(name: string, init: RequestInit): Promise<void> {
  const response = await mainstem.fetch(mainstem.url(name), init)
  assert.ok(response.ok, await response.text())
}

/** Writes the log to a stream that `values` follows. Each append waits for its text, so each is a response of its own. */
async function writeLog(name: string, values: string[], headers = plain): Promise<void> {
  let expected = ""
  for (const [bytes, text] of log) {
    await send(name, { method: "POST", headers, body: Buffer.from(bytes, "latin1") })
    expected += text
    await until("the text", () => values.join("").length >= expected.length)
    assert.equal(values.join(""), expected)
  }
}

/** Returns a client whose network a test can cut. `paths` has the path and query of each response. */
function device(t: TestContext, options: Partial<ConnectionOptions> = {}) {
  const state = { isOffline: false, refused: 0, paths: [] as string[] }
  let link = new AbortController()
  const reader = connect({
    retrySeconds: 0,
    async fetch(input, init) {
      if (state.isOffline) throw (state.refused++, new TypeError("offline"))
      const response = await fetch(input, { ...init, signal: AbortSignal.any([init!.signal!, link.signal]) })
      state.paths.push((input as string).replace(/^http:..[^/]+/, ""))
      return response
    },
    ...options,
  })
  const end = new AbortController()
  t.after(() => end.abort())
  function disconnect() {
    state.isOffline = true
    link.abort(new TypeError("offline"))
    link = new AbortController()
  }
  const count = (part: string) => state.paths.filter((path) => path.includes(part)).length
  return { reader, state, disconnect, count, signal: end.signal }
}

/** Waits until a read has so many values. It fails at once if the read ends. */
async function received(read: ReturnType<typeof collect>, count: number): Promise<void> {
  let ending: Error | undefined
  void read.ended.then((error) => (ending = error ?? new Error("The read has ended.")))
  await until(`${count} values`, () => ending ?? read.values.length >= count)
  if (read.values.length < count) throw ending!
}

describe("a read of text", { timeout }, () => {
  for (const type of ["text/plain", "application/jsonl"]) {
    it(`returns the exact text of ${type}, live and later`, async () => {
      const [name, headers] = [unique(), { "Content-Type": type }]
      await mainstem.create(name, { headers })
      const read = collect(mainstem.text(name))
      await writeLog(name, read.values, headers)
      assert.deepEqual(await all(mainstem.text(name, { live: false })), [wholeLog])
      await mainstem.stop(name)
      assert.deepEqual([await read.ended, read.values.join("")], [undefined, `${wholeLog}\ufffd`])
      assert.deepEqual(await all(mainstem.text(name)), [`${wholeLog}\ufffd`])
      for (const from of [{ tail: 1 }, { index: 4 }])
        assert.deepEqual(await all(mainstem.text(name, { from })), ["end \ufffd"])
    })
  }

  it("keeps a character whole across an outage", async (t) => {
    const name = unique()
    await send(name, { method: "PUT", headers: plain, body: Buffer.from("a\xc3", "latin1") })
    const { reader, state, disconnect, signal } = device(t)
    const read = collect(reader.text(name, { persistent, signal }))
    await received(read, 1)
    disconnect()
    await send(name, { method: "POST", headers: { ...plain, "Stream-Closed": "true" }, body: Buffer.from([0xa4]) })
    await until("two failed reads", () => state.refused > 2 * urls.length)
    state.isOffline = false
    assert.deepEqual([await read.ended, read.values], [undefined, ["a", "ä"]])
  })

  it("refuses a JSON stream and a missing one", async () => {
    const name = unique()
    await assert.rejects(all(mainstem.text(name)), NotFoundError)
    await mainstem.create(name)
    await assert.rejects(all(mainstem.text(name)), { name: InvalidRequestError.name, message: /Use messages/ })
  })
})

describe("a persistent read", { timeout }, () => {
  for (const from of ["start", "now", { tail: 1 }, { index: 1 }] as const) {
    it(`from ${JSON.stringify(from)} waits for each new stream of its name without polls`, async (t) => {
      const folder = unique()
      const name = `${folder}/grüße=1`
      await mainstem.create(`${name}0`)
      const { reader, count, signal } = device(t, { token: await createToken({ privateKey, streams: `${folder}/*` }) })
      const read = collect(reader.messages(name, { from, persistent, signal }))
      await until("the wait", () => count("/v1/streams?"))
      assert.ok(count("/v1/stream/") <= 2)
      await mainstem.append(name, 0, { create: true })
      await mainstem.append(name, 1)
      await received(read, 2)
      const waits = count("/v1/streams?")
      await mainstem.delete(name)
      await until("the second wait", () => count("/v1/streams?") > waits)
      await mainstem.append(name, 2, { create: true })
      await mainstem.stop(name, 3)
      assert.deepEqual([await read.ended, read.values], [undefined, range(0, 4)])
    })
  }

  it("outlasts an outage in which its token expires and its stream is replaced or trimmed", async (t) => {
    setTimes({ tokenMs: 20 })
    const name = unique()
    const [valid, expired] = await Promise.all(
      [900, -100].map((expiresInSeconds) => createToken({ privateKey, streams: name, expiresInSeconds })),
    )
    let results: (string | Error)[] = []
    const token = () => {
      const result = results.shift() ?? valid!
      if (result instanceof Error) throw result
      return result
    }
    const { reader, state, disconnect, signal } = device(t, { token, tokenSeconds: 0 })
    async function offline(meanwhile: () => Promise<unknown>) {
      disconnect()
      await meanwhile()
      state.refused = 0
      await until("two failed reads", () => state.refused > 2 * urls.length)
      results = [expired!, expired!, expired!, ...range(0, 12).map(() => new Error("no session yet")), expired!]
      state.isOffline = false
    }
    disconnect()
    const read = collect(reader.messages(name, { persistent, signal }))
    await until("two failed reads", () => state.refused > 2 * urls.length)
    await mainstem.append(name, 0, { create: true })
    state.isOffline = false
    await received(read, 1)
    await offline(() => mainstem.append(name, 1))
    await received(read, 2)
    await offline(() => mainstem.delete(name).then(() => mainstem.append(name, 2, { create: true })))
    await received(read, 3)
    await offline(async () => {
      await mainstem.append(name, "removed")
      await send(name, { method: "PATCH", headers: { "Stream-Earliest-Offset": (await mainstem.info(name))!.offset } })
      await mainstem.stop(name, 3)
    })
    assert.deepEqual([await read.ended, read.values], [undefined, range(0, 4)])
  })

  it("repeats no message after a mistaken 404, and polls if it cannot list", async () => {
    const name = unique()
    await mainstem.append(name, 0, { create: true })
    const faults = [{ reason: "STREAM_NOT_FOUND" }, {}]
    let requests = 0
    const reader = connect({
      fetch(input, init) {
        if ((input as string).includes("/v1/streams?")) return Promise.resolve(Response.json({}, { status: 403 }))
        const fault = requests++ && faults.shift()
        return fault ? Promise.resolve(Response.json(fault, { status: 404 })) : fetch(input, init)
      },
    })
    const read = collect(reader.messages(name, { persistent }))
    await until("the faults", () => !faults.length)
    await mainstem.stop(name, 1)
    assert.deepEqual([await read.ended, read.values], [undefined, [0, 1]])
  })

  it("reports the errors that would remain", async () => {
    const cases: [Partial<ConnectionOptions>, new (message: string) => Error][] = [
      [{ token: "wrong" }, AuthenticationError],
      [{ token: () => Promise.reject(new AuthenticationError("signed out")) }, AuthenticationError],
      [{ token: () => Promise.reject(new RangeError("a mistake")) }, RangeError],
      [{ token: await createToken({ privateKey, streams: "**", expiresInSeconds: -100 }) }, TokenExpiredError],
      [{ token: await createToken({ privateKey, streams: "other" }) }, PermissionError],
      [{ url: `${urls[0]}/api` }, WrongUrlError],
    ]
    for (const [options, Type] of cases)
      await assert.rejects(all(connect(options).messages(unique(), { persistent })), Type)
  })

  it("ends at an abort while it waits", async (t) => {
    const { reader, count } = device(t)
    const end = new AbortController()
    const read = collect(reader.messages(unique(), { persistent, signal: end.signal }))
    await until("the wait", () => count("/v1/streams?"))
    end.abort()
    assert.equal(await read.ended, undefined)
  })
})

// The document is global, so no other test runs at the same time.
describe("a hidden tab", { timeout }, () => {
  const document = Object.assign(new EventTarget(), { hidden: true })
  before(() => void Object.assign(globalThis, { document }))
  after(() => void Reflect.deleteProperty(globalThis, "document"))

  for (const feeds of [1, 4]) {
    it(`gets the messages and the exact text of ${feeds + 1} persistent reads`, async (t) => {
      const { reader, count, signal } = device(t, { retrySeconds: 60 })
      const [name, names] = [unique(), range(0, feeds).map(unique)]
      const text = collect(reader.text(name, { persistent, signal }))
      const reads = names.map((name) => collect(reader.messages(name, { persistent, signal })))
      await mainstem.create(name, { headers: plain })
      for (const number of range(0, 3)) {
        for (const name of names) await mainstem.append(name, number, { create: true })
        for (const read of reads) await received(read, number + 1)
      }
      await until("the live read", () => (feeds === 1 ? count("live=sse") : count("/v1/reads")))
      await writeLog(name, text.values)
      for (const one of [name, ...names]) await mainstem.stop(one)
      assert.deepEqual([await text.ended, text.values.join("")], [undefined, `${wholeLog}\ufffd`])
      for (const read of reads) assert.deepEqual([await read.ended, read.values], [undefined, range(0, 3)])
    })
  }
})

describe("a followed folder", { timeout }, () => {
  for (const [persistent, survivors] of [
    [undefined, 1],
    [true, 2],
    [false, 0],
  ] as const) {
    it(`outlasts an outage with persistent: ${persistent}`, async (t) => {
      const folder = `${unique()}/`
      const { reader, state, disconnect, signal } = device(t)
      const follow = () => collect(reader.follow(folder, { signal, ...(persistent !== undefined && { persistent }) }))
      const reads = [follow()]
      await received(reads[0]!, 1)
      disconnect()
      reads.push(follow())
      await mainstem.create(`${folder}new`)
      for (const read of reads.slice(survivors)) assert.equal((await read.ended)?.name, "UnavailableError")
      state.refused = 0
      if (survivors) await until("failed reads", () => state.refused > 4 * urls.length)
      state.isOffline = false
      for (const { values } of reads.slice(0, survivors)) {
        await until("the new stream", () => values.at(-1)?.streams.length)
      }
    })
  }
})

describe("an aborted read", { timeout }, () => {
  const reason = new Error("too late")

  it("throws the reason unless it is live", async () => {
    const [json, text] = [unique(), unique()]
    await mainstem.appendAll(json, range(0, 3), { create: true })
    await send(text, { method: "PUT", headers: plain, body: "a" })
    const names = { messages: json, read: json, text, readBytes: text }
    for (const [method, name] of Object.entries(names) as [keyof typeof names, string][]) {
      for (const when of ["before", "during the request"]) {
        for (const live of [false, true]) {
          const end = new AbortController()
          if (when === "before") end.abort(reason)
          const reader = connect({ fetch: (...request) => (end.abort(reason), fetch(...request)) })
          const read = collect<unknown>(reader[method](name, { live, signal: end.signal }))
          assert.deepEqual([await read.ended, read.values], [live ? undefined : reason, []], `${method} ${when}`)
        }
      }
    }
  })

  it("throws between two messages of a batch", async () => {
    const name = unique()
    await mainstem.appendAll(name, range(0, 3), { create: true })
    const end = new AbortController()
    const messages = mainstem.messages(name, { live: false, signal: end.signal })
    assert.equal((await messages.next()).value, 0)
    end.abort(reason)
    await assert.rejects(messages.next(), reason)
  })

  it("throws while a persistent read waits for its stream", async (t) => {
    const { reader, count } = device(t)
    const end = new AbortController()
    const read = collect(reader.messages(unique(), { live: false, persistent, signal: end.signal }))
    await until("the wait", () => count("/v1/streams?"))
    end.abort(reason)
    assert.equal(await read.ended, reason)
  })
})
