// What the server shows of a chat, and of the list of chats.

// eslint-disable-next-line @typescript-eslint/ban-ts-comment
/** @ts-ignore A program that uses only `useChatList` need not have the package. */
import type { UIMessage } from "ai"

export type Metadata = Record<string, unknown>

export interface Versions {
  /** The position of the shown version in `branches`. */
  index: number
  /** An ID for `openBranch` for each version, oldest first. These IDs stay valid while the chat goes on. */
  branches: string[]
}

export interface HistoryPage<M extends UIMessage = UIMessage> {
  /** The messages for `useChat`, oldest first. They omit a running answer. */
  messages: M[]
  /** The option `before` for the older page, or `undefined` if there is none. */
  before: string | undefined
  /** An answer to the last message is running. Pass this value as `resume` to `useChat`. */
  isAnswering: boolean
  /** The ID of the running answer, for `stop`. */
  answerId?: string
  /** The messages that follow when the running answer has ended. */
  waiting?: M[]
  /** The answers that have not finished, by the ID of their message, or of their user message if they have none. */
  outcomes?: Record<string, "stopped" | "failed" | "lost">
  /**
   * The time of each message by its ID, as in RFC 3339. That of an answer is its start. Earlier releases stored none.
   */
  times?: Record<string, string>
  /** The answers that have taken several attempts, with their number, by the ID of their message. */
  attempts?: Record<string, number>
  /** The versions of each message that has several, by its ID. An edit or a regeneration adds one. */
  versions?: Record<string, Versions>
  /** What `setMetadata` has stored with the chat, and with each message by its ID. */
  metadata?: Metadata
  messageMetadata?: Record<string, Metadata>
}

/** `"needs-approval"`: the answer waits for its user. `"failed"` also means that the server of the answer has died. */
export type ChatState = "idle" | "running" | "needs-approval" | "failed"

export interface ListedChat {
  id: string
  /** The beginning of the first user message, until the chat is renamed. It is empty if no user message has a text. */
  title: string
  /** The time of the last message, by the clock of its server, in the format of `Date.toISOString`. */
  time: string
  state: ChatState
  /** The state is `"needs-approval"` because the answer waits for the result of a tool of the browser. */
  needsResult?: true
  /** The number of the running attempt, if it is above 1. */
  attempt?: number
  /** What `setMetadata` has stored with the chat. */
  metadata?: Record<string, unknown>
}

export interface ChatListPage {
  /** The chat with the last change first. */
  chats: ListedChat[]
  /** The option `before` for the next page, or `undefined` if there is none. */
  before: string | undefined
}

/** Merges values into a map. `null` removes a key. */
export function merged<T>(map: Record<string, T>, values: Record<string, T | null> | undefined): Record<string, T> {
  if (!values) return map
  return Object.fromEntries(Object.entries({ ...map, ...values }).filter(([, value]) => value !== null)) as typeof map
}
