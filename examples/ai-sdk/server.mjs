import { createChats, Mainstem } from "@mainstem/sdk/ai-sdk"
import { convertToModelMessages, streamText } from "ai"
import { origin } from "../lib/demo.mjs"
import { serve } from "../lib/http.mjs"
import { model } from "./model.mjs"

const chats = createChats(new Mainstem({ url: origin }), {
  ttlSeconds: 3600,
  leaseSeconds: 5,
  fileUrls: [],
  commonFiles: true,
})
const maxBytes = 16 * 2 ** 20
const chatOf = (request) => new URL(request.url).pathname.split("/")[3]

async function POST(request) { // /api/chat
  let bytes = 0
  const limited = request.body?.pipeThrough(new TransformStream({
    transform: (chunk, next) =>
      (bytes += chunk.length) > maxBytes ? next.error() : next.enqueue(chunk),
  }))
  const body = await new Response(limited).json().catch(() => null)
  if (bytes > maxBytes) return new Response("This chat is too large.", { status: 413 })
  const { id, messages } = body ?? {}
  const isWhole = (message) =>
    typeof message.id === "string" &&
    message.parts.every((p) => typeof p.type === "string")
  const isValid = await convertToModelMessages(messages)
    .then(() => messages.length && messages.every(isWhole))
    .catch(() => false)
  if (!isValid || typeof id !== "string" || !/^[\w-]{1,200}$/.test(id)) {
    return new Response("Send the id of a chat and its messages.", { status: 400 })
  }
  // The checked messages name no file at the provider, and no URL to download.
  return chats.answer({ id, messages }, async (abortSignal, checked) =>
    streamText({ model, messages: await convertToModelMessages(checked), abortSignal }))
}
const GET = (request) => chats.resume(chatOf(request)) // /api/chat/ID/stream
const DELETE = (request) => chats.stop(chatOf(request)) // /api/chat/ID/stream
serve({ POST, GET, DELETE })
