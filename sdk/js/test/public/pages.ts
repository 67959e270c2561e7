// Tabs with the chat class that useChat uses, and an application for them.
import {
  AbstractChat,
  type ChatInit,
  type ChatState,
  convertToModelMessages,
  DefaultChatTransport,
  experimental_createSteering,
  jsonSchema,
  lastAssistantMessageIsCompleteWithApprovalResponses,
  stepCountIs,
  streamText,
  type UIMessage,
  type UIMessageChunk,
} from "ai"
import { MockLanguageModelV3 } from "ai/test"
import {
  type ChatRequest,
  type Chats,
  type ChatsOptions,
  type ModelRun,
  createChats,
  type GenerateRun,
} from "../../src/adapters/ai-sdk.ts"
import type { ConnectionOptions } from "../../src/index.ts"
import { connect } from "./cluster.ts"
import { readableOf, valuesOf } from "./streams.ts"
import { aborted, streamOf, unique } from "./support.ts"

export type Page = AbstractChat<UIMessage>

export const say = (text: string): UIMessageChunk[] => [
  { type: "text-start", id: "t" },
  { type: "text-delta", id: "t", delta: text },
  { type: "text-end", id: "t" },
]
export const answer = (text: string) => () =>
  streamOf<UIMessageChunk>({ type: "start" }, ...say(text), { type: "finish" })
export const plain = <T>(value: T) => JSON.parse(JSON.stringify(value)) as T
export const message = (id: string, role: UIMessage["role"] = "user", text = id): UIMessage => ({
  id,
  role,
  parts: [{ type: "text", text }],
})
export const question = (id: string, text: string): ChatRequest => ({ id, messages: [message(text)] })

/** `q1` is a user message with this ID and text, `a1` an answer, and `q1=new` has the text `new`. */
export function messageOf(short: string | UIMessage): UIMessage {
  if (typeof short !== "string") return short
  const [id, text] = short.split("=") as [string, string?]
  return message(id, id.startsWith("q") ? "user" : "assistant", text)
}

/** Returns the texts and the states of the tool calls of each message. */
export function summary(messages: UIMessage[]): string[] {
  const textOf = (part: UIMessage["parts"][number]): string[] => {
    if (part.type === "steering-message") return part.parts.flatMap(textOf).map((text) => `(${text})`)
    return "text" in part ? [part.text] : "state" in part ? [part.state] : []
  }
  return messages.map(({ parts }) => parts.flatMap(textOf).join(" "))
}

export function openPage(init: ChatInit<UIMessage>, Chat = AbstractChat): Page {
  const state: ChatState<UIMessage> = {
    status: "ready",
    error: undefined,
    messages: init.messages ?? [],
    pushMessage: (message) => void (state.messages = [...state.messages, structuredClone(message)]),
    popMessage: () => void state.messages.pop(),
    replaceMessage: (index, message) => void (state.messages = state.messages.with(index, structuredClone(message))),
    snapshot: structuredClone,
  }
  return new (class extends Chat<UIMessage> {})({ ...init, state })
}

/** Returns a server with its errors and its work in the background. */
export function openServer(options: Partial<ChatsOptions> = {}, connection: Partial<ConnectionOptions> = {}) {
  const [errors, work] = [[] as unknown[], [] as Promise<unknown>[]]
  const background = {
    onError: (error: unknown) => errors.push(error),
    waitUntil: (done: Promise<unknown>) => work.push(done),
  }
  const chats = createChats(connect(connection), { prefix: "chats/", leaseSeconds: 60, ...background, ...options })
  return { chats, errors, idle: () => Promise.all(work) }
}

/** Returns the routes of an application as a `fetch`. */
export function routesOf(chats: Chats, generate: GenerateRun): typeof fetch {
  return (url, init) => {
    if (init?.method === "POST") return chats.answer(JSON.parse(init.body as string) as ChatRequest, generate)
    const request = new Request(new URL(url as string, "http://localhost"), init)
    return chats.serve(new URL(request.url).pathname.split("/")[3]!, request)
  }
}

/** A model whose tools count their calls. The first word of a user message selects what it does. */
export class Agent {
  /** The IDs of the calls that have run, on the server or in a tab. */
  readonly calls: string[] = []
  /** The texts of the user messages in the last prompt. */
  questions: string[] = []
  /** A part of the result of the tool pay. */
  receipt: unknown = new URL("https://example.com/")
  /** The answer to "slow" waits here after its first word. */
  gate: Promise<void> = new Promise(() => {})

