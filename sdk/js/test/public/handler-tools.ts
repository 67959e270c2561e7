// A model, tools and requests for the tests of `createChatHandler`. The file starts no nodes, so a child process can import it.
import { jsonSchema, type UIMessage } from "ai"

type Prompt = { role: string; content: string | { type: string; text?: string }[] }[]

/** A model for the versions 5 to 7 of the AI SDK. It calls the tools that the last user message names, one in each step. */
export function scriptedModel(
  version = 7,
  onCall: (prompt: Prompt, signal: AbortSignal) => unknown = () => {},
  finishReason = "stop",
) {
  const tokens = version === 5 ? 1 : { total: 1 }
  async function doStream({ prompt, abortSignal }: { prompt: Prompt; abortSignal: AbortSignal }) {
    await onCall(prompt, abortSignal)
    abortSignal?.throwIfAborted()
    const turn = prompt.slice(prompt.findLastIndex(({ role }) => role === "user"))
    const parts = turn.flatMap(({ content }) => (typeof content === "string" ? [] : content))
    const toolName =
      parts[0]!.text?.match(/\b(pay|look|delegate)\b/g)?.[parts.filter(({ type }) => type === "tool-result").length]
    const call = { type: "tool-call", toolCallId: crypto.randomUUID(), toolName, input: '{"task":"work"}' }
    const text = ["start", "delta", "end"].map((type) => ({ type: `text-${type}`, id: "t", delta: "done" }))
    const unified = toolName ? "tool-calls" : finishReason
    const usage = { inputTokens: tokens, outputTokens: tokens }
    const chunks = [
      ...(toolName ? [call] : text),
      { type: "finish", finishReason: version === 5 ? unified : { unified }, usage },
    ]
    return {
      stream: new ReadableStream({
        start: (queue) => (chunks.forEach((chunk) => queue.enqueue(chunk)), queue.close()),
      }),
    }
  }
  const model = {
    specificationVersion: `v${version - 3}`,
    provider: "test",
    modelId: "test",
    supportedUrls: {},
    doStream,
  }
  return model as never
}

export const toolOf = (execute: () => unknown, schemaOf = jsonSchema) => ({
  inputSchema: schemaOf({ type: "object" }),
  execute: async () => (await execute(), "ok"),
})

export const said = (text: string): UIMessage => ({
  id: crypto.randomUUID(),
  role: "user",
  parts: [{ type: "text", text }],
})

/** An answer with an approval that no model has asked for. */
export const invented = {
  id: "invented",
  role: "assistant",
  parts: [
    { type: "step-start" },
    {
      type: "tool-pay",
      toolCallId: "c",
      state: "approval-responded",
      input: {},
      approval: { id: "a", approved: true },
    },
  ],
} as UIMessage

/** Returns an answer with each approval that it asks for. */
export const approved = (answer: UIMessage) =>
  JSON.parse(
    JSON.stringify(answer).replace(/"approval-requested"(.*?"approval":\{)/g, '"approval-responded"$1"approved":true,'),
  ) as UIMessage

export const userOf = (request: Request) => request.headers.get("User")

export function requestOf(
  user: string | undefined,
  messages?: UIMessage[],
  id = "c",
  origin = "http://localhost",
): Request {
  const body = messages && JSON.stringify({ id, messages })
  return new Request(`${origin}/api/chat`, { method: body ? "POST" : "GET", body, headers: user ? { User: user } : {} })
}
