// What the interface of each framework requires beyond the shared suite.
import assert from "node:assert/strict"
import { execFile } from "node:child_process"
import { once } from "node:events"
import { describe, it } from "node:test"
import { promisify } from "node:util"
import type { Event } from "@mastra/core/events"
import { EventType, type StreamChunk } from "@tanstack/ai"
import { fetchServerSentEvents } from "@tanstack/ai-client"
import type { UIMessageChunk } from "ai"
import * as original from "resumable-stream/generic"
import { createChats } from "../../src/adapters/ai-sdk.ts"
import { createResumableStreamStore } from "../../src/adapters/assistant-ui.ts"
import { MainstemPubSub } from "../../src/adapters/mastra.ts"
import { createResumableStreamContext } from "../../src/adapters/resumable-stream.ts"
import { mainstemStream } from "../../src/adapters/tanstack-ai.ts"
import { createStreams } from "../../src/adapters/workflow.ts"
import { InvalidRequestError } from "../../src/index.ts"
import { setTimes } from "../times.ts"
import { apiKey, connect, urls } from "./cluster.ts"
import { redisInMemory, tanstackHandler, tanstackTokens } from "./frameworks.ts"
import { question } from "./pages.ts"
import { readableOf, valuesOf } from "./streams.ts"
import {
  all,
  collect,
  deafModel,
  deferred,
  overtakenFetch,
  range,
  streamOf,
  timeout,
  unique,
  until,
} from "./support.ts"

const mainstem = connect()
const bytes = (text: string) => new TextEncoder().encode(text)

