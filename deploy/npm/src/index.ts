import { spawn } from "node:child_process"
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join, resolve } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { programPath } from "./program.ts"

export { programPath }

/** Paths must be absolute. The node runs in a temporary directory, so that it does not read `./config`. */
export interface NodeOptions {
  /** Flags of `mainstem dev`. */
  flags?: string[]
  /** Further variables. The node ignores the `DS_` variables of this process. */
  env?: Record<string, string>
  /** How long `startNode` waits for the node. Default: 60. */
  timeoutSeconds?: number
}

/** A running node. It does not keep this process alive, and the exit of this process stops it. */
export interface MainstemNode extends AsyncDisposable {
  /** The address for clients, such as `http://127.0.0.1:40123`. */
  url: string
  /** The bearer token for administrative requests. */
  adminToken: string
  /** Returns the output of the node so far. `stop` deletes it. */
  log: () => string
  /** Ends the node at once, and deletes its temporary data. Further calls do nothing. */
  stop: () => Promise<void>
}

/** The node has not started. The message contains its output. */
export class StartError extends Error {
  override name = "StartError"
}

// mainstem dev prints this text when the node is ready.
const greeting = /^ {2}(https?:\/\/[^/\s]+).*^Admin token[^:]*: (\S+)\n/ms
const pollMilliseconds = 10

/** Starts an empty node on a free port, and waits until it is ready. Throws a `StartError` otherwise. */
export async function startNode(options: NodeOptions = {}): Promise<MainstemNode> {
  const { timeoutSeconds = 60 } = options
  const { log, stop, ending } = spawnNode(options)
  const deadline = performance.now() + timeoutSeconds * 1000
  for (;;) {
    const output = log()
    const [, url, adminToken] = greeting.exec(output) ?? []
    if (url && adminToken) return { url, adminToken, log, stop, [Symbol.asyncDispose]: stop }
    const late = performance.now() >= deadline && `was not ready after ${timeoutSeconds} s; raise timeoutSeconds`
    const problem = ending() ?? late
    if (problem) {
      await stop()
      throw new StartError(`the node ${problem}:\n${output}`)
    }
    await sleep(pollMilliseconds)
  }
}

/** The cleanups of all running nodes. One listener runs them, because Node.js warns about more than ten. */
const atExit = new Set<() => void>()
process.on("exit", () => atExit.forEach((cleanup) => cleanup()))

function spawnNode({ flags = [], env }: NodeOptions) {
  const program = programPath()
  const directory = mkdtempSync(resolve(tmpdir(), "mainstem-test-"))
  // The process ends some time after the signal, so at the exit it can still add a file.
  const remove = () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 })

  const logPath = join(directory, "log")
  const output = openSync(logPath, "w")
  const inherited = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("DS_")))
  const child = spawn(program, ["dev", ...flags], {
    cwd: directory,
    env: { ...inherited, TMPDIR: directory, DS_SERVER__BIND_ADDRESS: "127.0.0.1:0", ...env },
    stdio: ["ignore", output, output],
  })
  closeSync(output)
  child.unref()

  let ending: string | undefined
  const ended = new Promise<string>((done) => {
    child.on("error", (error) => done(`could not run (${error.message})`))
    child.on("exit", (code, signal) => done(`ended with ${signal ?? `the code ${code}`}`))
  }).then((how) => (ending = how))
  const cleanup = () => {
    child.kill("SIGKILL")
    remove()
  }
  atExit.add(cleanup)
  return {
    ending: () => ending,
    log: () => readFileSync(logPath, "utf8"),
    stop: async () => {
      child.ref()
      child.kill("SIGKILL")
      await ended
      remove()
      atExit.delete(cleanup)
    },
  }
}
