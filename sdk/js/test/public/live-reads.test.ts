import assert from "node:assert/strict"
import { after, before, describe, it, type TestContext } from "node:test"
import { setTimeout as sleep } from "node:timers/promises"
import { type ConnectionOptions, createToken, NotFoundError, PermissionError } from "../../src/index.ts"
import { connect, privateKey } from "./cluster.ts"
import { holdRenewals } from "./renewals.ts"
import { collect, range, timeout, unique, until } from "./support.ts"

const mainstem = connect()
const document = Object.assign(new EventTarget(), { hidden: false })

type Proxy = (url: URL, init: RequestInit) => Promise<Response>

/** Follows a folder and its streams. Each stream has the message 0. `live` has the requests for SSE that are open. */
async function openPage(t: TestContext, count: number, proxy: Proxy = fetch, options: Partial<ConnectionOptions> = {}) {
  const root = `${unique()}/`
  const names = range(0, count).map((i) => `${root}grüße ${i}`)
  await Promise.all(names.map((name) => mainstem.append(name, 0, { create: true })))
  const live = new Set<{ path: string; parts: number }>()
  const reader = connect({
    token: await createToken({ privateKey, streams: `${root}**` }),
    fetch(input, init) {
      const url = new URL(input as string)
      const request = { path: url.pathname, parts: init!.body ? (JSON.parse(init!.body as string) as []).length : 1 }
      if (url.searchParams.has("live")) live.add(request)
      init!.signal!.addEventListener("abort", () => live.delete(request))
      return proxy(url, init!)
    },
    ...options,
  })
  const end = new AbortController()
  const { signal } = end
  const reads = names.map((name) => collect(reader.read(name, { signal })))
  await until("the first messages", () => reads.every(({ values }) => values.length))
  const folder = collect(reader.follow(root, { signal, shallow: true }))
  t.after(async () => {
    end.abort()
    await until("the end of all requests", () => !live.size)
  })
  const messages = (i: number) => reads[i]!.values.flatMap((batch) => batch.messages)
  const shares = (parts: number) =>
    until(`a request with ${parts} parts`, () =>
      [...live].some((one) => one.path === "/v1/reads" && one.parts === parts),
    )
  /** Appends the next number to each stream, and checks that each read has all numbers. */
  async function progress(number: number) {
    await Promise.all(names.map((name) => mainstem.append(name, number)))
    await until(`message ${number}`, () => names.every((_, i) => messages(i).length > number))
    for (const [i, { values }] of reads.entries()) {
      const numbered = values.flatMap(({ index, messages }) => messages.map((_, j) => index! + j))
      assert.deepEqual([messages(i), numbered], [range(0, number + 1), range(0, number + 1)])
    }
    const isCurrent = ({ size_bytes }: { size_bytes: number }) => size_bytes === 2 * (number + 1)
    await until("the folder", () => folder.values.at(-1)?.streams.filter(isCurrent).length === count)
  }
  return { root, names, reader, signal, reads, folder, live, messages, shares, progress }
}

