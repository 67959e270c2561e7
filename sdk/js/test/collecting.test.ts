// The messages of a user who gets them directly wait for a tick. Most tests give the ticks themselves.
import assert from "node:assert/strict"
import { describe, it, type TestContext } from "node:test"
import { setImmediate as nextPass } from "node:timers/promises"
import { Recording, stopAnswer } from "../src/adapters/recording.ts"
import type { ConnectionOptions } from "../src/index.ts"
import { Sharing } from "../src/sharing.ts"
import { connect } from "./public/cluster.ts"
import { aborted, all, deferred, range, timeout, unique, until } from "./public/support.ts"

const other = connect()
const stored = (name: string) => all(other.messages(name, { live: false }))

/** Replaces the timer of the ticks, and returns a function that gives one. */
function manualTicks(t: TestContext): () => void {
  let tick = deferred()
  t.mock.method(Sharing.prototype, "nextTick", () => tick.promise)
  return () => (tick.resolve(), (tick = deferred()))
}

/** Returns a client, the bodies of its appends, and a function that starts a recording. */
function observed(options: Partial<ConnectionOptions> = {}, send = fetch) {
  const bodies: string[] = []
  const mainstem = connect({
    fetch: (url, init) => (init?.body && bodies.push(init.body as string), send(url, init)),
    ...options,
  })
  const record = async (storedOnly = false) => {
    const name = unique()
    const open = () => mainstem.writer(name, { leaseSeconds: 600 })
    const recording = new Recording<unknown>(mainstem, { key: name, open, storedOnly, stopMessage: "stopped" })
    await recording.opened
    // Each message arrives in its own pass of the event loop, as a token does.
    const add = async (...messages: unknown[]) => {
      for (const message of messages) await recording.add(message).then(() => nextPass())
    }
    return { name, recording, add }
  }
  return { mainstem, bodies, record }
}

describe("collected messages", { timeout }, () => {
  it("form one append for each tick, and the last ones travel with the close and its labels", async (t) => {
    const tick = manualTicks(t)
    const { bodies, record } = observed()
    const { name, recording, add } = await record()
    await add("a", "b")
    assert.deepEqual(bodies, [])
    tick()
    await until("the first append", async () => (await stored(name)).length)
    await add("c", "d")
    await recording.close("e", { labels: { outcome: "finished" } })
    assert.deepEqual(bodies, ['["a","b"]', '["c","d","e"]'])
    assert.deepEqual((await other.info(name))?.labels, { outcome: "finished" })
  })

  it("need no tick if a caller waits for them, or if they fill an append", async (t) => {
    manualTicks(t)
    const { name, recording, add } = await observed().record()
    await add("a", "b")
    await recording.stored()
    assert.deepEqual(await stored(name), ["a", "b"])
    await add("c", "x".repeat(200_000))
    await until("the full append", async () => (await stored(name)).includes("c"))
    await recording.close()
  })

  it("leave at once with a tool call, a final result, an approval or a steering question", async (t) => {
    manualTicks(t)
    const { bodies, record } = observed()
    const { name, recording, add } = await record()
    const held = ["a", { type: "tool-input-delta" }, { type: "tool-output-available", preliminary: true }]
    const types = ["tool-input-available", "tool-output-available", "tool-output-error", "tool-approval-request"]
    const events = [...types, "steering-message", "TOOL_CALL_END", "TOOL_CALL_RESULT"].map((type) => ({ type }))
    const texts = ['data: {"type":"tool-output-available"}\n\n', '0:"a"\na:{"toolCallId":"c"}\n']
    for (const event of [...events, { type: "CUSTOM", name: "approval-requested" }, ...texts]) {
      await add(...held, event)
      await until("the event", async () => JSON.stringify((await stored(name)).at(-1)) === JSON.stringify(event))
      assert.deepEqual(bodies.splice(0), [JSON.stringify([...held, event])])
    }
    await recording.close()
  })

  it("do not exist with storedOnly", async (t) => {
    manualTicks(t)
    const { bodies, record } = observed()
    const { recording, add } = await record(true)
    await add("a")
    assert.deepEqual(bodies, ['["a"]'])
    await recording.close()
  })

  it("precede a stop of the same client", async (t) => {
    manualTicks(t)
    const { mainstem, record } = observed()
    const { name, add } = await record()
    await add("a")
    await stopAnswer(mainstem, name, {}, () => Promise.resolve())
    assert.deepEqual(await all(other.messages(name)), ["a", "stopped"])
  })

  it("of two answers share one request", async () => {
    const { bodies, record } = observed({ sharedRequests: true })
    const answers = await Promise.all([record(), record()])
    const messages: string[] = []
    await until("a shared request", async () => {
      messages.push(`${messages.length}`)
      await Promise.all(answers.map(({ add }) => add(messages.at(-1)!)))
      return bodies.some((body) => answers.every(({ name }) => body.includes(name)))
    })
    for (const { name, recording } of answers) {
      await recording.close()
      assert.deepEqual(await stored(name), messages)
    }
  })

  it("wait for the timer of a tick, which all answers of a client have in common", async () => {
    const sharing = new Sharing({ basePath: "/v1/stream/" } as never, { url: "" })
    const ticks = range(0, 3).map(() => sharing.nextTick(true))
    assert.equal(new Set(ticks).size, 1)
    await ticks[0]
    assert.notEqual(sharing.nextTick(false), ticks[0])
  })
})

describe("a recording without messages", { concurrency: true, timeout }, () => {
  const isRead = (url: unknown) => (url as string).includes("live=long-poll")

  for (const end of ["stop", "delete"] as const) {
    it(`notices a ${end} without its regular heartbeats`, async () => {
      let [reads, hasHint] = [0, false]
      const { record } = observed({}, async (url, init) => {
        const isHeartbeat = init?.method === "POST" && !init.body
        if (isHeartbeat && !hasHint) return deferred<Response>().promise
        if (!isRead(url)) return fetch(url, init)
        reads++
        const response = await fetch(url, init)
        hasHint = response.status === 404 || response.headers.has("Stream-Closed")
        return response
      })
      const { name, recording, add } = await record()
      await until("a read", () => reads)
      // A message ends the read, and the next pause starts another.
      await add("a")
      await until("another read", () => reads > 1)
      await other[end](name)
      await aborted(recording.signal)
      assert.ok(hasHint)
    })
  }

  it("continues with heartbeats if it cannot read", async () => {
    let reads = 0
    const refuse = () => (reads++, Promise.resolve(new Response("", { status: 403 })))
    const { name, recording, add } = await observed({}, (url, init) =>
      isRead(url) ? refuse() : fetch(url, init),
    ).record()
    await until("a read", () => reads)
    await add("a")
    await recording.stored()
    assert.equal(recording.signal.aborted, false)
    await other.stop(name)
    await aborted(recording.signal)
    assert.equal(reads, 1)
  })
})
