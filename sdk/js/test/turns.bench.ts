// Compares the cost of a turn of a chat with Mainstem, and with Postgres, Redis and resumable-stream. `make
// bench-turns` runs it. It writes its section of docs/benchmarks.md; with the argument --print, it only prints the
// section.
import assert from "node:assert/strict"
import { type ChildProcess, execFileSync, spawn, type SpawnOptions } from "node:child_process"
import { once } from "node:events"
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs"
import { type AddressInfo, createServer } from "node:net"
import { availableParallelism, loadavg, tmpdir } from "node:os"
import { join } from "node:path"
import { createInterface } from "node:readline"
import { range, until } from "./public/support.ts"
import { writeSection } from "./sections.bench.ts"
import type { Figures, Load } from "./turns-application.bench.ts"

type Target = "mainstem" | "recipe"

/** The CPU times are those of one turn. */
interface Result extends Pick<Figures, "delays"> {
  applicationMs: number
  storesMs: number
}

const rounds = Number(process.env.ROUNDS || 3)
const title = "## A turn of a chat"
const root = join(import.meta.dirname, "../../..")
const loadAtStart = loadavg()[0]!
const directory = mkdtempSync(join(tmpdir(), "mainstem-turns-"))
const children: ChildProcess[] = []

// SIGINT also ends the sessions of Postgres.
process.on("exit", () => {
  for (const child of children) child.kill("SIGINT")
  rmSync(directory, { recursive: true, force: true, maxRetries: 10 })
})
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1))

function start(program: string, args: string[], options: SpawnOptions = {}): ChildProcess {
  children.push(spawn(program, args, { cwd: directory, stdio: "ignore", ...options }))
  return children.at(-1)!
}

async function freePort(): Promise<string> {
  const server = createServer().listen(0, "127.0.0.1")
  await once(server, "listening")
  const { port } = server.address() as AddressInfo
  await once(server.close(), "close")
  return `${port}`
}

const succeeds = async (child: ChildProcess) => (await once(child, "exit"))[0] === 0

/** Returns the processes of each target, and the variables with their addresses. */
async function startStores() {
  const [nodePort, redisPort, postgresPort] = [await freePort(), await freePort(), await freePort()]
  const url = `http://127.0.0.1:${nodePort}`
  const node = start(join(root, "bin/mainstem"), ["dev", `--addr=127.0.0.1:${nodePort}`, "--data-dir=node"])
  const redis = start("redis-server", ["--bind", "127.0.0.1", "--port", redisPort, "--save", ""])

  // Postgres does not run as root.
  const idOf = (flag: string) => Number(execFileSync("id", [flag, "postgres"], { encoding: "utf8" }))
  const user = process.getuid!() === 0 ? { uid: idOf("-u"), gid: idOf("-g") } : {}
  chmodSync(directory, 0o1777)
  const bin = `/usr/lib/postgresql/${Math.max(...readdirSync("/usr/lib/postgresql").map(Number))}/bin`
  assert.ok(await succeeds(start(`${bin}/initdb`, ["-U", "bench", "-D", "postgres"], user)), "initdb has failed")
  const address = ["-h", "127.0.0.1", "-p", postgresPort]
  const postgres = start(`${bin}/postgres`, ["-D", "postgres", "-k", "", ...address], user)

  await until("Postgres", () => succeeds(start(`${bin}/pg_isready`, address)))
  await until("Redis", () => succeeds(start("redis-cli", ["-p", redisPort, "ping"])))
  await until("the node", async () => (await fetch(`${url}/readyz`).catch(() => undefined))?.ok)
  const env = {
    DS_URL: url,
    REDIS_URL: `redis://127.0.0.1:${redisPort}`,
    ...{ PGHOST: "127.0.0.1", PGPORT: postgresPort, PGUSER: "bench", PGDATABASE: "postgres" },
  }
  return { stores: { mainstem: [node], recipe: [redis, postgres] }, env }
}

/** Returns the CPU time of a process with its living and ended children. Linux counts it in hundredths of a second. */
function cpuMsOf(pid: number | string): number {
  const ticks = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]!.split(" ").slice(11, 15)
  const living = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").match(/\d+/g) ?? []
  return 10 * sum(ticks.map(Number)) + sum(living.map(cpuMsOf))
}

const sum = (values: number[]) => values.reduce((a, b) => a + b, 0)
const median = (values: number[]) => values.toSorted((a, b) => a - b)[values.length >> 1]!
const ms = (value: number) => `${value.toFixed(0)} ms`
const { stores, env } = await startStores()

