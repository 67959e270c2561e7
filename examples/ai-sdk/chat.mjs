// This program starts server.mjs and reads one answer with the transport that useChat accepts.
// With --kill, it kills the server during the answer. The lease then ends the stream.
import assert from "node:assert/strict"
import { fork } from "node:child_process"
import { once } from "node:events"
import { createDurableChatTransport } from "@durable-streams/aisdk-transport"
import { words } from "../lib/demo.mjs"

const server = fork(new URL("server.mjs", import.meta.url))
process.on("exit", () => server.kill())
await once(server, "message")

const transport = createDurableChatTransport({ api: "http://127.0.0.1:3000/api/chat" })
const messages = [{ id: "1", role: "user", parts: [{ type: "text", text: "Hello" }] }]
let text = "", last, killedAt
for await (last of await transport.sendMessages({ trigger: "submit-message", chatId: "demo", messages })) {
  if (last.type !== "text-delta") continue
  process.stdout.write(last.delta)
  text += last.delta
  if (process.argv.includes("--kill") && last.delta === words[10]) {
    server.kill("SIGKILL")
    killedAt = Date.now()
  }
}
console.log("\nLast message:", last)
assert.equal(last.type, killedAt ? "error" : "finish")
if (killedAt) console.log(`The stream ended ${Date.now() - killedAt} ms after the server was killed.`)
else assert.equal(text, words.join(""))
process.exit()
