// Runs with six tools each pass through deploys, kills, a frozen server and a killed leader. Usage:
//   node faults.mjs KIND,KIND RUNS DEPLOYS KILLS SEED PORT,PORT…
import assert from "node:assert/strict"
import { once } from "node:events"
import { connect } from "node:net"
import { Mainstem } from "@mainstem/sdk"
import { createChats } from "@mainstem/sdk/ai-sdk"
import { openPage } from "../chromium.mjs"
import { sleep, until } from "../expect.mjs"
import { checkAnswer, wholeText } from "./checks.mjs"
import { buildGuide, Fleet, tabScript } from "./fleet.mjs"
import { hosts } from "./hosts.mjs"
import { steps, World } from "./world.mjs"

const [kinds, [runs], [deploys], [kills], [seed], ports] = process.argv.slice(2).map((argument) => argument.split(","))
const { DS_URL, DS_TOKEN } = process.env
let state = Number(seed)
const random = () => (state = (state * 48271) % 2147483647) / 2147483647
const pick = (list) => list[Math.floor(random() * list.length)]

const mainstem = new Mainstem({ url: DS_URL.split(","), token: DS_TOKEN })
const chats = createChats(mainstem, { prefix: "users/ada/chats/" })
const world = await new World().listen()
const fleet = await new Fleet(await buildGuide(), world, { DS_URL, DS_TOKEN }, ports).listen()
// The lease and the grace of a server that a deploy ends outlast each wait of the test. So a busy machine cuts no step.
const patient = { LEASE_SECONDS: 500, GRACE_SECONDS: 500 }
await Promise.all(kinds.map((kind) => fleet.start(kind, patient)))
console.log("the servers have started")

// Each model pauses within a step, so that no run ends before the last fault.
const ids = Array.from({ length: Number(runs) }, (_, i) => `chat${i}`)
for (const id of ids) world.limits.set(id, 1)
world.toolMs = () => 100 + 600 * random()
const advance = (id) => world.limits.set(id, Math.min(world.limits.get(id) + 1, steps))
const advanceSome = () => ids.filter(() => random() < 0.4).forEach(advance)
const isPaused = (id) => world.lastCall(id)?.step === world.limits.get(id)
const hasServer = (id) => fleet.servers.some(({ name }) => name === world.lastCall(id)?.server)
const settle = () => until("a server for each run", () => ids.every((id) => isPaused(id) && hasServer(id)))

// The first tab asks, and the second one only watches. The other chats have no tab.
const script = await tabScript()
const tabs = []
for (const id of ids.slice(0, 2)) {
  const page = await openPage(fleet.url)
  await page.addScriptTag({ content: script })
  await page.evaluate((id) => openTab(id), id)
  tabs.push({ id, page })
}
assert.ok(await tabs[0].page.evaluate(() => tab.send()))
for (const id of ids.slice(1)) {
  const response = await fleet.ask(id)
  assert.equal(response.status, 200)
  await response.body.cancel()
}
await settle()

// At the signal, some runs are in a tool, and the others in their model. Each then finishes its step on its old server.
// The servers of both languages swap their places.
// A server that stops can still serve a connection that it has, so each look needs a new one.
function isClosed(port) {
  const socket = connect(port, "127.0.0.1")
  return once(socket, "connect").then(() => !socket.destroy(), () => true)
}
// A server of the last deploy has the usual lease. If it loses a run, it may repeat only a call that is its own.
const ended = new Set()
function checkModelCalls(count) {
  for (const id of ids) {
    const calls = world.modelCalls.filter(({ chat, step, server }) => chat === id && (step < count || ended.has(server)))
    const what = `a deploy has repeated a call of the model, or its old server has begun another: ${JSON.stringify(calls)}`
    assert.deepEqual(calls.map(({ step }) => step), [...Array(count).keys()], what)
  }
  return true
}
for (let i = 0; i < Number(deploys); i++) {
  const old = [...fleet.servers]
  const isLast = i === Number(deploys) - 1
  await Promise.all(old.toReversed().map(({ kind }) => fleet.start(kind, isLast ? {} : patient)))
  for (const { name } of old) ended.add(name)
  const inTool = ids.filter((id) => id === ids[i] || random() < 0.4)
  const held = []
  const hold = (call) => (call.isHeld = !!held.push(call))
  world.on("tool", hold)
  inTool.forEach(advance)
  await until("the tools", () => held.length === inTool.length)
  world.off("tool", hold)
  const exits = old.map((server) => fleet.signal(server, "SIGTERM"))
  for (const { name, kind, port } of old) {
    // Node.js handles a signal before a later request.
    if (hosts[kind].keepsPort) await fetch(`http://127.0.0.1:${port}/`).then((response) => response.text(), () => {})
    else await until(`the closed port of ${name}`, () => isClosed(Number(port)))
  }
  for (const call of held) call.isHeld = false
  ids.filter((id) => !inTool.includes(id)).forEach(advance)
  await until("the end of the old servers", () => checkModelCalls(i + 2) && old.every(({ child }) => child.exitCode !== null || child.signalCode))
  for (const [index, [code, signal]] of (await Promise.all(exits)).entries()) {
    // Next.js ends with 143.
    assert.ok(code === 0 || code === 143 || signal === "SIGTERM", `${old[index].name} has ended with ${code} and ${signal}`)
  }
  await until("the next steps", () => checkModelCalls(i + 2) && ids.every((id) => isPaused(id) && hasServer(id)))
}
const afterDeploys = world.toolCalls.map(({ chat, step }) => `${chat} ${step}`)
assert.equal(new Set(afterDeploys).size, afterDeploys.length, "a deploy has repeated a tool")
assert.deepEqual(world.modelCalls.flatMap(({ results }) => results).filter((result) => !result.includes("result ")), [])
console.log("the deploys have interrupted no tool")

