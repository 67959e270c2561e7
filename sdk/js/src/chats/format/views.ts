// What the server shows of a chat, and of the list of chats.

// eslint-disable-next-line @typescript-eslint/ban-ts-comment
/** @ts-ignore A program that uses only `useChatList` need not have the package. */
import type { UIMessage } from "ai"

/** The values that `setMetadata` stores. */
export type Metadata = Record<string, unknown>

/** The [versions](chat-routes.md#follow-a-chat) of one message. */
export interface Versions {
  /** The position of the shown version in `branches`. */
  index: number
  /** An ID for `openBranch` for each version, oldest first. These IDs stay valid while the chat goes on. */
  branches: string[]
}

/** The result of `chats.history`. */
export interface HistoryPage<M extends UIMessage = UIMessage> {
  /** The messages for `useChat`, oldest first. They omit a running answer. */
  messages: M[]
  /** The option `before` for the older page, or `undefined` if there is none. */
  before: string | undefined
  /** Whether an answer is running. Pass this value as `resume` to `useChat`. */
  isAnswering: boolean
  /** The ID of the running answer, for `stop`. */
  answerId?: string
  /** The messages that follow when the running answer has ended. */
  waiting?: M[]
  /** The answers that have not finished, by the ID of their message, or of their user message if they have none. */
  outcomes?: Record<string, "stopped" | "failed" | "lost">
  /**
   * [Why answers have ended early](chat-behaviour.md#how-an-answer-ends), by the same IDs: the text of a failure, or a
   * finish reason such as `"length"`.
   */
  endings?: Record<string, { errorText?: string; finishReason?: string }>
  /**
   * The time of each message by its ID, as in RFC 3339. That of an answer is its start.
   */
  times?: Record<string, string>
  /** The answers that have taken several attempts, with their number, by the ID of their message. */
  attempts?: Record<string, number>
  /** The versions of each message that has several, by its ID. An edit or a regeneration adds one. */
  versions?: Record<string, Versions>
  /** What `setMetadata` has stored with the chat. */
  metadata?: Metadata
  /** What `setMetadata` has stored with each message, by its ID. */
  messageMetadata?: Record<string, Metadata>
}

/** The `state` of a chat in the list. */
export type ChatState = "idle" | "running" | "needs-approval" | "failed"

/** A chat in the list. */
export interface ListedChat {
  /** The ID of the chat. */
  id: string
  /** The beginning of the first user message, until the chat is renamed. It is empty if no user message has a text. */
  title: string
  /** The time of the last message, by the clock of its server, in the format of `Date.toISOString`. */
  time: string
  /**
   * `"idle"`, `"running"`, `"needs-approval"` if the answer waits for its user, or `"failed"`. A chat whose
   * server has died during the last answer is `"failed"` too.
   */
  state: ChatState
  /** The state is `"needs-approval"` because the answer waits for the result of a tool of the browser. */
  needsResult?: true
  /** The number of the running attempt, if it is above 1. */
  attempt?: number
  /** What `setMetadata` has stored with the chat. */
  metadata?: Record<string, unknown>
}

/** The result of `chats.list`. */
export interface ChatListPage {
  /** The chats, the one with the newest message first. */
  chats: ListedChat[]
  /** The option `before` for the next page, or `undefined` if there is none. */
  before: string | undefined
}

/** Merges values into a map. `null` removes a key. */
export function merged<T>(map: Record<string, T>, values: Record<string, T | null> | undefined): Record<string, T> {
  if (!values) return map
  return Object.fromEntries(Object.entries({ ...map, ...values }).filter(([, value]) => value !== null)) as typeof map
}
