import { path } from "@mainstem/sdk"
import { createChats, Mainstem } from "@mainstem/sdk/ai-sdk"
import { convertToModelMessages, stepCountIs, streamText } from "ai"
import { after, type NextRequest } from "next/server"
import { model, tools } from "../../../model"

const { DS_URL = "http://127.0.0.1:4437", DS_TOKEN } = process.env
const mainstem = new Mainstem({ url: DS_URL.split(","), token: DS_TOKEN })

async function handle(request: NextRequest) {
  const user = request.cookies.get("user")?.value // Take it from your login provider.
  if (!user) return new Response("Sign in first.", { status: 401 })
  const chats = createChats(mainstem, {
    prefix: path`users/${user}/chats/`,
    history: true, context: "store", fileUrls: [], commonFiles: true, waitUntil: after,
    maxContextBytes: 8 * 1024 * 1024,
  })
  return chats.handle(request, async (abortSignal, messages) => streamText({
    model, tools, abortSignal,
    messages: await convertToModelMessages(messages, { tools }),
    toolApproval: { pay: "user-approval" },
    stopWhen: stepCountIs(3),
  }), { maxBodyBytes: 8 * 1024 * 1024 })
}
export { handle as GET, handle as POST, handle as PUT, handle as PATCH, handle as DELETE }
