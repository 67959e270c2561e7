// @tier release
// The suite that each adapter must pass. Each scenario runs for all adapters and environments at the same time.
import assert from "node:assert/strict"
import { type ChildProcess, fork } from "node:child_process"
import { once } from "node:events"
import { after, before, describe, it } from "node:test"
import { setTimeout as sleep } from "node:timers/promises"
import { setTimes } from "../times.ts"
import { apiKey, connect, environments, killNodes, leader, urls } from "./cluster.ts"
import { type Application, frameworks, isStored } from "./frameworks.ts"
import type { Answer } from "./server.ts"
import { collect, range, slowFetch, timeout, tokenPause, unique, until } from "./support.ts"

interface Subject extends Omit<Answer, "id"> {
  title: string
  /** Returns the application on another server. */
  connect: (url?: string[]) => Application
}

const subjects = (Object.keys(frameworks) as Answer["framework"][]).flatMap((framework) =>
  Object.entries(environments).map(([environment, { prefix, latencyMs }]): Subject => {
    // No lease ends by accident on a slow machine.
    const settings = { leaseSeconds: 60, prefix }
    return {
      ...settings,
      title: `${framework}, ${environment}`,
      framework,
      latencyMs,
      connect: (url = urls) => frameworks[framework](connect({ url, fetch: slowFetch(latencyMs) }), settings),
    }
  }),
)

/** A model that counts until `finish` is called. It also ends after a failed test, or the process would never end. */
function counter(testEnded: AbortSignal) {
  const state = { count: 0, last: Infinity }
  async function* model(signal: AbortSignal) {
    while (state.count < state.last && !signal.aborted && !testEnded.aborted) {
      yield `${state.count++} `
      await sleep(tokenPause)
    }
  }
  return { model, state, finish: () => (state.last = state.count + 3) }
}

function read(tokens: AsyncIterable<string>) {
  const { values, ended } = collect(tokens)
  let hasEnded: { error: Error | undefined } | undefined
  void ended.then((error) => (hasEnded = { error }))
  const numbers = () => values.join("").split(" ").slice(0, -1).map(Number)
  const reach = (count: number) =>
    until(
      `${count} tokens`,
      () => numbers().length >= count || (hasEnded && assert.fail(hasEnded.error ?? "early end")),
    )
  return { ended, numbers, reach }
}

/** Calls `action` once, when all adapters have arrived. */
function barrier(action: () => Promise<unknown>): () => Promise<unknown> {
  let arrived = 0
  let done: Promise<unknown> | undefined
  return async () => {
    arrived++
    await until("all adapters", () => arrived === subjects.length)
    await (done ??= action())
  }
}

/** Waits until the store has an answer. The user who asks can be ahead by any time on a slow machine. */
function listed({ prefix, framework }: Subject, id: string) {
  return until("the stored answer", () => isStored(connect(), framework, prefix, id))
}

function forEachAdapter(scenario: string, test: (subject: Subject, ended: AbortSignal) => Promise<void>) {
  describe(scenario, { concurrency: true, timeout }, () => {
    for (const subject of subjects) it(subject.title, (t) => test(subject, t.signal))
  })
}

describe("adapters", () => {
  const events = new Set<unknown>()
  const env = { ...process.env, DS_URL: urls.join(), DS_TOKEN: apiKey }
  let server: ChildProcess
  before(() => {
    server = fork(`${import.meta.dirname}/server.ts`, { env, execArgv: [] })
    server.on("message", (event) => events.add(event))
  })
  after(() => server.kill("SIGKILL"))

  /** Starts an answer in the other process, and returns two readers. */
  async function askServer(subject: Subject, leaseSeconds = subject.leaseSeconds) {
    const id = unique()
    server.send({ ...subject, id, leaseSeconds } satisfies Answer)
    await until("the first token", () => events.has(`started ${id}`), timeout)
    await listed(subject, id)
    const readers = range(0, 2).map(() => read(subject.connect().resume(id)))
    await Promise.all(readers.map((reader) => reader.reach(3)))
    return { id, readers }
  }

  function assertSameCount(readers: ReturnType<typeof read>[]) {
    const length = readers[0]!.numbers().length
    for (const reader of readers) assert.deepEqual(reader.numbers(), range(0, length))
  }

  forEachAdapter("a reload in the middle of an answer", async (subject, ended) => {
    const id = unique()
    const { model, state, finish } = counter(ended)
    let received = ""
    for await (const token of subject.connect().ask(id, model)) {
      if ((received += token).includes("3 ")) break
    }
    assert.match(received, /^0 1 2 3 /)
    const count = state.count
    await until("tokens without a reader", () => state.count > count + 3)
    await listed(subject, id)
    const reloaded = read(subject.connect().resume(id))
    await reloaded.reach(state.count + 1)
    finish()
    assert.equal(await reloaded.ended, undefined)
    assert.deepEqual(reloaded.numbers(), range(0, state.last))
  })

  forEachAdapter("a stop from another client", async (subject) => {
    const { id, readers } = await askServer(subject)
    await subject.connect().stop(id)
    await until("the abort of the model", () => events.has(`aborted ${id}`))
    for (const reader of readers) assert.equal(await reader.ended, undefined)
    assertSameCount(readers)
  })

  const killServer = barrier(() => (server.kill("SIGKILL"), once(server, "exit")))
  forEachAdapter("a killed writer", async (subject) => {
    // The lease must outlast a stall while all subjects start. Workflow doubles the value.
    const { readers } = await askServer(subject, subject.framework === "Workflow" ? 10 : 20)
    await killServer()
    // The runtime of Workflow reconnects after an error, and then reports its own.
    const error =
      subject.framework === "Workflow" ? /exceeded maximum reconnection attempts/ : /The answer is incomplete/
    for (const reader of readers) assert.match(String(await reader.ended), error)
    assertSameCount(readers)
  })

  const killLeader = barrier(async () => {
    const { child } = await leader()
    child.ref()
    child.kill("SIGKILL")
    await once(child, "exit")
  })
  forEachAdapter("a killed leader", async (subject, ended) => {
    const id = unique()
    const { model, state, finish } = counter(ended)
    // The writer and one reader use the leader. The other reader uses a node that survives.
    const { url } = await leader()
    const others = urls.filter((other) => other !== url)
    const application = subject.connect
    const readers = [read(application([url, ...others]).ask(id, model))]
    await readers[0]!.reach(3)
    await listed(subject, id)
    readers.push(read(application(others).resume(id)), read(application([url, ...others]).resume(id)))
    await Promise.all(readers.map((reader) => reader.reach(5)))
    await killLeader()
    const count = state.count
    await Promise.all(readers.map((reader) => reader.reach(count + 3)))
    finish()
    for (const reader of readers) {
      assert.equal(await reader.ended, undefined)
      assert.deepEqual(reader.numbers(), range(0, state.last))
    }
  })

  it("all nodes killed: the user who asks gets every token", { timeout }, async (t) => {
    setTimes({ storeWaitMs: 50 })
    const askers = subjects
      .filter(({ framework, prefix }) => prefix === "plain/" && !/Workflow/.test(framework))
      .map((subject) => {
        const { model, ...rest } = counter(t.signal)
        return { ...rest, reader: read(subject.connect().ask(unique(), model)) }
      })
    await Promise.all(askers.map(({ reader }) => reader.reach(3)))
    await killNodes()
    for (const { finish } of askers) finish()
    for (const { reader, state } of askers) {
      assert.equal(await reader.ended, undefined)
      assert.deepEqual(reader.numbers(), range(0, state.last))
    }
  })
})
