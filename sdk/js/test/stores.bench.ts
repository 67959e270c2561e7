// Starts the stores with which the benchmarks compare Mainstem, and measures an application that uses them.
import assert from "node:assert/strict"
import { type ChildProcess, execFileSync, spawn, type SpawnOptions } from "node:child_process"
import { once } from "node:events"
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs"
import { type AddressInfo, createServer } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { createInterface } from "node:readline"
import type { Figures } from "./application.bench.ts"
import { until } from "./public/support.ts"
import { median, program } from "./sections.bench.ts"

/** `env` has the variables with the address of the store. */
export interface Store {
  pid: number
  env: Record<string, string>
}

/** The CPU times are those of one turn. */
export interface Result<Delays> {
  applicationMs: number
  storesMs: number
  delays: Delays
}

const directory = mkdtempSync(join(tmpdir(), "mainstem-stores-"))
const children: ChildProcess[] = []

// SIGINT also ends the sessions of Postgres.
process.on("exit", () => {
  for (const child of children) child.kill("SIGINT")
  rmSync(directory, { recursive: true, force: true, maxRetries: 10 })
})
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1))

export async function startNode(env?: Record<string, string>): Promise<Store> {
  const address = `127.0.0.1:${await freePort()}`
  const { pid } = start(program, ["dev", `--addr=${address}`, "--data-dir=node"], { env })
  await until("the node", async () => (await fetch(`http://${address}/readyz`).catch(() => undefined))?.ok)
  return { pid: pid!, env: { DS_URL: `http://${address}` } }
}

export async function startNodeWithKey(): Promise<Store> {
  const key = crypto.randomUUID().replaceAll("-", "")
  const { pid, env } = await startNode({ DS_AUTH__API_KEY: key })
  return { pid, env: { ...env, DS_TOKEN: key } }
}

export async function startNats(): Promise<Store> {
  const [port, monitor] = [await freePort(), await freePort()]
  const flags = ["--jetstream", "--store_dir=nats", "--addr=127.0.0.1", `--port=${port}`, `--http_port=${monitor}`]
  const { pid } = start(join(program, "../bench/nats-server"), flags)
  await until("NATS", async () => (await fetch(`http://127.0.0.1:${monitor}/healthz`).catch(() => undefined))?.ok)
  return { pid: pid!, env: { NATS_URL: `nats://127.0.0.1:${port}` } }
}

export async function startRedis(): Promise<Store> {
  const port = await freePort()
  const { pid } = start("redis-server", ["--bind", "127.0.0.1", "--port", port, "--save", ""])
  await until("Redis", () => succeeds(start("redis-cli", ["-p", port, "ping"])))
  return { pid: pid!, env: { REDIS_URL: `redis://127.0.0.1:${port}` } }
}

export async function startPostgres(): Promise<Store> {
  // Postgres does not run as root.
  const idOf = (flag: string) => Number(execFileSync("id", [flag, "postgres"], { encoding: "utf8" }))
  const user = process.getuid!() === 0 ? { uid: idOf("-u"), gid: idOf("-g") } : {}
  chmodSync(directory, 0o1777)
  const bin = `/usr/lib/postgresql/${Math.max(...readdirSync("/usr/lib/postgresql").map(Number))}/bin`
  assert.ok(await succeeds(start(`${bin}/initdb`, ["-U", "bench", "-D", "postgres"], user)), "initdb has failed")
  const port = await freePort()
  const address = ["-h", "127.0.0.1", "-p", port]
  const { pid } = start(`${bin}/postgres`, ["-D", "postgres", "-k", "", ...address], user)
  await until("Postgres", () => succeeds(start(`${bin}/pg_isready`, address)))
  return { pid: pid!, env: { PGHOST: "127.0.0.1", PGPORT: port, PGUSER: "bench", PGDATABASE: "postgres" } }
}

/** Runs a script of this folder that ends with `measureTurns` of application.bench.ts. */
export async function measure<Delays>(script: string, args: string[], stores: Store[]): Promise<Result<Delays>> {
  const env = Object.fromEntries(stores.flatMap((store) => Object.entries(store.env)))
  const path = join(import.meta.dirname, script)
  const options: SpawnOptions = { env, stdio: ["ignore", "pipe", "inherit"], timeout: 120_000 }
  const application = start(process.execPath, [path, ...args], options)
  const lines = createInterface({ input: application.stdout! })[Symbol.asyncIterator]()
  const storesMs = () => sum(stores.map(({ pid }) => cpuMsOf(pid)))
  await lines.next()
  const before = storesMs()
  const line = await lines.next()
  assert.ok(!line.done, `the application has failed with ${args.join(" and ")}`)
  const { turns, cpuMs, delays } = JSON.parse(line.value) as Figures<Delays>
  const result = { applicationMs: cpuMs / turns, storesMs: (storesMs() - before) / turns, delays }
  console.error(`${args.join(", ")}: ${ms(result.applicationMs)} + ${ms(result.storesMs)}`)
  return result
}

/** Returns the median and the range of the ratios of the whole CPU times within each round. */
export function ratioOf(ours: Result<unknown>[], theirs: Result<unknown>[]): string {
  const total = ({ applicationMs, storesMs }: Result<unknown>) => applicationMs + storesMs
  const ratios = ours.map((result, round) => total(result) / total(theirs[round]!))
  return `${median(ratios).toFixed(2)} (${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)})`
}

/** Returns cells of a table: the medians of both CPU times, and of the named delays. */
export function cellsOf<Name extends string>(results: Result<Record<Name, number[]>>[], names: Name[]): string {
  return [
    results.map(({ applicationMs }) => applicationMs),
    results.map(({ storesMs }) => storesMs),
    ...names.map((name) => results.flatMap(({ delays }) => delays[name])),
  ]
    .map((values) => (values.length ? ms(median(values)) : ""))
    .join(" | ")
}

export const ms = (value: number): string => `${value.toFixed(0)} ms`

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

/** Returns the CPU time of a process with its living and ended children. Linux counts it in hundredths of a second. */
function cpuMsOf(pid: number | string): number {
  const ticks = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]!.split(" ").slice(11, 15)
  const living = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").match(/\d+/g) ?? []
  return 10 * sum(ticks.map(Number)) + sum(living.map(cpuMsOf))
}

const succeeds = async (child: ChildProcess) => (await once(child, "exit"))[0] === 0
const sum = (values: number[]) => values.reduce((a, b) => a + b, 0)
