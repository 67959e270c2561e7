// Starts three nodes with access control. All test files of one process share them.
import { execFile, execFileSync, spawn } from "node:child_process"
import { generateKeyPairSync } from "node:crypto"
import { once } from "node:events"
import { mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { createServer } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { promisify } from "node:util"
import type * as adapter from "../../src/adapters/ai-sdk.ts"
import { type ConnectionOptions, Mainstem } from "../../src/index.ts"
import "../times.ts"
import { timeout, until } from "./support.ts"

const program = join(import.meta.dirname, "../../../../bin/mainstem")
export const directory = mkdtempSync(join(tmpdir(), "mainstem-sdk-"))

export const privateKeys = {
  ES256: generateKeyPairSync("ec", { namedCurve: "P-256" }),
  EdDSA: generateKeyPairSync("ed25519"),
  RS256: generateKeyPairSync("rsa", { modulusLength: 2048 }),
}
export const privateKey = privateKeys.ES256.privateKey.export({ type: "pkcs8", format: "pem" }) as string
const publicKeys = Object.values(privateKeys).map(({ publicKey }) => publicKey.export({ type: "spki", format: "pem" }))
writeFileSync(join(directory, "public.pem"), publicKeys.join(""))

const keysFile = join(directory, "keys.toml")
const newKey = `"$0" auth new-key --name test --scopes admin --streams '**' 2>&1 >"$1" | grep -o 'ms_[^ ]*'`
export const apiKey = execFileSync("sh", ["-c", newKey, program, keysFile], { encoding: "utf8" }).trim()

const joinTokenFile = join(directory, "join-token")
execFileSync(program, ["cluster", "new-token", "--file", joinTokenFile], { stdio: "ignore" })

// The ports are below those of outgoing connections and of the tests in Go.
let nextPort = 10_000 + Math.floor(Math.random() * 9000)

export async function freeAddresses(count: number): Promise<string[]> {
  const addresses = []
  while (addresses.length < count) {
    const port = nextPort++
    const server = createServer().listen(port, "127.0.0.1")
    if (!(await once(server, "listening").catch(() => false))) continue
    await once(server.close(), "close")
    addresses.push(`127.0.0.1:${port}`)
  }
  return addresses
}

const env = {
  // These two save CPU time, because the nodes have small heaps and mostly wait.
  GOGC: "400",
  GOMAXPROCS: "1",
  DS_STREAMS__RULES: '[{pattern = "ruled/**", ttl = "1h", wait_for_creation = true, create_on_append = true}]',
}
const addresses = await freeAddresses(9)
const gossip = addresses.slice(6)
const nodes = [0, 1, 2].map((i) => {
  const id = `n${i + 1}`
  const log = join(directory, `${id}.log`)
  const flags = {
    "node-id": id,
    "data-dir": join(directory, id),
    addr: addresses[i],
    "peer-addr": addresses[3 + i],
    "gossip-addr": gossip[i],
    "bootstrap-expect": 3,
    join: gossip.join(),
    // A busy machine must not cause an election.
    "raft-heartbeat-timeout": "3s",
    "raft-election-timeout": "3s",
    "raft-leader-lease-timeout": "3s",
    "join-token-file": joinTokenFile,
    "auth-keys": keysFile,
    "auth-jwt-key": join(directory, "public.pem"),
    "auth-jwt-leeway": "1s",
    "webhooks-allow-insecure": true,
  }
  const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)
  const start = () => {
    const child = spawn(program, ["serve", ...args], { env, stdio: ["ignore", "ignore", openSync(log, "a")] })
    child.unref()
    return child
  }
  return { id, log, start, child: start(), url: `http://${addresses[i]}` }
})

process.on("exit", (code) => {
  for (const node of nodes) {
    node.child.kill("SIGKILL")
    if (code) console.error(readFileSync(node.log, "utf8").split("\n").slice(-8).join("\n"))
  }
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 })
})
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1))

export const urls = nodes.map((node) => node.url)

/** Returns a new client, which shares nothing with the others. */
export function connect(options: Partial<ConnectionOptions> = {}): Mainstem {
  return new Mainstem({ url: urls, token: apiKey, ...options })
}

/** Starts a single node without access control, and returns its URL. */
export async function startNode(
  env: Record<string, string>,
  dataDir = mkdtempSync(join(directory, "single-")),
): Promise<string> {
  const [addr, peer, gossip] = await freeAddresses(3)
  const flags = { "data-dir": dataDir, addr, "peer-addr": peer, "gossip-addr": gossip }
  const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)
  const child = spawn(program, ["serve", ...args], { env, stdio: "ignore" })
  child.unref()
  process.prependListener("exit", () => child.kill("SIGKILL"))
  const url = `http://${addr}`
  await until("the single node", async () => (await status(url).catch(() => undefined))?.leader, timeout)
  return url
}

/** Runs a command of the program. */
export async function command(...args: string[]): Promise<void> {
  await promisify(execFile)(program, args, { env: {} })
}

/** Returns the adapter for the AI SDK that a release has. */
export async function importRelease(commit: string): Promise<typeof adapter> {
  const [root, copy] = [join(import.meta.dirname, "../.."), join(directory, commit)]
  if (mkdirSync(copy, { recursive: true })) {
    execFileSync("tar", ["-xC", copy], {
      input: execFileSync("git", ["archive", commit, "src", "package.json"], { cwd: root }),
    })
    symlinkSync(join(root, "node_modules"), join(copy, "node_modules"))
  }
  return (await import(join(copy, "src/adapters/ai-sdk.ts"))) as typeof adapter
}

/** The conditions under which the adapters are tested. */
export const environments = {
  plain: { prefix: "plain/", latencyMs: 0 },
  "with rules": { prefix: "ruled/", latencyMs: 0 },
  "with latency": { prefix: "far/", latencyMs: 30 },
}

async function status(url: string) {
  const response = await fetch(`${url}/v1/cluster/status`, { headers: { Authorization: `Bearer ${apiKey}` } })
  return (await response.json()) as { leader?: string; failure_tolerance?: number }
}

/** Returns the leader, when the cluster tolerates its loss. */
export function leader() {
  const find = async () => {
    const all = await Promise.all(urls.map(status)).catch(() => [])
    return all.every((one) => one.failure_tolerance === 1) && nodes.find((node) => node.id === all[0]?.leader)
  }
  return until("a leader and three voters", find, timeout)
}

/** Kills the leader, and returns a function that starts it again. */
export async function killLeader(): Promise<() => void> {
  const node = await leader()
  node.child.ref()
  node.child.kill("SIGKILL")
  await once(node.child, "exit")
  return () => void (node.child = node.start())
}

/** Kills the nodes that still run. */
export async function killNodes(): Promise<void> {
  for (const { child } of nodes.filter(({ child }) => !child.killed)) {
    child.ref()
    child.kill("SIGKILL")
    await once(child, "exit")
  }
}

await leader()
