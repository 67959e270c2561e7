// The options of `createChats`, and their check.
import type { AnswerOptions, BackgroundOptions, DeliveryOptions } from "../../adapters/options.ts"
import { InvalidRequestError } from "../../errors.ts"
import { areTexts } from "./fields.ts"
import { isUrlPrefix } from "./input/file-urls.ts"

/** What a user message does if an answer is running. */
export type Overlap = "replace" | "wait" | "steer"

export interface FileOptions {
  /**
   * The size of the largest [file](guides/attachments.md) in a chat. For a higher value, also raise the
   * setting `limits.max_body_bytes` of the nodes.
   *
   * @defaultValue 10 MiB.
   */
  maxFileBytes?: number
  /**
   * The total size of the files that one call of a model gets. If a chat has more, the model gets a note in
   * place of each older file.
   *
   * @defaultValue 32 MiB, or twice `maxContextBytes` if that is less.
   */
  maxContextFileBytes?: number
  /**
   * The prefixes of the URLs that a browser may give to a file, besides uploads and data URLs. Your server
   * or the provider downloads such a file. **Pass `[]`,** unless you keep
   * [files in your own storage](guides/attachments.md#files-with-a-url). The entry `"providerReference"`
   * permits [files at the provider](chat-behaviour.md#files-that-a-browser-names).
   *
   * @defaultValue all URLs and keys, except those of buckets and of files at a provider.
   */
  fileUrls?: readonly string[]
  /**
   * Of the files in user messages, the model gets only PNG, JPEG, GIF, WebP and PDF, and those with a
   * `providerReference`. It gets
   * [the text of a text file, and a note](guides/attachments.md#what-the-model-gets) for each other one. The
   * history keeps all files. Omit the option if your model reads more, such as audio.
   *
   * @defaultValue `false`.
   */
  commonFiles?: boolean
}

/** The options of `createChats`. */
export interface ChatsOptions extends AnswerOptions, BackgroundOptions, DeliveryOptions, FileOptions {
  /**
   * Your server responds only with the name of a stream, and the browser reads the answer from the nodes. It
   * then needs no open connection to your server. The transport of `useChat` must use
   * [`directFetch`](#directfetch). This option implies [`storedOnly`](javascript.md#storedonly).
   *
   * @defaultValue `false`.
   */
  direct?: boolean
  /**
   * Stores the user messages and the answers as a chat. Without it, the adapter stores only the stream of
   * each answer, and you keep the messages in your own database. `chats.handle`, the hooks and all methods
   * that read or change messages need this option.
   *
   * The history does not expire by default. To delete chats that nobody uses, give it a TTL here or with a
   * [rule](guides/rules.md). Choose at least 30 seconds.
   *
   * ```ts
   * createChats(mainstem, { history: { ttlSeconds: 90 * 86400 } })
   * ```
   *
   * @defaultValue `false`.
   */
  history?: boolean | { ttlSeconds?: number }
  /**
   * Where the messages for the model come from. With `"page"`, the model gets the messages that the browser
   * has sent. With `"store"`, it gets the stored history, and only the last message of the request counts.
   * No model then starts while the nodes are down. `"store"` needs `history`.
   *
   * **Choose `"store"` if your tools have effects,** because a browser can otherwise
   * [invent an approval](chat-behaviour.md#what-a-browser-can-add). The requests of `useSharedChat` always
   * use the stored history, but a user can send other requests to the same route.
   *
   * @defaultValue `"page"`.
   */
  context?: "page" | "store"
  /**
   * The most turns that a model gets from the stored history. Lower it to save tokens.
   * [What a model gets](chat-behaviour.md#what-a-model-gets) explains which turns of a longer chat are left
   * out.
   *
   * @defaultValue `50`.
   */
  contextTurns?: number
  /**
   * The most [bytes](limits.md#chats) of messages that a model gets from the stored history. A page of the
   * history has the same limit, and a larger user message gets status 413. A model and a page always get at
   * least one turn. Set it if you do not trust your users, because each request holds these bytes
   * [in memory](limits.md#the-memory-of-your-server). 8 MiB hold a long book.
   *
   * @defaultValue no limit for a model, and 32 MiB for the page that a tab gets.
   */
  maxContextBytes?: number | undefined
  /**
   * The names of all tools that run in the browser. With `context: "store"`, a browser can supply results
   * only for these tools, and a result for another tool gets status 409.
   *
   * The default is usually right, because your server would have run its own tools before the answer
   * finished. Name the tools if one of them needs an approval, or if you set `sendFinish: false`.
   *
   * @defaultValue each tool whose call a finished answer has left without a result.
   */
  pageTools?: readonly string[]
  /**
   * What happens if a user message arrives while an answer is running. `"replace"` stops the running answer.
   * `"wait"` answers the new message afterwards. `"steer"` passes it to the running model between two steps,
   * with [`run.steer`](#runsteer). The last two need `history`.
   * [The guide](guides/chats.md#send-a-message-during-an-answer) has an example.
   *
   * @defaultValue `"replace"`.
   */
  overlap?: Overlap
  /**
   * If a model is silent for this time, the response gets a comment, so that proxies keep the connection
   * open. `0` sends no comments.
   *
   * @defaultValue `15`.
   */
  keepAliveSeconds?: number
  /**
   * An answer fails if your model yields no chunk for this time. This ends an answer whose provider hangs.
   * The time also runs while a tool works, so choose more than your slowest tool needs.
   *
   * @defaultValue `600` with `chats.handle`, and otherwise `0`, which sets no limit.
   */
  silenceSeconds?: number | undefined
  /**
   * An open tab follows its chat with a request that waits for a change. This is the longest time that the
   * request waits, and cannot exceed 25. If your host ends functions after 10 seconds, set it to 8.
   *
   * @defaultValue `25`.
   */
  pollSeconds?: number
  /**
   * The most [live reads](limits.md#live-reads-of-tabs) that the open tabs of one prefix hold in this
   * process. Further chats are checked each second.
   *
   * @defaultValue no limit while the nodes have room, and otherwise `32`.
   */
  maxLiveReads?: number | undefined
}

