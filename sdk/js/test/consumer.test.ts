// The fetch loop against scripted responses. test/apps has the tests with real nodes that all languages share.
import assert from "node:assert/strict"
import { it } from "node:test"
import { setImmediate, setTimeout as sleep } from "node:timers/promises"
import { format } from "node:util"
import type { Ack } from "../src/consumer/batch.ts"
import { type Consumer, report } from "../src/consumer/handler.ts"
import type { Grant } from "../src/consumer/reads.ts"
import { Mainstem, type MessageInfo, RetryAfterError } from "../src/index.ts"
import { setTimes } from "./times.ts"

type Fetch = { seq: number; acks: Ack[]; max_streams: number; wait_ms: number; stop: boolean }

const grant: Grant = { stream: "a", lease: 1, index: 0, next_index: 1, attempt: 2, key_prefix: "a:7:", messages: [0] }

/** Runs a consumer, which is stopped during its second request. */
async function run(
  respond: (request: Fetch) => object | Promise<object>,
  handler: (message: unknown, info: MessageInfo) => unknown,
) {
  const [stop, requests, errors] = [new AbortController(), [] as Fetch[], [] as string[]]
  const fetch = async (url: unknown, init?: RequestInit) => {
    if (!String(url).endsWith("/fetch")) return Response.json({}, { headers: { "Stream-Next-Offset": "0" } })
    const request = JSON.parse(init!.body as string) as Fetch
    if (requests.push(request) === 2) stop.abort()
    const usual = { streams: [], revoked: [], more: false, lease_ttl_ms: 600_000, waited_ms: 0 }
    return Response.json({ ...usual, ...(await respond(request)) })
  }
  const options = { concurrency: 1, signal: stop.signal, onError: (error: unknown) => errors.push(String(error)) }
  await new Mainstem({ url: "http://127.0.0.1:1", fetch }).consume("c", "*", handler, options)
  return { requests, errors }
}

it("the info of a message keeps all its fields in a copy", async () => {
  let info!: MessageInfo
  await run(
    ({ seq }) => ({ streams: seq === 1 ? [{ ...grant, times: [[0, 5000]] }] : [] }),
    (_, given) => (info = given),
  )
  const { signal, appendedAt, ...plain } = { ...info }
  assert.deepEqual(appendedAt, new Date(5000))
  assert.deepEqual(plain, { stream: "a", index: 0, key: "a:7:0", upToDate: false, attempt: 2, crashes: 0 })
  assert.deepEqual([signal === info.signal, signal.aborted], [true, false])
})

for (const [times, want] of [
  [JSON.parse("[[3,10],[5,20],[6,30]]") as unknown, [10, 10, 20, 30, 30]],
  [undefined, Array<undefined>(5).fill(undefined)],
]) {
  it(`each message gets its append time from ${JSON.stringify(times)}`, async () => {
    const got: unknown[] = []
    await run(
      ({ seq }) => ({ streams: seq > 1 ? [] : [{ ...grant, index: 3, next_index: 8, messages: [..."abcde"], times }] }),
      (_, { appendedAt }) => void got.push(appendedAt?.getTime()),
    )
    assert.deepEqual(got, want)
  })
}

for (const waited_ms of [0, 600_000]) {
  it(`a lease counts from its request plus a wait of ${waited_ms} ms, and not from its arrival`, async () => {
    let calls = 0
    const { errors } = await run(
      ({ seq }) => (seq === 1 ? sleep(20, { streams: [grant], lease_ttl_ms: 10, waited_ms }) : {}),
      () => calls++,
    )
    assert.deepEqual([calls, errors], [waited_ms ? 1 : 0, []])
  })
}

