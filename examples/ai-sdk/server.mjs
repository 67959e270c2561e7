import { createChats, Mainstem } from "@mainstem/sdk/ai-sdk"
import { convertToModelMessages, streamText } from "ai"
import { origin } from "../lib/demo.mjs"
import { serve } from "../lib/http.mjs"
import { model } from "./model.mjs"

// This example has no login. In your application, put the ID of the signed-in user into the prefix.
const chats = createChats(new Mainstem({ url: origin }), {
  prefix: "users/demo/chats/",
  history: { ttlSeconds: 3600 },
  ttlSeconds: 3600,
  leaseSeconds: 5,
})

const handle = (request) =>
  chats.handle(request, async (abortSignal, messages) =>
    streamText({ model, messages: await convertToModelMessages(messages), abortSignal }))

serve({ POST: handle, GET: handle, DELETE: handle })