// Returns a running call of each tool on the server with the most runs. They go on when the test releases them.
async function holdTools() {
  const own = ({ name }) => ids.filter((id) => world.lastCall(id).server === name && world.limits.get(id) < steps - 1)
  const server = fleet.servers.toSorted((a, b) => own(b).length - own(a).length)[0]
  const wanted = own(server).slice(0, 2)
  assert.equal(wanted.length, 2, "too few runs have two steps left")
  const held = []
  const hold = (call) => call.chat === wanted[call.step % 2] && (call.isHeld = !!held.push(call))
  world.on("tool", hold)
  for (const [parity, id] of wanted.entries()) {
    if (world.limits.get(id) % 2 !== parity) advance(id)
    advance(id)
  }
  await until("both tools", () => held.length === 2)
  world.off("tool", hold)
  return { server, held }
}

// The frozen server gets the results of its tools, and wakes up when other servers have its runs.
const { server: frozen, held } = await holdTools()
void fleet.signal(frozen, "SIGSTOP")
for (const call of held) call.isHeld = false
await settle()
frozen.child.kill("SIGCONT")
fleet.servers.push(frozen)

for (let i = 0; i < Number(kills); i++) {
  advanceSome()
  await sleep(1000 * random())
  const server = pick(fleet.servers.filter(({ name }) => ids.some((id) => world.lastCall(id).server === name)))
  await fleet.signal(server, "SIGKILL")
  // The last failover falls into the time in which the runs have no server.
  if (i === Number(kills) - 1) {
    console.log("the test can kill the leader")
    const isDead = (url) => isClosed(Number(new URL(url).port))
    await until("the end of a node", async () => (await Promise.all(DS_URL.split(",").map(isDead))).includes(true))
  }
  await fleet.start(server.kind)
  await settle()
}
world.limits.clear()
await until("the end of all runs", async () => (await chats.list({ limit: 100 })).chats.every(({ state }) => state !== "running"))

const counts = { unknown: 0, repeated: 0, attempts: 0 }
const histories = new Map()
for (const id of ids) {
  const history = await chats.history(id)
  const { messages, attempts = {} } = history
  histories.set(id, { messages, attempts })
  const { tools, unknown, repeated } = checkAnswer(world, id, history, frozen)
  const count = attempts[messages[1].id]
  assert.ok(count > Number(deploys), `${id} has ${count} attempts`)
  assert.ok(fleet.attempts.some((line) => line.startsWith(`users/ada/chats/${id} ${count} `)), `onAttempt of ${id}`)
  counts.attempts += count
  counts.unknown += unknown
  counts.repeated += repeated
  for (const call of held.filter(({ chat }) => chat === id)) assert.notEqual(tools[call.step].output, call.result, "the frozen server has written")
}
assert.ok(counts.unknown && counts.repeated, "no tool was interrupted")

for (const { id, page } of tabs) {
  const view = async () => JSON.parse(await page.evaluate(() => tab.view()))
  await until(`the end in the tab of ${id}`, async () => ["ready", "error"].includes((await view()).status))
  const { messages, attempts, texts, statuses } = await view()
  assert.deepEqual({ messages, attempts }, JSON.parse(JSON.stringify(histories.get(id))))
  assert.deepEqual([texts.filter((text) => !wholeText.startsWith(text)), statuses.includes("error")], [[], false], id)
}
await until("the deletion of all leases", async () => (await mainstem.list("runs/").next()).done)
console.log("all checks passed:", JSON.stringify(counts))
