// @tier release
import assert from "node:assert/strict"
import { execFile } from "node:child_process"
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs"
import { basename, join } from "node:path"
import { before, describe, it } from "node:test"
import { promisify } from "node:util"
import { gzipSync } from "node:zlib"
import { build } from "esbuild"
import manifest from "../package.json" with { type: "json" }
import { apiKey, directory, urls } from "./public/cluster.ts"

const root = join(import.meta.dirname, "..")
const project = join(directory, "project")
const env = { ...process.env, DS_URL: urls[0], DS_TOKEN: apiKey }

async function run(program: string, args: string[], cwd = project): Promise<string> {
  try {
    return (await promisify(execFile)(program, args, { cwd, env })).stdout
  } catch (error) {
    throw new Error(`${program} has failed: ${(error as { stdout: string }).stdout}`, { cause: error })
  }
}

const install = (name: string) => run("npm", ["install", "--prefer-offline", "--no-audit", "--ignore-scripts", name])
const read = (file: string) => readFileSync(join(root, file), "utf8")
const write = (file: string, text: string) => writeFileSync(join(project, file), text)
const firstBlock = (page: string, language: string) => read(page).split(`\`\`\`${language}\n`)[1]!.split("```")[0]!

function compile(file: string, ...more: string[]): Promise<string> {
  const types = ["--typeRoots", join(root, "node_modules/@types"), "--types", "node"]
  const options = ["--strict", "--skipLibCheck", "--module", "nodenext", "--target", "es2022", ...types]
  return run(join(root, "node_modules/.bin/tsc"), [...options, ...more, file])
}

// npm pack replaces the folders dist and docs, which other suites use at the same time.
function copyOfPackage(): string {
  const copy = join(directory, "checkout/sdk/js")
  cpSync(root, copy, { recursive: true, filter: (path) => !["node_modules", "dist", "docs"].includes(basename(path)) })
  symlinkSync(join(root, "node_modules"), join(copy, "node_modules"))
  for (const name of ["docs", "LICENSE", "NOTICE"]) {
    cpSync(join(root, "../..", name), join(copy, "../..", name), { recursive: true })
  }
  return copy
}

const application = `
import { MockLanguageModelV3 } from "ai/test"
const chunks = [{ type: "text-start", id: "t" }, { type: "text-delta", id: "t", delta: "Hello" }] as const
const endless = () => new ReadableStream({ start: (queue) => chunks.forEach((chunk) => queue.enqueue(chunk)) })
export const model = new MockLanguageModelV3({ doStream: async () => ({ stream: endless() }) })
export const userOf = async (_request: Request) => "packed"
`
const main = `
import { handler } from "./route.js"
const [DELETE, GET, POST] = [handler, handler, handler]
const url = "http://localhost/api/chat/packed/stream"
const messages = [{ id: "1", role: "user", parts: [{ type: "text", text: "Hi" }] }]
const body = JSON.stringify({ id: "packed", messages })
const request = new Request("http://localhost/api/chat", { method: "POST", body })
const first = (await POST(request)).body!.pipeThrough(new TextDecoderStream()).getReader()
while (!(await first.read()).value!.includes("Hello"));
await first.cancel()
const resumed = (await GET(new Request(url))).body!.pipeThrough(new TextDecoderStream()).getReader()
let text = ""
while (!text.includes("Hello")) text += (await resumed.read()).value
await DELETE(new Request(url, { method: "DELETE" }))
for (let next; !(next = await resumed.read()).done;) text += next.value
console.log(text, await (await GET(new Request(url + "?after="))).text())
await handler.handOver()
`

