import { createChats, Mainstem } from "@mainstem/sdk/ai-sdk"
import { convertToModelMessages, streamText } from "ai"
import { origin } from "../lib/demo.mjs"
import { serve } from "../lib/http.mjs"
import { model } from "./model.mjs"

const chats = createChats(new Mainstem({ url: origin }), { ttlSeconds: 3600, leaseSeconds: 5 })
const chatOf = (request) => new URL(request.url).pathname.split("/")[3]

async function POST(request) { // /api/chat
  const body = await request.json()
  const messages = await convertToModelMessages(body.messages)
  return chats.answer(body.id, (abortSignal) => streamText({ model, messages, abortSignal }))
}
const GET = (request) => chats.resume(chatOf(request)) // /api/chat/ID/stream
const DELETE = (request) => chats.stop(chatOf(request)) // /api/chat/ID/stream
serve({ POST, GET, DELETE })