async function measure(target: Target, load: Load): Promise<Result> {
  const script = join(import.meta.dirname, "turns-application.bench.ts")
  const application = start(process.execPath, [script, target, load], { env, stdio: ["ignore", "pipe", "inherit"] })
  const lines = createInterface({ input: application.stdout! })[Symbol.asyncIterator]()
  const storesMs = () => sum(stores[target].map(({ pid }) => cpuMsOf(pid!)))
  await lines.next()
  const before = storesMs()
  const line = await lines.next()
  assert.ok(!line.done, `the application has failed with ${target} and ${load}`)
  const { turns, cpuMs, delays } = JSON.parse(line.value) as Figures
  const result = { applicationMs: cpuMs / turns, storesMs: (storesMs() - before) / turns, delays }
  if (load !== "stops") console.error(`${target}, ${load}: ${ms(result.applicationMs)} + ${ms(result.storesMs)}`)
  return result
}

function rowsOf(load: Load, { mainstem, recipe }: Record<Target, Result[]>): string {
  const total = ({ applicationMs, storesMs }: Result) => applicationMs + storesMs
  const ratios = mainstem.map((result, round) => total(result) / total(recipe[round]!))
  const [middle, least, most] = [median(ratios), Math.min(...ratios), Math.max(...ratios)].map((one) => one.toFixed(2))
  const cells = (results: Result[]) =>
    [
      results.map(({ applicationMs }) => applicationMs),
      results.map(({ storesMs }) => storesMs),
      results.flatMap(({ delays }) => delays.firstToken),
      results.flatMap(({ delays }) => delays.secondReader),
    ]
      .map((values) => (values.length ? ms(median(values)) : ""))
      .join(" | ")
  return `| **${load}** | Mainstem, one node | ${cells(mainstem)} |  |
|  | Postgres and Redis | ${cells(recipe)} | ${middle} (${least} to ${most}) |`
}

const loads = ["one reader", "two readers"] as const
const results = loads.map(() => ({ mainstem: [] as Result[], recipe: [] as Result[] }))
for (const round of range(0, rounds)) {
  const targets: Target[] = round % 2 ? ["recipe", "mainstem"] : ["mainstem", "recipe"]
  for (const [i, load] of loads.entries()) {
    for (const target of targets) results[i]![target].push(await measure(target, load))
  }
}
const { stopWhileWriting, stopWhileSilent } = (await measure("mainstem", "stops")).delays

const section = `${title}

One Node.js process serves 20 chats at the same time with the AI SDK. A turn loads the history and sends a user message. The model
thinks for 200 ms, and then sends 100 tokens in five seconds. A second reader joins the answer after a second.
\`make bench-turns\` measures only this section. It ran on ${new Date().toISOString().slice(0, 10)} with ${rounds} ${rounds === 1 ? "round" : "rounds"}, on ${availableParallelism()} processors with a load average of ${loadAtStart.toFixed(1)}.

The rival is the usual recipe: Postgres for the messages, and Redis with the package \`resumable-stream\`. **The rival stores no tokens.**
They stay in the memory of the application, and pass Redis only for a second reader. If the application dies, the whole answer is
lost. The recipe also has no stop, no list of chats and no branches. Mainstem syncs the tokens to disk five times a second.

- The CPU times are for one turn. That of the application includes the AI SDK and the simulated model.
- The ratio compares the sums of both CPU times within a round. The table has its median, and its range in brackets. Each time is
  a median of its own, so dividing the printed times gives a slightly different ratio.
- The delays are medians. That of the first token omits the 200 ms of the model. That of the second reader is the time from the
  model to this reader.

| load | stores | CPU time of the application | CPU time of the stores | first token | second reader | Mainstem / these stores |
|---|---|---|---|---|---|---|
${loads.map((load, i) => rowsOf(load, results[i]!)).join("\n")}

A stop from another server passes the node. These are the times until the signal of the model is aborted, for ${stopWhileSilent.length} stops each.

| the model | median | longest |
|---|---|---|
| sends tokens | ${ms(median(stopWhileWriting))} | ${ms(Math.max(...stopWhileWriting))} |
| is silent | ${ms(median(stopWhileSilent))} | ${ms(Math.max(...stopWhileSilent))} |

`
// The section follows the introduction and the method.
writeSection(title, section, 2)
process.exit()
