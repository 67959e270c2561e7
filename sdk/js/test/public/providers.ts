// The HTTP APIs of Anthropic and OpenAI as a `fetch` for their packages. Like the real ones, they refuse a prompt that
// ends with the assistant, a call without its result, and a reference to a response that was aborted.
import { createAnthropic } from "@ai-sdk/anthropic"
import { createOpenAI } from "@ai-sdk/openai"
import type { LanguageModel, ToolSet } from "ai"
import { readableOf } from "./streams.ts"

export type Block = { id: string } & (
  { type: "reasoning" | "text" | "search" } | { type: "call"; name: string; input: string }
)

export interface Reply {
  blocks: Block[]
  /** Is awaited before each block, and before the end of the response. */
  pause: (index: number, signal: AbortSignal) => Promise<void>
}

type Item = Record<string, unknown> & { type?: string; role?: string; content?: Item[] | string }
interface Body {
  messages: Item[]
  input: Item[]
}

export type ProviderName = "anthropic" | "openai"

export class Provider {
  /** The bodies of all requests. */
  readonly prompts: unknown[] = []
  readonly refusals: string[] = []
  readonly model: LanguageModel
  readonly search: ToolSet[string]
  // The items of the responses that have ended.
  readonly #stored = new Set<unknown>()

  constructor(name: ProviderName, reply: (prompt: string) => Reply) {
    const send: typeof fetch = (_, init) => {
      init!.signal?.throwIfAborted()
      const body = JSON.parse(init!.body as string) as Body
      this.prompts.push(body)
      const message = name === "anthropic" ? faultOfMessages(body.messages) : faultOfItems(body.input, this.#stored)
      if (message) this.refusals.push(message)
      if (message)
        return Promise.resolve(Response.json({ type: "error", error: { type: "", message } }, { status: 400 }))
      const events = readableOf(() => this.#events(name, reply(init!.body as string), init!.signal))
      return Promise.resolve(new Response(events.pipeThrough(new TextEncoderStream())))
    }
    const settings = { baseURL: "http://127.0.0.1:9/v1", apiKey: "dummy", fetch: send }
    const [anthropic, openai] = [createAnthropic(settings), createOpenAI(settings)]
    this.model = name === "anthropic" ? anthropic("claude-sonnet-4-5") : openai("gpt-5")
    const search = name === "anthropic" ? anthropic.tools.webSearch_20250305() : openai.tools.webSearch()
    this.search = search as ToolSet[string]
  }

  async *#events(name: ProviderName, { blocks, pause }: Reply, signal?: AbortSignal | null): AsyncGenerator<string> {
    const text = (events: Item[]) => events.map((event) => `data: ${JSON.stringify(event)}\n\n`).join("")
    const api = name === "anthropic" ? messagesApi : responsesApi
    signal ??= new AbortController().signal
    for (const [index, block] of blocks.entries()) {
      await pause(index, signal)
      yield text([...(index ? [] : [api.start]), ...api.block(block, 2 * index)])
    }
    await pause(blocks.length, signal)
    for (const { id } of blocks) this.#stored.add(id)
    yield text(api.end(blocks.some(({ type }) => type === "call")))
  }
}

const usage = { input_tokens: 7, output_tokens: 3 }

const messagesApi = {
  start: { type: "message_start", message: { id: "m", model: "claude-sonnet-4-5", role: "assistant", usage } },
  block(block: Block, index: number): Item[] {
    const { id } = block
    const events = (index: number, content_block: Item, ...deltas: Item[]) => [
      { type: "content_block_start", index, content_block },
      ...deltas.map((delta) => ({ type: "content_block_delta", index, delta })),
      { type: "content_block_stop", index },
    ]
    const json = (partial_json: string) => ({ type: "input_json_delta", partial_json })
    if (block.type === "call") return events(index, { type: "tool_use", id, name: block.name }, json(block.input))
    if (block.type === "text") return events(index, { type: "text", text: "" }, { type: "text_delta", text: id })
    if (block.type === "reasoning") {
      const deltas = [
        { type: "thinking_delta", thinking: id },
        { type: "signature_delta", signature: `signed ${id}` },
      ]
      return events(index, { type: "thinking", thinking: "" }, ...deltas)
    }
    const page = { type: "web_search_result", url: "https://example.com/", title: "t", encrypted_content: id }
    return [
      ...events(index, { type: "server_tool_use", id, name: "web_search" }, json('{"query":"news"}')),
      ...events(index + 1, { type: "web_search_tool_result", tool_use_id: id, content: [page] }),
    ]
  },
  end: (hasCalls: boolean): Item[] => [
    { type: "message_delta", delta: { stop_reason: hasCalls ? "tool_use" : "end_turn" }, usage },
    { type: "message_stop" },
  ],
}

const responsesApi = {
  start: { type: "response.created", response: { id: "r", created_at: 1, model: "gpt-5" } },
  block(block: Block, output_index: number): Item[] {
    const { id } = block
    const events = (item: Item, ...inner: Item[]) => [
      { type: "response.output_item.added", output_index, item: { id, status: "in_progress", ...item } },
      ...inner.map((event) => ({ item_id: id, output_index, ...event })),
      { type: "response.output_item.done", output_index, item: { id, status: "completed", ...item } },
    ]
    if (block.type === "call")
      return events({ type: "function_call", call_id: id, name: block.name, arguments: block.input })
    if (block.type === "text") return events({ type: "message" }, { type: "response.output_text.delta", delta: id })
    if (block.type === "search") return events({ type: "web_search_call", action: { type: "search", query: "news" } })
    return events({ type: "reasoning" }, { type: "response.reasoning_summary_text.delta", summary_index: 0, delta: id })
  },
  end: (): Item[] => [{ type: "response.completed", response: { usage } }],
}

function faultOfMessages(messages: Item[]): string | undefined {
  const idsOf = (message: Item | undefined, type: string, field: string) =>
    ((message?.content ?? []) as Item[]).filter((part) => part.type === type).map((part) => part[field] as string)
  if (messages.at(-1)!.role !== "user") return "The conversation must end with a user message."
  for (const [i, message] of messages.entries()) {
    if (!message.content?.length) return "A message is empty."
    if (
      `${idsOf(message, "tool_use", "id").sort().join()}` !==
      idsOf(messages[i + 1], "tool_result", "tool_use_id")
        .sort()
        .join()
    )
      return "Each call needs one result in the next message."
    if (
      idsOf(message, "server_tool_use", "id").join() !== idsOf(message, "web_search_tool_result", "tool_use_id").join()
    )
      return "A search lacks its result."
  }
}

function faultOfItems(items: Item[], stored: Set<unknown>): string | undefined {
  const idsOf = (type: string) => items.filter((item) => item.type === type).map(({ call_id }) => call_id as string)
  const missing = items.find(({ id }) => id !== undefined && !stored.has(id))
  if (missing) return `The item ${missing.id as string} was not found.`
  if (idsOf("function_call").sort().join() !== idsOf("function_call_output").sort().join())
    return "Each call needs one output."
}
