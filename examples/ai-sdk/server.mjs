import { createServer } from "node:http"
import { json } from "node:stream/consumers"
import { convertToModelMessages, streamText } from "ai"
import { origin } from "../lib/demo.mjs"
import { startWriter } from "../lib/writer.mjs"
import { model } from "./model.mjs"

async function chat(request, response) {
  const { messages } = await json(request)
  const answer = streamText({ model, messages: await convertToModelMessages(messages) })
  const streamUrl = `${origin}/v1/stream/chat/${crypto.randomUUID()}`
  const will = { type: "error", errorText: "The answer is incomplete. Ask again." }
  const { done } = await startWriter(streamUrl, answer.toUIMessageStream(), { will })
  done.catch(console.error)
  response.writeHead(201, { Location: streamUrl }).end()
}
createServer((request, response) => chat(request, response).catch((error) => {
  console.error(error)
  response.writeHead(500).end()
})).listen(3000, "127.0.0.1", () => process.send?.("ready"))
