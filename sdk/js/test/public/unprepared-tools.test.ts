// A loop of the AI SDK whose tools lack the options of `run.prepare` could run a call again in its next attempt.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { setTimeout as sleep } from "node:timers/promises"
import { jsonSchema, streamText, type ToolSet, toUIMessageStream } from "ai"
import { streamText as streamText6 } from "ai-6"
import { MockLanguageModelV3 } from "ai/test"
import type { Answer, ModelRun } from "../../src/adapters/ai-sdk.ts"
import { type Site, withSite } from "./attempts.ts"
import { readableOf } from "./streams.ts"
import { timeout } from "./support.ts"

type Options = { model: MockLanguageModelV3; tools: ToolSet; prompt: string; abortSignal: AbortSignal }
type Loop = (options: Options, run: ModelRun) => Answer | Promise<Answer>

const inputSchema = jsonSchema({ type: "object" })

/** Lets a model call the tool `pay`. Like a provider, it sends its events one by one, and heeds its signal. */
async function answer(site: Site, loop: Loop, runsOnServer = true) {
  let payments = 0
  const call = { toolCallId: "c", toolName: "pay", input: "{}" }
  const parts = [
    { type: "tool-input-start", id: "c", toolName: "pay" },
    { type: "tool-call", ...call },
    { type: "finish", finishReason: { unified: "tool-calls" }, usage: { inputTokens: {}, outputTokens: {} } },
  ]
  async function* respond(signal: AbortSignal | undefined) {
    for (const part of parts) yield await sleep(0, part as never, { signal })
  }
  const model = new MockLanguageModelV3({
    doStream: ({ abortSignal }) => Promise.resolve({ stream: readableOf(() => respond(abortSignal)) }),
  })
  const tools = { pay: { inputSchema, ...(runsOnServer && { execute: () => ++payments }) } } as ToolSet
  const server = site.add((abortSignal, _, run) => loop({ model, tools, prompt: "q", abortSignal }, run))
  await site.ask(server)
  const { outcomes = {} } = await site.ended()
  const remedies = server.errors.filter((error) => String(error).includes("run.prepare")).length
  return { payments, outcomes: Object.values(outcomes), remedies }
}

const unprepared: Record<string, Loop> = {
  "the result of streamText": (options) => streamText(options),
  "the result of version 6": (options) => streamText6(options as never) as never,
  "a stream of chunks": (options) => toUIMessageStream({ stream: streamText(options).stream }),
  "a loop with its own prepareStep": async ({ model, tools }, run) =>
    streamText({ model, ...(await run.prepare({ tools })), prepareStep: () => ({}) }),
}

describe("tools without the options of run.prepare", { concurrency: 4, timeout }, () => {
  for (const [name, loop] of Object.entries(unprepared)) {
    it(
      `fail the answer before they run, in ${name}`,
      withSite(async (site) => {
        assert.deepEqual(await answer(site, loop), { payments: 0, outcomes: ["failed"], remedies: 1 })
      }),
    )
  }

  it(
    "are allowed if they all run in the browser",
    withSite(async (site) => {
      const result = await answer(site, (options) => streamText(options), false)
      assert.deepEqual(result, { payments: 0, outcomes: [], remedies: 0 })
    }),
  )
})
