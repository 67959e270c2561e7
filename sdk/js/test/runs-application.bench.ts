// The application that runs.bench.ts measures. Its argument is "mainstem" or "dbos".
import assert from "node:assert/strict"
import { setTimeout as sleep } from "node:timers/promises"
import * as ai from "ai"
import { MockLanguageModelV3 } from "ai/test"
import { z } from "zod"
import { createChats, createRuns, type GenerateRun, Mainstem } from "../src/adapters/ai-sdk.ts"
import { readableOf } from "../src/streams.ts"
import { inChats, measureTurns, receive, tokenOf } from "./application.bench.ts"
import { range, unique } from "./public/support.ts"

/** What a backend needs for the agent. The rival gets the AI SDK from here, so that both use the same version. */
export interface Agent {
  ai: typeof ai
  model: ai.LanguageModel
  tools: ai.ToolSet
  stepsMax: number
}

/** Starts a run for a request with `id` and `messages`, and responds with its answer. */
export type Backend = (request: Request) => Promise<Response>

const [runCount, callCount, tokenCount, tokenMs, toolMs] = [10, 6, 300, 20, 800]

async function* partsOf(step: number) {
  const share = Math.ceil(tokenCount / (callCount + 1))
  yield { type: "text-start", id: "text" }
  for (const index of range(step * share, Math.min(tokenCount, (step + 1) * share))) {
    await sleep(tokenMs)
    yield tokenOf(index)
  }
  yield { type: "text-end", id: "text" }
  const hasCall = step < callCount
  if (hasCall) yield { type: "tool-call", toolCallId: `call${step}`, toolName: "work", input: JSON.stringify({ step }) }
  const finishReason = { unified: hasCall ? "tool-calls" : "stop" }
  yield { type: "finish", finishReason, usage: { inputTokens: {}, outputTokens: {} } }
}

const model: MockLanguageModelV3 = new MockLanguageModelV3({
  doStream({ prompt }) {
    model.doStreamCalls.length = 0 // The mock would keep each prompt.
    const results = prompt.flatMap((message) => (message.role === "tool" ? message.content : []))
    return Promise.resolve({ stream: readableOf(() => partsOf(results.length)) as ReadableStream<never> })
  },
})

// The result has about 1 KiB.
const work = ai.tool({
  inputSchema: z.object({ step: z.number() }),
  execute: () => sleep(toolMs, { text: range(0, 28).map(unique).join(" ") }),
})

async function openMainstem({ model, tools, stepsMax }: Agent): Promise<Backend> {
  const chats = createChats(new Mainstem({ url: process.env.DS_URL! }), { prefix: "chats/" })
  const generate: GenerateRun = async (_signal, _messages, run) =>
    ai.streamText({ model, stopWhen: ai.stepCountIs(stepsMax), ...(await run.prepare({ tools })) })
  const runs = createRuns(chats, generate, { folder: "runs/chat/" })
  await runs.start()
  return (request) => chats.handle(request, runs)
}

// The path is a variable, so that the check of the types does not need the packages of the rival.
const rival = "../../../test/bench/rival/dbos/agent.ts"
const open = process.argv[2] === "dbos" ? ((await import(rival)) as { open: typeof openMainstem }).open : openMainstem
const backend = await open({ ai, model, tools: { work }, stepsMax: 20 })

async function ask(): Promise<void> {
  const messages = [{ id: unique(), role: "user", parts: [{ type: "text", text: "What happened next?" }] }]
  const headers = { "Content-Type": "application/json" }
  const body = JSON.stringify({ id: unique(), messages })
  const response = await backend(new Request("http://application.test/api/chat", { method: "POST", headers, body }))
  assert.equal((await receive(response)).length, tokenCount)
}

await inChats(runCount, ask) // The compiler and the connections become warm.
await measureTurns(runCount, {}, async () => {
  await inChats(runCount, ask)
  await sleep(500) // for the work after the end of a response
})
