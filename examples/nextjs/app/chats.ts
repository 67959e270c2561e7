import { createChats, Mainstem } from "@mainstem/sdk/ai-sdk"
import { after } from "next/server"

const { STREAMS_URL = "http://127.0.0.1:4437", STREAMS_KEY } = process.env

// With after, a serverless function runs until the answer is stored, also if the page has gone.
export const chats = createChats(new Mainstem({ url: STREAMS_URL, token: STREAMS_KEY }), {
  history: true,
  waitUntil: after,
})