/** The default of `silenceSeconds` with `handle`. It is longer than the timeouts of common providers and tools. */
export const handleSilenceSeconds = 600

/** Proxies and serverless platforms commonly end a silent request after 30 s. */
export const pollSecondsMax = 25

export function checkOptions(options: ChatsOptions): void {
  const {
    history,
    context = "page",
    overlap = "replace",
    contextTurns = 1,
    pageTools = [],
    silenceSeconds = 0,
  } = options
  if (!(silenceSeconds >= 0))
    throw new InvalidRequestError("The option silenceSeconds is invalid. Pass a number, or 0 for no limit.")
  checkLimits(options)
  if (!areTexts(pageTools))
    throw new InvalidRequestError("The option pageTools is invalid. Pass a list with the names of tools.")
  if (!["page", "store"].includes(context) || !["replace", "wait", "steer"].includes(overlap) || !(contextTurns >= 1)) {
    throw new InvalidRequestError(
      'An option is invalid. context is "page" or "store", overlap "replace", "wait" or "steer", ' +
        "and contextTurns at least 1.",
    )
  }
  if (!history && (context !== "page" || overlap !== "replace")) {
    throw new InvalidRequestError("The options context and overlap need a history. Set the option history.")
  }
}

export function checkPollSeconds({ pollSeconds = pollSecondsMax }: ChatsOptions): void {
  if (typeof pollSeconds === "number" && pollSeconds > 0 && pollSeconds <= pollSecondsMax) return
  throw new InvalidRequestError(
    `The option pollSeconds is invalid. Pass a number above 0, and at most ${pollSecondsMax}.`,
  )
}

export function needHistory({ history }: ChatsOptions): void {
  if (!history) throw new InvalidRequestError("The chats have no history. Set the option history.")
}

function checkLimits(options: ChatsOptions): void {
  if (!((options.maxLiveReads ?? 1) >= 1))
    throw new InvalidRequestError("The option maxLiveReads is invalid. Pass a number of at least 1.")
  const { fileUrls = [] } = options
  if (!areTexts(fileUrls) || !fileUrls.every(isUrlPrefix)) {
    throw new InvalidRequestError(
      'The option fileUrls is invalid. Pass a list of prefixes, with a "/" after each host.',
    )
  }
  for (const name of ["maxFileBytes", "maxContextFileBytes", "maxContextBytes"] as const) {
    if (!((options[name] ?? 1) >= 1))
      throw new InvalidRequestError(`The option ${name} is invalid. Pass a number of bytes.`)
  }
}
