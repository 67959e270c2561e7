// The request with which a tab starts a run, and what it asks for.
import type { UIMessage } from "ai"
import { type ToolPart, toolsOf } from "./results.ts"

/** The body that `useChat` sends. */
export interface ChatRequest<M extends UIMessage = UIMessage> {
  /** The ID of the chat. */
  id: string
  /** The messages that the tab has sent. */
  messages: M[]
  /** `"submit-message"` or `"regenerate-message"`. */
  trigger?: string | undefined
  /** The message that the request edits, regenerates or continues. */
  messageId?: string | undefined
  /** The IDs of the last messages that the tab has shown. `useSharedChat` adds them. */
  seen?: string[] | undefined
  /**
   * `answerId` lets a browser [repeat its request](chat-routes.md#repeat-a-request), and `continues`
   * [continues the last answer](chat-behaviour.md#continuing-an-incomplete-answer). `account` names
   * [the user for whom the page was opened](chat-routes.md#stay-with-one-user).
   */
  mainstem?:
    { answerId?: string | undefined; continues?: boolean | undefined; account?: string | undefined } | undefined
}

/** The body of a request, with the fields that the application has added in the browser. */
export type ChatBody<M extends UIMessage = UIMessage> = ChatRequest<M> & Record<string, unknown>

/** The response to a request has the ID of its answer in this header. */
export const answerHeader = "Mainstem-Answer"

const resultStates = ["output-available", "output-error", "output-denied"]

/** Reports whether a request can only add a user message, or repeat one that has done so. */
export function isNewUserMessage(request: ChatRequest): boolean {
  const { messages, trigger, messageId } = request
  const isRevision = trigger === "regenerate-message" || !!messageId || continuesUnfinished(request)
  return messages.at(-1)?.role !== "assistant" && !isRevision
}

/** Reports whether a request continues an answer that has failed, is lost or was stopped. */
export function continuesUnfinished({ mainstem }: ChatRequest): boolean {
  return mainstem?.continues === true
}

/** Reports whether the answer to a request carries out an approval. */
export function hasApproval({ messages }: ChatRequest): boolean {
  const last = messages.at(-1)
  // The AI SDK runs each approved call that has no result, whatever its state is.
  const isDecided = ({ state, approval }: ToolPart) =>
    state === "approval-responded" || (!!approval?.approved && !resultStates.includes(state))
  return last?.role === "assistant" && toolsOf(last).some(isDecided)
}