describe("the packed file", { timeout: 600_000 }, () => {
  before(async () => {
    mkdirSync(project)
    write("package.json", '{"type":"module"}')
    await run("npm", ["pack", "--pack-destination", project], copyOfPackage())
    await install(/npm install (\S+)/.exec(read("README.md"))![1]!)
  })

  it("has the version of the program", () => {
    assert.equal(manifest.version, read("../../VERSION").trim())
    assert.ok(read("../../docs/javascript.md").includes(`npm install ./mainstem-sdk-${manifest.version}.tgz`))
  })

  it("contains the pages for users", () => {
    const filesIn = (folder: string) =>
      readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) => name.includes("."))
    const forUsers = /^(?!ARCHITECTURE|design\/).*\.(md|svg|yaml)$/
    const wanted = filesIn(join(root, "../../docs")).filter((name) => forUsers.test(name))
    assert.ok(wanted.includes("javascript.md"))
    assert.deepEqual(filesIn(join(project, "node_modules/@mainstem/sdk/docs")).sort(), wanted.sort())
  })

  it("runs the program of the README without a framework, with the Node.js on the PATH", async () => {
    write("readme.js", firstBlock("README.md", "js"))
    assert.equal(await run("node", ["readme.js"]), "{ text: 'Hello' }\n{ text: ' world' }\n")
  })

  it("compiles and runs the program of the quick start as TypeScript", async () => {
    const node = "process.env.DS_URL!, token: process.env.DS_TOKEN"
    const lines = firstBlock("../../docs/tutorial.md", "js file=answer.mjs")
    write("answer.ts", lines.replace('"http://127.0.0.1:4437"', node))
    await compile("answer.ts")
    assert.equal(await run("node", ["answer.js"]), "{ text: 'Hello' }\n{ text: ' world' }\n")
  })

  it("bundles the reader for browsers in at most 13 KB with gzip", async () => {
    const stdin = { contents: 'export * from "@mainstem/sdk/browser"', resolveDir: project }
    const { outputFiles } = await build({ stdin, bundle: true, minify: true, format: "esm", write: false })
    const { length } = gzipSync(outputFiles[0]!.contents)
    assert.ok(length <= 13_000, `${length} bytes`)
  })

  it("bundles the hooks without the package ai, in at most 25 KB with gzip", async () => {
    const stdin = { contents: 'export * from "@mainstem/sdk/react"', resolveDir: project }
    const options = { bundle: true, minify: true, format: "esm", write: false, metafile: true } as const
    const { outputFiles, metafile } = await build({ stdin, ...options, external: ["react", "ai"] })
    const imports = Object.values(metafile.outputs).flatMap(({ imports }) => imports.map(({ path }) => path))
    assert.deepEqual(new Set(imports), new Set(["react"]))
    const { length } = gzipSync(outputFiles[0]!.contents)
    assert.ok(length <= 25_000, `${length} bytes`)
  })

  it("installs beside an old version of a framework", async () => {
    const old = join(directory, "old")
    mkdirSync(join(old, "ai"), { recursive: true })
    writeFileSync(join(old, "ai/package.json"), '{"name":"ai","version":"5.0.0"}')
    writeFileSync(join(old, "package.json"), '{"dependencies":{"ai":"file:ai"}}')
    const file = join(project, `mainstem-sdk-${manifest.version}.tgz`)
    await run("npm", ["install", "--prefer-offline", "--no-audit", "--ignore-scripts", "--strict-peer-deps", file], old)
    assert.deepEqual(new Set(Object.values(manifest.peerDependencies)), new Set(["*"]))
  })

  it("compiles and runs the chat of the manual", async () => {
    await install(`ai@${manifest.devDependencies.ai}`)
    write("route.ts", firstBlock("../../docs/guides/chats.md", "ts"))
    write("app.ts", application)
    write("main.ts", main)
    await compile("main.ts")
    assert.match(await run(process.execPath, ["main.js"]), /"delta":"Hello".*"type":"abort".*\[DONE\].*"Hi".*"Hello"/s)
  })

  it("lets a library declare the type of its own hook around useSharedChat", async () => {
    const hook = `
      import { useSharedChat } from "@mainstem/sdk/react"
      export function useOwnChat(id: string, user: string) {
        const { messages, send } = useSharedChat({ id, user })
        return { messages, send }
      }`
    write("hook.ts", hook)
    await compile("hook.ts", "--declaration")
    assert.match(readFileSync(join(project, "hook.d.ts"), "utf8"), /messages: import\("ai"\)\.UIMessage/)
  })
})
