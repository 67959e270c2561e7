// A server with `createChatHandler`, for chat-handler.test.ts. Its tool and its route /slow wait for a message of the test.
import { createHook } from "node:async_hooks"
import { once } from "node:events"
import { createServer } from "node:http"
import { createChatHandler, Mainstem } from "../../src/adapters/ai-sdk.ts"
import { requestOf, said, scriptedModel, toolOf, userOf } from "./handler-tools.ts"

const [url, token, folder, listener] = process.argv.slice(2) as [string, string, string, string]
const ask = (what: string) => (
  process.send!(what),
  new Promise((done) => process.on("message", (m) => m === what && done(m)))
)

// Reports each signal after its delivery. A listener would be delayed like any other, and a second signal cannot serve as
// a marker, because it can overtake the first on another thread.
const signalHandles = new Set<number>()
createHook({
  init: (id, type) => type === "SIGNALWRAP" && signalHandles.add(id),
  after: (id) => signalHandles.has(id) && setImmediate(() => process.send!("signalled")),
}).enable()

const server = createServer(
  (_, response) => void ask("slow").then(() => response.setHeader("Connection", "close").end("drained")),
)
// Next.js does the same before it loads the application.
const drain = () => process.once("SIGTERM", () => (server.close(() => process.exit(7)), process.send!("draining")))

if (listener === "earlier") drain()
const handler = createChatHandler(new Mainstem({ url, token }), {
  user: userOf,
  agent: () => ({ model: scriptedModel(), tools: { pay: toolOf(() => ask("pay")) } }),
  chats: { prefix: `users/${folder}`, leaseSeconds: 120 },
  runs: { folder, graceSeconds: 200 },
})
await handler.start()
if (listener === "later") drain()
process.on("disconnect", () => process.exit(1))

await once(server.listen(0, "127.0.0.1"), "listening")
process.send!(`port ${(server.address() as { port: number }).port}`)
await (await handler(requestOf("ann", [said("pay look")]))).body!.cancel()
