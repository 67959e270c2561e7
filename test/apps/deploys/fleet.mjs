// Runs the servers of docs/guides/deploys.md, with the code of that page, behind a load balancer.
import assert from "node:assert/strict"
import { spawn } from "node:child_process"
import { once } from "node:events"
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { createServer, request } from "node:http"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import { createInterface } from "node:readline"
import { build } from "esbuild"
import { until } from "../expect.mjs"

export const root = join(import.meta.dirname, "../../..")
const scratch = mkdtempSync(join(tmpdir(), "mainstem-deploys-"))
const children = new Set()
symlinkSync(join(root, "examples/chat/node_modules"), join(scratch, "node_modules"))
process.on("exit", () => {
  for (const child of children) child.kill("SIGKILL")
  rmSync(scratch, { recursive: true, force: true, maxRetries: 5 })
})

// Writes the files of the guide, and returns their directory. `edit` can change each of them.
export async function buildGuide(edit = (code) => code) {
  const dir = mkdtempSync(join(scratch, "guide-"))
  const guide = readFileSync(join(root, "docs/guides/deploys.md"), "utf8")
  for (const [, name, code] of guide.matchAll(/`([^`\s]+\.(?:ts|py))`[^`]*:\n\n```\w+\n(.*?)^```/gms)) {
    mkdirSync(dirname(join(dir, name)), { recursive: true })
    writeFileSync(join(dir, name), edit(code))
  }
  for (const name of ["app.ts", "app.py", "host.ts"]) copyFileSync(join(import.meta.dirname, name), join(dir, name))
  const options = { absWorkingDir: dir, bundle: true, format: "esm", logLevel: "error" }
  const alias = { "@/agent.ts": "./agent.ts", "@/app.ts": "./app.ts", "@/invocation.ts": "./invocation.ts", "next/server": "./host.ts" }
  const output = { outdir: ".", outExtension: { ".js": ".mjs" }, platform: "node", packages: "external" }
  await build({ ...options, ...output, alias, entryPoints: ["server.ts", "host.ts"] })
  return dir
}

// Returns the script for a browser that defines the function openTab of tab.mjs.
export async function tabScript() {
  copyFileSync(join(import.meta.dirname, "tab.mjs"), join(scratch, "tab.mjs"))
  const { outputFiles } = await build({ entryPoints: [join(scratch, "tab.mjs")], bundle: true, write: false })
  return outputFiles[0].text
}

const commands = {
  javascript: () => [process.execPath, "server.mjs"],
  function: () => [process.execPath, "host.mjs"],
  python: (port) => [join(root, "sdk/python/.venv/bin/python"), "-u", "-m", "uvicorn", "server:api", "--port", port, "--log-level=warning"],
}

export class Fleet {
  // The servers that get requests. Each has its name, its port and its process.
  servers = []
  // The lines of onAttempt.
  attempts = []
  #requests = 0

  // `ports` are free, and each serves one server.
  constructor(dir, world, env, ports) {
    Object.assign(this, { dir, world, env, ports })
  }

  async listen(port = 0) {
    const balancer = createServer((incoming, response) => {
      if (incoming.url === "/") return response.setHeader("Content-Type", "text/html").end(`<link rel="icon" href="data:,">`)
      const { port } = this.servers[this.#requests++ % this.servers.length] ?? {}
      if (!port) return response.writeHead(503).end()
      const { url: path, method, headers } = incoming
      const outgoing = request({ host: "127.0.0.1", port, path, method, headers, agent: false }, (reply) => {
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

  async start(kind) {
    const port = this.ports.shift()
    const name = `${kind}-${port}`
    const [program, ...args] = commands[kind](port)
    const env = { ...this.env, PORT: port, WORLD: `${this.world.url}/${name}` }
    const child = spawn(program, args, { cwd: this.dir, env, stdio: ["ignore", "pipe", "inherit"] })
    children.add(child)
    createInterface(child.stdout).on("line", (line) => line.startsWith("users/") && this.attempts.push(line))
    const server = { name, kind, port, child, exited: once(child, "exit") }
    await until(`the server ${name}`, () => {
      assert.equal(child.exitCode, null, `${name} has ended`)
      return fetch(`http://127.0.0.1:${port}/`).then((response) => response.text().then(() => true), () => false)
    })
    this.servers.push(server)
    return server
  }

  // Sends the first message of a chat. Its text is the ID of the chat.
  ask(id) {
    const body = JSON.stringify({ id, messages: [{ id: "q", role: "user", parts: [{ type: "text", text: id }] }] })
    return fetch(`${this.url}/api/chat`, { method: "POST", headers: { "Content-Type": "application/json" }, body })
  }

  // Takes a server out of the load balancer, and sends it a signal.
  signal(server, signal) {
    this.servers = this.servers.filter((other) => other !== server)
    server.child.kill(signal)
    return server.exited
  }
}
