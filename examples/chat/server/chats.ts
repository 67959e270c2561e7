import { setTimeout as sleep } from "node:timers/promises"
import { type Mainstem, path } from "@mainstem/sdk"
import { createChats, createRuns, type GenerateRun } from "@mainstem/sdk/ai-sdk"
import { experimental_createSteering, jsonSchema, type LanguageModel, stepCountIs, streamText } from "ai"

/** All chats of a user are in one folder, so no ID selects the chat of another user, and one request erases them. */
export const folderOf = (user: string) => path`users/${user}/`

// The model gets its context from the store, so a page cannot change earlier messages. No file comes from a URL.
const options = {
  history: { ttlSeconds: 90 * 86_400 },
  context: "store",
  fileUrls: [],
  commonFiles: true,
  maxContextBytes: 8 * 1024 * 1024,
} as const

export function chatsOf(mainstem: Mainstem, user: string) {
  return createChats(mainstem, { ...options, prefix: `${folderOf(user)}chats/` })
}

const sendEmail = {
  description: "Sends an email to the user.",
  inputSchema: jsonSchema<{ subject: string; text: string }>({
    type: "object",
    properties: { subject: { type: "string" }, text: { type: "string" } },
    required: ["subject", "text"],
  }),
  execute() {
    console.log("An email was sent.") // This happens once, however many pages approve it.
    return "sent"
  },
}

const research = {
  description: "Pretends to research a topic. Use it only if the user asks for a long task.",
  inputSchema: jsonSchema<{ topic: string }>({ type: "object", properties: { topic: { type: "string" } }, required: ["topic"] }),
  async execute({ topic }: { topic: string }) {
    console.log(`Researching ${JSON.stringify(topic)}.`) // A finished step is not repeated after a restart.
    await sleep(2000)
    return "done"
  },
}

/** The answers of all users. If this server stops, another one continues them. See docs/guides/deploys.md. */
export function runsWith(mainstem: Mainstem, model: LanguageModel) {
  const agent: GenerateRun = async (_signal, _messages, run) =>
    streamText({
      model,
      ...(await run.prepare({
        tools: { sendEmail, research },
        idempotent: ["research"],
        stopWhen: stepCountIs(10),
      })),
      toolApproval: { sendEmail: "user-approval" },
      experimental_steering: run.steer(experimental_createSteering()),
    })
  return createRuns(createChats(mainstem, options), agent, {
    folder: "runs/chat/",
    modelRetrySeconds: 300,
    onAttempt: ({ attempt, cause }) => console.log(`Attempt ${attempt} continues an answer (${cause}).`),
  })
}
