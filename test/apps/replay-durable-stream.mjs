// This program replays requests of TanStack AI's durableStream with the options of the example.
// Its argument names the scenario.
import assert from "node:assert/strict"
import { fork } from "node:child_process"
import { once } from "node:events"
import { setTimeout as sleep } from "node:timers/promises"
import { runOptions } from "../../examples/durable-stream/options.mjs"
import { words } from "../../examples/lib/demo.mjs"
import { load, replay } from "./replay.mjs"

const [scenario, runId = crypto.randomUUID()] = process.argv.slice(2)
const requests = load(`durable-stream-${scenario === "takeover" ? "takeover" : "chat"}`,
  (text) => text.replaceAll(text.match(/%2F([-\w]+)/)[1], runId))
const read = requests.find(({ method }) => method === "GET")
const beforeKill = requests.slice(0, requests.findIndex(({ body }) => body?.includes(words[10])))
const hosts = []

async function send(entries) {
  for (const entry of entries) {
    const { server, streamPrefix, fetch } = (hosts[entry.epoch] ??= runOptions(runId, entry.epoch))
    const response = await replay(entry, fetch)
    assert.ok(response.url.startsWith(`${server}/streams/${streamPrefix}%2F`), "the options have changed; record again")
    await response.body?.cancel()
  }
}

// chunksOf reads a response to the end of the stream. It rejects the events that the adapter rejects.
async function chunksOf(response) {
  const chunks = []
  let lastSeq = 0, closed = false
  for (const event of (await response.text()).split("\n\n")) {
    const type = event.match(/^event: ?(.*)/m)?.[1]
    const data = [...event.matchAll(/^data: ?(.*)/gm)].map((match) => match[1]).join("\n")
    if (!type && !data) continue
    assert.ok(!closed, event)
    const value = JSON.parse(data)
    if (type === "control") {
      closed = value.streamClosed === true
      assert.ok(value.streamNextOffset && (closed || typeof value.streamCursor === "string"), event)
      continue
    }
    assert.equal(type, "data")
    for (const { v, seq, chunk } of value) {
      assert.ok(v === 1 && Number.isSafeInteger(seq) && seq > lastSeq && chunk.type, event)
      lastSeq = seq
      chunks.push(chunk)
    }
  }
  assert.ok(closed, "the response ended before the stream")
  return chunks
}

const textOf = (chunks) => chunks.map(({ delta }) => delta).join("")

await {
  async chat() {
    await send(requests)
    const chunks = await chunksOf(await replay(read))
    assert.equal(textOf(chunks), words.join(""))
    assert.equal(chunks.at(-1).type, "RUN_FINISHED")
  },
  async takeover() {
    await send(requests)
    assert.equal(textOf(await chunksOf(await replay(read))), "one two three four")
  },
  async kill() {
    const writer = fork(new URL(import.meta.url), ["writer", runId])
    writer.on("exit", (_, signal) => assert.equal(signal, "SIGKILL"))
    await once(writer, "message")
    const response = await replay(read)
    writer.kill("SIGKILL")
    const killedAt = Date.now(), chunks = await chunksOf(response)
    assert.equal(textOf(chunks), words.slice(0, 10).join(""))
    assert.equal(chunks.at(-1).type, "RUN_ERROR")
    console.log(`The stream ended ${Date.now() - killedAt} ms after the writer was killed.`)
  },
  async writer() {
    await send(beforeKill.slice(0, -1))
    await sleep(6000) // The pause is longer than the lease, so the next append needs the heartbeats.
    await send(beforeKill.slice(-1))
    process.send("written")
  },
}[scenario]()
