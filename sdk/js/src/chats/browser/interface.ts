// The options, the state and the actions of `SharedChat` and `useSharedChat`.

// eslint-disable-next-line @typescript-eslint/ban-ts-comment
/** @ts-ignore A program that uses only `useChatList` need not have the package. */
import type { FileUIPart, UIMessage } from "ai"

/** Runs a tool in the browser. Its result, or the message of its error, goes to the model. */
// eslint-disable-next-line @typescript-eslint/no-explicit-any -- The schema of the input is on the server.
export type PageTool = (input: any, call: { toolCallId: string; abortSignal: AbortSignal }) => unknown

export interface SharedChatOptions<M extends UIMessage = UIMessage> {
  /** The ID of the chat. */
  id: string
  /**
   * The ID of the signed-in user. It keeps the messages and the unconfirmed actions of one user from the next user of
   * the tab. It is not sent to the server. Omit it only if the application has no login.
   */
  user?: string | undefined
  /** The route that calls `handle`. Default: `/api/chat`. */
  api?: string | undefined
  /** A function is called for each request. */
  headers?: HeadersInit | (() => HeadersInit | Promise<HeadersInit>) | undefined
  credentials?: RequestCredentials | undefined
  fetch?: typeof fetch | undefined
  /** Further fields for each request that starts an answer. A function is called for each request. */
  body?: object | (() => object | Promise<object>) | undefined
  /** The messages to show until the chat has loaded, for example those of `history` in a web page from the server. */
  messages?: M[] | undefined
  /** Reports the tokens of an answer at most once in this number of milliseconds. Default: each token at once. */
  throttle?: number | undefined
  /** The tools that run in the browser, by name. One of the open tabs runs each call. */
  tools?: Record<string, PageTool> | undefined
  /** How often one answer continues with results of `tools` before its user must repeat the action. Default: 20. */
  maxToolRounds?: number | undefined
  /** Gets each data part of an answer that this tab has asked for, also a transient one. */
  onData?: ((part: { type: `data-${string}`; id?: string; data: unknown }) => void) | undefined
  /** How long an action is repeated while the server is unreachable. It then fails. Default: 60. */
  retrySeconds?: number | undefined
  /** Keeps the unconfirmed actions across a reload. Default: `sessionStorage`; `false`: nothing. */
  storage?: Pick<Storage, "getItem" | "setItem" | "removeItem"> | false | undefined
}

export type SharedChatStatus =
  /** The messages have not yet arrived. */
  | "loading"
  /** An answer has been requested, by any tab, and has not begun. */
  | "submitted"
  /** An answer is arriving, or waits for one of `tools`. */
  | "streaming"
  /** The last action or the last answer has failed. All actions are possible. */
  | "error"
  | "ready"

/** Something that the user has done, and that the server has not confirmed. */
export interface PendingAction<M extends UIMessage = UIMessage> {
  id: string
  /** `"results"` has the approvals and the results of tools for one answer. `continueAnswer` is a `"regenerate"`. */
  type: "send" | "edit" | "regenerate" | "results" | "stop" | "version" | "metadata"
  /** The message that the action adds or concerns, if any. */
  messageId: string | undefined
  /** The user message of `send` or `edit`. */
  message: M | undefined
}

/** An action that has been undone. */
export interface FailedAction<M extends UIMessage = UIMessage> extends PendingAction<M> {
  error: Error
  retry: () => Promise<boolean>
  discard: () => void
}

export interface SharedChatState<M extends UIMessage = UIMessage> {
  /** The stored messages with the running answer and the effects of `pending`. An unchanged one keeps its object. */
  messages: M[]
  status: SharedChatStatus
  /** Why the last action or the last answer has failed, or else why the tab is reconnecting. */
  error: Error | undefined
  /** A request has failed, and the tab is repeating it. */
  isReconnecting: boolean
  /** The running answer waits before its next attempt, because its model has failed. */
  isPaused: boolean
  pending: PendingAction<M>[]
  /** An action stays here until it is repeated or discarded, or until the chat shows that it has arrived after all. */
  failed: FailedAction<M>[]
  /** The user messages of all tabs that follow when the running answer has ended. */
  waiting: M[]
  /** `loadOlder` has more messages. */
  hasOlder: boolean
  /** The messages that have several versions, by their ID. `index` counts from 0, and the oldest comes first. */
  versions: Record<string, { index: number; count: number }>
  /** The answers that have not finished, by the ID of their message, or of their user message if they have none. */
  outcomes: Record<string, "stopped" | "failed" | "lost">
  /** The time of each stored message by its ID, as in RFC 3339. */
  times: Record<string, string>
  /**
   * The answers that have taken several attempts, with their number, by the ID of their message. It includes a running
   * one.
   */
  attempts: Record<string, number>
  /** The metadata of the chat. */
  metadata: Record<string, unknown>
  /** The metadata that `setMetadata` has given to messages, by their ID. */
  messageMetadata: Record<string, Record<string, unknown>>
}

export interface NewQuestion<M extends UIMessage = UIMessage> {
  text?: string | undefined
  /** They are stored once, outside the message. */
  files?: Iterable<Blob | FileUIPart> | ArrayLike<Blob | FileUIPart> | null | undefined
  /** The field `metadata` of the message. */
  metadata?: M["metadata"]
}

export interface AskOptions {
  /** Further fields for this request. */
  body?: object | undefined
}

export type ToolOutput = { toolCallId: string; tool?: string } & (
  { state?: "output-available"; output: unknown } | { state: "output-error"; errorText: string }
)

/**
 * An action returns `true` when it is stored, and `false` when it has failed. It does not wait for the answer. It never
 * rejects, because the state has its error.
 */
export interface SharedChatActions<M extends UIMessage = UIMessage> {
  /** Sends a user message. Without text and files, it does nothing. */
  send: (message: NewQuestion<M>, options?: AskOptions) => Promise<boolean>
  /** Stops the answer that the tab shows or has requested, on whichever server it runs. It cannot hit a later one. */
  stop: () => Promise<boolean>
  /** Sends a new version of a user message. What `message` omits stays as it is. */
  edit: (messageId: string, message: NewQuestion<M>, options?: AskOptions) => Promise<boolean>
  /** Requests a new version of an answer, or of the answer to a user message. Default: the last one. */
  regenerate: (messageId?: string, options?: AskOptions) => Promise<boolean>
  /** Continues the last answer from its finished steps, if it has failed, is lost or was stopped. */
  continueAnswer: (options?: AskOptions) => Promise<boolean>
  /** Responds to a request for approval. The answer continues when all of its calls have a response. */
  approve: (approvalId: string, approved: boolean, reason?: string) => Promise<boolean>
  /** Supplies the result of a tool that `tools` lacks, such as a question to the user. */
  addToolOutput: (result: ToolOutput) => Promise<boolean>
  /** Continues the chat with another version of a message, on all tabs. */
  showVersion: (messageId: string, index: number) => Promise<boolean>
  /** Merges values into the metadata of the chat or of a message. `null` removes a key. */
  setMetadata: (values: Record<string, unknown>, messageId?: string) => Promise<boolean>
  /** Adds the messages before the first one. */
  loadOlder: () => Promise<boolean>
  /** Loads a file of a message with the option `headers`, which an element such as `img` cannot send. It can reject. */
  loadFile: (url: string) => Promise<Blob>
}
