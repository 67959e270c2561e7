import type { ChatRequest } from "@mainstem/sdk/ai-sdk"
import { convertToModelMessages, streamText } from "ai"
import { chats } from "../../chats"
import { model } from "../../model"

export async function POST(request: Request) {
  return chats.answer((await request.json()) as ChatRequest, async (abortSignal, messages) =>
    streamText({ model, messages: await convertToModelMessages(messages), abortSignal }),
  )
}
