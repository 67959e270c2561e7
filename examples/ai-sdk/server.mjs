import { toDurableStreamResponse } from "@durable-streams/aisdk-transport"
import { convertToModelMessages, streamText } from "ai"
import { serve } from "../lib/http.mjs"
import { protectWrites } from "../lib/writer.mjs"
import { model, streamsUrl } from "./settings.mjs"
const active = new Map() // URL of the current answer by chat. With several servers, use your database.
async function POST(request) { // /api/chat
  const { id, messages } = await request.json()
  const writeUrl = new URL(`chat/${encodeURIComponent(id)}/${crypto.randomUUID()}`, streamsUrl)
  const answer = streamText({ model, messages: await convertToModelMessages(messages) })
  protectWrites(writeUrl, { will: { type: "error", errorText: "The answer is incomplete. Ask again." } })
  active.set(id, writeUrl)
  const waitUntil = (written) => written.then(() => active.get(id) === writeUrl && active.delete(id))
  return toDurableStreamResponse({ source: answer.toUIMessageStream(), stream: { writeUrl }, waitUntil })
}
function GET(request) { // /api/chat/ID/stream
  const streamUrl = active.get(decodeURIComponent(new URL(request.url).pathname.split("/")[3]))
  return streamUrl ? Response.json({ streamUrl }) : new Response(null, { status: 204 })
}
serve({ POST, GET })
