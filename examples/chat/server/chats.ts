import { type Mainstem, path } from "@mainstem/sdk"
import { createChats, type GenerateAnswer } from "@mainstem/sdk/ai-sdk"
import { convertToModelMessages, experimental_createSteering, jsonSchema, type LanguageModel, stepCountIs, streamText } from "ai"

/** All chats of a user are in one folder, so no ID selects the chat of another user, and one request erases them. */
export const folderOf = (user: string) => path`users/${user}/`

/** The model gets its context from the store, so a page cannot change earlier messages. */
export function chatsOf(mainstem: Mainstem, user: string) {
  return createChats(mainstem, { prefix: `${folderOf(user)}chats/`, history: { ttlSeconds: 90 * 86_400 }, context: "store" })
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

export function generateWith(model: LanguageModel): GenerateAnswer {
  return async (abortSignal, messages, answer) =>
    streamText({
      model,
      messages: await convertToModelMessages(messages),
      tools: { sendEmail },
      toolApproval: { sendEmail: "user-approval" },
      stopWhen: stepCountIs(10),
      experimental_steering: answer.steer(experimental_createSteering()),
      abortSignal,
    })
}
