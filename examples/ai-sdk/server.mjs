import { createChats, Mainstem } from "@mainstem/sdk/ai-sdk"
import { convertToModelMessages, streamText } from "ai"
import { origin } from "../lib/demo.mjs"
import { serve } from "../lib/http.mjs"
import { model } from "./model.mjs"

const chats = createChats(new Mainstem({ url: origin }), { ttlSeconds: 3600, leaseSeconds: 5, fileUrls: [] })
const chatOf = (request) => new URL(request.url).pathname.split("/")[3]

async function POST(request) { // /api/chat
  const body = await request.json().catch(() => null)
  const messages = await convertToModelMessages(body?.messages).catch(() => null)
  if (!messages || typeof body.id !== "string" || !/^[\w-]{1,200}$/.test(body.id)) {
    return new Response("Send the id of a chat and its messages.", { status: 400 })
  }
  return chats.answer(body.id, (abortSignal) => streamText({ model, messages, abortSignal }))
}
const GET = (request) => chats.resume(chatOf(request)) // /api/chat/ID/stream
const DELETE = (request) => chats.stop(chatOf(request)) // /api/chat/ID/stream
serve({ POST, GET, DELETE })
