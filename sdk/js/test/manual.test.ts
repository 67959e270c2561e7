// Checks the types of each example in TypeScript on the pages of the package, and that the references have each option.
// examples.test.ts runs the examples.
import assert from "node:assert/strict"
import { join } from "node:path"
import { it } from "node:test"
import ts from "typescript"
import { examples, isSnippet, pages, read, references, root, sources } from "./public/examples.ts"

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
  const pay: (input: unknown, options: { idempotencyKey: string }) => Promise<string>
  const agentLoop: (signal: AbortSignal, messages: ai.UIMessage[]) => AsyncIterable<ai.UIMessageChunk>
  const adapter: Parameters<typeof import("@tanstack/ai").chat>[0]["adapter"]
  const settings: import("@anthropic-ai/claude-agent-sdk").Options, assistant: import("@openai/agents").Agent
  const researcher: import("@mastra/core/agent").Agent, world: import("@workflow/world").World
}`

// The further names that a snippet of a reference can use.
const snippetContext = `
import { createToken, Mainstem, MainstemError, Reader, type Writer } from "@mainstem/sdk"
import { ChatList, createRuns, directFetch } from "@mainstem/sdk/ai-sdk"
import type { FollowOptions, GenerateRun, ModelRun, Runs, SharedChatTransport } from "@mainstem/sdk/ai-sdk"
import { createResumableStreamStore, type MainstemStreamStore } from "@mainstem/sdk/assistant-ui"
import { ClaudeSessionStore } from "@mainstem/sdk/claude-agent-sdk"
import { MainstemPubSub } from "@mainstem/sdk/mastra"
import { OpenAISession } from "@mainstem/sdk/openai-agents"
import { useChatList, useSharedChat } from "@mainstem/sdk/react"
import { createResumableStreamContext, type MakeStream, newId, type ResumableStreamContext } from "@mainstem/sdk/resumable-stream"
import { mainstemStream } from "@mainstem/sdk/tanstack-ai"
import { createStreams } from "@mainstem/sdk/workflow"
import { useChat } from "@ai-sdk/react"
import { convertToModelMessages, DefaultChatTransport, experimental_createSteering, stepCountIs, streamText, type Tool } from "ai"
declare const writer: Writer, fetchToken: () => Promise<string>, redisPubSub: import("@mastra/core/events").PubSub
declare const context: ResumableStreamContext, makeStream: MakeStream, store: MainstemStreamStore
declare const run: ModelRun, runs: Runs, tools: { search: Tool }, list: ReturnType<typeof useChatList>
declare const transport: SharedChatTransport, setMessages: FollowOptions["setMessages"], onToolCall: FollowOptions["onToolCall"]
declare const files: FileList, approvalId: string, toolCallId: string`

const application = `
export declare const model: import("ai").LanguageModel
export declare const hasCredit: (user: string) => Promise<boolean>, takeCredit: typeof hasCredit
export declare function userOf(request: Request): Promise<string | undefined>`

it("the manual agrees with the types of the package", async (t) => {
  const files = new Map([[join(root, "test/context.ts"), context]])
  for (const page of pages) {
    // Other tests run the examples that name a file.
    assert.doesNotMatch(read(page), /^```jsx?\n/m, `${page} has an example that no test checks`)
  }
  const snippets = [snippetContext]
  for (const [name, { file, code }] of examples) {
    if (isSnippet(name)) snippets.push(`void async function () { // ${file}\n${code}}`)
    else files.set(join(root, "test", file), `${code}export {}`)
  }
  files.set(join(root, "test/snippets.ts"), snippets.join("\n"))
  assert.ok(files.size > 10, `${files.size} examples`)
  files.set(join(root, "test/follow.js"), /^```js file=follow.js\n(.*?)^```/ms.exec(read("guides/ai.md"))![1]!)
  const queries = `hasAny(user: string, chat: string, ids: string[]): Promise<boolean>
    insertUnlessPresent(...row: string[]): Promise<void>; deleteChat(user: string, chat: string): Promise<void>`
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

  await t.test("the examples have no type errors", () => {
    const errors = [...files.keys()].flatMap((name) => {
      const file = program.getSourceFile(name)
      return [...program.getSyntacticDiagnostics(file), ...program.getSemanticDiagnostics(file)]
    })
    assert.equal(ts.formatDiagnostics(errors, host), "")
  })

  const takers = optionsOf(program)
  const nameOf = (option: ts.Declaration) => ts.getNameOfDeclaration(option)!.getText()
  // Only Mastra and the Claude Agent SDK pass these, to the methods of their own interfaces.
  const ofFrameworks = ["localOnly", "projectKey", "sessionId"]

  await t.test("each option has a heading, a type, a default and an example", () => {
    const sections = references.flatMap((page) => read(page).split(/^#+ /m))
    const form = /^`(\w+)`.*\n\nType: .*(?:Default: .*|Required\.)\n[^]*```ts\n/
    const described = new Set(sections.map((section) => form.exec(section)?.[1]))
    const names = new Set([...takers.keys()].map(nameOf))
    for (const name of ["basePath", "will", "graceSeconds", "idempotent", "skipCharacters"]) assert.ok(names.has(name), name)
    assert.deepEqual([...names].filter((name) => !described.has(name) && !ofFrameworks.includes(name)), [])
  })

  // Functions that share a declaration share its description. An option that only has the same name needs its own.
  await t.test("each option stands in the section of a function that takes it", () => {
    const missing = [...takers].filter(([option, functions]) => {
      const isNamed = [...functions].some((name) => sectionsOf(name).includes(`\`${nameOf(option)}\``))
      // The package passes the options of `steer` to an object of the AI SDK.
      return !isNamed && !ofFrameworks.includes(nameOf(option)) && !functions.has("steer")
    })
    assert.deepEqual(missing.map(([option, functions]) => `${nameOf(option)} of ${[...functions].join(", ")}`), [])
  })
})

