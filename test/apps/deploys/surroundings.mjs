// Runs pass through the orderly end of each host, a stalled store, outages of their model, and a neighbour that always
// crashes its server. Usage:
//   node surroundings.mjs KIND,KIND STALL_SECONDS MAX_ATTEMPTS PORT,PORT…
import assert from "node:assert/strict"
import { once } from "node:events"
import { connect, createServer } from "node:net"
import { Mainstem } from "@mainstem/sdk"
import { createChats } from "@mainstem/sdk/ai-sdk"
import { sleep, until } from "../expect.mjs"
import { checkAnswer } from "./checks.mjs"
import { buildGuide, Fleet } from "./fleet.mjs"
import { hosts } from "./hosts.mjs"
import { World } from "./world.mjs"

process.on("SIGTERM", () => process.exit(1))
const [kinds, [stallSeconds], [maxAttempts], ports] = process.argv.slice(2).map((argument) => argument.split(","))
const mainstem = new Mainstem({ url: process.env.DS_URL })
const chats = createChats(mainstem, { prefix: "users/ada/chats/" })

// The servers reach the node through this proxy. It passes nothing on until `stall` has ended.
let stall = Promise.resolve()
const proxy = createServer({ noDelay: true }, (client) => {
  const node = connect({ host: "127.0.0.1", port: new URL(process.env.DS_URL).port, noDelay: true })
  for (const [from, to] of [[client, node], [node, client]]) {
    from.on("data", (data) => stall.then(() => to.write(data)))
    from.on("error", () => {}).on("close", () => stall.then(() => to.end()))
  }
})
await once(proxy.listen(0, "127.0.0.1"), "listening")

const world = await new World().listen()
const env = { DS_URL: `http://127.0.0.1:${proxy.address().port}`, MAX_ATTEMPTS: maxAttempts }
const fleet = new Fleet(await buildGuide(), world, env, ports)
await Promise.all(kinds.map((kind) => fleet.start(kind)))
console.log("the servers have started")

// Like a tab, it repeats a request that has found no store. No response stays open, because it would keep a server alive
// that does not wait for its runs.
async function ask(id, server) {
  const fields = { mainstem: { answerId: crypto.randomUUID() } }
  await until(`the start of ${id}`, async () => {
    const { status, body } = await fleet.ask(id, server, fields)
    await body.cancel()
    assert.ok([200, 503].includes(status), `${id} has got ${status}`)
    return status === 200 || sleep(500)
  })
}

// Starts a run on each server, and returns their IDs when each has reached a step. Its model pauses there.
function startRuns(name, step) {
  return Promise.all(fleet.servers.map(async (server) => {
    const id = `${name}-${server.name}`
    world.limits.set(id, step)
    await ask(id, server)
    await until(`step ${step} of ${id}`, () => world.lastCall(id)?.step === step)
    return id
  }))
}

// Starts a run on each server, and holds its first payment.
async function startPayments(name) {
  const ids = await startRuns(name, 1)
  const held = []
  const hold = (call) => ids.includes(call.chat) && (call.isHeld = !!held.push(call))
  world.on("tool", hold)
  for (const id of ids) world.limits.delete(id)
  await until("the payments", () => held.length === ids.length)
  world.off("tool", hold)
  return { ids, release: () => held.forEach((call) => (call.isHeld = false)) }
}

// Returns the number of tools that were interrupted.
async function finish(ids) {
  world.limits.clear()
  await until("the deletion of all leases", async () => (await mainstem.list("runs/").next()).done || void (await sleep(200)))
  let interrupted = 0
  for (const id of ids) {
    const { unknown, repeated } = checkAnswer(world, id, await chats.history(id))
    interrupted += unknown + repeated
  }
  return interrupted
}

const causesOf = (id) => fleet.attempts.filter((line) => line.startsWith(`users/ada/chats/${id} `)).map((line) => line.split(" ")[2])

