import assert from "node:assert/strict"
import { it } from "node:test"
import { createChats, createRuns, Mainstem } from "../src/adapters/ai-sdk.ts"
import { Leases } from "../src/chats/attempts/leases.ts"
import { apiKey, urls } from "./public/cluster.ts"
import { answer } from "./public/pages.ts"
import { readableOf } from "./public/streams.ts"
import { aborted, deferred, timeout, unique } from "./public/support.ts"

it("a change in the folder of runs makes a server look at no other run", { timeout }, async (t) => {
  const [folder, taken] = [`runs/${unique()}/`, [deferred(), deferred()]]
  const event = (type: string, data: object) => Buffer.from(`event: ${type}\ndata: ${JSON.stringify(data)}\n\n`)
  const entry = (key: string, closed: boolean) => ({ name: `${folder}${key}.1`, closed })
  let looks = 0
  const { parse } = JSON
  t.mock.method(JSON, "parse", (...args: Parameters<typeof parse>): unknown => {
    if (!args[0].includes(`${folder}other`)) return parse(...args)
    const { streams } = parse(args[0]) as { streams: object[] }
    const get = (stream: object, key: string): unknown => (looks++, Reflect.get(stream, key))
    return { streams: streams.map((stream) => new Proxy(stream, { get })) }
  })
  let looksAtListing = 0
  async function* events(signal: AbortSignal) {
    yield event("listing", { streams: Array.from({ length: 100 }, (_, index) => entry(`other${index}`, false)) })
    yield event("stream", entry("left0", true))
    await taken[0]!.promise
    looksAtListing = looks
    yield* [event("stream", entry("turn", false)), event("deleted", entry("turn", false))]
    yield event("stream", entry("left1", true))
    await aborted(signal)
  }
  const send: typeof fetch = async (url, init) => {
    taken[Number(/left(\d)/.exec(url as string)?.[1])]?.resolve()
    if (!(url as string).includes("live=sse")) return fetch(url, init)
    return new Response(
      readableOf(() => events(init!.signal!)),
      { headers: { "Content-Type": "text/event-stream" } },
    )
  }
  const mainstem = new Mainstem({ url: urls, token: apiKey, fetch: send, sharedRequests: false })
  const runs = createRuns(createChats(mainstem, { prefix: "chats/" }), answer("a"), { folder })
  await runs.start()
  await taken[1]!.promise
  await runs.handOver()
  assert.deepEqual([looksAtListing >= 100, looks - looksAtListing], [true, 0])
})

it("a server hears only of the lease streams that are closed or paused", { timeout }, async () => {
  const mainstem = new Mainstem({ url: urls, token: apiKey })
  const folder = `runs/${unique()}/`
  await mainstem.create(`${folder}held.1`)
  await mainstem.create(`${folder}paused.1`, { labels: { paused: "true" } })
  const heard = []
  for await (const changes of new Leases(mainstem, folder, 600).changes(AbortSignal.timeout(timeout))) {
    const entries = changes.flatMap(({ type, data }) => (type === "listing" ? data.streams : [data]))
    heard.push(...entries.map(({ name }) => name.slice(folder.length)))
    if (heard.includes("z.1")) break
    await mainstem.create(`${folder}turn.1`)
    await mainstem.delete(`${folder}turn.1`)
    await mainstem.create(`${folder}z.1`, { headers: { "Stream-Closed": "true" } })
  }
  assert.deepEqual([...new Set(heard)], ["paused.1", "z.1"])
})
