import { chat, chatParamsFromRequest, resumeServerSentEventsResponse, toServerSentEventsResponse } from "@tanstack/ai"
import { BaseTextAdapter } from "@tanstack/ai/adapters"
import { durableStream } from "@tanstack/ai-durable-stream"
import { fakeModel } from "../lib/demo.mjs"
import { serve } from "../lib/http.mjs"
import { runOptions } from "./options.mjs"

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
  const answer = chat({ adapter: new FakeAdapter({}, "fake"), messages, threadId, runId })
  const adapter = durableStream(request, runOptions(runId))
  // Without batch: 1, TanStack AI collects tokens and sends them in bursts.
  return toServerSentEventsResponse(answer, { durability: { adapter, batch: 1 } })
}

function GET(request) {
  const runId = new URL(request.url).searchParams.get("runId")
  return resumeServerSentEventsResponse({ adapter: durableStream(request, runOptions(runId)) })
}

serve({ POST, GET })
