// What a later attempt keeps of the loop of the AI SDK, in each form in which a function can return it.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { jsonSchema, stepCountIs, streamText, toolSearch, type ToolSet, toUIMessageStream } from "ai"
import { MockLanguageModelV3 } from "ai/test"
import type { Answer, GenerateRun } from "../src/adapters/ai-sdk.ts"
import { type Site, withSite } from "./public/attempts.ts"
import { readableOf } from "./public/streams.ts"
import { aborted, deferred, timeout } from "./public/support.ts"

type Result = ReturnType<typeof streamText>

const inputSchema = jsonSchema({ type: "object" })
const forms: Record<string, (result: Result) => Answer> = {
  "the result": (result) => result,
  "the chunks of the function toUIMessageStream": ({ stream }) => toUIMessageStream({ stream }),
  "a result without the deprecated method": (result) =>
    ({ stream: result.stream, consumeStream: () => result.consumeStream() }) as never,
}

/** Each response has the next list of calls. At "hang", it waits for the end of its attempt. */
function agentOf(responses: string[][], tools: ToolSet, form = forms["the result"]!) {
  const [offered, roles, interrupted] = [[] as string[], [] as string[], [] as string[]]
  const generate: GenerateRun = async (signal, _, run) => {
    interrupted.push(...run.interrupted.map(({ toolName }) => toolName))
    async function* parts(names: string[], number: number) {
      for (const toolName of names) {
        if (toolName === "hang") return await aborted(signal)
        yield { type: "tool-call", toolCallId: `${toolName}${number}`, toolName, input: '{"query":"pay"}' } as never
      }
      const finishReason = { unified: names.length ? "tool-calls" : "stop" }
      yield { type: "finish", finishReason, usage: { inputTokens: {}, outputTokens: {} } } as never
    }
    const model = new MockLanguageModelV3({
      doStream({ prompt, tools }) {
        roles.push(prompt.map(({ role }) => role).join())
        const number = offered.push(tools!.map(({ name }) => name).join()) - 1
        return Promise.resolve({ stream: readableOf(() => parts(responses[number] ?? [], number)) })
      },
    })
    return form(streamText({ model, onError() {}, ...(await run.prepare({ tools, stopWhen: stepCountIs(9) })) }))
  }
  return { generate, offered, roles, interrupted }
}

async function callsOf(site: Site): Promise<string[]> {
  const { messages, outcomes } = await site.ended()
  assert.equal(outcomes, undefined)
  return messages.at(-1)!.parts.flatMap((part) => ("toolCallId" in part ? `${part.toolCallId} ${part.state}` : []))
}

async function search(site: Site, form: (result: Result) => Answer, more: ToolSet = {}) {
  const left = deferred<Promise<void>[]>()
  const execute = () => (left.resolve([first.handOver(600)]), "paid")
  const tools = {
    search: toolSearch(),
    pay: { inputSchema, deferLoading: true, execute },
    other: { inputSchema, deferLoading: true, execute },
    ...more,
  } as ToolSet
  const agent = agentOf([["search"], ["pay"], ["pay"]], tools, form)
  const first = site.add(agent.generate)
  await site.ask(first)
  await Promise.all(await left.promise)
  const second = await site.start(agent.generate)
  return { calls: await callsOf(site), offered: agent.offered, errors: [...first.errors, ...second.errors] }
}

describe("the loop of a later attempt", { concurrency: 4, timeout }, () => {
  for (const [name, form] of Object.entries(forms)) {
    it(
      `has the tools that toolSearch has found, with ${name}`,
      withSite(async (site) => {
        assert.deepEqual(await search(site, form), {
          calls: ["search0 output-available", "pay1 output-available", "pay2 output-available"],
          offered: ["search", "search,pay", "search,pay", "search,pay"],
          errors: [],
        })
      }),
    )
  }

  it(
    "warns that it lacks what a search within code has found",
    withSite(async (site) => {
      const code = { inputSchema, experimental_toolCaller: undefined } as ToolSet[string]
      const { errors } = await search(site, (result) => result, { code })
      assert.deepEqual(
        errors.map((error) => String(error).includes("must search again")),
        [true],
      )
    }),
  )

  const tools: ToolSet = { page: { inputSchema }, server: { inputSchema, execute: () => "done" } }
  for (const names of [["page"], ["server", "page"], ["page", "server"]]) {
    it(
      `lacks an unfinished response that calls ${names.join(" and ")}`,
      withSite(async (site) => {
        const agent = agentOf([[...names, "hang"], ["server"]], tools)
        const first = site.add(agent.generate)
        await site.ask(first)
        await site.stores(`"tool-input-available","toolCallId":"${names.at(-1)}0"`)
        await site.crash(first)
        await site.start(agent.generate)
        assert.deepEqual(await callsOf(site), ["server1 output-available"])
        assert.deepEqual(agent.roles, ["user", "user", "user,assistant,tool"])
      }),
    )
  }

  it(
    "takes the call of a browser as started if its response was whole",
    withSite(async (site) => {
      const started = deferred()
      const execute = (_: unknown, options: { abortSignal?: AbortSignal }) => (
        started.resolve(),
        aborted(options.abortSignal!)
      )
      const agent = agentOf([["server", "page"]], { ...tools, server: { inputSchema, execute } })
      const first = site.add(agent.generate)
      await site.ask(first)
      await started.promise
      await site.crash(first)
      await site.start(agent.generate)
      assert.deepEqual(await callsOf(site), ["server0 output-error", "page0 input-available"])
      assert.deepEqual(agent.interrupted, ["server", "page"])
    }),
  )
})