it("a busy consumer reports trims on receipt, and its stop waits at the server", { timeout: 30_000 }, async () => {
  const queued = { ...grant, stream: "b", lease: 2, trimmed: true }
  const empty = { ...grant, stream: "c", lease: 3, next_index: 0, messages: [] }
  let finish!: () => void
  const { requests, errors } = await run(
    ({ seq, max_streams, wait_ms }) => {
      if (seq > 2 && !max_streams && wait_ms) finish()
      return { streams: seq === 1 ? [grant, queued, empty] : [] }
    },
    () => new Promise<void>((resolve) => (finish = resolve)),
  )
  assert.match(errors.join(), /Messages of b were removed/)
  assert.deepEqual(requests[1]!.acks[2], { stream: "c", lease: 3, next_index: 0 })
  assert.deepEqual(requests.at(-1)!.acks, [{ stream: "a", lease: 1, next_index: 1 }])
  // This consumer is serial, so it hands over only after its call.
  const stops = requests.filter(({ stop }) => stop)
  assert.deepEqual(stops, requests.slice(-1))
})

it("a consumer waits for an abandoned call before it returns", { timeout: 30_000 }, async () => {
  setTimes({ patienceMs: 100 })
  let finish!: () => void
  let hasFinished = false
  await run(
    ({ seq, acks }) => {
      if (acks.some(({ keep }) => !keep)) setTimeout(finish, 50)
      return seq === 1 ? { streams: [grant] } : { revoked: acks.filter(({ keep }) => keep).map(({ lease }) => lease) }
    },
    () => new Promise<void>((resolve) => (finish = resolve)).then(() => (hasFinished = true)),
  )
  assert.ok(hasFinished)
})

for (const status of [403, 404, 405]) {
  it(`a consumer creates the type fetch, and names the route that gets status ${status}`, async () => {
    const types: unknown[] = []
    const fetch = (_: unknown, { method, body }: RequestInit = {}) => {
      if (method === "PUT") types.push((JSON.parse(body as string) as { type: string }).type)
      return Promise.resolve(new Response("{}", { status: method === "PUT" ? 201 : status }))
    }
    const consumed = new Mainstem({ url: "http://127.0.0.1:1", fetch }).consume("c", "*", assert.ifError)
    await assert.rejects(consumed, /Allow POST \/v1\/stream\/__ds\/subscriptions\/c\/fetch/)
    assert.deepEqual(types, ["fetch"])
  })
}

for (const fetchMs of [100, 250, 300, 2000]) {
  for (const callMs of [1, 20]) {
    it(`a consumer keeps up if a fetch takes ${fetchMs} ms and a call ${callMs} ms`, { timeout: 60_000 }, async (t) => {
      // The time is virtual, so a busy machine cannot change the result.
      let now = 0
      t.mock.timers.enable({ apis: ["setTimeout"] })
      Object.defineProperty(performance, "now", { value: () => now, configurable: true })
      t.after(() => Reflect.deleteProperty(performance, "now"))
      const wait = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

      const [count, concurrency, stop] = [2000, 16, new AbortController()]
      const waiting = Array.from({ length: count }, (_, i) => `s${i}`)
      let [lease, calls, endedAt] = [0, 0, 0]
      const fetch = async (url: unknown, init?: RequestInit) => {
        if (!String(url).endsWith("/fetch")) return Response.json({})
        const { max_streams, acks } = JSON.parse(init!.body as string) as Fetch
        await wait(fetchMs)
        waiting.push(...acks.filter((ack) => !ack.keep && !ack.next_index).map(({ stream }) => stream))
        const streams = waiting
          .splice(0, max_streams)
          .map((stream) => ({ ...grant, attempt: 1, lease: ++lease, stream }))
        return Response.json({ streams, revoked: [], more: waiting.length > 0, lease_ttl_ms: 600_000, waited_ms: 0 })
      }
      const handler = () => wait(callMs).then(() => ++calls === count && stop.abort())
      // The handlers' own time, and the round trips in which the prefetch grows.
      const limitMs = (count * callMs) / concurrency + 15 * fetchMs
      const consumed = new Mainstem({ url: "http://127.0.0.1:1", fetch })
        .consume("c", "*", handler, { concurrency, shared: true, signal: stop.signal })
        .finally(() => (endedAt = now))
      while (!endedAt) {
        await setImmediate()
        if (++now === limitMs) stop.abort()
        t.mock.timers.tick(1)
      }
      await consumed
      assert.equal(calls, count)
    })
  }
}