describe("the interfaces of the frameworks", { concurrency: true, timeout: 3 * timeout }, () => {
  it("AI SDK: only the last of concurrent answers runs", async () => {
    setTimes(deafModel)
    const id = unique()
    const chats = createChats(mainstem, { prefix: "chats/" })
    assert.deepEqual([(await chats.resume(id)).status, (await chats.stop(id)).status], [204, 204])
    const names = await Promise.all(
      range(0, 4).map(() =>
        createChats(connect(), { prefix: "chats/" }).start(question(id, unique()), () => new ReadableStream()),
      ),
    )
    const infos = await Promise.all(names.map((name) => mainstem.info(name)))
    assert.deepEqual(
      names.filter((_, i) => !infos[i]!.closed),
      [await chats.lastAnswer(id)],
    )
    await chats.stop(id)
    assert.equal((await chats.resume(id)).status, 204)
    assert.match(await (await chats.resume(id, { ended: true })).text(), /data: {"type":"abort"}/)
  })

  it("AI SDK: an answer stops its predecessor although the response to its entry is lost", async () => {
    setTimes(deafModel)
    const id = unique()
    const start = (client = mainstem) =>
      createChats(client, { prefix: "chats/" }).start(question(id, unique()), () => new ReadableStream())
    const names = [await start()]
    const overtake = async () => names.push(await start())
    names.unshift(await start(connect({ fetch: overtakenFetch(`${id}/log`, overtake) })))
    const closed = await Promise.all(names.map(async (name) => (await mainstem.info(name))?.closed))
    await Promise.all(names.map((name) => mainstem.stop(name)))
    assert.deepEqual(closed, [true, true, false])
  })

  it("AI SDK: a model that cannot start ends its answer, and waitUntil waits for the end", async () => {
    const id = unique()
    const pending: Promise<unknown>[] = []
    const chats = createChats(mainstem, { prefix: "chats/", waitUntil: (promise) => pending.push(promise) })
    await assert.rejects(
      chats.answer(question(id, unique()), () => Promise.reject(new Error("no key"))),
      /no key/,
    )
    await Promise.all(pending)
    assert.match(await (await chats.resume(id, { ended: true })).text(), /incomplete/)
    const name = await chats.start(question(id, unique()), () =>
      streamOf<UIMessageChunk>({ type: "start" }, { type: "finish" }),
    )
    await Promise.all(pending)
    assert.deepEqual([pending.length, (await mainstem.info(name))?.closed], [2, true])
    const answers = await all(mainstem.list(name.replace(/[^/]+$/, "")))
    assert.deepEqual(answers.map((answer) => answer.close_reason).sort(), ["lease_expired", "request"])
  })

  it("TanStack AI: the client continues after a broken response, with the ID of its last event", async () => {
    const gate = deferred()
    const handler = tanstackHandler(mainstem, { leaseSeconds: 60 }, () =>
      valuesOf(streamOf("a", "b", gate.promise, "c")),
    )
    const lastIds: unknown[] = []
    const fetchClient: typeof fetch = async (url, init) => {
      lastIds.push(new Headers(init?.headers).get("Last-Event-ID"))
      const response = await handler(url, init)
      if (lastIds.length > 1) return (gate.resolve(), response)
      const breaking = readableOf(async function* () {
        for await (const chunk of valuesOf(response.body!)) {
          if (new TextDecoder().decode(chunk).includes('"delta":"b"')) throw new TypeError("network error")
          yield chunk
        }
      })
      return new Response(breaking, response)
    }
    const client = fetchServerSentEvents("http://localhost/api/chat", { fetchClient })
    const chunks = client.connect([], {}, undefined, { runId: `${unique()}:ü`, threadId: "thread" })
    assert.deepEqual(await all(tanstackTokens(chunks)), ["a", "b", "c"])
    assert.match(lastIds.join(), /^,.*:\d+$/)
  })

  it("TanStack AI: a snapshot does not wait, and an offset opens no other run", async () => {
    const run = mainstemStream(mainstem, { runId: unique() })
    assert.deepEqual(await run.snapshot(), [])
    const chunks = range(0, 3).map((value): StreamChunk => ({ type: EventType.CUSTOM, name: "n", value }))
    const offsets = await run.append(chunks)
    assert.deepEqual(
      await run.snapshot(),
      chunks.map((chunk, i) => ({ offset: offsets[i], chunk })),
    )
    await run.close()
    const resumed = mainstemStream(
      mainstem,
      new Request("http://localhost", { headers: { "Last-Event-ID": offsets[1]! } }),
    )
    assert.deepEqual(await all(resumed.read(resumed.resumeFrom()!)), [{ offset: offsets[2], chunk: chunks[2] }])
    const other = mainstemStream(mainstem, { runId: "other" })
    for (const offset of [offsets[0]!, "%:1", "1"]) await assert.rejects(all(other.read(offset)), InvalidRequestError)
  })

  async function checkResumableStreams(context: original.ResumableStreamContext, skip: number) {
    const id = unique()
    const text = async (stream?: ReadableStream<string> | null) => (await all(valuesOf(stream!))).join("")
    assert.deepEqual([await context.hasExistingStream(id), await context.resumeExistingStream(id)], [null, undefined])
    const gate = deferred()
    let made = 0
    const make = () => (made++, streamOf("abc", gate.promise, "def"))
    const streams = await Promise.all(range(0, 3).map(() => context.resumableStream(id, make)))
    const skipping = await context.resumeExistingStream(id, skip)
    assert.deepEqual([made, await context.hasExistingStream(id)], [1, true])
    gate.resolve()
    const texts = await Promise.all([...streams, skipping].map(text))
    assert.deepEqual(texts, ["abcdef", "abcdef", "abcdef", "abcdef".slice(skip)])
    await until("the end", async () => (await context.hasExistingStream(id)) === "DONE")
    assert.deepEqual([await context.hasExistingStream(id), await context.resumableStream(id, make)], ["DONE", null])
    assert.equal(await text(await context.createNewResumableStream(id, () => streamOf("new"))), "new")
  }

  it("resumable-stream: one caller produces, readers can skip, and a new stream replaces the old one", async () => {
    for (const skip of [2, 4]) await checkResumableStreams(createResumableStreamContext(mainstem), skip)
  })

  // The original can skip only what has been written.
  it("resumable-stream: the original package gives the same results", () =>
    checkResumableStreams(original.createResumableStreamContext({ waitUntil: null, ...redisInMemory() }), 2))

  it("assistant-ui: a deletion ends the readers, and the old producer cannot write to a new stream", async () => {
    const id = unique()
    const [first, second] = [createResumableStreamStore(mainstem), createResumableStreamStore(connect())]
    for (const next of [second, first]) {
      const old = await first.acquireLease(id)
      assert.equal(old.role, "producer")
      await first.append(id, bytes("old"), old.lease)
      const read = collect(second.read(id, "", new AbortController().signal))
      await until("the chunk", () => read.values.length)
      await second.delete(id)
      assert.equal(await read.ended, undefined)

      const signal = first.signal(id)
      assert.equal(await next.acquire(id), "producer")
      await assert.rejects(first.append(id, bytes("late"), old.lease), { code: "missing" })
      assert.equal(await first.finalize(id, "done", undefined, old.lease), false)
      if (!signal.aborted) await once(signal, "abort")
      await next.append(id, bytes("new"))
      assert.equal(await next.finalize(id, "done"), true)
      assert.deepEqual(await all(first.read(id, "", new AbortController().signal)), [
        { cursor: "1", chunk: bytes("new") },
      ])
      await first.delete(id)
    }
  })

  it("assistant-ui: the tests of assistant-stream pass with this store", async () => {
    const env = { ...process.env, DS_URL: urls.join(), DS_TOKEN: apiKey, NO_COLOR: "1" }
    const args = ["node_modules/vitest/vitest.mjs", "run", "--config", "test/public/assistant-stream/vitest.config.ts"]
    const { stdout } = await promisify(execFile)(process.execPath, args, {
      cwd: `${import.meta.dirname}/../..`,
      env,
      timeout,
    })
    assert.match(stdout, /Tests +25 passed/)
  })

  it("Workflow: chunks keep their bytes and numbers, from either end and in pages", async () => {
    const [run, name] = [unique(), "strm_1/ü"]
    const streams = createStreams(mainstem)
    const get = async (startIndex?: number) => all(valuesOf(await streams.get(run, name, startIndex)))
    assert.deepEqual(await streams.getInfo(run, name), { tailIndex: -1, done: false })
    assert.deepEqual(await streams.getChunks(run, name), { data: [], cursor: null, hasMore: false, done: false })
    const early = [get(), get(3)]
    const chunks = [new Uint8Array([0, 255]), new Uint8Array(), bytes("ü"), bytes("3"), bytes("4")]
    assert.deepEqual(await streams.list(run), [])
    await Promise.all([streams.write(run, name, chunks[0]!), streams.writeMulti!(run, name, [chunks[1]!, "ü", "3"])])
    await createStreams(connect()).write(run, name, "4") // the next step, in another process
    await Promise.all([streams.close(run, name), streams.close(run, name), streams.close(run, "empty")])

    const got = await Promise.all([...early, get(2), get(-2), get(-9), get(9)])
    assert.deepEqual(
      got,
      [0, 3, 2, 3, 0, 5].map((first) => chunks.slice(first)),
    )
    assert.deepEqual(await streams.list(run), ["empty", name])
    assert.deepEqual(await streams.getInfo(run, name), { tailIndex: 4, done: true })
    assert.deepEqual(await streams.getInfo(run, "empty"), { tailIndex: -1, done: true })
    const entries = chunks.map((data, index) => ({ index, data }))
    const page = await streams.getChunks(run, name, { limit: 2 })
    assert.deepEqual([page.data, page.hasMore], [entries.slice(0, 2), true])
    const rest = await streams.getChunks(run, name, { cursor: page.cursor! })
    assert.deepEqual(rest, { data: entries.slice(2), cursor: null, hasMore: false, done: true })
  })

  it("Mastra: subscribers begin at any index, and a suspended run has no lease", async () => {
    const runId = unique()
    const topic = `agent.stream.${runId}`
    const [pubsub, other] = [new MainstemPubSub(mainstem), new MainstemPubSub(connect())]
    const publish = (by: MainstemPubSub, type: string) => by.publish(topic, { type, runId, data: {} })
    const lease = async () =>
      (await mainstem.fetch(mainstem.url(`mastra/${topic}`), { method: "HEAD" })).headers.get("Stream-Lease")
    const got: string[][] = [[], [], [], [], []]
    const callbacks = got.map((list) => (event: Event) => void list.push(`${event.index} ${event.type}`))
    assert.deepEqual(await other.getHistory(topic, 2), [])
    await other.subscribe(topic, callbacks[0]!)
    await other.subscribeFromOffset(topic, 3, callbacks[1]!)
    await Promise.all([publish(pubsub, "step-start"), publish(pubsub, "chunk")])
    await until("the lease", lease)
    await other.subscribeFromOffset(topic, 1, callbacks[2]!)
    await other.subscribe(topic, callbacks[3]!, { startFrom: "latest" })
    await other.subscribeWithReplay(topic, callbacks[4]!)
    await other.unsubscribe(topic, callbacks[4]!)
    await publish(pubsub, "suspended")
    assert.equal(await lease(), null)
    await publish(other, "chunk")
    await until("the last event", () => got.slice(0, 4).every((list) => list.includes("3 chunk")))
    const events = ["0 step-start", "1 chunk", "2 suspended", "3 chunk"]
    assert.deepEqual(got, [events, events.slice(3), events.slice(1), events.slice(2), events.slice(0, 2)])
    const history = await other.getHistory(topic, 1)
    assert.deepEqual(
      history.map((event) => [event.index, event.createdAt instanceof Date]),
      [
        [1, true],
        [2, true],
        [3, true],
      ],
    )

    await pubsub.clearTopic(topic)
    await until("an error for the observers", () => got.slice(0, 4).every((list) => list.at(-1)?.endsWith("error")))
  })

  it("Mastra: the observers get an error if the last event cannot be stored", async () => {
    const runId = unique()
    const topic = `agent.stream.${runId}`
    const pubsub = new MainstemPubSub(mainstem, { leaseSeconds: 3600 })
    await pubsub.publish(topic, { type: "step-start", runId, data: {} })
    await assert.rejects(pubsub.publish(topic, { type: "finish", runId, data: { tokens: 1n } }), /BigInt/)
    assert.deepEqual(
      (await pubsub.getHistory(topic)).map((event) => event.type),
      ["step-start", "error"],
    )
  })

  it("Mastra: bytes remain bytes", async () => {
    const runId = unique()
    const pubsub = new MainstemPubSub(mainstem)
    await pubsub.publish(`agent.stream.${runId}`, { type: "chunk", runId, data: { file: [bytes("Hi")] } })
    assert.deepEqual((await pubsub.getHistory(`agent.stream.${runId}`))[0]?.data, { file: [bytes("Hi")] })
  })

  it("Mastra: other topics stay out of the cluster", async () => {
    const pubsub = new MainstemPubSub(connect({ fetch: () => assert.fail("a request") }))
    const received = deferred<Event>()
    await pubsub.subscribe("workflows", received.resolve, { group: "workers" })
    await pubsub.publish("workflows", { type: "start", runId: "1", data: {} })
    assert.equal((await received.promise).type, "start")
  })
})
