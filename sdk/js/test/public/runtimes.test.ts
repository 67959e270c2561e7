// @tier release
// Runs runtime-application.ts in workerd, Bun and Deno.
import assert from "node:assert/strict"
import { type ChildProcess, spawn } from "node:child_process"
import { existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { after, before, describe, it } from "node:test"
import { build } from "esbuild"
import type { HistoryPage } from "../../src/adapters/ai-sdk.ts"
import { connect, directory, freeAddresses, privateKey, urls } from "./cluster.ts"
import { valuesOf } from "./streams.ts"
import { all, collect, range, timeout, unique, until } from "./support.ts"

const mainstem = connect()
const root = join(import.meta.dirname, "../runtimes")

// The worker can reach only the node. Its date is the earliest one that the manual allows.
const workerdConfig = (port: string) => `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [
    (name = "main", worker = (
      modules = [(name = "main", esModule = embed "main.js")], compatibilityDate = "2024-11-11", globalOutbound = "node")),
    (name = "node", external = (address = "${new URL(urls[0]!).host}", http = ())),
  ],
  sockets = [(name = "http", address = "127.0.0.1:${port}", http = (), service = "main")]);`

const runtimes = {
  workerd: {
    scope: "@cloudflare",
    program: "bin/workerd",
    args: ["serve", "config.capnp"],
    serve: () => "export default { fetch: handle }",
  },
  Bun: {
    scope: "@oven",
    program: "bin/bun",
    args: ["run", "--no-install", "main.js"],
    serve: (port: string) => `Bun.serve({ hostname: "127.0.0.1", port: ${port}, idleTimeout: 0, fetch: handle })`,
  },
  Deno: {
    scope: "@deno",
    program: "deno",
    args: ["run", "--allow-net=127.0.0.1", "--no-remote", "main.js"],
    serve: (port: string) => `Deno.serve({ hostname: "127.0.0.1", port: ${port}, onListen() {} }, handle)`,
  },
}

describe("runtimes", { concurrency: true, timeout }, () => {
  for (const [name, runtime] of Object.entries(runtimes)) {
    // npm installs only the packages for this platform.
    const scope = join(root, "node_modules", runtime.scope)
    const [platform] = existsSync(scope) ? readdirSync(scope).sort() : []
    const missing = !platform && `${name} is missing; run make test-tools`
    if (missing) {
      it(name, { skip: !process.env.CI && missing }, () => assert.fail(missing))
      continue
    }

    describe(name, { concurrency: true }, () => {
      let child: ChildProcess, address: string
      const call = (path: string) => fetch(`http://${address}/${path}`)
      const json = async (path: string): Promise<unknown> => (await call(path)).json()
      before(async () => {
        address = (await freeAddresses(1))[0]!
        const port = address.split(":")[1]!
        const cwd = join(directory, name)
        mkdirSync(cwd)
        writeFileSync(join(cwd, "config.capnp"), workerdConfig(port))
        const contents = `import { application } from "./runtime-application.ts"
          const handle = application(${JSON.stringify({ url: urls[0], privateKey })})
          ${runtime.serve(port)}`
        await build({
          stdin: { contents, resolveDir: import.meta.dirname },
          bundle: true,
          format: "esm",
          outfile: join(cwd, "main.js"),
        })
        const env = { HOME: cwd, DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1" }
        child = spawn(join(scope, platform!, runtime.program), runtime.args, {
          cwd,
          env,
          stdio: ["ignore", "ignore", "inherit"],
        })
        process.on("exit", () => child.kill("SIGKILL"))
        await until(name, () => call("").catch(() => assert.equal(child.exitCode, null)), timeout)
      })
      after(() => child.kill("SIGKILL"))

      it("signs tokens, writes, reads, follows, stops and deletes", async () => {
        assert.deepEqual(await json(`basics/${unique()}`), {
          live: ["grüße", "stopped"],
          piped: "stopped",
          ordered: [0, 1, 2],
          messages: [0, 1, 2],
          listed: 1,
          error: "NotFoundError",
        })
      })

      it("stores the concurrent appends of many requests", async () => {
        const stream = unique()
        const indexes = await Promise.all(range(0, 24).map((i) => json(`append/${stream}/${i}`)))
        const stored = await all(mainstem.messages(stream, { live: false }))
        assert.deepEqual([stored.length, indexes.map((index) => Number(stored[index as number]))], [24, range(0, 24)])
      })

      it("continues after a request has ended during its append", async () => {
        const stream = unique()
        await call(`abandon/${stream}`)
        await json(`append/${stream}/next`)
        assert.deepEqual(await all(mainstem.messages(stream, { live: false })), ["slow", "next"])
      })

      it("answers, resumes and stops a chat in different requests", async () => {
        const id = unique()
        const read = async (path: string) => {
          const page = collect(valuesOf((await call(path)).body!.pipeThrough(new TextDecoderStream())))
          await until("the token", () => page.values.join("").includes("Hello"))
          return page
        }
        const history = async () => (await json(`history/${id}`)) as HistoryPage
        const asker = await read(`ask/${id}`)
        await until("the question", async () => (await history()).isAnswering)
        const reloaded = await read(`resume/${id}`)
        assert.equal((await call(`stop/${id}`)).status, 204)
        for (const { ended, values } of [asker, reloaded]) {
          assert.equal(await ended, undefined)
          assert.match(values.join(""), /"abort".*\[DONE\]/s)
        }
        assert.match(JSON.stringify((await history()).messages), /"user".*"Hello"/)
      })
    })
  }
})
