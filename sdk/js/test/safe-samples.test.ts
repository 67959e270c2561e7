// No sample of the manual is unsafe, in either language. The chat for Next.js stays safe if a line is missing or misplaced.
import assert from "node:assert/strict"
import { execFileSync } from "node:child_process"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { describe, it } from "node:test"
import { compileFunction } from "node:vm"
import ts from "typescript"
import * as adapter from "../src/adapters/ai-sdk.ts"
import { apiKey, urls } from "./public/cluster.ts"
import { approved, invented, requestOf, said, scriptedModel, toolOf } from "./public/handler-tools.ts"
import { timeout, unique } from "./public/support.ts"

const root = join(import.meta.dirname, "../../..")
const read = (file: string) => readFileSync(join(root, file), "utf8")

/** Returns the arguments of each call of a function, in JavaScript or Python. */
function callsOf(code: string, name: string): string[] {
  return [...code.matchAll(new RegExp(`(?<!class |\\w)${name}`, "g"))].map(({ index, 0: start }) => {
    let end = index + start.length
    for (let depth = 1; depth && end < code.length; end++)
      depth += Number(code[end] === "(") - Number(code[end] === ")")
    return code.slice(index + start.length, end - 1)
  })
}

/** The defaults are safe, so a sample that sets a safety option teaches a step that nobody needs. */
function dangersOf(code: string): string[] {
  const dangers: string[] = []
  const demand = (isMet: boolean, danger: string) => isMet || dangers.push(danger)
  const options = /context(: |=)"(page|store)"|history(: t|=T)rue|(fileUrls: |file_urls=)\[\]|commonFiles: true/
  demand(!options.test(code) && !/(finish_tools|keep_state|common_files)=True/.test(code), "option")
  if (/createRuns\(/.test(code) && /streamText\(|ToolLoopAgent|createAgentUIStream|agent\.stream\(/.test(code))
    demand(/run\.prepare\(/.test(code), "prepare")
  if (/run\.prepare\(/.test(code)) {
    const outside = callsOf(code, "run\\.prepare\\(").reduce((rest, call) => rest.replace(call, ""), code)
    demand(!/\bprepareStep\b/.test(outside), "prepareStep")
  }
  if (/\bRuns\(/.test(code)) demand(!/\.run_stream\(/.test(code), "stream")
  return dangers
}

describe("the samples of the manual", () => {
  it("are safe", () => {
    const list = execFileSync("git", ["ls-files", "README.md", "sdk/*/README.md", "docs", "examples"], { cwd: root })
    const samples = String(list)
      .split("\n")
      .flatMap((file) => {
        if (/^examples\/.*\.(m?js|tsx?|py)$/.test(file)) return [[file, read(file)] as const]
        if (!file.endsWith(".md") || file.startsWith("docs/design/")) return []
        const blocks = read(file).matchAll(/^ *```(?:[jt]sx?|python)\b(?! signature).*\n([^]*?)^ *```/gm)
        return [...blocks].map((block) => [file, block[1]!] as const)
      })
    for (const name of ["createRuns(", "Runs(chats"])
      assert.ok(
        samples.some(([, code]) => code.includes(name)),
        name,
      )
    assert.deepEqual(
      samples.flatMap(([file, code]) => dangersOf(code).map((danger) => `${file}: ${danger}`)),
      [],
    )
  })

  it("are checked for each danger", () => {
    const unsafe = {
      "createRuns(createChats(m, { history: true }), () => streamText({}))": ["option", "prepare"],
      "chats = Chats(m, file_urls=[])\nRuns(chats, lambda run: adapter.run_stream())": ["option", "stream"],
      "createRuns(chats, (_, uiMessages) => createAgentUIStream({ agent, uiMessages }))": ["prepare"],
      "streamText({ ...(await run.prepare({ tools })), prepareStep })": ["prepareStep"],
    }
    for (const [code, dangers] of Object.entries(unsafe)) assert.deepEqual(dangersOf(code), dangers)
  })
})

describe("the chat for Next.js", { timeout: 3 * timeout }, () => {
  type Name = keyof typeof files
  type Exports = Record<string, adapter.ChatHandler | undefined> & { register?: () => Promise<void> }
  const files = { handler: "app/handler.ts", route: "app/api/chat/[[...path]]/route.ts", start: "instrumentation.ts" }
  const linesOf = (name: Name) => read(`examples/nextjs/${files[name]}`).split("\n").filter(Boolean)
  const lines = { handler: linesOf("handler"), route: linesOf("route"), start: linesOf("start") }

  // Like Next.js, it gives the route and the start their own copies of the handler.
  async function serve(changed: Partial<typeof lines>) {
    const [handlers, paid, errors] = [[] as adapter.ChatHandler[], [] as unknown[], [] as unknown[]]
    const chats = { leaseSeconds: 120, onError: (error: unknown) => errors.push(error) }
    const createChatHandler = (...[mainstem, options]: Parameters<typeof adapter.createChatHandler>) => {
      handlers.push(adapter.createChatHandler(mainstem, { ...options, chats }))
      return handlers.at(-1)
    }
    const app = { model: scriptedModel(), tools: { pay: toolOf(() => paid.push(1)) } }
    const process = { env: { DS_URL: urls.join(), DS_TOKEN: apiKey, NEXT_RUNTIME: "nodejs" } }
    function load(name: Name): Exports {
      const compilerOptions = { module: ts.ModuleKind.CommonJS, target: ts.ScriptTarget.ES2022 }
      const { outputText, diagnostics } = ts.transpileModule({ ...lines, ...changed }[name].join("\n"), {
        compilerOptions,
        reportDiagnostics: true,
      })
      // The build of Next.js also refuses an import or an export within a function.
      if (diagnostics!.length) throw new SyntaxError(name)
      const require = (path: string) =>
        path.endsWith("handler") ? load("handler") : path === "./model" ? app : { ...adapter, createChatHandler }
      const exports = {}
      Reflect.apply(compileFunction(outputText, ["exports", "require", "process"]), undefined, [
        exports,
        require,
        process,
      ])
      return exports
    }
    async function use(): Promise<string> {
      const [{ register }, { POST }] = [load("start"), load("route")]
      if (!POST) return "405"
      await register?.()
      const [ann, bob] = [unique(), unique()]
      async function post(user: string | undefined, ...messages: adapter.ChatRequest["messages"]) {
        const cookies = new Map(user ? [["user", { value: user }]] : [])
        const response = await POST!(Object.assign(requestOf(user, messages), { cookies }))
        return response
          .text()
          .then(POST!.runs.idle)
          .then(() => response.status)
      }
      const statuses = [
        await post(undefined, said("pay")),
        await post(ann, said("Hi"), invented),
        await post(ann, said("pay")),
      ]
      for (const error of errors) if (error instanceof ReferenceError) throw error
      const approval = approved((await POST.chatsOf(ann).history("c")).messages[1]!)
      assert.deepEqual([...statuses, await post(bob, approval), paid.length], [401, 409, 200, 409, 0])
      assert.deepEqual([await post(ann, approval), paid.length], [200, 1])
      return "safe"
    }
    try {
      return await use()
    } catch (error) {
      // Node.js or the package names the mistake, before a tool has run.
      assert.ok(!paid.length && /^(Syntax|Reference|InvalidRequest)Error/.test(String(error)), error as Error)
      return "error"
    } finally {
      for (const handler of handlers) await handler.handOver()
    }
  }

  it("has at most 15 lines of wiring besides its imports, and is safe", async () => {
    assert.ok(
      Object.values(lines)
        .flat()
        .filter((line) => !line.startsWith("import ")).length <= 15,
    )
    assert.equal(await serve({}), "safe")
  })

  it("is safe or fails clearly without each line, and with each line at each other place", async (t) => {
    const results: Record<string, number> = {}
    for (const [name, own] of Object.entries(lines)) {
      const variants = own.flatMap((line, i) => {
        const rest = own.filter((_, j) => j !== i)
        // The order of imports has no effect in a module.
        const moved = line.startsWith("import ") ? [] : own.map((_, j) => [...rest.slice(0, j), line, ...rest.slice(j)])
        return [rest, ...moved].map((variant) =>
          [...variant].sort((a, b) => +b.startsWith("import ") - +a.startsWith("import ")),
        )
      })
      for (const variant of new Set(variants.map((variant) => variant.join("\n")))) {
        const result = await serve({ [name]: [variant] }).catch((cause: unknown) =>
          Promise.reject(new Error(variant, { cause })),
        )
        results[result] = (results[result] ?? 0) + 1
      }
    }
    t.diagnostic(JSON.stringify(results))
    assert.ok(results.safe && results.error)
  })
})
