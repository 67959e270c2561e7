// Tests examples/database/usage.ts, and the samples of docs/guides/database.md that bill an answer.
import assert from "node:assert/strict"
import type { TestContext } from "node:test"
import type * as ai from "ai"
import type { ChatHandler } from "../../src/adapters/ai-sdk.ts"
import { connect } from "./cluster.ts"
import { importRecipe } from "./examples.ts"
import { languageModel } from "./frameworks.ts"
import { scriptedModel } from "./handler-tools.ts"
import { question, summary } from "./pages.ts"
import { valuesOf } from "./streams.ts"
import { aborted, all, streamOf, unique, until } from "./support.ts"

type OnUsage = (chargeId: string, tokens: number) => unknown
type StreamWithUsage = (
  messages: ai.UIMessage[],
  options: object,
  onUsage: OnUsage,
) => ReadableStream<ai.UIMessageChunk>

type Run = <T>(given: Record<string, unknown>) => Promise<T>

async function open(run: Run, t: TestContext, given: object): Promise<ChatHandler> {
  const { handler } = await run<{ handler: ChatHandler }>({ mainstem: connect(), userOf: () => "ada", ...given })
  t.after(handler.handOver)
  return handler
}

async function post(handler: ChatHandler, body: object): Promise<number> {
  const response = await handler(
    new Request("http://localhost/api/chat", { method: "POST", body: JSON.stringify(body) }),
  )
  await response.text().then(handler.runs.idle)
  return response.status
}

export async function testUsage(run: Run, t: TestContext): Promise<void> {
  const errors: unknown[] = []
  const console = { error: (error: unknown) => errors.push(error) }
  const { streamWithUsage } = await importRecipe<{ streamWithUsage: StreamWithUsage }>("usage.ts", { console })
  const saying = (text: string) => languageModel(() => valuesOf(streamOf(text)))

  const [id, rows] = [unique(), [] as unknown[][]]
  const db = { charge: (...row: unknown[]) => rows.push(row) }
  const handler = await open(run, t, { db, streamWithUsage, model: saying("Hi") })
  await post(handler, question(id, "q"))
  const { tokens } = (await handler.chatsOf("ada").history(id)).messages[1]!.metadata as { tokens: object }
  assert.deepEqual(rows, [["ada", ...Object.keys(tokens), 2]])

  // A database that hangs or fails must not affect the answer.
  const cases = [
    { text: "usual", insert: () => new Promise(() => {}), errorCount: 0 },
    { text: "chosen", prepareStep: () => ({ model: saying("chosen") }), insert: () => assert.fail(), errorCount: 1 },
  ]
  for (const { text, prepareStep, insert, errorCount } of cases) {
    const charges: Record<string, number> = {}
    const onUsage: OnUsage = (chargeId, tokens) => ((charges[chargeId] = tokens), insert())
    const options = { model: saying("usual"), prompt: "Hi", prepareStep, abortSignal: new AbortController().signal }
    const chunks = await all(valuesOf(streamWithUsage([], options, onUsage)))
    const found = chunks.flatMap((chunk): unknown => {
      if (chunk.type === "text-delta") return chunk.delta
      return chunk.type === "message-metadata" ? chunk.messageMetadata : []
    })
    assert.deepEqual(new Set(found), new Set([text, { tokens: charges }]))
    assert.deepEqual(
      [Object.values(charges), chunks.at(-1)?.type, errors.splice(0).length],
      [[2], "finish", errorCount],
    )
  }
}

export async function testCredits(run: Run, t: TestContext): Promise<void> {
  const [count, paid] = [{ credits: 3, models: 0 }, new Set<string>()]
  let isLate = false
  const given = {
    // The fourth call waits for a hand-over.
    model: scriptedModel(7, (_, signal) => ++count.models === 4 && aborted(signal)),
    hasCredit: () => isLate || count.credits > 0,
    takeCredit: (user: string, id: string) =>
      paid.has(user + id) || (count.credits > 0 && !!paid.add(user + id) && count.credits-- > 0),
  }
  const handler = await open(run, t, given)
  const [chats, ask] = [handler.chatsOf("ada"), (body: object) => post(handler, body)]
  const [id, mainstem] = [unique(), { answerId: "the-same-id-for-all" }]
  const repeated = { ...question(id, "one"), mainstem }
  assert.deepEqual([await ask(repeated), await ask(repeated), count], [200, 200, { credits: 2, models: 1 }])
  await ask({ ...question(unique(), "two"), mainstem })
  await ask(question(unique(), "three"))
  assert.deepEqual(count, { credits: 0, models: 3 })
  // This request has passed the check before another one took the last credit.
  isLate = true
  await ask(question(unique(), "four"))
  isLate = false
  assert.deepEqual([await ask(question(id, "five")), count], [429, { credits: 0, models: 3 }])
  assert.deepEqual(summary((await chats.history(id)).messages), ["one", "done"])

  // The second attempt needs no second credit.
  count.credits = 1
  const asked = ask(question(id, "six"))
  await until("the model", () => count.models === 4)
  await handler.runs.handOver({ graceSeconds: 0 })
  await Promise.all([handler.handOver(), asked])
  await (await open(run, t, given)).start()
  await until("the end", async () => !(await chats.history(id)).isAnswering)
  assert.deepEqual([(await chats.history(id)).outcomes, count], [undefined, { credits: 0, models: 5 }])
}
