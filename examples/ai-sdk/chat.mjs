// This program starts server.mjs and reads one answer with the transport that useChat accepts. A second
// tab resumes the answer. With --kill, the server is killed during the answer, and the lease ends the stream.
import assert from "node:assert/strict"
import { createDurableChatTransport } from "@durable-streams/aisdk-transport"
import { words } from "../lib/demo.mjs"
import { startServer } from "../lib/http.mjs"

const server = await startServer(new URL("server.mjs", import.meta.url))
const transport = createDurableChatTransport({ api: server.api })
const chatId = "demo", messages = [{ id: "1", role: "user", parts: [{ type: "text", text: "Hello" }] }]
let killedAt

async function tab(chunks) {
  const received = []
  let last
  for await (last of chunks) {
    if (last.type === "text-delta") received.push(last.delta)
    if (process.argv.includes("--kill") && received.length === 3 && !killedAt) {
      server.kill()
      killedAt = Date.now()
    }
  }
  console.log(received.join(""), last)
  assert.equal(last.type, killedAt ? "error" : "finish")
  assert.deepEqual(received, killedAt ? words.slice(0, received.length) : words)
}

assert.equal(await transport.reconnectToStream({ chatId }), null)
const first = await transport.sendMessages({ trigger: "submit-message", chatId, messages })
const second = await transport.reconnectToStream({ chatId })
await Promise.all([tab(first), tab(second)])
if (killedAt) console.log(`The stream ended ${Date.now() - killedAt} ms after the writer was killed.`)
process.exit()
