// Writes and reads an answer with the transport of Durable Streams for the AI SDK. The example application of the
// transport has a URL without a path, which needs the alias /chat.
import assert from "node:assert/strict"
import { createDurableChatTransport, toDurableStreamResponse } from "@durable-streams/aisdk-transport"
import { streamText } from "ai"
import { model } from "../../examples/ai-sdk/model.mjs"
import { origin, words } from "../../examples/lib/demo.mjs"

await Promise.all([`${origin}/v1/stream/`, origin].map(async (base) => {
  const stream = { writeUrl: new URL(`chat/${crypto.randomUUID()}`, base), headers: { "Stream-TTL": "3600" } }
  const fetchClient = (url, init) => url.endsWith("/api/chat")
    ? toDurableStreamResponse({ source: streamText({ model, prompt: "Hello" }).toUIMessageStream(), stream })
    : fetch(url, init)
  const transport = createDurableChatTransport({ api: `${origin}/api/chat`, fetchClient })
  const received = []
  for await (const chunk of await transport.sendMessages({ trigger: "submit-message", chatId: "1", messages: [] })) {
    if (chunk.type === "text-delta") received.push(chunk.delta)
  }
  assert.deepEqual(received, words)
}))
process.exit()
