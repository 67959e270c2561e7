// Connects each adapter to its framework, as an application does. Each call of `connect` is another server.
import {
  chat,
  EventType,
  resumeServerSentEventsResponse,
  type StreamChunk,
  toServerSentEventsResponse,
} from "@tanstack/ai"
import { FakeTextAdapter } from "@tanstack/ai/testing"
import { fetchServerSentEvents } from "@tanstack/ai-client"
import { Agent } from "@mastra/core/agent"
import { createDurableAgent, type DurableAgentStreamResult } from "@mastra/core/agent/durable"
import { Mastra } from "@mastra/core/mastra"
import { getRun, setWorld } from "@workflow/core/runtime"
import { getSerializeStream, WorkflowServerWritableStream } from "@workflow/core/serialization"
import { SPEC_VERSION_CURRENT, type World } from "@workflow/world"
import { DefaultChatTransport, streamText, type UIMessageChunk } from "ai"
import { MockLanguageModelV3 } from "ai/test"
import { AssistantStream, DataStreamDecoder } from "assistant-stream"
import * as assistant from "assistant-stream/resumable"
import type { ResumableStreamContext } from "resumable-stream/generic"
import { createChats, directFetch } from "../src/adapters/ai-sdk.ts"
import { createResumableStreamStore } from "../src/adapters/assistant-ui.ts"
import { MainstemPubSub } from "../src/adapters/mastra.ts"
import { createResumableStreamContext } from "../src/adapters/resumable-stream.ts"
import { mainstemStream } from "../src/adapters/tanstack-ai.ts"
import { createStreams } from "../src/adapters/workflow.ts"
import type { Mainstem } from "../src/index.ts"
import { readableOf, valuesOf } from "../src/streams.ts"

process.env.MASTRA_TELEMETRY_DISABLED = "1"
process.env.WORKFLOW_FRAMED_STREAM_MAX_RECONNECTS = "2"

/** Returns tokens until it is complete or the signal is aborted. */
export type Model = (signal: AbortSignal) => AsyncIterable<string>

export interface Application {
  /** Starts an answer and returns its tokens, as the page that has asked receives them. */
  ask(id: string, model: Model): AsyncIterable<string>
  /** Returns the tokens of a running answer from its start. It throws if the framework reports an error. */
  resume(id: string): AsyncIterable<string>
  stop(id: string): Promise<unknown>
}

export interface Settings {
  leaseSeconds: number
}

export function languageModel(model: Model): MockLanguageModelV3 {
  const tokens = { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0, text: 1, reasoning: 0 }
  const usage = { inputTokens: tokens, outputTokens: tokens }
  async function* parts(signal: AbortSignal) {
    yield { type: "text-start", id: "t" } as const
    for await (const delta of model(signal)) yield { type: "text-delta", id: "t", delta } as const
    signal.throwIfAborted()
    yield { type: "text-end", id: "t" } as const
    yield { type: "finish", finishReason: { unified: "stop", raw: "stop" }, usage } as const
  }
  return new MockLanguageModelV3({
    doStream: ({ abortSignal }) => Promise.resolve({ stream: readableOf(() => parts(abortSignal!)) }),
  })
}

function aiSdk(mainstem: Mainstem, { leaseSeconds }: Settings, direct = false): Application {
  const chats = createChats(mainstem, { leaseSeconds, direct })
  const transport = (handler: () => Promise<Response>) =>
    new DefaultChatTransport({ fetch: direct ? directFetch(mainstem, handler) : handler })
  async function* tokens(chunks: Promise<ReadableStream<UIMessageChunk> | null>) {
    for await (const chunk of valuesOf((await chunks)!)) {
      if (chunk.type === "error") throw new Error(chunk.errorText)
      if (chunk.type === "text-delta") yield chunk.delta
    }
  }
  return {
    ask(chatId, model) {
      const post = () =>
        chats.answer(chatId, (abortSignal) => streamText({ model: languageModel(model), prompt: "Hi", abortSignal }))
      const request = { chatId, messages: [], messageId: undefined, abortSignal: undefined }
      return tokens(transport(post).sendMessages({ ...request, trigger: "submit-message" }))
    },
    resume: (chatId) => tokens(transport(() => chats.resume(chatId)).reconnectToStream({ chatId })),
    stop: chats.stop,
  }
}

export function textAdapter(model: Model, signal: AbortSignal) {
  const adapter = new FakeTextAdapter("scripted", {})
  adapter.chatStream = async function* ({ runId = "run", threadId = "thread" }) {
    const messageId = "m"
    yield { type: EventType.RUN_STARTED, runId, threadId }
    yield { type: EventType.TEXT_MESSAGE_START, messageId, role: "assistant" }
    for await (const delta of model(signal)) yield { type: EventType.TEXT_MESSAGE_CONTENT, messageId, delta }
    yield { type: EventType.TEXT_MESSAGE_END, messageId }
    yield { type: EventType.RUN_FINISHED, runId, threadId, finishReason: "stop" }
  }
  return adapter
}

