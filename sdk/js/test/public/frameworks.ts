// Connects each adapter to its framework, as an application does. Each call of `connect` is another server.
// Without a client, the application uses its framework alone, with the store in memory that the framework has.
import { EventEmitter } from "node:events"
import {
  chat,
  EventType,
  memoryStream,
  RUN_CANCEL_REASON,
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
import {
  createUIMessageStreamResponse,
  DefaultChatTransport,
  streamText,
  toUIMessageStream,
  type UIMessageChunk,
} from "ai"
import { MockLanguageModelV3 } from "ai/test"
import { AssistantStream, DataStreamDecoder } from "assistant-stream"
import * as assistant from "assistant-stream/resumable"
import * as original from "resumable-stream/generic"
import { type ChatRequest, type Chats, createChats, type Answer } from "../../src/adapters/ai-sdk.ts"
import { createResumableStreamStore } from "../../src/adapters/assistant-ui.ts"
import { MainstemPubSub } from "../../src/adapters/mastra.ts"
import { createResumableStreamContext } from "../../src/adapters/resumable-stream.ts"
import { mainstemStream } from "../../src/adapters/tanstack-ai.ts"
import { createStreams } from "../../src/adapters/workflow.ts"
import type { Mainstem } from "../../src/index.ts"
import { readableOf, valuesOf } from "./streams.ts"

process.env.MASTRA_TELEMETRY_DISABLED = "1"
process.env.WORKFLOW_FRAMED_STREAM_MAX_RECONNECTS = "2"

/** Returns tokens until it is complete or the signal is aborted. */
export type Model = (signal: AbortSignal) => AsyncIterable<string>

type Generate = (abortSignal: AbortSignal) => Answer

export interface Application {
  /** Starts an answer and returns its tokens, as the tab that has asked receives them. */
  ask(id: string, model: Model): AsyncIterable<string>
  /** Returns the tokens of a running answer from its start. It throws if the framework reports an error. */
  resume(id: string): AsyncIterable<string>
  stop(id: string): Promise<unknown>
}

export interface Settings {
  leaseSeconds: number
  prefix?: string
  storedOnly?: boolean
  onError?: (error: unknown) => void
  /** Receives each chunk that the tab gets, and each call of a callback of the application. */
  observe?: (who: "page" | "application", what: unknown) => void
}

/** Returns the commands of Redis that the package resumable-stream uses. */
export function redisInMemory(): { publisher: original.Publisher; subscriber: original.Subscriber } {
  const [values, channels] = [new Map<string, string>(), new EventEmitter()]
  const connect = () => Promise.resolve()
  return {
    publisher: {
      connect,
      // The package waits only a second for the response to a message, so no timer may run in between.
      publish: (channel, message) => Promise.resolve().then(() => Number(channels.emit(channel, message))),
      set: (key, value) => Promise.resolve(values.set(key, value)),
      get: (key) => Promise.resolve(values.get(key) ?? null),
      incr(key) {
        const next = Number(values.get(key) ?? 0) + 1
        if (Number.isNaN(next)) return Promise.reject(new Error("ERR value is not an integer or out of range"))
        values.set(key, String(next))
        return Promise.resolve(next)
      },
    },
    subscriber: {
      connect,
      subscribe: (channel, receive) => Promise.resolve(channels.on(channel, receive).listenerCount(channel)),
      unsubscribe: (channel) => Promise.resolve(channels.removeAllListeners(channel)),
    },
  }
}

const redisContext = original.createResumableStreamContext({ waitUntil: null, ...redisInMemory() })
const storeInMemory = assistant.createInMemoryResumableStreamStore()

// Without an adapter, an application stops a model through its controller.
const controllers = new Map<string, AbortController>()
const controllerOf = (id: string) => controllers.get(id) ?? controllers.set(id, new AbortController()).get(id)!
const abort = (id: string, reason?: string) => Promise.resolve(controllerOf(id).abort(reason))

// The recipe of the AI SDK for resumable streams.
const chatsAlone = {
  answer({ id }: ChatRequest, generate: Generate) {
    const stream = generate(controllerOf(id).signal) as ReadableStream<UIMessageChunk>
    return Promise.resolve(
      createUIMessageStreamResponse({
        stream,
        consumeSseStream: async (sse) => void (await redisContext.createNewResumableStream(id, () => sse.stream)),
      }),
    )
  },
  resume: async (id: string) =>
    new Response((await redisContext.resumeExistingStream(id))!.pipeThrough(new TextEncoderStream())),
  stop: abort,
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

function aiSdk(mainstem: Mainstem | undefined, settings: Settings): Application {
  const { observe } = settings
  const chats: typeof chatsAlone | Chats = mainstem
    ? createChats(mainstem, { prefix: "chats/", ...settings })
    : chatsAlone
  function generate(model: Model, abortSignal: AbortSignal) {
    const onAbort = () => observe?.("application", "onAbort")
    const onError = () => observe?.("application", "onError")
    return toUIMessageStream({
      stream: streamText({ model: languageModel(model), prompt: "Hi", abortSignal, onAbort, onError }).stream,
      onEnd: ({ isAborted, outcome, responseMessage }) =>
        observe?.("application", { isAborted, status: outcome.status, parts: responseMessage.parts }),
    })
  }
  const transport = (handler: () => Promise<Response>) => new DefaultChatTransport({ fetch: handler })
  async function* tokens(chunks: Promise<ReadableStream<UIMessageChunk> | null>) {
    for await (const chunk of valuesOf((await chunks)!)) {
      observe?.("page", chunk.type === "abort" ? chunk.type : chunk)
      if (chunk.type === "error") throw new Error(chunk.errorText)
      if (chunk.type === "text-delta") yield chunk.delta
    }
  }
  return {
    ask(chatId, model) {
      const start: Generate = (abortSignal) => generate(model, abortSignal)
      const body: ChatRequest = {
        id: chatId,
        messages: [{ id: "q", role: "user", parts: [{ type: "text", text: "Hi" }] }],
      }
      const post = () => chats.answer(body, start)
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

export function tanstackHandler(mainstem: Mainstem | undefined, settings: Settings, model: Model): typeof fetch {
  const observed = (what: string) => () => settings.observe?.("application", what)
  const middleware = [
    { name: "test", onAbort: observed("onAbort"), onFinish: observed("onFinish"), onError: observed("onError") },
  ]
  return (url, init) => {
    const request = new Request(url, init)
    const run = mainstem && mainstemStream(mainstem, request, settings)
    const adapter = run ?? memoryStream(request)
    if (request.method === "GET") return Promise.resolve(resumeServerSentEventsResponse({ adapter }))
    const runId = run?.runId ?? request.headers.get("X-Run-Id")!
    const isResume = adapter.resumeFrom() !== null
    const abortController = run?.abortController ?? (isResume ? new AbortController() : controllerOf(runId))
    const messages = [{ role: "user" as const, content: "Hi" }]
    const text = textAdapter(model, abortController.signal)
    const stream = chat({
      adapter: text,
      messages,
      runId,
      threadId: "thread",
      abortController,
      middleware,
      debug: false,
    })
    return Promise.resolve(toServerSentEventsResponse(stream, { abortController, durability: { adapter } }))
  }
}

export async function* tanstackTokens(
  chunks: AsyncIterable<StreamChunk>,
  observe?: Settings["observe"],
): AsyncGenerator<string> {
  for await (const chunk of chunks) {
    observe?.("page", chunk.type === EventType.RUN_ERROR ? [chunk.type, chunk.code] : chunk.type)
    if (chunk.type === EventType.RUN_ERROR && chunk.code !== "aborted") throw new Error(chunk.message)
    if (chunk.type === EventType.TEXT_MESSAGE_CONTENT) yield chunk.delta
  }
}

function tanstackAi(mainstem: Mainstem | undefined, settings: Settings): Application {
  const client = (model: Model) =>
    fetchServerSentEvents("http://localhost/api/chat", { fetchClient: tanstackHandler(mainstem, settings, model) })
  const tokens = (chunks: AsyncIterable<StreamChunk>) => tanstackTokens(chunks, settings.observe)
  return {
    ask: (runId, model) => tokens(client(model).connect([], {}, undefined, { runId, threadId: "thread" })),
    resume: (runId) => tokens(client(noModel).joinRun(runId)),
    stop: (runId) =>
      mainstem ? mainstemStream(mainstem, { runId }, settings).stop() : abort(runId, RUN_CANCEL_REASON),
  }
}

function resumableStream(mainstem: Mainstem | undefined, settings: Settings): Application {
  const adapter = mainstem && createResumableStreamContext(mainstem, settings)
  const context: original.ResumableStreamContext = adapter ?? redisContext
  return {
    async *ask(id, model) {
      const makeStream = (signal = controllerOf(id).signal) => readableOf(() => model(signal))
      yield* valuesOf((await context.resumableStream(id, makeStream))!)
    },
    async *resume(id) {
      yield* valuesOf((await context.resumeExistingStream(id))!)
    },
    stop: adapter?.stopStream ?? abort,
  }
}

function assistantUi(mainstem: Mainstem | undefined, settings: Settings): Application {
  const { observe } = settings
  const store = mainstem && createResumableStreamStore(mainstem, settings)
  const context = assistant.createResumableStreamContext({
    store: store ?? storeInMemory,
    onFinalize: (_, status) => observe?.("application", status),
    onError: () => observe?.("application", "onError"),
  })
  async function* tokens(response: Promise<Response>) {
    for await (const chunk of valuesOf(AssistantStream.fromResponse(await response, new DataStreamDecoder()))) {
      observe?.("page", chunk.type)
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
            const signal = store?.signal(streamId) ?? controllerOf(streamId).signal
            for await (const token of model(signal)) controller.appendText(token)
          },
        }),
      ),
    resume: (streamId) => tokens(assistant.createResumeAssistantStreamResponse({ context, streamId })),
    stop: (streamId) => store?.stop(streamId) ?? abort(streamId),
  }
}

// The runtime of Workflow has one world for the process, so each run gets the streams of its last user.
const streamsOfRuns = new Map<string, World["streams"]>()
type Method = (runId: string, ...rest: unknown[]) => unknown
const methods = ["write", "writeMulti", "close", "get", "getInfo", "getChunks", "list"] as const
const forward =
  (method: (typeof methods)[number]): Method =>
  (runId, ...rest) =>
    (streamsOfRuns.get(runId)![method] as Method)(runId, ...rest)
setWorld({
  specVersion: SPEC_VERSION_CURRENT,
  streams: Object.fromEntries(methods.map((method) => [method, forward(method)])),
  runs: { get: (runId: string) => Promise.resolve({ runId, status: "running" }) },
} as unknown as World)

function workflow(mainstem: Mainstem | undefined, { leaseSeconds, prefix }: Settings): Application {
  const streams = createStreams(mainstem!, { idleSeconds: 2 * leaseSeconds, prefix })
  const resume = (id: string) => {
    streamsOfRuns.set(`wrun_${id}`, streams)
    return valuesOf(getRun(`wrun_${id}`).getReadable<string>())
  }
  return {
    ask(id, model) {
      const tokens = resume(id)
      const sink = new WorkflowServerWritableStream(`wrun_${id}`, `strm_${id}_user`)
      // As in a step, a write that fails cancels the source.
      void readableOf(model)
        .pipeThrough(getSerializeStream({}, undefined))
        .pipeTo(sink)
        .catch(() => {})
      return tokens
    },
    resume,
    stop: (id) => streams.close(`wrun_${id}`, `strm_${id}_user`),
  }
}

export function durableAgent(pubsub: MainstemPubSub | undefined, model: Model) {
  // Mastra has its own copy of the types of models.
  const agent = new Agent({
    id: "writer",
    name: "Writer",
    instructions: "Write.",
    model: languageModel(model) as never,
  })
  const durable = createDurableAgent({ agent, cache: pubsub && false })
  new Mastra({ agents: { durable }, pubsub, logger: false })
  return durable
}

const agentsAlone = new Map<string, ReturnType<typeof durableAgent>>()

function mastra(mainstem: Mainstem | undefined, settings: Settings): Application {
  function agent(runId: string, model: Model) {
    if (mainstem) return durableAgent(new MainstemPubSub(mainstem, settings), model)
    if (!agentsAlone.has(runId)) agentsAlone.set(runId, durableAgent(undefined, model))
    return agentsAlone.get(runId)!
  }
  async function* tokens(run: Promise<Pick<DurableAgentStreamResult, "output">>) {
    let reason = "no finish event"
    for await (const chunk of (await run).output.fullStream) {
      settings.observe?.("page", chunk.type)
      if (chunk.type === "error") throw new Error((chunk.payload.error as Error).message)
      if (chunk.type === "text-delta") yield chunk.payload.text
      if (chunk.type === "finish") reason = chunk.payload.stepResult.reason
    }
    if (!["stop", "abort"].includes(reason)) throw new Error(`Mastra has ended the answer with ${reason}`)
  }
  return {
    ask: (runId, model) => tokens(agent(runId, model).stream("Hi", { runId })),
    resume: (runId) => tokens(agent(runId, noModel).observe(runId)),
    async stop(runId) {
      const run = await agent(runId, noModel).observe(runId)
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
  "TanStack AI": tanstackAi,
  "resumable-stream": resumableStream,
  "assistant-ui": assistantUi,
  Workflow: workflow,
  Mastra: mastra,
} satisfies Record<string, (mainstem: Mainstem | undefined, settings: Settings) => Application>

/** Reports whether other servers can find an answer. The other adapters do so unless the ID is from `newId`. */
export async function isStored(mainstem: Mainstem, framework: string, prefix: string | undefined, id: string) {
  if (framework === "Mastra") return !!(await mainstem.info(`${prefix ?? "mastra/"}agent.stream.${id}`))?.nextIndex
  if (framework === "AI SDK") return !!(await createChats(mainstem, { prefix: prefix ?? "chats/" }).lastAnswer(id))
  return (
    framework !== "TanStack AI" || (await mainstemStream(mainstem, { runId: id }, { prefix }).snapshot()).length > 0
  )
}
