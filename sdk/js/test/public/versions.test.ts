// @tier release
// The adapter with the earlier versions of the AI SDK. Each gets a bundle of the adapter in which `ai` is this version.
import assert from "node:assert/strict"
import { mkdirSync, symlinkSync } from "node:fs"
import { join } from "node:path"
import { describe, it } from "node:test"
import { isDeepStrictEqual } from "node:util"
import type * as framework from "ai"
import { build } from "esbuild"
import type * as adapter from "../../src/adapters/ai-sdk.ts"
import { apiKey, directory, urls } from "./cluster.ts"
import { approve, openPage, plain, routesOf, summary } from "./pages.ts"
import { deferred, streamOf, timeout, unique, until } from "./support.ts"

const root = join(import.meta.dirname, "../..")
const bundles = join(directory, "versions")
mkdirSync(bundles)
symlinkSync(join(root, "node_modules"), join(bundles, "node_modules"))

async function load(version: number) {
  const outfile = join(bundles, `ai-${version}.mjs`)
  const contents = 'export * from "./src/adapters/ai-sdk.ts"; export * from "./test/times.ts"; export * as ai from "ai"'
  const stdin = { contents, resolveDir: root }
  const [alias, external] = [{ ai: `ai-${version}` }, [`ai-${version}`, "node:*"]]
  await build({ stdin, outfile, alias, external, bundle: true, format: "esm", logLevel: "error" })
  return (await import(outfile)) as typeof adapter & { ai: typeof framework }
}

// Each bundle is built once, because a second build would empty its file while another test imports it.
const loaded = new Map<number, ReturnType<typeof load>>()

// A user message calls the tool with its name. The text after a result waits for the gate.
function modelOf(version: number, gate: () => Promise<void>) {
  const tokens = version === 5 ? 1 : { total: 1 }
  const finishReason = version === 5 ? "stop" : { unified: "stop" }
  const finish = { type: "finish", finishReason, usage: { inputTokens: tokens, outputTokens: tokens } }
  const doStream = ({ prompt }: { prompt: { role: string; content: { text: string }[] }[] }) => {
    const { role, content } = prompt.at(-1)!
    const call = { type: "tool-call", toolCallId: unique(), toolName: content[0]!.text, input: "{}" }
    const delta = (delta: string) => ({ type: "text-delta", id: "t", delta })
    const text = () => [{ type: "text-start", id: "t" }, delta("a"), gate(), delta("b"), { type: "text-end", id: "t" }]
    return Promise.resolve({ stream: streamOf<unknown>(...(role === "user" ? [call] : text()), finish) })
  }
  return { specificationVersion: `v${version - 3}`, provider: "test", modelId: "test", supportedUrls: {}, doStream }
}

async function setUp(version: number) {
  if (!loaded.has(version)) loaded.set(version, load(version))
  const { ai, createChats, Mainstem, SharedChat } = await loaded.get(version)!
  const [id, calls, work] = [unique(), [] as string[], [] as Promise<unknown>[]]
  const options = { prefix: `${id}/`, leaseSeconds: 60, onError: assert.ifError, waitUntil: work.push.bind(work) }
  const chats = createChats(new Mainstem({ url: urls, token: apiKey }), options)
  const model = { gate: deferred() }
  const tool = (name: string) => ({
    inputSchema: ai.jsonSchema({ type: "object" }),
    needsApproval: name === "pay",
    execute: () => (calls.push(name), new URL("https://example.com/")),
  })
  const routes = routesOf(chats, async (abortSignal, messages) =>
    ai.streamText({
      model: modelOf(version, () => model.gate.promise) as never,
      messages: await ai.convertToModelMessages(await ai.validateUIMessages({ messages: plain(messages) })),
      tools: { look: tool("look"), pay: tool("pay") },
      stopWhen: ai.stepCountIs(3),
      abortSignal,
    }),
  )
  const open = (messages: framework.UIMessage[] = []) =>
    openPage({ id, messages, transport: new ai.DefaultChatTransport({ fetch: routes }) }, ai.AbstractChat)
  const history = async () => plain((await chats.history(id)).messages)
  const chat = new SharedChat({ user: null, id, fetch: routes })
  return { id, chats, calls, model, open, history, chat, idle: () => Promise.all(work) }
}

describe("earlier versions of the AI SDK", { concurrency: true, timeout }, () => {
  it(`version 6 answers a user message that passes over an approval`, async () => {
    const { calls, model, open, idle } = await setUp(6)
    model.gate.resolve()
    const page = open()
    for (const text of ["pay", "look"]) await page.sendMessage({ text }).then(idle)
    const want = ["pay", "approval-requested", "look", "output-available ab"]
    assert.deepEqual([page.error, summary(page.messages), calls], [undefined, want, ["look"]])
  })

  for (const version of [5, 6]) {
    it(`version ${version} builds the answers of SharedChat`, async (t) => {
      const { model, history, chat, idle } = await setUp(version)
      t.after(chat.subscribe(() => {}))
      await chat.send({ text: "look" })
      await until("the first token", () => summary(chat.state.messages).join() === "look,output-available a")
      model.gate.resolve()
      await until("the end", () => chat.state.status === "ready").then(idle)
      assert.deepEqual(
        [plain(chat.state.messages), summary(chat.state.messages)],
        [await history(), ["look", "output-available ab"]],
      )
    })

    it(`version ${version} asks, resumes, follows, approves and regenerates`, async (t) => {
      const { id, chats, calls, model, open, history, chat, idle } = await setUp(version)
      let followed: framework.UIMessage[] = []
      t.after(chat.subscribe(({ messages }) => (followed = messages)))
      const page = open()
      const tool = version === 5 ? "look" : "pay" // Version 5 has no approvals.
      let sent = page.sendMessage({ text: tool })
      if (tool === "pay") {
        await sent.then(idle)
        assert.equal((await chats.list()).chats[0]!.state, "needs-approval")
        sent = approve(page)
      }
      await until("the first token", () => summary(followed).join() === `${tool},output-available a`)
      const reloaded = open(await history())
      const resumed = reloaded.resumeStream()
      await until("the resumed token", () => summary(reloaded.messages).join() === `${tool},output-available a`)
      model.gate.resolve()
      await Promise.all([sent, resumed]).then(idle)
      assert.deepEqual([await history(), calls], [plain(page.messages), [tool]])
      await until("the follower", () => isDeepStrictEqual(plain(followed), plain(page.messages)))

      // The messages of the resumed tab are valid for the model.
      await reloaded.sendMessage({ text: "look" })
      await reloaded.regenerate().then(idle)
      const want = [tool, "output-available ab", "look", "output-available ab"]
      assert.deepEqual([summary(reloaded.messages), summary(await history()), reloaded.error], [want, want, undefined])
      assert.deepEqual([calls, (await chats.branches(id)).length], [[tool, "look", "look"], 1])
    })
  }
})
