// A run outlasts the time limit of its function and the death of its host. Usage:
//   node functions.mjs PORT_OF_THE_WEBHOOK PORT,PORT
import assert from "node:assert/strict"
import { Mainstem } from "@mainstem/sdk"
import { createChats } from "@mainstem/sdk/ai-sdk"
import { until } from "../expect.mjs"
import { buildGuide, Fleet } from "./fleet.mjs"
import { steps, World } from "./world.mjs"

process.on("SIGTERM", () => process.exit(1))
const { DS_URL, DS_TOKEN } = process.env
const chats = createChats(new Mainstem({ url: DS_URL, token: DS_TOKEN }), { prefix: "users/ada/chats/", history: true })
const world = await new World().listen()

// The time limit comes when the test sends a signal.
const timer = /setTimeout\((.*), 270_000\)/
const dir = await buildGuide((code) => code.replace(timer, '(process.setMaxListeners(0).once("SIGUSR2", $1), undefined)'))
const fleet = await new Fleet(dir, world, { DS_URL, DS_TOKEN }, process.argv[3].split(",")).listen(process.argv[2])
const invocations = async ({ port }) => (await fetch(`http://127.0.0.1:${port}/`)).json()
const callsOf = (step) => world.modelCalls.filter((call) => call.step === step).length

const first = await fleet.start("function")
world.limits.set("chat", 2)
const response = await fleet.ask("chat")
await until("the third step", () => callsOf(2))
first.child.kill("SIGUSR2")
await response.text()
await until("the second invocation alone", async () => callsOf(2) === 2 && (await invocations(first)) === 1)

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
console.log("all checks passed")
process.exit()