async function endHosts() {
  const { ids, release } = await startPayments("end")
  const [recycled, replaced] = [true, false].map((can) => fleet.servers.filter(({ kind }) => !!hosts[kind].recycle === can))
  await Promise.all(replaced.map(({ kind }) => fleet.start(kind)))
  const workers = recycled.map(({ worker }) => worker)
  await Promise.all(recycled.map((server) => hosts[server.kind].recycle(server)))
  const exits = replaced.map((server) => fleet.signal(server, "SIGTERM"))
  await sleep(1000) // A host that does not wait for its tools exits now.
  release()
  await Promise.all(exits)
  await until("the next workers", () => recycled.every(({ worker }) => !workers.includes(worker)))
  assert.equal(await finish(ids), 0, "an orderly end has interrupted a tool")
  for (const id of ids) assert.deepEqual([...new Set(causesOf(id))], ["handover"], id)
  console.log("each orderly end has handed over")
}

// During the stall, runs begin, get a call from their model, get the result of a tool, and end.
async function stallStore() {
  const [calling, ending, paying] = await Promise.all([startRuns("calling", 1), startRuns("ending", world.stepCount), startPayments("paying")])
  stall = sleep(stallSeconds * 1000)
  world.limits.clear()
  paying.release()
  const beginning = await startRuns("beginning", 0)
  await finish([...calling, ...ending, ...paying.ids, ...beginning])
  console.log("the runs have outlasted the store")
}

// Each outage begins after a payment. The frameworks themselves try a call three times.
async function failModel() {
  const outages = { overloaded: [529, 529, 529, 503], limited: [429, 429, 429], cut: ["broken", "overloaded"] }
  const ids = await Promise.all(Object.entries(outages).map(async ([name, failures]) => {
    const { ids, release } = await startPayments(name)
    for (const id of ids) world.failures.set(id, [...failures])
    release()
    return ids
  }))
  await finish(ids.flat())
  for (const id of ids.flat()) assert.deepEqual([world.failures.get(id), causesOf(id).includes("retry")], [[], true], id)
  console.log("the runs have outlasted the model")
}

// The first tool of the guilty run kills its server. Until they take turns, the harmless runs are in each of these crashes.
async function crashServers() {
  const order = fleet.servers.map(({ kind }) => kind)
  await Promise.all(fleet.servers.slice(1).map((server) => fleet.signal(server, "SIGTERM")))
  const harmless = (await Promise.all([startRuns("first", 2), startRuns("second", 3)])).flat()
  world.on("tool", (call) => call.chat === "guilty" && (call.isHeld = true))
  await ask("guilty", fleet.servers[0])
  const hasEnded = async () => !(await chats.history("guilty")).isAnswering || void (await sleep(200))
  const sharedCrashes = Math.min(maxAttempts, 3)
  let crashes = 0
  for (;;) {
    const [server] = fleet.servers
    const heldCall = () => world.toolCalls.find((call) => call.chat === "guilty" && call.isHeld)
    await until("the guilty run", () => heldCall() || hasEnded())
    if (!heldCall()) break
    if (crashes < sharedCrashes) await until("the harmless runs", () => harmless.every((id) => world.lastCall(id).server === server.name))
    // Beyond the limit, a worker loses only the child with the tool, and replaces it.
    const losesChild = hosts[server.kind].isWorker && crashes >= maxAttempts
    if (losesChild) process.kill(heldCall().process, "SIGKILL")
    else await fleet.signal(server, "SIGKILL")
    for (const call of world.toolCalls) call.isHeld = false
    if (++crashes === sharedCrashes) world.limits.clear()
    if (!losesChild) await fleet.start(order[crashes % order.length])
    if (crashes === Number(maxAttempts)) console.log("the crashes have reached the limit")
  }
  await finish(harmless)
  assert.deepEqual(Object.values((await chats.history("guilty")).outcomes), ["failed"])
  assert.ok(crashes >= maxAttempts && crashes <= Number(maxAttempts) + 3, `the guilty run has crashed ${crashes} servers`)
}

await endHosts()
await stallStore()
await failModel()
await crashServers()
console.log("all checks passed")
process.exit()
