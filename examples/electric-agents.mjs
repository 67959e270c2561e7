// An agent of Electric Agents answers a message. Mainstem stores its stream and wakes it with a webhook.
// README.md lists the requirements.
import assert from "node:assert/strict"
import { fork } from "node:child_process"
import { once } from "node:events"
import { realpathSync } from "node:fs"
import { createServer } from "node:http"
import { stream } from "@durable-streams/client"
import { createRuntimeHandler, defineEntity } from "@electric-ax/agents-runtime"
import { origin, waitFor } from "./lib/demo.mjs"

assert.ok(process.env.DATABASE_URL, "The agents server needs PostgreSQL. Set DATABASE_URL.")

// Mainstem sends webhooks to the agents server, so webhooks.allow must contain 127.0.0.1:3003.
const baseUrl = "http://127.0.0.1:3003"
const server = fork(realpathSync(new URL("node_modules/.bin/electric-agents-server", import.meta.url)), {
  stdio: ["ignore", "pipe", "inherit", "ipc"],
  env: {
    ...process.env,
    ELECTRIC_AGENTS_DURABLE_STREAMS_URL: `${origin}/v1/stream`,
    ELECTRIC_AGENTS_HOST: "127.0.0.1",
    ELECTRIC_AGENTS_PORT: "3003", // The default is 4437, as for Mainstem.
  },
})
process.on("exit", () => server.kill())
let output = ""
server.stdout.on("data", (data) => (output += data))
await waitFor("the agents server", () => output.includes("server running at"))

defineEntity("greeter", {
  description: "Answers each message with a greeting.",
  async handler(ctx) {
    // testResponses replaces the model, which needs an API key.
    ctx.useAgent({ systemPrompt: "Greet the user.", model: "fake", tools: [], testResponses: ["Hello, Ada."] })
    await ctx.agent.run()
  },
})
const runtime = createRuntimeHandler({ baseUrl, serveEndpoint: "http://127.0.0.1:3004/webhook", idleTimeout: 500 })
const worker = createServer((request, response) => runtime.onEnter(request, response)).listen(3004, "127.0.0.1")
await once(worker, "listening")
await runtime.registerTypes()

const entity = `greeter/${crypto.randomUUID()}`
const spawned = await fetch(`${baseUrl}/_electric/entities/${entity}`, {
  method: "PUT",
  headers: { "Content-Type": "application/json" },
  body: JSON.stringify({ initialMessage: "I am Ada." }),
})
assert.ok(spawned.ok, await spawned.text())

const events = await stream({ url: `${origin}/v1/stream/${entity}/main`, live: "sse", json: true })
for await (const { type, value } of events.jsonStream()) {
  if (type === "text_delta") console.log("The agent answered:", value.delta)
  if (type === "run" && value.status === "completed") break
}
await runtime.waitForSettled()
process.exit()
