// Tests examples/database/usage.ts, and the samples of docs/guides/database.md that bill an answer.
import assert from "node:assert/strict"
import type * as ai from "ai"
import type { GenerateRun } from "../../src/adapters/ai-sdk.ts"
import { withSite, Worker } from "./attempts.ts"
import { importRecipe } from "./examples.ts"
import { languageModel } from "./frameworks.ts"
import { Agent, openServer, question, summary } from "./pages.ts"
import { valuesOf } from "./streams.ts"
import { all, streamOf, unique } from "./support.ts"

type OnUsage = (chargeId: string, tokens: number) => unknown
type StreamWithUsage = (
  messages: ai.UIMessage[],
  options: object,
  onUsage: OnUsage,
) => ReadableStream<ai.UIMessageChunk>

type Run = <T>(given: Record<string, unknown>) => Promise<T>

const requestOf = (body: object) =>
  new Request("http://localhost/api/chat", { method: "POST", body: JSON.stringify(body) })

export async function testUsage(run: Run): Promise<void> {
  const errors: unknown[] = []
  const console = { error: (error: unknown) => errors.push(error) }
  const { streamWithUsage } = await importRecipe<{ streamWithUsage: StreamWithUsage }>("usage.ts", { console })
  const saying = (text: string) => languageModel(() => valuesOf(streamOf(text)))

  const [{ chats, idle }, id, rows] = [openServer(), unique(), [] as unknown[][]]
  const db = { charge: (...row: unknown[]) => rows.push(row) }
  const given = { chats, db, streamWithUsage, user: "ada", model: saying("Hi"), request: requestOf(question(id, "q")) }
  await (await run<{ response: Response }>(given)).response.text().then(idle)
  const { tokens } = (await chats.history(id)).messages[1]!.metadata as { tokens: object }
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

export async function testCredits(run: Run): Promise<void> {
  const [{ chats, idle }, agent, count] = [openServer(), new Agent(), { credits: 3, models: 0 }]
  const generate: typeof agent.generate = (...args) => (count.models++, agent.generate(...args))
  const paid = new Set<string>()
  const takeCredit = (user: string, id: string) =>
    paid.has(user + id) || (count.credits > 0 && !!paid.add(user + id) && count.credits-- > 0)
  const ask = async (body: object, hasCredit = () => count.credits > 0) => {
    const { response } = await run<{ response: Response }>({
      chats,
      request: requestOf(body),
      generate,
      user: "ada",
      hasCredit,
      takeCredit,
    })
    await response.text().then(idle)
    return response.status
  }
  const [id, mainstem] = [unique(), { answerId: "the-same-id-for-all" }]
  const repeated = { ...question(id, "one"), mainstem }
  assert.deepEqual([await ask(repeated), await ask(repeated), count], [200, 200, { credits: 2, models: 1 }])
  await ask({ ...question(unique(), "two"), mainstem })
  await ask(question(unique(), "three"))
  assert.deepEqual(count, { credits: 0, models: 3 })
  // This request has passed the check before another one took the last credit.
  await ask(question(unique(), "four"), () => true)
  assert.deepEqual([await ask(question(id, "five")), count], [429, { credits: 0, models: 3 }])
  assert.deepEqual(summary((await chats.history(id)).messages), ["one", "re one"])

  // With runs, the second attempt needs no second credit.
  count.credits = 1
  await withSite(async (site) => {
    const worker = new Worker()
    const gate = worker.at("text 2")
    const handle = (request: Request, paying: GenerateRun, options: object) =>
      site.add(paying).runs.handle(request, { ...options, prefix: site.prefix })
    const request = requestOf(question(site.id, "six"))
    const given = { request, generate: worker.generate, user: "ada", hasCredit: () => true, takeCredit }
    const { paying } = await run<{ paying: GenerateRun }>({ ...given, chats: { handle } })
    await gate.reached
    await site.start(paying)
    await site.servers[0]!.handOver(0)
    assert.deepEqual([(await site.ended()).outcomes, site.attempts.length, count.credits], [undefined, 1, 0])
  })()
}
