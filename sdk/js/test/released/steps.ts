// An agent of the AI SDK, whose run stores what the events of its steps do not show.
import { convertToModelMessages, jsonSchema, stepCountIs, streamText } from "ai"
import { MockLanguageModelV3 } from "ai/test"
import { createChats, createRuns, type GenerateRun } from "../../src/adapters/ai-sdk.ts"
import type { Mainstem } from "../../src/index.ts"
import { streamOf, unique, until } from "../public/support.ts"
import { restoreStreams, type Stream } from "./streams.ts"

/** What the next attempt at the chat "steps" has got from a release. */
export interface StepsSample {
  steps?: unknown[]
}

const usage = {
  inputTokens: { total: 7, noCache: 7, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 3, text: 3, reasoning: 0 },
}

/** The model calls a tool in each of two steps, and then finishes. The second call never returns. */
export const withSteps =
  (seen: unknown[]): GenerateRun =>
  async (signal, messages, run) => {
    const model = new MockLanguageModelV3({
      doStream: ({ prompt }) => {
        const step = prompt.filter(({ role }) => role === "tool").length + 1
        seen.push(prompt.filter(({ role }) => role === "system").map(({ content }) => content))
        const finishReason = { unified: step < 3 ? "tool-calls" : "stop", raw: undefined } as const
        const call = { type: "tool-call", toolCallId: `c${step}`, toolName: "pay", input: "{}" } as const
        const end = { type: "finish", finishReason, usage } as const
        return Promise.resolve({ stream: streamOf<typeof call | typeof end>(...(step < 3 ? [call, end] : [end])) })
      },
    })
    const pay = {
      inputSchema: jsonSchema<object>({ type: "object" }),
      execute: (_: object, { toolCallId }: { toolCallId: string }) =>
        toolCallId === "c1" ? Promise.resolve("paid") : new Promise<string>(() => {}),
    }
    const prepared = await run.prepare({
      tools: { pay },
      stopWhen: stepCountIs(5),
      prepareStep: ({ stepNumber, steps }) => {
        seen.push({ stepNumber, steps: steps.map((step) => [step.finishReason, step.usage.inputTokens]) })
        return stepNumber === 1 ? { instructions: "Be brief." } : undefined
      },
    })
    const prompt = await convertToModelMessages(messages)
    return streamText({ model, prompt, abortSignal: signal, ...(prepared as object) })
  }

/** Continues the chat "steps" in a copy, and returns what `prepareStep` and the model have got for the last step. */
export async function continueSteps(mainstem: Mainstem, streams: Stream[]): Promise<unknown[]> {
  const [prefix, seen] = [`released/${unique()}/`, [] as unknown[]]
  await restoreStreams(
    mainstem,
    prefix,
    streams.filter(({ name }) => name.startsWith("steps")),
  )
  const chats = createChats(mainstem, { prefix })
  const runs = createRuns(chats, withSteps(seen), { folder: `${prefix}steps.runs/` })
  await runs.start()
  await until("the next attempt", () => seen.length)
  await runs.idle()
  await runs.handOver()
  return JSON.parse(JSON.stringify(seen.slice(-2))) as unknown[]
}
