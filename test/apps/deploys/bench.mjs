// Measures how soon a run continues, and what this ability costs. `make bench-deploys` runs it. It writes its section of
// docs/benchmarks.md; with the argument --print, it only prints the section. The exit code is 1 if a delay misses its target.
import { spawn } from "node:child_process"
import { once } from "node:events"
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { createServer, request } from "node:http"
import { availableParallelism, loadavg, tmpdir } from "node:os"
import { join } from "node:path"
import { sleep, until } from "../expect.mjs"
import { buildGuide, Fleet, root } from "./fleet.mjs"
import { steps, World } from "./world.mjs"

const rounds = Number(process.env.ROUNDS || 3)
const [runs, leaseMs, marginMs, idleSeconds] = [10, 10_000, 2000, 20]
const title = "## Runs that continue"
const loadAtStart = loadavg()[0]
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1))

const listen = async (server) => (await once(server.listen(0, "127.0.0.1"), "listening"), `${server.address().port}`)
const listeners = Array.from({ length: 10 + 6 * rounds }, () => createServer())
const ports = await Promise.all(listeners.map(listen))
await Promise.all(listeners.map((server) => once(server.close(), "close")))

const [port, data] = [ports.shift(), mkdtempSync(join(tmpdir(), "mainstem-bench-"))]
const node = spawn(join(root, "bin/mainstem"), ["dev", `--addr=127.0.0.1:${port}`, `--data-dir=${data}`], { stdio: "ignore" })
process.on("exit", () => (node.kill("SIGKILL"), rmSync(data, { recursive: true, force: true, maxRetries: 10 })))
await until("the node", async () => (await fetch(`http://127.0.0.1:${port}/readyz`).catch(() => {}))?.ok)

let requests = 0
const counter = createServer((incoming, response) => {
  requests++
  const { url: path, method, headers } = incoming
  const outgoing = request({ host: "127.0.0.1", port, path, method, headers }, (reply) => {
    response.writeHead(reply.statusCode, reply.headers).flushHeaders()
    reply.on("error", () => response.destroy()).pipe(response)
  })
  response.on("close", () => response.writableEnded || outgoing.destroy())
  incoming.pipe(outgoing.on("error", () => response.destroy()))
})
counter.keepAliveTimeout = 0
const env = { DS_URL: `http://127.0.0.1:${await listen(counter)}` }

// The same servers, with the function in place of the runs.
const plainHandler = `
import { createChats, Mainstem } from "@mainstem/sdk/ai-sdk"
import { stepCountIs, streamText } from "ai"
import { model, toolsOf } from "./app.ts"
const mainstem = new Mainstem({ url: process.env.DS_URL.split(","), token: process.env.DS_TOKEN })
const chats = createChats(mainstem, { prefix: "users/ada/chats/" })
const agent = async (_, __, run) => streamText({ model, ...(await run.prepare({ tools: toolsOf("ada"), stopWhen: stepCountIs(20) })) })
export const handler = Object.assign((request) => chats.handle(request, agent), { start() {} })`
const withoutRuns = (code) =>
  (code.includes("createChatHandler") ? plainHandler : code)
    .replace('request, runs, data={"user": user}', "request, model")
    .replace('run.data["user"]', '"ada"')

const world = await new World().listen()
const fleets = await Promise.all([undefined, withoutRuns].map(async (edit) => new Fleet(await buildGuide(edit), world, env, ports).listen()))
const median = (values) => values.toSorted((a, b) => a - b)[values.length >> 1]

