import { simulateReadableStream } from "ai"
import { MockLanguageModelV3 } from "ai/test"

// This model counts to the number in the question, or to 300. Replace it with that of your provider.
export const model = new MockLanguageModelV3({
  doStream: ({ prompt }) => {
    const length = Number(/\d{1,4}/.exec(JSON.stringify(prompt.at(-1)))?.[0] ?? 300)
    const deltas = Array.from({ length }, (_, i) => ({ type: "text-delta" as const, id: "1", delta: `${i + 1} ` }))
    const chunks = [{ type: "text-start" as const, id: "1" }, ...deltas, { type: "text-end" as const, id: "1" }]
    return Promise.resolve({ stream: simulateReadableStream({ chunks, chunkDelayInMs: 100 }) })
  },
})
