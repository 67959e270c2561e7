import { Mainstem, mainstemStream } from "@mainstem/sdk/tanstack-ai"
import { chat, chatParamsFromRequest, resumeServerSentEventsResponse, toServerSentEventsResponse } from "@tanstack/ai"
import { BaseTextAdapter } from "@tanstack/ai/adapters"
import { fakeModel, origin } from "../lib/demo.mjs"
import { serve } from "../lib/http.mjs"

const mainstem = new Mainstem({ url: origin })

// FakeAdapter needs no API key. Replace it with the adapter of your provider.
class FakeAdapter extends BaseTextAdapter {
  name = "fake"
  async *chatStream({ runId, threadId }) {
    const messageId = "answer"
    yield { type: "RUN_STARTED", runId, threadId }
    yield { type: "TEXT_MESSAGE_START", messageId, role: "assistant" }
    for await (const delta of fakeModel()) yield { type: "TEXT_MESSAGE_CONTENT", messageId, delta }
    yield { type: "TEXT_MESSAGE_END", messageId }
    yield { type: "RUN_FINISHED", runId, threadId, finishReason: "stop" }
  }
}

async function POST(request) {
  const { messages, threadId, runId } = await chatParamsFromRequest(request)
  const run = mainstemStream(mainstem, request, { ttlSeconds: 3600, leaseSeconds: 5 })
  const { abortController } = run
  const answer = chat({ adapter: new FakeAdapter({}, "fake"), messages, threadId, runId, abortController })
  return toServerSentEventsResponse(answer, { abortController, durability: { adapter: run } })
}

const GET = (request) => resumeServerSentEventsResponse({ adapter: mainstemStream(mainstem, request) })

serve({ POST, GET })