it("an idle consumer stops while no node responds", { timeout: 30_000 }, async () => {
  setTimes({ patienceMs: 10 })
  const { requests, errors } = await run(({ seq }) => (seq === 1 ? {} : new Promise(() => {})), assert.ifError)
  assert.deepEqual([requests.map(({ stop }) => stop), errors], [[false, false, true], []])
})

/** Consumes streams of two appends with three messages each. Each call blocks for longer than a turn. */
async function callsOf(names: string[], more: boolean, shared: boolean): Promise<string[]> {
  const [stop, calls] = [new AbortController(), [] as string[]]
  const messages = [0, 1, 2, 3, 4, 5]
  const streams = names.map((stream, lease) => ({ ...grant, stream, lease, next_index: 6, messages }))
  const fetch = async (url: unknown, init?: RequestInit) => {
    await sleep(1)
    if (String(url).includes("view=appends")) return Response.json([0, 3].map((index) => ({ index, messages: 3 })))
    if (!String(url).endsWith("/fetch")) return Response.json({}, { headers: { "Stream-Next-Offset": "0" } })
    const { seq, acks } = JSON.parse(init!.body as string) as Fetch
    if (acks.some(({ keep }) => !keep)) stop.abort()
    return Response.json({ streams: seq === 1 ? streams : [], revoked: [], more, lease_ttl_ms: 600_000, waited_ms: 0 })
  }
  const handler = (_: unknown, { stream }: MessageInfo) => {
    calls.push(stream)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5)
  }
  await new Mainstem({ url: "http://127.0.0.1:1", fetch }).consume("c", "*", handler, { shared, signal: stop.signal })
  return calls
}

it("batches take turns if the handler never yields", { timeout: 30_000 }, async () => {
  setTimes({ beatMs: 1, momentMs: 1 })
  const calls = await callsOf(["a", "b", "c"], false, true)
  assert.deepEqual(new Set(calls.slice(0, 6)), new Set("abc"))
})

for (const shared of [false, true]) {
  it(`a turn ends after ${shared ? "a message with" : "an append without"} shared`, { timeout: 30_000 }, async () => {
    setTimes({ beatMs: 1, momentMs: 1 })
    assert.equal((await callsOf(["a"], true, shared)).length, shared ? 1 : 3)
  })
}

const finalAck = (requests: Fetch[]) => requests.flatMap(({ acks }) => acks).find(({ keep }) => !keep)!

const refused = new AggregateError([new Error("connect ECONNREFUSED")])
for (const [thrown, stored] of [
  [new TypeError("fetch failed", { cause: refused }), /^fetch failed: .*connect ECONNREFUSED$/],
  [new Error("é".repeat(999), { cause: "deadlock!" }), /^é{63}…é{57}: deadlock!$/],
  [{ code: 42 }, /^\{"code":42\}$/],
  [undefined, /^The handler failed/],
] as const) {
  it(`a stored error matches ${stored}`, async () => {
    const { requests } = await run(
      ({ seq }) => ({ streams: seq === 1 ? [grant] : [] }),
      () => Promise.reject(thrown),
    )
    assert.match(finalAck(requests).error!, stored)
  })
}

for (const [seconds, max_retry_after_ms, sent] of [
  [1.5, 9000, 1500],
  ["2", 9000, 2000],
  [Infinity, 9000, 9000],
  ["soon", 9000],
  ["Fri, 31 Dec 2100 23:59:59 GMT", 9000, 9000],
  ["Sun, 06 Nov 1994 08:49:37 GMT", 9000],
  [0.0001, 9000, 1],
  [new Date(0), 9000, 1],
  [new Date("2200-01-01"), 2_592_000_000, 2_592_000_000],
  [new Date(NaN), 9000],
  [null, 9000],
  [-1, 9000],
  [1],
] as const) {
  it(`a retry delay of ${String(seconds)} with the limit ${max_retry_after_ms} is sent as ${sent}`, async () => {
    const { requests, errors } = await run(
      ({ seq }) => ({ streams: seq === 1 ? [grant] : [], max_retry_after_ms }),
      () => Promise.reject(new RetryAfterError(seconds)),
    )
    assert.equal(finalAck(requests).retry_after_ms, sent)
    assert.equal(errors.length, sent || !max_retry_after_ms ? 0 : 1)
  })
}

