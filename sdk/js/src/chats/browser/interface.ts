// The options, the state and the actions of `SharedChat` and `useSharedChat`.

// eslint-disable-next-line @typescript-eslint/ban-ts-comment
/** @ts-ignore A program that uses only `useChatList` need not have the package. */
import type { FileUIPart, UIMessage } from "ai"

/** Runs a tool in the browser. Its result, or the message of its error, goes to the model. */
// eslint-disable-next-line @typescript-eslint/no-explicit-any -- The schema of the input is on the server.
export type PageTool = (input: any, call: { toolCallId: string; abortSignal: AbortSignal }) => unknown

/** The options of `useSharedChat` and `SharedChat`. */
export interface SharedChatOptions<M extends UIMessage = UIMessage> {
  /**
   * The ID of the chat. Choose a random one for a new chat. If the ID changes, the hook starts again with an
   * empty state.
   */
  id: string
  /**
   * The ID of the signed-in user. It keeps the chats of one user from the
   * [next user of the same browser](chat-behaviour.md#a-change-of-user), and is not sent to the server. Pass `null`
   * only if your application has no login.
   */
  user: string | null
  /**
   * The path or URL of the route that calls `chats.handle`.
   *
   * @defaultValue `"/api/chat"`.
   */
  api?: string | undefined
  /**
   * Headers for each request, for example for your login. A function is called for each request.
   *
   * ```ts
   * useSharedChat({
   *   id,
   *   user,
   *   headers: async () => ({ Authorization: `Bearer ${await fetchToken()}` }),
   * })
   * ```
   *
   * @defaultValue none.
   */
  headers?: HeadersInit | (() => HeadersInit | Promise<HeadersInit>) | undefined
  /**
   * Set it to `"include"` if your server has another origin and needs cookies.
   *
   * @defaultValue that of `fetch`, which is `"same-origin"`.
   */
  credentials?: RequestCredentials | undefined
  /**
   * The function that sends the requests.
   *
   * @defaultValue the global `fetch`.
   */
  fetch?: typeof fetch | undefined
  /**
   * Further fields for each request that starts an answer. On the server, `check` gets them as its argument,
   * and `generate` has them in `run.body`. A function is called for each request.
   *
   * @defaultValue none.
   */
  body?: object | (() => object | Promise<object>) | undefined
  /**
   * The messages to show until the chat has loaded. If your server renders the web page, pass the messages
   * of `chats.history`.
   *
   * @defaultValue none.
   */
  messages?: M[] | undefined
  /**
   * The least time between two updates for new tokens, in milliseconds. Raise it if your component is too
   * slow to render after each token.
   *
   * @defaultValue `0`.
   */
  throttle?: number | undefined
  /**
   * The functions of the [tools that run in the browser](chat-behaviour.md#tools-in-the-browser), by name.
   * The model gets the result of the function, or the message of its error. The function gets the input
   * of the call, and `{ toolCallId, abortSignal }`.
   *
   * @defaultValue none.
   */
  tools?: Record<string, PageTool> | undefined
  /**
   * How often one answer continues with the results of `tools` without the user. Each such result starts a
   * new request, so `stopWhen` on your server cannot end this loop. At the limit, the results move to
   * `failed`, and their `retry()` lets the answer go on.
   *
   * @defaultValue `20`.
   */
  maxToolRounds?: number | undefined
  /**
   * Gets each data part of an answer, including the transient ones. It is called only in the tab that has
   * requested the answer.
   *
   * @defaultValue none.
   */
  onData?: ((part: { type: `data-${string}`; id?: string; data: unknown }) => void) | undefined
  /**
   * How long the hook repeats an action while your server is unreachable. The action then
   * [fails](chat-behaviour.md#failed-actions).
   *
   * @defaultValue `60`.
   */
  retrySeconds?: number | undefined
  /**
   * Where the hook keeps unconfirmed actions, so that they survive a reload. With `false`, it stores
   * nothing, and a reload loses them.
   *
   * @defaultValue `sessionStorage`.
   */
  storage?: Pick<Storage, "getItem" | "setItem" | "removeItem"> | false | undefined
}

/** The `status` of a chat in the browser. */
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
  /** The ID of the action. */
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
  /**
   * Why the action has failed. After a refusal, its message is the body of the response, and its field
   * `reason` has the [reason](chat-routes.md#refusals).
   */
  error: Error
  /** Sends the action again, and returns whether it was stored. */
  retry: () => Promise<boolean>
  /** Removes the action from `failed`. */
  discard: () => void
}

