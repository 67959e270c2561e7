// What the next model learns of an answer that a stop or a user message has cut, and where a hand-over releases a loop.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { experimental_createSteering, jsonSchema, streamText, type UIMessage, type UIMessageChunk } from "ai"
import { type GenerateRun, SharedChat } from "../../src/adapters/ai-sdk.ts"
import { setTimes } from "../times.ts"
import { type Site, withSite } from "./attempts.ts"
import { say, summary } from "./pages.ts"
import { Provider } from "./providers.ts"
import { ScriptedAgent } from "./scripts.ts"
import { aborted, deferred, timeout, until } from "./support.ts"

const options = {} as const
const call = { type: "tool-input-available", toolCallId: "c", toolName: "pay", input: {} } as const
const result = { type: "tool-output-available", toolCallId: "c", output: "receipt" } as const

function resultsOf(messages: UIMessage[]): unknown[] {
  return messages.flatMap(({ parts }) =>
    parts.flatMap((part) => ("toolCallId" in part ? [part.output ?? part.errorText] : [])),
  )
}

/** An agent whose payment ignores the abort. It records the results that the second turn gets. */
function payer(kind: "streamText" | "generator") {
  const [started, stopped, paid] = [deferred(), deferred(), deferred<string>()]
  const told: unknown[] = []
  const pay = (signal: AbortSignal) => (started.resolve(), void aborted(signal).then(stopped.resolve), paid.promise)
  const { model } = new Provider("anthropic", () => ({
    blocks: [{ type: "call", id: "c", name: "pay", input: "{}" }],
    pause: async () => {},
  }))
  async function* loop(signal: AbortSignal, messages: UIMessage[]): AsyncGenerator<UIMessageChunk> {
    if (messages.length > 1) return void told.push(...resultsOf(messages))
    yield call
    yield { ...result, output: await pay(signal) }
  }
  const generate: GenerateRun = async (signal, messages, run) => {
    if (kind === "generator" || messages.length > 1) return loop(signal, messages)
    const tools = { pay: { inputSchema: jsonSchema({ type: "object" }), execute: () => pay(signal) } }
    return streamText({ model, ...(await run.prepare({ tools })) })
  }
  return { generate, started: started.promise, stopped: stopped.promise, finish: () => paid.resolve("receipt"), told }
}

const hasRunningTool = async (site: Site) =>
  JSON.stringify((await site.mainstem.page(`${site.prefix}${site.id}/log`)).messages).includes('"running":true')

describe("a tool that goes on after a stop", { concurrency: 4, timeout }, () => {
  const cases = [
    ["streamText", "the same server"],
    ["streamText", "another server"],
    ["generator", "another server"],
  ] as const
  for (const [kind, where] of cases) {
    it(
      `gives its result to the next model, with ${kind} and a message to ${where}`,
      withSite(async (site) => {
        setTimes({ resultMs: timeout, cancelMs: timeout })
        const agent = payer(kind)
        const first = site.add(agent.generate, options)
        await site.ask(first)
        await agent.started
        const asked = site.ask(where === "another server" ? site.add(agent.generate, options) : first, "thanks")
        await until("the end", () => hasRunningTool(site))
        agent.finish()
        await asked
        assert.deepEqual(
          [resultsOf((await site.ended()).messages), agent.told, first.errors],
          [["receipt"], ["receipt"], []],
        )
      }),
    )
  }

  it(
    "shows its result in a tab, also without createRuns",
    withSite(async (site) => {
      setTimes({ resultMs: timeout })
      const agent = payer("streamText")
      const { chats } = site.add(agent.generate, options)
      const send: typeof fetch = (url, init) =>
        chats.handle(new Request(new URL(url as string, "http://localhost"), init), agent.generate)
      const tab = new SharedChat({ user: null, id: site.id, fetch: send })
      const close = tab.subscribe(() => {})
      await tab.send({ text: "pay" })
      await agent.started
      await tab.stop()
      await until("the end", () => hasRunningTool(site))
      agent.finish()
      await until("the result", () => resultsOf(tab.state.messages)[0] === "receipt").finally(close)
    }),
  )

  it(
    "keeps its result behind a message of the application",
    withSite(async (site) => {
      setTimes({ resultMs: timeout, cancelMs: timeout })
      const agent = payer("streamText")
      const server = site.add(agent.generate, options)
      await site.ask(server)
      await agent.started
      await site.chats.stop(site.id)
      await until("the end", () => hasRunningTool(site))
      await site.chats.addMessages(site.id, [{ id: "n", role: "system", parts: [{ type: "text", text: "note" }] }])
      const asked = site.ask(server, "thanks")
      agent.finish()
      await asked
      const { texts } = await site.ended()
      assert.deepEqual([texts.slice(0, 4), agent.told], [["q", "output-available", "note", "thanks"], ["receipt"]])
    }),
  )

  for (const kind of ["is a generator", "returns a generator"]) {
    it(
      `has an unknown outcome if it ${kind} that ends with the abort`,
      withSite(async (site) => {
        const [started, agent] = [deferred(), payer("generator")]
        async function* subagent(_: unknown, { abortSignal }: { abortSignal?: AbortSignal }) {
          yield "fragment"
          started.resolve()
          await aborted(abortSignal!)
        }
        const execute: typeof subagent = kind === "is a generator" ? subagent : (...args) => subagent(...args)
        const { model } = new Provider("anthropic", () => ({
          blocks: [{ type: "call", id: "c", name: "pay", input: "{}" }],
          pause: async () => {},
        }))
        const tools = { pay: { inputSchema: jsonSchema({ type: "object" }), execute } }
        const server = site.add(
          async (signal, messages, run) =>
            messages.length > 1
              ? agent.generate(signal, messages, run)
              : streamText({ model, ...(await run.prepare({ tools })) }),
          options,
        )
        await site.ask(server)
        await started.promise
        await site.ask(server, "thanks")
        await site.ended()
        assert.deepEqual(agent.told, ["The tool call was interrupted. It is unknown whether the call took effect."])
      }),
    )
  }

  it(
    "has an unknown outcome if its result comes too late",
    withSite(async (site) => {
      setTimes({ resultMs: 10 })
      const agent = payer("streamText")
      const server = site.add(agent.generate, options)
      await site.ask(server)
      await agent.started
      await site.ask(server, "thanks")
      await site.ended()
      assert.deepEqual(agent.told, ["The tool call was interrupted. It is unknown whether the call took effect."])
    }),
  )

  for (const name of ["anthropic", "openai"] as const) {
    it(
      `has not started if its response was cut, and ${name} accepts the next prompt`,
      withSite(async (site) => {
        const agent = new ScriptedAgent(name, { steps: [["reasoning", "search", "text", "pay"]] })
        const [server, gate] = [site.add(agent.generate, options), agent.at("model 0 4")]
        await site.ask(server, "question 1")
        await gate.reached
        await site.stores('"tool-input-available","toolCallId":"call_1_0_3"')
        await site.ask(site.add(agent.generate, options), "question 2")
        const { messages } = await site.ended()
        const { prompts, refusals } = agent.provider
        assert.deepEqual([agent.ledger, refusals, summary(messages).at(-1)], [[], [], "text_2_0"])
        assert.match(JSON.stringify(prompts[1]), /text_1_0.*The tool was not started/)
      }),
    )
  }
})

