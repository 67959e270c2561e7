// Drives the packages of the protocol's authors past the sizes and times at which they or a node change their behaviour. Usage:
//   node thresholds.mjs NAME
// The node must end SSE responses soon, but not within a second: the client ends a read after three shorter ones.
import assert from "node:assert/strict"
import { setTimeout as sleep } from "node:timers/promises"
import { createDurableChatTransport, toDurableStreamResponse } from "@durable-streams/aisdk-transport"
import { DurableStream, IdempotentProducer, stream } from "@durable-streams/client"
import { createStateSchema } from "@durable-streams/state"
import { createStreamDB } from "@durable-streams/state/db"
import * as tanstack from "@durable-streams/tanstack-ai-transport"
import { YjsProvider } from "@durable-streams/y-durable-streams"
import { YjsServer } from "@durable-streams/y-durable-streams/server"
import * as Y from "yjs"
import { z } from "zod"
import { origin, waitFor } from "../../examples/lib/demo.mjs"

// The size of a chunk of a node, of a batch of the client, and of the edits between two snapshots of Yjs.
const MiB = 1 << 20
const newURL = () => `${origin}/v1/stream/${crypto.randomUUID()}`
const textOf = (number, length) => `${number} é\n`.padEnd(length, "word ")

// 2.5 MiB in many small messages, with one in the middle that is larger than a chunk.
const texts = Array.from({ length: 1501 }, (_, i) => textOf(i, i === 750 ? MiB + 1 : 1000))
const assertSame = (got, want) => assert(JSON.stringify(got) === JSON.stringify(want), `got ${got.length} of ${want.length}, or others`)

// The packages use the global fetch. A browser accepts zstd, and the Yjs server passes that on, also if it cannot decode it.
const requests = [], plainFetch = fetch
globalThis.fetch = async (url, init) => {
  const isEditor = String(url).includes("/v1/yjs/"), headers = new Headers(init?.headers)
  if (isEditor) headers.set("Accept-Encoding", "gzip, deflate, br, zstd")
  const response = await plainFetch(url, { ...init, headers })
  requests.push(String(url))
  return response
}
const count = (...parts) => requests.filter((url) => parts.every((part) => url.includes(part))).length

// Yields the texts as a model. It pauses until the reader of url has connected again.
async function* interrupted(url) {
  for (const [i, text] of texts.entries()) {
    if (i === 500) await waitFor("a second SSE response", () => count(url, "live=sse") >= 2)
    yield text
  }
}

async function client() {
  await Promise.all(["application/json", "text/plain", "application/octet-stream"].map(async (contentType) => {
    const url = newURL(), isJSON = contentType === "application/json", errors = []
    const producer = new IdempotentProducer(await DurableStream.create({ url, contentType }), "a", { onError: (e) => errors.push(e) })
    const catchUp = async () => (await stream({ url }))[isJSON ? "json" : "text"]()
    const read = async (live) => {
      const response = await stream({ url, live }), all = []
      for await (const item of isJSON ? response.jsonStream() : response.textStream()) all.push(item)
      return isJSON ? all : all.join("")
    }
    const following = read("sse")
    for await (const text of interrupted(url)) producer.append(isJSON ? JSON.stringify(text) : text)
    await producer.close()
    assert.deepEqual(errors, [])
    for (const got of await Promise.all([following, catchUp(), read("sse"), read("long-poll")])) {
      assertSame(got, isJSON ? texts : texts.join(""))
    }
    // docs/guides/ai.md warns of this. Revise it if a new version of the client reads on.
    const first = await stream({ url, live: false })
    assert((await first.body()).length <= MiB + 1 && !first.upToDate)
  }))
}

async function streamDB() {
  const url = newURL(), handle = await DurableStream.create({ url, contentType: "application/json" })
  const state = createStateSchema({ rows: { schema: z.object({ id: z.string(), text: z.string() }), type: "row", primaryKey: "id" } })
  const open = async (live) => {
    const db = createStreamDB({ streamOptions: { url, contentType: "application/json" }, state, live })
    await db.preload()
    return db.collections.rows
  }
  const following = await open("sse"), appends = []
  for await (const text of interrupted(url)) {
    appends.push(handle.append(JSON.stringify(state.rows.insert({ value: { id: String(appends.length), text } }))))
  }
  await Promise.all(appends)
  await waitFor("all rows", () => following.size === texts.length)
  for (const rows of [following, await open("sse"), await open("long-poll")]) {
    assertSame(texts.map((_, i) => rows.get(String(i))?.text), texts)
  }
}

