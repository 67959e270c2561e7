import { createOpenAICompatible } from "@ai-sdk/openai-compatible"
import { createToken, Mainstem } from "@mainstem/sdk"
import { serve } from "@hono/node-server"
import { handlerWith } from "./chats.ts"
import { scriptedModel } from "./model.ts"
import { createApp } from "./routes.ts"

const { HOST = "127.0.0.1", PORT = "3000", IS_SUPERVISED } = process.env
const { OPENAI_MODEL, OPENAI_API_KEY, OPENAI_BASE_URL = "https://api.openai.com/v1" } = process.env

export async function startServer(url: string[], privateKey: string): Promise<void> {
  if (IS_SUPERVISED) process.on("disconnect", () => process.exit()) // It ends with the process of develop.ts.
  const provider = createOpenAICompatible({ name: "openai", baseURL: OPENAI_BASE_URL, apiKey: OPENAI_API_KEY })
  const model = OPENAI_MODEL ? provider(OPENAI_MODEL) : scriptedModel

  // The server signs its own tokens, so the private key is its only secret.
  const streams = ["users/**", "accounts/**", "runs/**"]
  const token = () => createToken({ privateKey, streams, scopes: ["read", "append", "create", "delete"] })
  const mainstem = new Mainstem({ url, token, retrySeconds: 60 })
  const impatient = new Mainstem({ url, token, retrySeconds: 5 })
  await impatient.info("accounts/none") // A wrong URL or key ends the program here.

  const handler = handlerWith(mainstem, model)
  await handler.start()
  const stop = () => void handler.handOver().then(() => process.exit())

  const app = createApp({ mainstem, impatient, handler, modelName: OPENAI_MODEL || null, restart: IS_SUPERVISED ? stop : undefined })
  serve({ fetch: app.fetch, hostname: HOST, port: Number(PORT) }, () => {
    console.log(`The model is ${OPENAI_MODEL || "a script. Set OPENAI_MODEL to use a real one"}.`)
    if (IS_SUPERVISED) console.log(`To try a crash: kill -9 ${process.pid}`)
    console.log(`Open http://${HOST}:${PORT}`)
  })
}
