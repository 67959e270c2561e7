// The examples in TypeScript on the pages of the package, as one program of the compiler.
import assert from "node:assert/strict"
import { join } from "node:path"
import ts from "typescript"
import { examples, isSnippet, pages, read, readRecipe, root, sources } from "./examples.ts"

// The names that an example can use without a declaration.
const context = `
import type * as sdk from "@mainstem/sdk"
import type * as aiSdk from "@mainstem/sdk/ai-sdk"
import type * as ai from "ai"
declare global {
  const mainstem: sdk.Mainstem, reader: sdk.Reader, chats: aiSdk.Chats, body: aiSdk.ChatRequest
  const request: Request, generate: aiSdk.GenerateRun, hasCredit: (user: string) => Promise<boolean>
  const userOf: (request: Request) => Promise<string | undefined>
  const chat: ReturnType<typeof import("@mainstem/sdk/react").useSharedChat<ai.UIMessage>>
  const createChats: typeof aiSdk.createChats, path: typeof sdk.path
  const model: ai.LanguageModel, messages: ai.UIMessage[], signal: AbortSignal
  const id: string, prefix: string, messageId: string, streamName: string, url: string, user: string, privateKey: string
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
import { createToken, InvalidRequestError, Mainstem, MainstemError, Reader, RetryAfterError, type Writer } from "@mainstem/sdk"
import { ChatList, createChatHandler, createRuns } from "@mainstem/sdk/ai-sdk"
import type { GenerateRun, ModelRun, Runs } from "@mainstem/sdk/ai-sdk"
import { createResumableStreamStore, type MainstemStreamStore } from "@mainstem/sdk/assistant-ui"
import { ClaudeSessionStore } from "@mainstem/sdk/claude-agent-sdk"
import { MainstemPubSub } from "@mainstem/sdk/mastra"
import { OpenAISession } from "@mainstem/sdk/openai-agents"
import { useChatList, useSharedChat } from "@mainstem/sdk/react"
import { createResumableStreamContext, type MakeStream, newId, type ResumableStreamContext } from "@mainstem/sdk/resumable-stream"
import { mainstemStream } from "@mainstem/sdk/tanstack-ai"
import { createStreams } from "@mainstem/sdk/workflow"
import { useChat } from "@ai-sdk/react"
import { convertToModelMessages, DefaultChatTransport, experimental_createSteering, stepCountIs, streamText, type Tool, toUIMessageStream } from "ai"
declare const writer: Writer, fetchToken: () => Promise<string>, redisPubSub: import("@mastra/core/events").PubSub
declare const context: ResumableStreamContext, makeStream: MakeStream, store: MainstemStreamStore
declare const run: ModelRun, runs: Runs, tools: { search: Tool }, list: ReturnType<typeof useChatList>
declare const files: FileList, approvalId: string, toolCallId: string`

const application = `
export declare const model: import("ai").LanguageModel
export declare const handler: import("@mainstem/sdk/ai-sdk").ChatHandler
export declare const hasCredit: (user: string) => Promise<boolean>
export declare const takeCredit: (user: string, creditId: string) => Promise<boolean>
export declare const addMessage: (user: string, id: string, message: import("ai").UIMessage) => Promise<void>
export declare function addQuestion(user: string, request: Request): Promise<{ id: string; messages: import("ai").UIMessage[] }>
export declare function userOf(request: Request): Promise<string | undefined>`

/** Returns the program. */
export function compileExamples() {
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
  for (const file of ["usage.ts", "consumer.ts"]) files.set(join(root, "test", file), readRecipe(file))
  files.set(join(root, "test/db.ts"), 'export declare const db: import("./consumer.js").Database')
  files.set(join(root, "test/app.ts"), application)
  // package.test.ts runs the other samples of these two pages.
  for (const [i, page] of ["../README.md", "../sdk/js/README.md"].entries()) {
    const blocks = [...read(page).matchAll(/^```tsx?\n(.*?)^```/gms)].map((match) => match[1]!)
    const ofChats = blocks.filter((code) => /createChatHandler|useSharedChat/.test(code))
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
  return { program: ts.createProgram([...files.keys()], options, host), host }
}