/** The headings of options that several functions share, by one of these functions. */
const sharedHeadings = new Map([
  ["Reader", "Options of a client"],
  ["mainstemStream", "Options of all adapters"],
  ["OpenAISession", "Options of both classes"],
])

/** Returns the sections of the references about the functions, methods or classes with a name, with their subsections. */
function sectionsOf(name: string): string {
  const heading = sharedHeadings.get(name) ?? `\`(?:\\w+\\.)?${name}\``
  const form = new RegExp(`^(#+) ${heading}\n(?:(?!#+ ).*\n|\\1#.*\n)*`, "gm")
  return references.flatMap((page) => read(page).match(form) ?? []).join("")
}

/**
 * Returns the options of all exported functions and classes, and of the methods that they lead to. Each option has the
 * names of the functions that take it.
 */
function optionsOf(program: ts.Program): Map<ts.Declaration, Set<string>> {
  const checker = program.getTypeChecker()
  const [takers, seen] = [new Map<ts.Declaration, Set<string>>(), new Set<ts.Declaration>()]
  const isPublic = (symbol: ts.Symbol) =>
    symbol.valueDeclaration?.getSourceFile().fileName.startsWith(join(root, "src")) &&
    !(ts.getCombinedModifierFlags(symbol.valueDeclaration) & ts.ModifierFlags.NonPublicAccessibilityModifier) &&
    !symbol.name.startsWith("#") &&
    !symbol.getJsDocTags().some(({ name }) => name === "internal")
  const membersOf = (type: ts.Type) => type.getNonNullableType().getProperties().filter(isPublic)

  function addOptions(type: ts.Type, taker: string): void {
    for (const { valueDeclaration } of (type.isUnion() ? type.types : [type]).flatMap(membersOf)) {
      takers.set(valueDeclaration!, (takers.get(valueDeclaration!) ?? new Set<string>()).add(taker))
    }
  }

  function visit(type: ts.Type, name: string): void {
    for (const signature of [...type.getCallSignatures(), ...type.getConstructSignatures()]) {
      for (const parameter of signature.parameters) {
        const accepted = checker.getTypeOfSymbol(parameter).getNonNullableType()
        // The compiler calls a destructured parameter __0, __1 and so on.
        if (/^(options|__\d)$/.test(parameter.name)) addOptions(accepted, name)
        else visit(accepted, name)
      }
      visit(checker.getAwaitedType(signature.getReturnType()) ?? signature.getReturnType(), name)
    }
    for (const member of membersOf(type)) {
      if (seen.has(member.valueDeclaration!)) continue
      seen.add(member.valueDeclaration!)
      visit(checker.getTypeOfSymbol(member), member.name)
    }
  }

  for (const file of sources.values()) {
    const module = file.endsWith(".ts") && checker.getSymbolAtLocation(program.getSourceFile(file)!)
    if (module) for (const value of checker.getTypeOfSymbol(module).getProperties()) visit(checker.getTypeOfSymbol(value), value.name)
  }
  return takers
}
