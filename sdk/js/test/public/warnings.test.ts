// The older entrances say once when their defaults are dangerous.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { convertToModelMessages, createAgentUIStream, stepCountIs, streamText, ToolLoopAgent, type UIMessage } from "ai"
import { type ChatsOptions, createChats, type GenerateRun } from "../../src/adapters/ai-sdk.ts"
import { withSite } from "./attempts.ts"
import { connect } from "./cluster.ts"
import { approved, invented, said, scriptedModel, toolOf } from "./handler-tools.ts"
import { timeout, unique } from "./support.ts"

const model = scriptedModel()

describe("an approval with the context of the browser", { concurrency: true, timeout }, () => {
  function setUp(more: ChatsOptions) {
    const [mainstem, errors, work, paid] = [connect(), [] as unknown[], [] as Promise<unknown>[], [] as unknown[]]
    const options = { prefix: `${unique()}/`, leaseSeconds: 120, waitUntil: work.push.bind(work), ...more }
    const chatsOf = () => createChats(mainstem, { ...options, onError: (error) => errors.push(error) })
    const tools = { pay: { ...toolOf(() => paid.push(1)), needsApproval: true } }
    async function ask(id: string, ...messages: UIMessage[]) {
      const response = await chatsOf().answer({ id, messages }, async (_, messages) =>
        streamText({ model, tools, messages: await convertToModelMessages(messages) }),
      )
      await response.text().then(() => Promise.all(work))
    }
    return { chatsOf, ask, errors, paid }
  }

  for (const history of [true, false]) {
    it(`is reported once if the store lacks it, with history: ${history}`, async () => {
      const { ask, errors, paid } = setUp({ history })
      for (const id of ["a", "b"]) await ask(id, said("Hi"), invented)
      assert.deepEqual([paid.length, errors.length], [2, 1])
      assert.match(String(errors[0]), /approval that only the browser has.*context: "store"/)
    })
  }

  it("is not reported if a stored answer has asked for it", async () => {
    const [{ chatsOf, ask, errors, paid }, question] = [setUp({ history: true }), said("pay")]
    await ask("c", question)
    await ask("c", question, approved((await chatsOf().history("c")).messages[1]!))
    assert.deepEqual([paid.length, errors], [1, []])
  })
})

describe("the loop of a run", { concurrency: true, timeout }, () => {
  const [tools, stopWhen] = [{ look: toolOf(() => {}) }, stepCountIs(9)]
  const loops: Record<string, [number, GenerateRun]> = {
    "of createAgentUIStream": [
      1,
      (_, uiMessages) => createAgentUIStream({ agent: new ToolLoopAgent({ model, tools }), uiMessages }),
    ],
    "with another prepareStep": [
      1,
      async (_, __, run) => streamText({ model, ...(await run.prepare({ tools, stopWhen })), prepareStep: () => ({}) }),
    ],
    "with the options of prepare, as chunks": [
      0,
      async (_, __, run) => streamText({ model, ...(await run.prepare({ tools, stopWhen })) }).toUIMessageStream(),
    ],
  }
  for (const [name, [count, generate]] of Object.entries(loops)) {
    it(
      `${name} gets ${count} warnings`,
      withSite(async (site) => {
        const server = site.add(generate)
        await site.ask(server, "look look")
        assert.equal((await site.ended()).texts[1], "output-available output-available done")
        assert.deepEqual(
          server.errors.map((error) => /run\.prepare/.test(String(error))),
          Array(count).fill(true),
        )
      }),
    )
  }
})