// Returns the time from the kill or the release to the next call of the model, for each run. One server runs before and after.
async function delays(kind, signal) {
  const [fleet, ids] = [fleets[0], Array.from({ length: runs }, () => crypto.randomUUID())]
  for (const id of ids) world.limits.set(id, 2)
  const responses = await Promise.all(ids.map((id) => fleet.ask(id)))
  await until("the third steps", () => ids.every((id) => world.lastCall(id)?.step === 2))
  const [old, { name }] = [fleet.servers[0], await fleet.start(kind)]
  const start = performance.now()
  const ended = Promise.allSettled([fleet.signal(old, signal), ...responses.map((response) => response.text())])
  // A hand-over releases a run when its step has ended. The tool of this step takes no time.
  if (signal === "SIGTERM") await sleep(1000).then(() => ids.forEach((id) => world.limits.set(id, 3)))
  const startOf = (id) => (signal === "SIGTERM" ? world.toolCalls.findLast(({ chat }) => chat === id).at : start)
  await until("the next attempts", () => ids.every((id) => world.lastCall(id).server === name))
  const times = ids.map((id) => world.lastCall(id).at - startOf(id))
  world.limits.clear()
  await until("the last steps", () => ids.every((id) => world.lastCall(id).step === steps))
  await Promise.all([ended, sleep(1000)])
  return times
}

async function requestsOf(work) {
  const before = requests
  await work()
  await sleep(1000)
  return requests - before
}

const [times, costs] = [[], []]
for (const [kind, language] of [["javascript", "JavaScript"], ["python", "Python"]]) {
  await fleets[0].start(kind)
  const idle = await requestsOf(() => sleep(idleSeconds * 1000))
  for (const [signal, event, targetMs] of [["SIGTERM", "hand-over", marginMs], ["SIGKILL", "kill", leaseMs + marginMs]]) {
    const all = []
    for (let round = 0; round < rounds; round++) all.push(...(await delays(kind, signal)))
    const cells = [median(all), Math.max(...all), targetMs].map((ms) => `${(ms / 1000).toFixed(1)} s`)
    times.push(`| ${language} | ${event} | ${cells.join(" | ")} |`)
    if (Math.max(...all) > targetMs) process.exitCode = 1
  }
  await fleets[1].start(kind)
  const cells = []
  for (world.stepCount of [0, steps]) {
    world.toolMs = () => 300
    const counts = [[], []]
    for (let round = 0; round < rounds; round++) {
      for (const [i, fleet] of fleets.entries()) counts[i].push(await requestsOf(async () => (await fleet.ask(crypto.randomUUID())).text()))
    }
    cells.push(counts.map(median).join(" / "))
    world.toolMs = () => 0
  }
  costs.push(`| ${language} | ${cells.join(" | ")} | ${idle} |`)
  for (const fleet of fleets) await fleet.signal(fleet.servers[0], "SIGKILL")
}

const section = `${title}

The servers of [Survive a deploy](guides/deploys.md) use one node. One server has ${runs} runs, and gets a signal while their models
are writing. The delay begins with the kill, or with the end of their steps. It ends when a second server calls the model again. The lease is ${leaseMs / 1000} seconds.
\`make bench-deploys\` measures only this section. It ran on ${new Date().toISOString().slice(0, 10)} with ${rounds} rounds, on ${availableParallelism()} processors with a load average of ${loadAtStart.toFixed(1)}.

| language | event | median | longest | target |
|---|---|---|---|---|
${times.join("\n")}

The table counts a server's requests to the node when nothing fails: first for a resumable run, and then for
the same agent without resumption. Each tool takes 300 ms. The idle server already has its one waiting read. A
run creates a lease stream, stores data for later attempts, and deletes that stream. It also stores each call
and result immediately. Other appends are timer-driven, so counts vary slightly.

| language | a turn with one step | a turn with ${steps + 1} steps and ${steps} tools | ${idleSeconds} idle seconds |
|---|---|---|---|
${costs.join("\n")}

`
console.log(section)
if (!process.argv.includes("--print")) {
  const path = join(root, "docs/benchmarks.md")
  const others = readFileSync(path, "utf8").split(/^(?=## )/m).filter((part) => !part.startsWith(title))
  const turn = others.findIndex((part) => part.startsWith("## A turn of a chat"))
  writeFileSync(path, others.toSpliced(turn + 1, 0, section).join(""))
}
process.exit()