export function tanstackHandler(mainstem: Mainstem, settings: Settings, model: Model): typeof fetch {
  return (url, init) => {
    const request = new Request(url, init)
    const adapter = mainstemStream(mainstem, request, settings)
    if (request.method === "GET") return Promise.resolve(resumeServerSentEventsResponse({ adapter }))
    const { abortController, runId } = adapter
    const messages = [{ role: "user" as const, content: "Hi" }]
    const text = textAdapter(model, abortController.signal)
    const stream = chat({ adapter: text, messages, runId, threadId: "thread", abortController })
    return Promise.resolve(toServerSentEventsResponse(stream, { abortController, durability: { adapter } }))
  }
}

export async function* tanstackTokens(chunks: AsyncIterable<StreamChunk>): AsyncGenerator<string> {
  for await (const chunk of chunks) {
    if (chunk.type === EventType.RUN_ERROR && chunk.code !== "aborted") throw new Error(chunk.message)
    if (chunk.type === EventType.TEXT_MESSAGE_CONTENT) yield chunk.delta
  }
}

function tanstackAi(mainstem: Mainstem, settings: Settings): Application {
  const client = (model: Model) =>
    fetchServerSentEvents("http://localhost/api/chat", { fetchClient: tanstackHandler(mainstem, settings, model) })
  return {
    ask: (runId, model) => tanstackTokens(client(model).connect([], {}, undefined, { runId, threadId: "thread" })),
    resume: (runId) => tanstackTokens(client(noModel).joinRun(runId)),
    stop: (runId) => mainstemStream(mainstem, { runId }).stop(),
  }
}

function resumableStream(mainstem: Mainstem, settings: Settings): Application {
  const context = createResumableStreamContext(mainstem, settings)
  const original: ResumableStreamContext = context
  return {
    async *ask(id, model) {
      yield* valuesOf((await context.resumableStream(id, (signal) => readableOf(() => model(signal))))!)
    },
    async *resume(id) {
      yield* valuesOf((await original.resumeExistingStream(id))!)
    },
    stop: context.stopStream,
  }
}

function assistantUi(mainstem: Mainstem, settings: Settings): Application {
  const store = createResumableStreamStore(mainstem, settings)
  const context = assistant.createResumableStreamContext({ store })
  async function* tokens(response: Promise<Response>) {
    for await (const chunk of valuesOf(AssistantStream.fromResponse(await response, new DataStreamDecoder()))) {
      if (chunk.type === "text-delta") yield chunk.textDelta
    }
  }
  return {
    ask: (streamId, model) =>
      tokens(
        assistant.createResumableAssistantStreamResponse({
          context,
          streamId,
          async callback(controller) {
            for await (const token of model(store.signal(streamId))) controller.appendText(token)
          },
        }),
      ),
    resume: (streamId) => tokens(assistant.createResumeAssistantStreamResponse({ context, streamId })),
    stop: (streamId) => store.stop(streamId),
  }
}

// The runtime of Workflow has one world for the process. Only its streams matter here.
function workflow(mainstem: Mainstem, { leaseSeconds }: Settings): Application {
  const streams = createStreams(mainstem, { idleSeconds: 2 * leaseSeconds })
  const runs = { get: (runId: string) => Promise.resolve({ runId, status: "running" }) }
  const use = () => setWorld({ specVersion: SPEC_VERSION_CURRENT, streams, runs } as unknown as World)
  const resume = (id: string) => (use(), valuesOf(getRun(`wrun_${id}`).getReadable<string>()))
  return {
    ask(id, model) {
      use()
      const sink = new WorkflowServerWritableStream(`wrun_${id}`, `strm_${id}_user`)
      // As in a step, a write that fails cancels the source.
      void readableOf(model)
        .pipeThrough(getSerializeStream({}, undefined))
        .pipeTo(sink)
        .catch(() => {})
      return resume(id)
    },
    resume,
    stop: (id) => streams.close(`wrun_${id}`, `strm_${id}_user`),
  }
}

export function durableAgent(pubsub: MainstemPubSub, model: Model) {
  // Mastra has its own copy of the types of models.
  const agent = new Agent({
    id: "writer",
    name: "Writer",
    instructions: "Write.",
    model: languageModel(model) as never,
  })
  const durable = createDurableAgent({ agent, cache: false })
  new Mastra({ agents: { durable }, pubsub, logger: false })
  return durable
}

function mastra(mainstem: Mainstem, settings: Settings): Application {
  const agent = (model: Model) => durableAgent(new MainstemPubSub(mainstem, settings), model)
  async function* tokens(run: Promise<Pick<DurableAgentStreamResult, "output">>) {
    for await (const chunk of (await run).output.fullStream) {
      if (chunk.type === "error") throw new Error((chunk.payload.error as Error).message)
      if (chunk.type === "text-delta") yield chunk.payload.text
    }
  }
  return {
    ask: (runId, model) => tokens(agent(model).stream("Hi", { runId })),
    resume: (runId) => tokens(agent(noModel).observe(runId)),
    async stop(runId) {
      const run = await agent(noModel).observe(runId)
      await run.abort()
      run.detach()
    },
  }
}

function noModel(): never {
  throw new Error("a reader has started the model")
}

export const frameworks = {
  "AI SDK": aiSdk,
  "AI SDK, direct": (mainstem, settings) => aiSdk(mainstem, settings, true),
  "TanStack AI": tanstackAi,
  "resumable-stream": resumableStream,
  "assistant-ui": assistantUi,
  Workflow: workflow,
  Mastra: mastra,
} satisfies Record<string, (mainstem: Mainstem, settings: Settings) => Application>
