// The agent of sdk/js/test/runs-application.bench.ts as a workflow of DBOS. It has no history, no list of chats and no
// stop. The variables PGHOST, PGPORT, PGUSER and PGDATABASE name Postgres.
import { setTimeout as sleep } from "node:timers/promises"
import { DBOS } from "@dbos-inc/dbos-sdk"
import type { ModelMessage, UIMessage, UIMessageChunk } from "ai"
import type { Agent, Backend } from "../../../../sdk/js/test/runs-application.bench.ts"

const streamKey = "answer"
const batchMs = 100

export async function open(agent: Agent): Promise<Backend> {
  const workflow = DBOS.registerWorkflow((messages: ModelMessage[]) => loop(agent, messages), { name: "agent" })
  const { PGUSER, PGHOST, PGPORT, PGDATABASE } = process.env
  DBOS.setConfig({
    name: "bench",
    systemDatabaseUrl: `postgres://${PGUSER}:unused@${PGHOST}:${PGPORT}/${PGDATABASE}`,
    runAdminServer: false,
    logLevel: "error", // The output of the process has its figures.
  })
  await DBOS.launch()

  return async (request) => {
    const { id, messages } = (await request.json()) as { id: string; messages: UIMessage[] }
    await DBOS.startWorkflow(workflow, { workflowID: id })(await agent.ai.convertToModelMessages(messages))
    return agent.ai.createUIMessageStreamResponse({ stream: ReadableStream.from(chunksOf(id)) })
  }
}

async function loop(agent: Agent, messages: ModelMessage[]): Promise<void> {
  for (let step = 0; step < agent.stepsMax; step++) {
    const { replies, calls } = await DBOS.runStep(() => callModel(agent, messages), { name: "model" })
    messages.push(...replies)
    if (calls.length === 0) break
    for (const { toolCallId, toolName, input } of calls) {
      const execute = async () => agent.tools[toolName]!.execute!(input, { toolCallId, messages })
      const value = await DBOS.runStep(execute, { name: toolName })
      await DBOS.writeStream(streamKey, [{ type: "tool-output-available", toolCallId, output: value }])
      const output = { type: "json", value } as const
      messages.push({ role: "tool", content: [{ type: "tool-result", toolCallId, toolName, output }] })
    }
  }
  await DBOS.writeStream(streamKey, [{ type: "finish" }])
  await DBOS.closeStream(streamKey)
}

// The AI SDK gets the tools without their functions, because each call must be a step of its own.
async function callModel({ ai, model, tools }: Agent, messages: ModelMessage[]) {
  const declared = Object.entries(tools).map(([name, tool]) => [name, { ...tool, execute: undefined }])
  const result = ai.streamText({ model, messages, tools: Object.fromEntries(declared) })
  await writeInBatches(result.toUIMessageStream({ sendStart: false, sendFinish: false }))
  return { replies: (await result.response).messages, calls: await result.toolCalls }
}

async function writeInBatches(chunks: AsyncIterable<UIMessageChunk>): Promise<void> {
  const waiting: UIMessageChunk[] = []
  let hasEnded = false
  async function collect(): Promise<void> {
    for await (const chunk of chunks) waiting.push(chunk)
    hasEnded = true
  }
  const collecting = collect()
  while (!hasEnded || waiting.length > 0) {
    await Promise.race([sleep(batchMs), collecting])
    if (waiting.length > 0) await DBOS.writeStream(streamKey, waiting.splice(0))
  }
}

async function* chunksOf(id: string): AsyncGenerator<UIMessageChunk> {
  for await (const batch of DBOS.readStream<UIMessageChunk[]>(id, streamKey)) yield* batch
}