describe("a steering message that comes too late for its step", { timeout }, () => {
  it(
    "waits for the approval, and reaches the model with its result",
    withSite(async (site) => {
      const [calling, paid] = [deferred(), [] as unknown[]]
      const provider = new Provider("anthropic", (prompt) => ({
        blocks: [
          prompt.includes("tool_result")
            ? { type: "text", id: "done" }
            : { type: "call", id: "c", name: "pay", input: "{}" },
        ],
        pause: () => calling.promise,
      }))
      const pay = { inputSchema: jsonSchema({ type: "object" }), needsApproval: true, execute: () => paid.push(1) }
      const server = site.add(async (_, __, run) => {
        const experimental_steering = run.steer(experimental_createSteering())
        return streamText({ model: provider.model, experimental_steering, ...(await run.prepare({ tools: { pay } })) })
      }, options)
      await site.ask(server)
      await until("the model", () => provider.prompts.length)
      await site.ask(server, "hurry", "steer")
      calling.resolve()
      const { texts, waiting } = await site.ended()
      assert.deepEqual([texts, summary(waiting!)], [["q", "approval-requested"], ["hurry"]])

      const tab = new SharedChat({ user: null, id: site.id, fetch: site.fetch })
      const close = tab.subscribe(() => {})
      const part = await until("the approval", () => tab.state.messages[1]?.parts.find((part) => "approval" in part))
      await tab.approve((part as { approval: { id: string } }).approval.id, true).finally(close)
      await until("the second call", () => provider.prompts.length > 1)
      assert.deepEqual([(await site.ended()).texts, paid], [["q", "output-available (hurry) done"], [1]])
    }),
  )
})

describe("the hand-over of an own loop", { concurrency: 4, timeout }, () => {
  for (const goesOn of [true, false]) {
    it(
      goesOn ? "releases the run at the next step" : "lets the last step end the run",
      withSite(async (site) => {
        const [writing, open] = [deferred(), deferred()]
        const generate: GenerateRun = async function* (_, __, { attempt }) {
          yield* [{ type: "start-step" } as const, ...say(`attempt ${attempt}`)]
          if (attempt > 1) return
          writing.resolve()
          await open.promise
          yield* [call, result, { type: "finish-step" } as const]
          if (goesOn) yield* [{ type: "start-step" } as const, ...say("too late")]
        }
        const first = site.add(generate)
        await site.ask(first)
        await writing.promise
        const left = first.handOver(600)
        open.resolve()
        await left
        await site.start(generate)
        assert.equal((await site.ended()).texts[1], `attempt 1 output-available${goesOn ? " attempt 2" : ""}`)
      }),
    )
  }
})

describe("a tool that returns a generator", { timeout }, () => {
  it(
    "has its last output as its result after its own timeout",
    withSite(async (site) => {
      async function* search(signal: AbortSignal) {
        await aborted(signal)
        yield "found so far"
      }
      const execute = (_: unknown, { abortSignal }: { abortSignal?: AbortSignal }) => search(abortSignal!)
      const { model } = new Provider("anthropic", () => ({
        blocks: [{ type: "call", id: "c", name: "search", input: "{}" }],
        pause: async () => {},
      }))
      const tools = { search: { inputSchema: jsonSchema({ type: "object" }), execute } }
      const generate: GenerateRun = async (_, __, run) =>
        streamText({ model, timeout: { toolMs: 1 }, ...(await run.prepare({ tools })) })
      await site.ask(site.add(generate))
      const { parts } = (await site.ended()).messages.at(-1)!
      assert.deepEqual(
        parts.flatMap((part) => ("output" in part ? [part.output] : [])),
        ["found so far"],
      )
    }),
  )
})
