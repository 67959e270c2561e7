// Runs the servers of docs/guides/deploys.md and jobs.md, with the code of these pages, behind a load balancer.
import assert from "node:assert/strict"
import { spawn } from "node:child_process"
import { once } from "node:events"
import { copyFileSync, mkdtempSync, rmSync, symlinkSync } from "node:fs"
import { createServer, request } from "node:http"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { createInterface } from "node:readline"
import { build } from "esbuild"
import { until } from "../expect.mjs"
import { writeGuide } from "./guide.mjs"
import { hosts, root } from "./hosts.mjs"

export { root }
const scratch = mkdtempSync(join(tmpdir(), "mainstem-deploys-"))
const started = new Set()
symlinkSync(join(root, "examples/chat/node_modules"), join(scratch, "node_modules"))
process.on("exit", () => {
  for (const server of started) kill(server)
  rmSync(scratch, { recursive: true, force: true, maxRetries: 5 })
})

// A worker of gunicorn would outlive its master. On Linux, the children of Celery die with their parent.
function kill({ child, worker }) {
  if (child.kill("SIGKILL") && worker) try { process.kill(worker, "SIGKILL") } catch {}
}

// Builds the files of the guide, and returns their directory. `edit` can change each of them.
export async function buildGuide(edit, isServerless = false) {
  const dir = mkdtempSync(join(scratch, "guide-"))
  writeGuide(dir, (section) => isServerless || !section.startsWith("### On a serverless"), edit)
  copyFileSync(join(import.meta.dirname, "host.ts"), join(dir, "host.ts"))
  const options = { absWorkingDir: dir, bundle: true, format: "esm", logLevel: "error" }
  const output = { outdir: ".", outExtension: { ".js": ".mjs" }, platform: "node", packages: "external" }
  await build({ ...options, ...output, alias: { "next/server": "./host.ts" }, entryPoints: [isServerless ? "host.ts" : "server.ts"] })
  return dir
}

// Returns the script for a browser that defines the function openTab of tab.mjs.
export async function tabScript() {
  copyFileSync(join(import.meta.dirname, "tab.mjs"), join(scratch, "tab.mjs"))
  const { outputFiles } = await build({ entryPoints: [join(scratch, "tab.mjs")], bundle: true, write: false })
  return outputFiles[0].text
}

export class Fleet {
  // The servers that get requests. Each has its name, its port and its process.
  servers = []
  // The lines of onAttempt.
  attempts = []
  #requests = 0
  // Promises for the hosts that all workers share.
  #broker
  #web

  // `ports` are free, and each serves one server.
  constructor(dir, world, env, ports) {
    Object.assign(this, { dir, world, env, ports })
  }

  async listen(port = 0) {
    const balancer = createServer((incoming, response) => {
      if (incoming.url === "/") return response.setHeader("Content-Type", "text/html").end(`<link rel="icon" href="data:,">`)
      const { port, base } = this.servers[this.#requests++ % this.servers.length] ?? {}
      if (!port) return response.writeHead(503).end()
      const { url, method, headers } = incoming
      const outgoing = request({ host: "127.0.0.1", port, path: base + url, method, headers, agent: false }, (reply) => {
        response.writeHead(reply.statusCode, reply.headers).flushHeaders()
        reply.on("error", () => response.destroy()).pipe(response)
      })
      outgoing.on("error", () => (response.headersSent ? response.destroy() : response.writeHead(502).end()))
      response.on("close", () => outgoing.destroy())
      incoming.pipe(outgoing)
    })
    balancer.keepAliveTimeout = 0
    await once(balancer.listen(port, "127.0.0.1"), "listening")
    this.url = `http://127.0.0.1:${balancer.address().port}`
    return this
  }

  async start(kind, variables) {
    const server = await (hosts[kind].isWorker ? this.#startWorker(kind) : this.#spawn(kind, variables))
    this.servers.push(server)
    return server
  }

  async #startWorker(kind) {
    this.#broker ??= this.#spawn("redis", { PATH: process.env.PATH })
    const env = { CELERY_BROKER_URL: `redis://127.0.0.1:${(await this.#broker).port}` }
    this.#web ??= this.#spawn("django", env)
    const [worker, { port }] = await Promise.all([this.#spawn(kind, env), this.#web])
    return Object.assign(worker, { port })
  }

  async #spawn(kind, variables) {
    const port = this.ports.shift()
    const name = `${kind}-${port}`
    const [program, ...args] = hosts[kind].command(port)
    const env = { ...this.env, ...hosts[kind].env, ...variables, PORT: port, WORLD: `${this.world.url}/${name}` }
    const child = spawn(program, args, { cwd: this.dir, env, stdio: ["ignore", "pipe", "pipe"] })
    const server = { name, kind, port, base: hosts[kind].base ?? "", child, log: [], exited: once(child, "exit") }
    started.add(server)
    createInterface(child.stdout).on("line", (line) => (line.startsWith("users/") ? this.attempts : server.log).push(line))
    createInterface(child.stderr).on("line", (line) => {
      console.error(`${name}: ${line}`)
      server.log.push(line)
      server.worker = Number(/Booting worker with pid: (\d+)/.exec(line)?.[1] ?? server.worker)
    })
    await until(`the server ${name}`, () => {
      assert.equal(child.exitCode, null, `${name} has ended`)
      if (hosts[kind].ready) return server.log.some((line) => line.includes(hosts[kind].ready))
      return fetch(`http://127.0.0.1:${port}/`).then((response) => response.text().then(() => true), () => false)
    })
    return server
  }

  // Sends the first message of a chat. Its text is the ID of the chat.
  ask(id, server, fields) {
    const body = JSON.stringify({ ...fields, id, messages: [{ id: "q", role: "user", parts: [{ type: "text", text: id }] }] })
    return fetch(`${server ? `http://127.0.0.1:${server.port}${server.base}` : this.url}/api/chat`, { method: "POST", headers: { "Content-Type": "application/json" }, body })
  }

  // Takes a server out of the load balancer, and sends it a signal.
  signal(server, signal) {
    this.servers = this.servers.filter((other) => other !== server)
    if (signal === "SIGKILL") kill(server)
    else server.child.kill(signal)
    return server.exited
  }
}
