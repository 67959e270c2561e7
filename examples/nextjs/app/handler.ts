import { createChatHandler, Mainstem } from "@mainstem/sdk/ai-sdk"
import type { NextRequest } from "next/server"
import { model, tools } from "./model"

const { DS_URL = "http://127.0.0.1:4437", DS_TOKEN } = process.env
const mainstem = new Mainstem({ url: DS_URL.split(","), token: DS_TOKEN })

export const handler = createChatHandler(mainstem, {
  user: (request: NextRequest) => request.cookies.get("user")?.value, // your login
  agent: () => ({ model, tools, toolApproval: { pay: "user-approval" } }),
})