/** The state that `useSharedChat` returns. */
export interface SharedChatState<M extends UIMessage = UIMessage> {
  /** The stored messages with the running answer and the effects of `pending`. An unchanged one keeps its object. */
  messages: M[]
  /**
   * `"loading"`, `"submitted"`, `"streaming"`, `"error"` or `"ready"`. It describes the chat and not only
   * this tab. For example, it is `"streaming"` on a phone while the answer to a message from a laptop
   * arrives.
   */
  status: SharedChatStatus
  /**
   * Why the last action or the last answer has failed, or else why the tab is reconnecting. A server that is
   * unreachable, as during a deploy, is an error only after ten seconds.
   */
  error: Error | undefined
  /** Whether the tab is repeating a request that has failed. */
  isReconnecting: boolean
  /** Whether the running answer waits for its next attempt after an error of the model. */
  isPaused: boolean
  /** The [actions](#failed-actions) that the server has not yet confirmed. */
  pending: PendingAction<M>[]
  /**
   * The actions that have failed. Each stays here until it is repeated or discarded, or until the chat shows
   * that it has arrived after all.
   */
  failed: FailedAction<M>[]
  /** The user messages of all tabs that follow when the running answer has ended. */
  waiting: M[]
  /** Whether `loadOlder` has more messages. */
  hasOlder: boolean
  /** The messages that have several versions, by their ID. `index` counts from 0, and the oldest comes first. */
  versions: Record<string, { index: number; count: number }>
  /** The answers that have not finished, by the ID of their message, or of their user message if they have none. */
  outcomes: Record<string, "stopped" | "failed" | "lost">
  /**
   * [Why answers have ended early](chat-behaviour.md#how-an-answer-ends), by the same IDs: the text of a failure, or a
   * finish reason such as `"length"`.
   */
  endings: Record<string, { errorText?: string; finishReason?: string }>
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

/** The message for `chat.send` and `chat.edit`. */
export interface NewQuestion<M extends UIMessage = UIMessage> {
  /** The text of the message. */
  text?: string | undefined
  /** A `FileList`, or a list of files or file parts. Each file is stored once, outside the message. */
  files?: Iterable<Blob | FileUIPart> | ArrayLike<Blob | FileUIPart> | null | undefined
  /** The field `metadata` of the message. */
  metadata?: M["metadata"]
}

/** The options of an action that starts an answer. */
export interface AskOptions {
  /**
   * Further fields for this one request. `send`, `edit`, `regenerate` and `continueAnswer` have this option.
   *
   * ```ts
   * await chat.send({ text: "Think hard." }, { body: { model: "slow" } })
   * ```
   *
   * @defaultValue none.
   */
  body?: object | undefined
}

/** The argument of `chat.addToolOutput`. */
export type ToolOutput = { toolCallId: string; tool?: string } & (
  { state?: "output-available"; output: unknown } | { state: "output-error"; errorText: string }
)

/**
 * The functions with which a user changes a chat. Each returns `true` when the server has stored the
 * action, and `false` if the action has failed. None of them waits for the end of the answer. Only
 * `loadFile` can reject, so a button needs no `catch`.
 */
export interface SharedChatActions<M extends UIMessage = UIMessage> {
  /**
   * Sends a user message. Without text and files, the call does nothing and returns `false`.
   *
   * ```ts
   * await chat.send({ text: "What is in this file?", files, metadata: { source: "web" } })
   * ```
   *
   * Each call sends a new message. If you call `send` in an effect, make sure that you do so only once,
   * because the `StrictMode` of React runs each effect twice.
   */
  send: (message: NewQuestion<M>, options?: AskOptions) => Promise<boolean>
  /**
   * Stops the answer that this tab shows or has requested. It cannot hit a later answer. The user message
   * stays in the chat.
   */
  stop: () => Promise<boolean>
  /**
   * Sends a new version of a user message, and requests an answer to it. What you omit stays as it was. For
   * example, if you pass only `text`, the message keeps its files.
   */
  edit: (messageId: string, message: NewQuestion<M>, options?: AskOptions) => Promise<boolean>
  /**
   * Requests a new version of an answer. Pass the ID of the answer or of its user message. Without an ID,
   * the last answer is regenerated. Its tools run again.
   */
  regenerate: (messageId?: string, options?: AskOptions) => Promise<boolean>
  /**
   * Continues the last answer in the same message, if `outcomes` lists it, or if its `finishReason` in
   * `endings` is `"length"`. The answer [keeps its finished steps](chat-behaviour.md#continuing-an-incomplete-answer).
   * While an answer is running, the call does nothing and returns `true`, so a second click or a second tab does
   * no harm.
   *
   * The continuation is a new run, like the one after an approval. It has a new `answerId`, and gets the
   * `body` and `data` of the new request. Unless it uses `createRuns` and `run.prepare`, as `createChatHandler`
   * does, your loop counts its steps from 0 again. So if it forces a tool in step 0, let it check that the last
   * message is from the user.
   */
  continueAnswer: (options?: AskOptions) => Promise<boolean>
  /** Approves or denies a tool call. The answer continues when all of its calls have a response. */
  approve: (approvalId: string, approved: boolean, reason?: string) => Promise<boolean>
  /**
   * Supplies the result of a tool that is not in `tools`, for example one that asks the user to choose.
   *
   * ```ts
   * await chat.addToolOutput({ toolCallId, output: { seat: "12A" } })
   * await chat.addToolOutput({ toolCallId, state: "output-error", errorText: "No seat." })
   * ```
   */
  addToolOutput: (result: ToolOutput) => Promise<boolean>
  /**
   * Continues the chat with another version of a message, in all tabs. The oldest version has the index 0.
   * The action fails while an answer is running.
   */
  showVersion: (messageId: string, index: number) => Promise<boolean>
  /**
   * Merges values into the metadata of the chat, or of the message with the given ID. `null` removes a key.
   * The limits are those of [`chats.setMetadata`](#read-and-change-chats-on-the-server).
   *
   * A chat exists only from its first message on. If you call `setMetadata` before that, it returns `true`
   * at once, and the values wait in `pending`. They are stored after the first message, so the first answer
   * can start without them. If your model needs a value, pass it in `body`.
   */
  setMetadata: (values: Record<string, unknown>, messageId?: string) => Promise<boolean>
  /** A tab starts with the last 25 turns. Each call adds the 25 turns before them. */
  loadOlder: () => Promise<boolean>
  /**
   * Returns a file of a message as a `Blob`. You need it if your login uses `headers`, because an `img`
   * element cannot send these.
   */
  loadFile: (url: string) => Promise<Blob>
}
