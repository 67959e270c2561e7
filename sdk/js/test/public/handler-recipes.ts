// The tests of the samples of the manual that steer, summarise and delegate.
import assert from "node:assert/strict"
import type { TestContext } from "node:test"
import { experimental_createSteering } from "ai"
import { type ChatHandler, SharedChat, type Steering } from "../../src/adapters/ai-sdk.ts"
import { connect } from "./cluster.ts"
import { languageModel } from "./frameworks.ts"
import { requestOf, said, scriptedModel, userOf } from "./handler-tools.ts"
import { summary } from "./pages.ts"
import { all, deferred, range, unique, until } from "./support.ts"

type Run = <T>(given: Record<string, unknown>) => Promise<T>

async function open(run: Run, t: TestContext, model: unknown): Promise<ChatHandler> {
  const { handler } = await run<{ handler: ChatHandler }>({ mainstem: connect(), model, userOf })
  t.after(handler.handOver)
  return handler
}

const ask = async (handler: ChatHandler, user: string, text: string) =>
  (await handler(requestOf(user, [said(text)]))).text()

export async function testSteering(run: Run, t: TestContext): Promise<void> {
  const [user, steered] = [unique(), deferred()]
  const model = languageModel(async function* () {
    yield "Hello"
    await steered.promise
  })
  // The first step of the model ends when the second user message has reached it.
  const prototype = Object.getPrototypeOf(experimental_createSteering()) as Steering
  const { steer } = prototype as { steer: (...args: unknown[]) => unknown }
  t.mock.method(prototype, "steer", function (this: Steering, ...args: unknown[]) {
    const result = steer.apply(this, args)
    steered.resolve()
    return result
  })
  const handler = await open(run, t, model)
  const first = ask(handler, user, "Hi")
  await until("the answer", () => model.doStreamCalls.length)
  const second = ask(handler, user, "left")
  await Promise.all([first, second]).then(handler.runs.idle)
  assert.deepEqual(summary((await handler.chatsOf(user).history("c")).messages), ["Hi", "Hello (left) Hello"])
}

export async function testSummary(run: Run, t: TestContext): Promise<void> {
  const [user, prompts, summaries] = [unique(), [] as string[], [] as string[]]
  const topicsOf = (prompt: unknown) => [...new Set(JSON.stringify(prompt).match(/topic\d/g))].sort().join()
  function doGenerate({ prompt }: { prompt: unknown }) {
    summaries.push(topicsOf(prompt))
    const usage = { inputTokens: {}, outputTokens: {} }
    return {
      content: [{ type: "text", text: topicsOf(prompt) }],
      finishReason: { unified: "stop" },
      usage,
      warnings: [],
    }
  }
  const model = { ...(scriptedModel(7, (prompt) => prompts.push(JSON.stringify(prompt))) as object), doGenerate }
  const handler = await open(run, t, model)
  for (const i of range(0, 9)) await ask(handler, user, `topic${i} ${"x".repeat(45_000)}`).then(handler.runs.idle)
  // Each prompt fits, and has each topic so far.
  assert.deepEqual(
    prompts.map(topicsOf),
    range(1, 10).map((count) =>
      range(0, count)
        .map((i) => `topic${i}`)
        .join(),
    ),
  )
  assert.ok(prompts.every(({ length }) => length < 200_000))
  const summarised = prompts.filter((prompt) => prompt.includes("Earlier:")).length
  assert.ok(summaries.length >= 2 && summaries.length < summarised, summaries.join(" "))
  // The summary of a new version has none of the turns that an edit has replaced.
  const fetch = (...args: Parameters<typeof globalThis.fetch>) => handler(new Request(...args))
  const chat = new SharedChat({ id: "c", user, api: "http://localhost/api/chat", headers: { User: user }, fetch })
  const unsubscribe = chat.subscribe(() => {})
  t.after(unsubscribe)
  await until("the history", () => chat.state.messages.length)
  await until("four turns", () => chat.loadOlder().then(() => chat.state.messages.length >= 8))
  await chat.edit(chat.state.messages.at(-8)!.id, { text: "x".repeat(45_000) })
  await until("the prompt", () => prompts.length === 10)
    .then(unsubscribe)
    .then(handler.runs.idle)
  assert.equal(topicsOf(prompts.at(-1)), "topic0,topic1,topic2,topic3,topic4")
  await handler.chatsOf(user).delete("c")
  assert.deepEqual(await all(connect().list(`users/${user}/`)), [])
}

export async function testSubagent(run: Run, t: TestContext): Promise<void> {
  const [ann, bob, calls] = [unique(), unique(), [] as { open: () => void }[]]
  // The subagent calls no tool, and its model waits for the test.
  const model = scriptedModel(7, ([first], signal) => {
    if (first!.role !== "system") return
    return new Promise<void>((open) => (calls.push({ open }), signal.addEventListener("abort", () => open())))
  })
  const outcomesOf = async (handler: ChatHandler, user: string) => {
    const chats = handler.chatsOf(user)
    const pages = await Promise.all((await chats.list()).chats.map(({ id }) => chats.history(id)))
    return (
      !pages.some(({ isAnswering }) => isAnswering) && pages.map(({ outcomes = {} }) => Object.values(outcomes).join())
    )
  }

  const first = await open(run, t, model)
  const asked = [ann, bob].map((user) => ask(first, user, "delegate"))
  await until("both subagents", () => calls.length === 2)
  await first.runs.handOver({ graceSeconds: 0 })
  await Promise.all([first.handOver(), ...asked])

  const second = await open(run, t, model)
  await second.start()
  await until("both subagents at the next server", () => calls.length === 4)
  await second.chatsOf(bob).stop("c")
  assert.deepEqual(await until("the stop", () => outcomesOf(second, bob)), ["stopped", "stopped"])
  for (const { open } of calls) open()
  assert.deepEqual(await until("the end", () => outcomesOf(second, ann)), ["", ""])
  const { parts } = (await second.chatsOf(ann).history("c")).messages[1]!
  assert.deepEqual([parts.flatMap((part) => ("output" in part ? [part.output] : [])), calls.length], [["done"], 4])
}
