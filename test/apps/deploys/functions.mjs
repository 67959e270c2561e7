// A run outlasts the time limit of its function and the death of its host, and docs/guides/database.md bills all its
// steps. Usage:
//   node functions.mjs PORT_OF_THE_WEBHOOK PORT,PORT
import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { Mainstem } from "@mainstem/sdk"
import { createChats } from "@mainstem/sdk/ai-sdk"
import { build } from "esbuild"
import { until } from "../expect.mjs"
import { buildGuide, Fleet, root } from "./fleet.mjs"
import { steps, World } from "./world.mjs"

process.on("SIGTERM", () => process.exit(1))
const { DS_URL, DS_TOKEN } = process.env
const mainstem = new Mainstem({ url: DS_URL, token: DS_TOKEN })
const chats = createChats(mainstem, { prefix: "users/ada/chats/" })
const world = await new World().listen()
world.usage = { prompt_tokens: 90, completion_tokens: 10, total_tokens: 100 }

const billedCall = "call: (options) => streamWithUsage(messages, options, (id, tokens) => charge(user, id, tokens)),"
const billing = `
import { appendFileSync } from "node:fs"
import { streamWithUsage } from ${JSON.stringify(join(root, "examples/database/usage.ts"))}
const charge = (user, _chargeId, tokens) => appendFileSync(new URL("charges", import.meta.url), user + " pays for " + tokens + " tokens,")`
const withUsage = (code) => code.replace(/\({ user }\) => \({(.*)/s, (_, rest) => `({ user, messages }) => ({ ${billedCall}${rest}${billing}`)

// Returns the charges of the handler for a chat, after each message has arrived twice.
async function chargesOf(chat) {
  const rows = new Map()
  const db = { charge: (user, id, tokens) => rows.set(id, `${user} pays for ${tokens} tokens`) }
  const handler = createHandler(mainstem, db)
  async function bill(stream) {
    for await (const event of mainstem.messages(stream, { live: false })) await handler(event, { stream })
  }
  for await (const { name } of mainstem.list(`users/ada/chats/${chat}/answers/`)) await bill(name).then(() => bill(name))
  return [...rows.values()]
}

const dir = await buildGuide(withUsage, true)
const outfile = join(dir, "consumer.mjs")
await build({ entryPoints: [join(root, "examples/database/consumer.ts")], outfile })
const { createHandler } = await import(outfile)
const fleet = await new Fleet(dir, world, { DS_URL, DS_TOKEN }, process.argv[3].split(",")).listen(process.argv[2])
const invocations = async ({ port }) => (await fetch(`http://127.0.0.1:${port}/`)).json()
const callsOf = (step) => world.modelCalls.filter((call) => call.step === step).length

const first = await fleet.start("function")
world.limits.set("chat", 2)
const response = await fleet.ask("chat")
await until("the third step", () => callsOf(2))
first.child.kill("SIGUSR2")
await invocations(first)
world.limits.set("chat", 3)
await response.text()
await until("the second invocation alone", async () => callsOf(3) && (await invocations(first)) === 1)
assert.equal(callsOf(2), 1, "the time limit has cut a step")

world.limits.set("chat", 4)
await until("the fifth step", () => callsOf(4))
await fleet.signal(first, "SIGKILL")
world.limits.clear()
const second = await fleet.start("function")
await until("the end of the last invocation", async () => callsOf(steps) && (await invocations(second)) === 0)

const { messages, outcomes = {} } = await chats.history("chat")
const results = Array.from({ length: steps }, (_, i) => `result ${i}`)
assert.deepEqual([messages[1].parts.flatMap(({ output }) => output ?? []), world.toolCalls.length, outcomes], [results, steps, {}])
assert.deepEqual(fleet.attempts, ["users/ada/chats/chat 2 handover", "users/ada/chats/chat 3 lost"])
const charges = Array(steps + 1).fill("ada pays for 100 tokens")
assert.deepEqual(await chargesOf("chat"), charges)
assert.equal(readFileSync(join(dir, "charges"), "utf8"), `${charges.join()},`)

// This time limit comes while a tool runs, so the invocation ends before its step does.
world.stepCount = 1
world.once("tool", (call) => (call.isHeld = true))
const held = await fleet.ask("held")
await until("the tool", () => world.toolCalls.length > steps)
second.child.kill("SIGUSR2")
await invocations(second)
world.toolCalls.at(-1).isHeld = false
await held.text()
await until("the end of the answer", async () => !(await chats.history("held")).isAnswering && (await invocations(second)) === 0)
assert.deepEqual(await chargesOf("held"), charges.slice(0, 2))
const { tokens } = (await chats.history("held")).messages[1].metadata
assert.deepEqual(Object.values(tokens), [100, 100])
console.log("all checks passed")
process.exit()
