import { setTimeout as sleep } from "node:timers/promises"
import { type Mainstem, path } from "@mainstem/sdk"
import { createChatHandler, type Overlap } from "@mainstem/sdk/ai-sdk"
import { experimental_createSteering, jsonSchema, type LanguageModel } from "ai"

/** All chats of a user are in this folder, so one request erases them. */
export const folderOf = (user: string) => path`users/${user}/`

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

/** Serves the chats of all users. If this server stops, another one continues its answers. */
export function handlerWith(mainstem: Mainstem, model: LanguageModel) {
  return createChatHandler(mainstem, {
    user: (_request: Request, user: string) => user, // routes.ts has checked the session.
    agent: (run) => ({
      model,
      tools: { sendEmail, research },
      idempotent: ["research"],
      toolApproval: { sendEmail: "user-approval" },
      experimental_steering: run.steer(experimental_createSteering()),
    }),
    // The page chooses what its message does during an answer, and the handler checks the value.
    handle: () => ({ overlap: (body) => (body.overlap as Overlap | undefined) ?? "wait" }),
    chats: { history: { ttlSeconds: 90 * 86_400 } },
    runs: { onAttempt: ({ attempt, cause }) => console.log(`Attempt ${attempt} continues an answer (${cause}).`) },
  })
}
