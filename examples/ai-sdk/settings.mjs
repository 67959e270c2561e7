import { MockLanguageModelV3 } from "ai/test"
import { fakeModel, origin } from "../lib/demo.mjs"

// The example application of the transport has the same variable. The slash at the end is necessary.
export const streamsUrl = process.env.DURABLE_STREAMS_URL ?? `${origin}/v1/stream/`

async function* chunks() {
  yield { type: "text-start", id: "1" }
  for await (const delta of fakeModel()) yield { type: "text-delta", id: "1", delta }
  yield { type: "text-end", id: "1" }
  yield { type: "finish", finishReason: { unified: "stop" }, usage: { inputTokens: {}, outputTokens: {} } }
}

// This fake model needs no API key. Replace it with a model of your provider.
export const model = new MockLanguageModelV3({ doStream: async () => ({ stream: ReadableStream.from(chunks()) }) })
