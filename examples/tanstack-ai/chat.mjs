// This program starts server.mjs twice. One tab starts a run, and a second tab joins it on the other server.
// With --kill, the first server is killed during the answer, and the lease ends the run.
import assert from "node:assert/strict"
import { fetchServerSentEvents } from "@tanstack/ai-client"
import { words } from "../lib/demo.mjs"
import { startServer } from "../lib/http.mjs"

const file = new URL("server.mjs", import.meta.url)
const [one, other] = await Promise.all([startServer(file), startServer(file)])
const run = { threadId: "demo", runId: crypto.randomUUID() }
const messages = [{ id: "1", role: "user", parts: [{ type: "text", content: "Hello" }] }]

// Pass such a connection to useChat. The stream exists when the first event arrives.
await fetchServerSentEvents(one.api).connect(messages, undefined, undefined, run).next()

const received = []
let last, killedAt
for await (last of fetchServerSentEvents(other.api).joinRun(run.runId)) {
  if (last.type === "TEXT_MESSAGE_CONTENT") received.push(last.delta)
  if (process.argv.includes("--kill") && received.length === 3 && !killedAt) {
    one.kill()
    killedAt = Date.now()
  }
}
console.log(received.join(""), last)
assert.equal(last.type, killedAt ? "RUN_ERROR" : "RUN_FINISHED")
assert.deepEqual(received, killedAt ? words.slice(0, received.length) : words)
if (killedAt) console.log(`The stream ended ${Date.now() - killedAt} ms after the writer was killed.`)
process.exit()
