// The requests that the live reads of a page share, with a mock of the nodes.
import assert from "node:assert/strict"
import { after, before, describe, it } from "node:test"
import { Connection } from "../src/connection.ts"
import { type LiveRead, LiveReads } from "../src/live-reads.ts"
import { type Part, SharedReads } from "../src/shared-reads.ts"
import { holdRenewals } from "./public/renewals.ts"
import { aborted, collect, deferred, range, timeout, until } from "./public/support.ts"

const document = Object.assign(new EventTarget(), { hidden: false })
const eventStream = { headers: { "Content-Type": "text/event-stream" } }
const event = (type: string, data: object) => `event: ${type}\ndata:${JSON.stringify(data)}\n\n`

// The document and the count of connections are global, so no other test runs at the same time.
describe("shared reads", { timeout }, () => {
  before(() => void Object.assign(globalThis, { document }))
  after(() => void Reflect.deleteProperty(globalThis, "document"))

  it("replace a request with many parts less often", async (t) => {
    const starts: number[] = []
    const headers = { "Content-Type": "text/event-stream" }
    const respond = () => (
      starts.push(performance.now()),
      Promise.resolve(new Response(new ReadableStream(), { headers }))
    )
    const shared = new SharedReads(new Connection({ url: "http://127.0.0.1:1", fetch: respond }), () => {})
    const join = () => {
      const end = new AbortController()
      t.after(() => end.abort())
      collect(shared.follow({ ticket: "" }, end.signal))
    }
    range(0, 300).forEach(join)
    await until("the first request", () => starts.length)
    join()
    await until("the second request", () => starts.length > 1)
    assert.ok(starts[1]! - starts[0]! > 500) // Load can only lengthen this time.
  })

  it("renew their tickets four at a time, and receive messages meanwhile", async (t) => {
    const { timers, expire } = holdRenewals(t)
    const requests: { tickets: unknown[]; body: ReadableStreamDefaultController }[] = []
    const respond: typeof fetch = (_, init) => {
      const tickets = (JSON.parse(init!.body as string) as Part[]).map(({ ticket }) => ticket)
      const body = new ReadableStream({ start: (body) => void requests.push({ tickets, body }) })
      return Promise.resolve(new Response(body, eventStream))
    }
    const send = (...events: string[]) => requests.at(-1)!.body.enqueue(new TextEncoder().encode(events.join("")))
    const liveReads = new LiveReads(new Connection({ url: "http://127.0.0.1:1", fetch: respond }))
    let [ticket, gate, polling, pollingMax] = ["0", Promise.resolve(), 0, 0]
    const read: LiveRead<string> = {
      async *alone(signal) {
        yield* await aborted(signal).then(() => [])
      },
      async poll() {
        pollingMax = Math.max(pollingMax, ++polling)
        await gate
        polling--
        return { value: "poll", part: { ticket } }
      },
      valuesOf: (events) => events.map(({ type }) => type),
    }
    const end = new AbortController()
    t.after(() => end.abort())
    const reads = range(0, 9).map(() => collect(liveReads.follow(read, end.signal)))
    await until("a request with all parts", () => requests.at(-1)?.tickets.length === 9)
    pollingMax = 0
    for (const round of [1, 2]) {
      const [{ promise, resolve }, count] = [deferred(), requests.length]
      gate = promise
      ticket = `${round}`
      expire()
      await until("the first renewals", () => polling)
      send(...range(0, 9).flatMap((part) => [event("part", { part }), event("control", {})]))
      await until("an event of each part", () => reads.every(({ values }) => values.length > round))
      resolve()
      await until("all renewals", () => timers.length === 9)
      assert.equal(requests.length, count)
      send(event("end", { part: 0, status: 200, reason: "timeout" }))
      await until("the next request", () => requests.length > count)
      assert.deepEqual(requests[count]!.tickets, Array(9).fill(ticket))
    }
    assert.equal(pollingMax, 4)
    for (const { values } of reads) assert.deepEqual(values, ["poll", "control", "control"])
  })

  it("continue with the next request when a response reaches its maximum duration", async (t) => {
    const ends = [0, 1].map((part) => event("end", { part, status: 200, reason: "timeout" }))
    const expired = { status: 403, problem: { reason: "TICKET_EXPIRED" } }
    const responses = [
      [event("part", { part: 1 }), event("control", { streamNextOffset: "2" }), ...ends],
      [event("end", { part: 0, ...expired }), event("end", { part: 1, status: 200, reason: "draining" })],
    ]
    const offsets: unknown[] = []
    const respond: typeof fetch = (_, init) => {
      offsets.push((JSON.parse(init!.body as string) as Part[]).map(({ offset }) => offset))
      return Promise.resolve(new Response(responses.shift()!.join(""), eventStream))
    }
    const shared = new SharedReads(new Connection({ url: "http://127.0.0.1:1", fetch: respond }), () => {})
    await Promise.all(["0", "1"].map((offset) => collect(shared.follow({ offset, ticket: "" }, t.signal)).ended))
    assert.deepEqual(offsets, [
      ["0", "1"],
      ["0", "2"],
    ])
  })
})