async function aiSDK() {
  const url = newURL()
  async function* source() {
    for await (const delta of interrupted(url)) yield { type: "text-delta", id: "a", delta }
  }
  const fetchClient = async (_, { method }) => method === "POST"
    ? toDurableStreamResponse({ source: source(), stream: { writeUrl: url } })
    : Response.json({ streamUrl: url })
  const transport = createDurableChatTransport({ api: `${origin}/api/chat`, fetchClient })
  for (const method of ["sendMessages", "reconnectToStream"]) {
    const received = []
    for await (const { delta } of await transport[method]({ chatId: "1", messages: [] })) received.push(delta)
    assertSame(received, texts)
  }
}

async function tanstackAI() {
  const url = newURL(), target = { writeUrl: url }
  async function* responseStream() {
    for await (const delta of interrupted(url)) yield { type: "TEXT_MESSAGE_CONTENT", messageId: "a", delta }
    yield { type: "RUN_FINISHED" }
  }
  const subscribe = (initialOffset) => tanstack.durableStreamConnection({ sendUrl: origin, readUrl: url, initialOffset }).subscribe()
  const deltasOf = async (events) => {
    const deltas = []
    for await (const { type, delta } of events) {
      if (type === "RUN_FINISHED") return deltas
      deltas.push(delta)
    }
  }
  const answerOf = ({ messages }) => messages[0].parts[0].content
  await tanstack.ensureDurableChatSessionStream(target)
  const events = subscribe()
  await events.next() // the empty snapshot
  await tanstack.toDurableChatSessionResponse({ stream: target, newMessages: [], responseStream: responseStream() })
  assertSame(await deltasOf(events), texts)
  assertSame(answerOf((await subscribe().next()).value), texts.join(""))
  const snapshot = await tanstack.materializeSnapshotFromDurableStream({ readUrl: url }) // of the first chunk
  assertSame(answerOf(snapshot) + (await deltasOf(subscribe(snapshot.offset))).join(""), texts.join(""))
}

async function yjs() {
  const docId = crypto.randomUUID(), editors = [], errors = []
  const startServer = () => new YjsServer({ host: "127.0.0.1", port: 0, dsServerUrl: origin }).start()
  const open = async (server, liveMode) => {
    const doc = new Y.Doc(), provider = new YjsProvider({ doc, docId, liveMode, baseUrl: `${server}/v1/yjs/notes` })
    provider.on("error", (error) => errors.push(error))
    await waitFor("the document", () => (assert.deepEqual(errors, []), provider.connected))
    editors.push(doc.getArray("texts"))
  }
  const written = [], allHaveIt = () => waitFor("equal documents", () => editors.every(({ length }) => length === written.length))
  const write = async (length) => {
    written.push(textOf(written.length, length))
    editors[0].push(written.slice(-1))
    await allHaveIt()
  }
  const index = `${origin}/v1/stream/yjs/notes/docs/${docId}/.index`
  const awaitSnapshots = async (wanted) => {
    while ((await plainFetch(index).then((response) => response.json())).length !== wanted) await sleep(20)
  }
  const server = await startServer()
  await open(server, "sse")
  // The second snapshot begins with the first one, and is larger than two chunks.
  for (const snapshots of [1, 2]) {
    for (let i = 0; i < 3; i++) await write(0.35 * MiB)
    await awaitSnapshots(snapshots)
    await Promise.all([open(server, "sse"), open(server, "long-poll")]) // without an edit after the snapshot
    await write(10_000)
    await open(server, "sse")
    await allHaveIt()
  }
  const before = count(origin, docId, "live=sse")
  await waitFor("a reconnection", () => count(origin, docId, "live=sse") > before + 1)
  await open(await startServer(), "sse")
  await write(10)
  for (const editor of editors) assertSame(editor.toArray(), written)
  assert.deepEqual(errors, [])
}

await { client, streamDB, aiSDK, tanstackAI, yjs }[process.argv[2]]()
process.exit()