  readonly generate = async (abortSignal: AbortSignal, messages: UIMessage[], { steer }: Pick<ModelRun, "steer">) => {
    const inputSchema = jsonSchema({ type: "object" })
    const execute = (_: unknown, { toolCallId }: { toolCallId: string }) => {
      this.calls.push(toolCallId)
      return { receipt: this.receipt }
    }
    return streamText({
      model: new MockLanguageModelV3({
        doStream: ({ prompt }) => Promise.resolve({ stream: readableOf(() => this.#parts(prompt, abortSignal)) }),
      }),
      messages: await convertToModelMessages(messages),
      tools: { pay: { inputSchema, execute }, look: { inputSchema } },
      toolApproval: { pay: "user-approval" },
      stopWhen: stepCountIs(5),
      experimental_steering: steer(experimental_createSteering()),
      abortSignal,
      onError() {},
    })
  }

  /** Opens a tab that runs the tool look, and sends its results and approvals. */
  open(id: string, transport: ChatInit<UIMessage>["transport"] | typeof fetch, messages: UIMessage[] = []): Page {
    let hasResult = false
    const page: Page = openPage({
      id,
      messages,
      transport: typeof transport === "function" ? new DefaultChatTransport({ fetch: transport }) : transport,
      onToolCall: ({ toolCall: { toolName, toolCallId } }) => {
        if (toolName !== "look") return
        this.calls.push(toolCallId)
        hasResult = true
        void page.addToolOutput({ tool: "look", toolCallId, output: "seen" })
      },
      sendAutomaticallyWhen(chat) {
        const sends = hasResult
        hasResult = false
        return sends || lastAssistantMessageIsCompleteWithApprovalResponses(chat)
      },
    })
    return page
  }

  async *#parts(prompt: { role: string; content: unknown }[], signal: AbortSignal) {
    const textOf = ({ content }: { content: unknown }) =>
      (content as { text?: string }[]).find(({ text }) => text)?.text ?? ""
    this.questions = prompt.filter(({ role }) => role === "user").map(textOf)
    const text = prompt.at(-1)!.role === "user" ? this.questions.at(-1)! : "done"
    const [word] = text.split(" ")
    if (word === "pay" || word === "look") {
      yield { type: "tool-call", toolCallId: unique(), toolName: word, input: '{"a":[1]}' } as const
    } else {
      yield { type: "text-start", id: "t" } as const
      yield { type: "text-delta", id: "t", delta: "re " } as const
      if (word === "fail") throw new Error("overloaded")
      if (word === "slow") await Promise.race([this.gate, aborted(signal)])
      signal.throwIfAborted()
      yield { type: "text-delta", id: "t", delta: text } as const
      yield { type: "text-end", id: "t" } as const
    }
    const tokens = { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0, text: 1, reasoning: 0 }
    const finishReason = { unified: "stop", raw: "stop" } as const
    yield { type: "finish", finishReason, usage: { inputTokens: tokens, outputTokens: tokens } } as const
  }
}

/** Answers the open approval of a tab, and waits for the response. */
export async function approve(page: Page, approved = true): Promise<void> {
  const parts = page.lastMessage!.parts.map((part) =>
    "toolCallId" in part && part.state === "approval-requested"
      ? { ...part, state: "approval-responded" as const, approval: { ...part.approval, approved } }
      : part,
  )
  page.messages = page.messages.with(-1, { ...page.lastMessage!, parts })
  await page.sendMessage()
}

/** A fetch that can fail and recover. */
export function switchable(send: typeof fetch = fetch) {
  let down = new AbortController()
  const switched: typeof fetch = async (url, init) => {
    const { signal } = down
    signal.throwIfAborted()
    const response = await send(url, {
      ...init,
      signal: AbortSignal.any([signal, ...(init?.signal ? [init.signal] : [])]),
    })
    signal.throwIfAborted()
    return response.body
      ? new Response(
          readableOf((end) => valuesOf(response.body!, AbortSignal.any([signal, end]))),
          response,
        )
      : response
  }
  return {
    fetch: switched,
    fail: () => down.abort(new TypeError("fetch failed")),
    recover: () => (down = new AbortController()),
  }
}

/** Does what the nodes do at the end of a lease. */
export function expire(name: string): Promise<boolean> {
  return connect().stop(name, {
    type: "error",
    errorText: "The answer is incomplete, because its writer has failed. Ask again.",
  })
}

/** Returns nine requests of a tab, with a regeneration, an edit, and two calls of tools. */
export function stepsOfEachKind(page: Page) {
  return [
    () => page.sendMessage({ text: "one" }),
    () => page.sendMessage({ text: "two" }),
    () => page.regenerate(),
    () => page.sendMessage({ text: "look" }),
    () => page.sendMessage({ text: "pay" }),
    () => approve(page),
    () => page.sendMessage({ text: "three" }),
    () => page.sendMessage({ text: "edited", messageId: page.messages.at(-2)!.id }),
    () => page.sendMessage({ text: "four" }),
  ]
}
