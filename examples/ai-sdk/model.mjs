import { MockLanguageModelV3 } from "ai/test"
import { fakeModel } from "../lib/demo.mjs"

async function* chunks() {
  yield { type: "text-start", id: "1" }
  for await (const delta of fakeModel()) yield { type: "text-delta", id: "1", delta }
  yield { type: "text-end", id: "1" }
  yield { type: "finish", finishReason: { unified: "stop" }, usage: { inputTokens: {}, outputTokens: {} } }
}

// This fake model needs no API key. Replace it with a model of your provider.
export const model = new MockLanguageModelV3({ doStream: async () => ({ stream: ReadableStream.from(chunks()) }) })
