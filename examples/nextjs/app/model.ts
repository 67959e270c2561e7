import { jsonSchema, simulateReadableStream } from "ai"
import { MockLanguageModelV3 } from "ai/test"

export const tools = {
  pay: {
    inputSchema: jsonSchema({ type: "object" }),
    execute() {
      console.log("A payment was made.")
      return "paid"
    },
  },
}

const finish = {
  type: "finish",
  finishReason: { unified: "stop", raw: "stop" },
  usage: {
    inputTokens: { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 },
    outputTokens: { total: 0, text: 0, reasoning: 0 },
  },
} as const

// This model calls its tool for "pay". Otherwise it counts to the number in the
// message, or to 300. Replace it with that of your provider.
export const model = new MockLanguageModelV3({
  doStream: ({ prompt }) => {
    const [last, id] = [prompt.at(-1)!, crypto.randomUUID()]
    const parts = last.role === "user" ? last.content : [{ text: "3" }]
    const text = parts.map((part) => ("text" in part ? part.text : "")).join("")
    const length = Number(/\d{1,4}/.exec(text)?.[0] ?? 300)
    const deltas = Array.from({ length }, (_, i) => `${i + 1} `)
    const count = [
      { type: "text-start", id } as const,
      ...deltas.map((delta) => ({ type: "text-delta", id, delta }) as const),
      { type: "text-end", id } as const,
    ]
    const pay = { type: "tool-call" as const, toolCallId: id, toolName: "pay", input: "" }
    const chunks = [...(/pay/i.test(text) ? [pay] : count), finish]
    const stream = simulateReadableStream({ chunks, chunkDelayInMs: 100 })
    return Promise.resolve({ stream })
  },
})