// The document and the count of connections are global, so no other test runs at the same time.
describe("many live reads in a page", { timeout }, () => {
  before(() => void Object.assign(globalThis, { document }))
  after(() => void Reflect.deleteProperty(globalThis, "document"))

  it("share one request, in which each read has its own end", async (t) => {
    const page = await openPage(t, 8)
    const { names, reads, reader, signal } = page
    await page.shares(9)
    await page.progress(1)
    assert.equal(page.live.size, 1)

    const lists = page.folder.values.length
    const leaving = new AbortController()
    const late = collect(reader.messages(names[2]!, { from: { index: 1 }, signal: leaving.signal }))
    await page.shares(10)
    leaving.abort()
    await page.shares(9)
    assert.deepEqual([await late.ended, late.values, page.folder.values.length], [undefined, [1], lists])

    assert.ok((await collect(reader.messages(unique(), { signal })).ended) instanceof PermissionError)
    await mainstem.delete(names[7]!)
    assert.ok((await reads[7]!.ended) instanceof NotFoundError)
    const text = "a\u2028event: end\n\ndata:"
    const init = { method: "POST", headers: { "Content-Type": "application/json", "Stream-Closed": "true" } }
    await mainstem.fetch(mainstem.url(names[6]!), { ...init, body: JSON.stringify([{ text }], null, 1) })
    assert.deepEqual([await reads[6]!.ended, page.messages(6)], [undefined, [0, 1, { text }]])
    await mainstem.append(names[5]!, 2)
    await until("the next message", () => page.messages(5).length === 3)
  })

  it("give up their own connections when a third read starts, so that other windows have some", async (t) => {
    const page = await openPage(t, 1)
    await page.progress(1)
    await until("two single reads", () => [...page.live].filter(({ path }) => path !== "/v1/reads").length === 2)
    collect(page.reader.read(page.names[0]!, { signal: page.signal }))
    await page.shares(3)
    await page.progress(2)
    assert.equal(page.live.size, 1)
  })

  it("share a folder with a filter of labels", async (t) => {
    const { root, names, reader, signal, shares } = await openPage(t, 2)
    const running = collect(reader.follow(root, { labels: { state: "läuft & wartet" }, signal }))
    await shares(4)
    await mainstem.setLabels(names[0]!, { state: "done" })
    await mainstem.setLabels(names[1]!, { state: "läuft & wartet" })
    await until("the second list", () => running.values.length > 1)
    await shares(4)
    assert.deepEqual(
      running.values.map(({ streams }) => streams.length),
      [0, 1],
    )
  })

  it("wait for the creation of their streams on one connection", async (t) => {
    await openPage(t, 2)
    let [waiting, waitingMax, refusals] = [0, 0, 0]
    const reader = connect({
      async fetch(input, init) {
        const { searchParams } = new URL(input as string)
        const canWait =
          /^(-1|tail:5)$/.test(searchParams.get("offset")!) && !new Headers(init!.headers).has("Stream-Rules")
        if (canWait) waitingMax = Math.max(waitingMax, ++waiting)
        if (canWait) init!.signal!.addEventListener("abort", () => waiting--) // also at the end of the response
        const response = await fetch(input, init)
        if (response.status === 404) refusals++
        return response
      },
    })
    const names = range(0, 8).map(() => `ruled/${unique()}`)
    const reads = names.map((name, i) => collect(reader.messages(name, { from: i % 2 ? "start" : { tail: 5 } })))
    await until("the first request of each read", () => refusals >= names.length && waiting)
    await Promise.all(names.map((name) => mainstem.append(name, 1)))
    await Promise.all(names.map((name) => mainstem.stop(name, 2)))
    for (const read of reads) assert.deepEqual([await read.ended, read.values], [undefined, [1, 2]])
    assert.equal(waitingMax, 1)
    assert.ok((await collect(reader.messages(unique())).ended) instanceof NotFoundError)
  })

  it("continue beside a caller that takes nothing, which then gets each message once", async (t) => {
    const page = await openPage(t, 3)
    const name = `${page.root}sub/slow`
    await mainstem.create(name)
    const slow = page.reader.read<string>(name, { signal: page.signal })
    await slow.next()
    await slow.next()
    await page.shares(5)
    const sent = range(0, 6).map((i) => `${i}`.repeat(300_000))
    for (const message of sent) await mainstem.append(name, message)
    await page.shares(4)
    await page.progress(1)
    await mainstem.stop(name)
    const rest = collect(slow)
    assert.equal(await rest.ended, undefined)
    assert.ok(rest.values.flatMap((batch) => batch.messages).join() === sent.join())
  })

  it("keep their request if a waiting caller gets more than a slow one may queue", async (t) => {
    let tickets = 0
    const page = await openPage(t, 3, (url, init) => {
      if (url.searchParams.has("ticket") && url.pathname.endsWith("2")) tickets++
      return fetch(url, init)
    })
    await until("all four reads", () => [...page.live].reduce((sum, { parts }) => sum + parts, 0) === 4)
    const before = tickets
    for (const [i, message] of ["x".repeat(1_200_000), 1, 2].entries()) {
      await mainstem.append(page.names[2]!, message)
      await until("the message", () => page.messages(2).length === i + 2)
    }
    assert.deepEqual([before > 0, tickets], [true, before])
  })

  it("end only the read whose renewal a proxy refuses", async (t) => {
    const { expire } = holdRenewals(t)
    let refuses = false
    const page = await openPage(t, 3, (url, init) =>
      refuses && url.pathname.endsWith("2") ? Promise.resolve(new Response(null, { status: 403 })) : fetch(url, init),
    )
    await page.shares(4)
    refuses = true
    expire()
    assert.ok((await page.reads[2]!.ended) instanceof PermissionError)
    await page.shares(3)
    await mainstem.append(page.names[0]!, 1)
    await until("the next message", () => page.messages(0).length === 2)
  })

  it("return each message once if responses break, and if the tab is hidden", async (t) => {
    let breaking = new AbortController()
    const page = await openPage(t, 5, (url, init) => {
      const signals = url.pathname === "/v1/reads" ? [init.signal!, breaking.signal] : [init.signal!]
      return fetch(url, { ...init, signal: AbortSignal.any(signals) })
    })
    await page.shares(6)
    await page.progress(1)
    breaking.abort(new TypeError("network error"))
    breaking = new AbortController()
    await page.progress(2)
    await page.shares(6)
    const setHidden = (hidden: boolean) =>
      Object.assign(document, { hidden }).dispatchEvent(new Event("visibilitychange"))
    setHidden(true)
    await until("the pause of all streams", () => page.live.size === 1 && [...page.live][0]!.parts === 1)
    setHidden(false)
    await page.progress(3)
  })

  it("keep their connections with an older node only if the browser reports HTTP/2 for it", async (t) => {
    const entries = [{ name: "https://other.example/", nextHopProtocol: "h2" }]
    t.mock.method(performance, "getEntriesByType", () => entries)
    const node = mainstem.url("a")
    entries.push({ name: node, nextHopProtocol: "http/1.1" })
    const page = await openPage(t, 7, (url, init) => (url.searchParams.delete("ticket"), fetch(url, init)))
    await until("four connections", () => page.live.size === 4)
    await page.progress(1)
    assert.equal(page.live.size, 4)
    entries.push({ name: node, nextHopProtocol: "h2" })
    await until("a connection for each read", () => page.live.size === 8)
    await page.progress(2)
  })

  const onRoute =
    (other: Proxy): Proxy =>
    (url, init) =>
      (url.pathname === "/v1/reads" ? other : fetch)(url, init)
  const obstacles: Record<string, [Proxy, Partial<ConnectionOptions>?]> = {
    "an older node": [(url, init) => (url.searchParams.delete("ticket"), fetch(url, init))],
    "a proxy that refuses the route": [onRoute(() => Promise.resolve(new Response(null, { status: 403 })))],
    "a proxy without CORS for the route": [onRoute(() => Promise.reject(new TypeError("fetch failed")))],
    "a proxy that sends the route to another cluster": [
      onRoute((url, init) =>
        fetch(url, { ...init, body: (init.body as string).replaceAll('"ticket":"', '"ticket":"0') }),
      ),
    ],
    "sharedRequests: false": [fetch, { sharedRequests: false }],
  }
  for (const [obstacle, [proxy, options]] of Object.entries(obstacles)) {
    it(`keep a connection free with ${obstacle}`, async (t) => {
      const page = await openPage(t, 7, proxy, options)
      const hasFallenBack = () => [...page.live].filter(({ path }) => path !== "/v1/reads").length === 4
      await until("four connections", hasFallenBack)
      await page.progress(1)
      const lists = page.folder.values.length
      await sleep(600)
      assert.ok(hasFallenBack())
      assert.equal(page.folder.values.length, lists)
    })
  }
})