it("a retry delay can be an HTTP date in any of its three forms", (t) => {
  t.mock.method(Date, "now", () => Date.UTC(2027, 0, 4, 8, 0, 0, 500))
  for (const date of ["Mon, 04 Jan 2027 08:00:30 GMT", "Monday, 04-Jan-27 08:00:30 GMT", "Mon Jan  4 08:00:30 2027"]) {
    assert.equal(new RetryAfterError(date).seconds, 30)
  }
  assert.equal(new RetryAfterError(new Date("2027-01-04T08:00:30Z")).seconds, 29.5)
})

it("the default log omits a delay, has one line for a retry without one, and the stack of any other error", (t) => {
  const logged: string[] = []
  t.mock.method(console, "error", (...parts: unknown[]) => logged.push(format(...parts)))
  const consumer = { name: "c" } as Consumer
  report(consumer, new RetryAfterError(2))
  report(consumer, new RetryAfterError(null, { cause: new Error("too\nfast") }))
  report(consumer, new Error("bad"))
  assert.equal(logged[0], "The consumer c has an error: The handler asked for a retry: too fast")
  assert.match(logged[1]!, /bad\n +at /)
})

it("consumeBatches names the argument that is wrong", async () => {
  const mainstem = new Mainstem({ url: "http://127.0.0.1:1", fetch: () => assert.fail("a request") })
  const handler = () => {}
  await assert.rejects(mainstem.consumeBatches("c", "*", {} as never), { message: /^The handler is not a function\./ })
  await assert.rejects(mainstem.consumeBatches("c", "*", handler, { batchSize: 0 }), { message: /^batchSize is not/ })
  await assert.rejects(mainstem.consumeBatches("c", "*", handler, { streamsPerCall: 0 }), /streamsPerCall is not/)
  await assert.rejects(mainstem.consumeBatches("c", [], handler), /list of patterns is empty/)
})

for (const [pattern, exclude, sent] of [
  [["a b/*", "a b/*"], [], { pattern: "a%20b/*" }],
  [["b/*", "a/*"], [], { patterns: ["a/*", "b/*"] }],
  ["a/*", "a/é", { patterns: ["a/*"], exclude: ["a/%C3%A9"] }],
] as const) {
  it(`a consumer subscribes with ${JSON.stringify(sent)}`, async () => {
    let body: unknown
    const fetch = (_: unknown, init?: RequestInit) => {
      body = JSON.parse(init!.body as string)
      return Promise.resolve(Response.json({ reason: "LEVEL", detail: "upgrade first" }, { status: 409 }))
    }
    const consumed = new Mainstem({ url: "http://127.0.0.1:1", fetch }).consume("c", pattern, () => {}, { exclude })
    await assert.rejects(consumed, { reason: "LEVEL" })
    assert.deepEqual(body, { type: "fetch", ...sent, wake_on: ["append"], lease_ttl_ms: 30_000, from: "start" })
  })
}

it("a misspelt option is refused before any request", async () => {
  const mainstem = new Mainstem({
    url: "http://127.0.0.1:1",
    fetch: () => Promise.resolve(new Response("", { status: 400 })),
  })
  const calls: Record<string, (options: object) => unknown> = {
    excludes: (options) => mainstem.consume("c", "*", () => {}, options),
    batch_size: (options) => mainstem.consumeBatches("c", "*", () => {}, options),
    timeout: (options) => mainstem.webhook("c", () => {}, options),
    ttl: (options) => mainstem.create("a", options),
    ttlSecs: (options) => mainstem.append("a", 1, { create: options }),
    lease: (options) => mainstem.writer("a", options),
    ID: (options) => mainstem.append("a", 1, options),
    keys: (options) => mainstem.delete("a", options),
    dryrun: (options) => mainstem.deletePrefix("a/", options),
  }
  for (const [name, call] of Object.entries(calls)) {
    await assert.rejects(async () => await call({ [name]: 1 }), new RegExp(`has no option ${name}\\.`))
  }
})
