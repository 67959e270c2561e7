// Checks the body of a request that starts a run.
//
// The packages differ for these requests, which neither the hook nor `useChat` sends:
//
// - Only Python accepts a message without `id` or `parts`, such as those of OpenAI, and `NaN` or `Infinity` outside of
//   the messages.
// - Only JavaScript accepts an integer with thousands of digits. It reads `1e999` in metadata as `null`, and invalid
//   UTF-8 in the body with replacement characters.
// - JavaScript refuses invalid UTF-8 in the path. In Python, the framework decides.
import type { UIMessage } from "ai"
import { InvalidRequestError } from "../../errors.ts"
import { areTexts } from "../format/fields.ts"
import { referToFiles } from "../format/file-parts.ts"
import type { ChatsOptions } from "../format/options.ts"
import { type ChatRequest, isNewUserMessage } from "../format/request.ts"
import { permittedMessage } from "../format/input/permitted.ts"
import { checkJson, checkUserMessage } from "../format/input/user-message.ts"
import { idLengthMax } from "../log/log.ts"

export function requestOf(chat: ChatRequest, options: ChatsOptions): ChatRequest {
  const { messages, seen, mainstem } = (chat ?? {}) as Partial<ChatRequest>
  if (!areMessages(messages) || !messages.length) {
    throw new InvalidRequestError(
      "The chat has no valid messages. Pass the body that useChat sends, with id and messages.",
    )
  }
  const { id, role } = messages.at(-1)!
  if (role !== "user" && role !== "assistant") {
    throw new InvalidRequestError("The last message has a role that the history does not store. Use user or assistant.")
  }
  if (id.length > idLengthMax) {
    throw new InvalidRequestError(`The ID of the last message is too long. Give it at most ${idLengthMax} characters.`)
  }
  if ((mainstem?.answerId ?? undefined) !== undefined && !isAnswerId(mainstem?.answerId)) {
    throw new InvalidRequestError(
      "mainstem.answerId is invalid. Send 16 to 64 random letters, digits, hyphens or underscores.",
    )
  }
  const request = {
    ...chat,
    messages: messages.map(referToFiles),
    seen: areTexts(seen) ? seen : undefined,
  }
  messages.forEach(checkJson)
  checkUserMessage(request.messages.at(-1)!, options, !isNewUserMessage(request))
  return { ...request, messages: request.messages.map((message) => permittedMessage(message, options.fileUrls)) }
}

export function areMessages(messages: unknown): messages is UIMessage[] {
  const isMessage = (message: Partial<UIMessage> | null) =>
    typeof message?.id === "string" &&
    Array.isArray(message.parts) &&
    message.parts.every((part) => typeof part?.type === "string")
  return Array.isArray(messages) && messages.every(isMessage)
}

function isAnswerId(value: unknown): boolean {
  return typeof value === "string" && /^[\w-]{16,64}$/.test(value)
}
