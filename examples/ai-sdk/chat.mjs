// This program starts server.mjs twice. One tab asks a question with the transport of useChat, and a second tab
// resumes the answer on the other server. With --stop, the second tab stops the answer. With --kill, the first
// server is killed during the answer, and the lease ends the stream.
import assert from "node:assert/strict"
import { DefaultChatTransport } from "ai"
import { words } from "../lib/demo.mjs"
import { startServer } from "../lib/http.mjs"

const file = new URL("server.mjs", import.meta.url)
const [one, other] = await Promise.all([startServer(file), startServer(file)])
const [first, second] = [one, other].map(({ api }) => new DefaultChatTransport({ api }))
const chatId = crypto.randomUUID(), messages = [{ id: "1", role: "user", parts: [{ type: "text", text: "Hello" }] }]
const stop = process.argv.includes("--stop"), kill = process.argv.includes("--kill")

assert.equal(await second.reconnectToStream({ chatId }), null)
await first.sendMessages({ trigger: "submit-message", chatId, messages })

// The first tab does not wait for the store, so a second one that is this fast can be too early.
let resumed
for (let i = 0; i < 20 && !resumed; i++) resumed = await second.reconnectToStream({ chatId })

const received = []
let last, killedAt
for await (last of resumed) {
  if (last.type !== "text-delta" || received.push(last.delta) !== 3) continue
  if (stop) await fetch(`${other.api}/${chatId}/stream`, { method: "DELETE" })
  if (kill) {
    one.kill()
    killedAt = Date.now()
  }
}
console.log(received.join(""), last)
assert.equal(last.type, stop ? "abort" : kill ? "error" : "finish")
assert.deepEqual(received, stop || kill ? words.slice(0, received.length) : words)
if (kill) console.log(`The stream ended ${Date.now() - killedAt} ms after the writer was killed.`)
process.exit()
