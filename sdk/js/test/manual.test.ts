// Checks the types of each example in TypeScript on the pages of the package. examples.test.ts runs them.
import assert from "node:assert/strict"
import { join } from "node:path"
import { it } from "node:test"
import ts from "typescript"
import { examples, pages, read, root, sources } from "./examples.ts"

// The names that an example can use without a declaration.
const context = `
import type * as sdk from "@mainstem/sdk"
import type * as aiSdk from "@mainstem/sdk/ai-sdk"
import type * as ai from "ai"
declare global {
  const mainstem: sdk.Mainstem, reader: sdk.Reader, chats: aiSdk.Chats, body: aiSdk.ChatRequest
  const request: Request, generate: aiSdk.GenerateAnswer, hasCredit: (user: string) => Promise<boolean>
  const chat: ReturnType<typeof import("@mainstem/sdk/react").useSharedChat<ai.UIMessage>>
  const createChats: typeof aiSdk.createChats, path: typeof sdk.path
  const model: ai.LanguageModel, messages: ai.UIMessage[], signal: AbortSignal
  const id: string, messageId: string, streamName: string, url: string, user: string, privateKey: string
  const show: (value: unknown) => void, after: (work: Promise<unknown>) => void
  const callModel: (options: { signal: AbortSignal }) => Promise<ReadableStream<string>>
  const adapter: Parameters<typeof import("@tanstack/ai").chat>[0]["adapter"]
  const settings: import("@anthropic-ai/claude-agent-sdk").Options, assistant: import("@openai/agents").Agent
  const researcher: import("@mastra/core/agent").Agent, world: import("@workflow/world").World
}`

const application = `
export declare const model: import("ai").LanguageModel
export declare function userOf(request: Request): Promise<string | undefined>`

it("the examples of the manual have no type errors", () => {
  const files = new Map([[join(root, "test/context.ts"), context]])
  for (const page of pages) {
    // Other tests run the examples that name a file.
    assert.doesNotMatch(read(page), /^```jsx?\n/m, `${page} has an example that no test checks`)
  }
  for (const { file, code } of examples.values()) files.set(join(root, "test", file), `${code}export {}`)
  assert.ok(files.size > 10, `${files.size} examples`)
  files.set(join(root, "test/follow.js"), /^```js file=follow.js\n(.*?)^```/ms.exec(read("guides/ai.md"))![1]!)
  const queries = "hasAny(chat: string, ids: string[]): Promise<boolean>; insertUnlessPresent(...row: string[]): Promise<void>"
  files.set(join(root, "test/db.ts"), `export declare const db: { ${queries} }`)
  files.set(join(root, "test/app.ts"), application)
  // package.test.ts runs the other samples of these two pages.
  for (const [i, page] of ["../README.md", "../sdk/js/README.md"].entries()) {
    const blocks = [...read(page).matchAll(/^```tsx?\n(.*?)^```/gms)].map((match) => match[1]!)
    const ofChats = blocks.filter((code) => /createChats|useSharedChat/.test(code))
    assert.equal(ofChats.length, 2, page)
    files.set(join(root, `test/readme-${i}.tsx`), ofChats.join(""))
  }

  const options: ts.CompilerOptions = {
    strict: true,
    allowJs: true,
    target: ts.ScriptTarget.ES2022,
    module: ts.ModuleKind.Preserve,
    jsx: ts.JsxEmit.ReactJSX,
    allowImportingTsExtensions: true,
    types: ["node"],
    typeRoots: [join(root, "node_modules/@types")],
    paths: Object.fromEntries([...sources].map(([entry, file]) => [entry, [file]])),
  }
  const host = ts.createCompilerHost(options)
  host.fileExists = (name) => files.has(name) || ts.sys.fileExists(name)
  host.readFile = (name) => files.get(name) ?? ts.sys.readFile(name)
  const program = ts.createProgram([...files.keys()], options, host)
  const errors = [...files.keys()].flatMap((name) => {
    const file = program.getSourceFile(name)
    return [...program.getSyntacticDiagnostics(file), ...program.getSemanticDiagnostics(file)]
  })
  assert.equal(ts.formatDiagnostics(errors, host), "")
})
