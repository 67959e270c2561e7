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
   * @defaultValue twice `maxContextBytes`, but at most 32 MiB.
   */
  maxContextFileBytes?: number
  /**
   * The prefixes of the URLs that a browser may give to a file, besides uploads and data URLs. Your server
   * or the provider downloads such a file. You need the option only if you keep
   * [files in your own storage](guides/attachments.md#files-with-a-url). The entry `"providerReference"`
   * permits [files at the provider](chat-behaviour.md#files-that-a-browser-names).
   *
   * @defaultValue none.
   */
  fileUrls?: readonly string[]
  /**
   * Of the files in user messages, the model gets only PNG, JPEG, GIF, WebP and PDF, and those with a
   * `providerReference`. It gets
   * [the text of a text file, and a note](guides/attachments.md#what-the-model-gets) for each other one. The
   * history keeps all files. A provider could otherwise reject the file in each later turn. Pass `false` if your
   * model reads more, such as audio.
   *
   * @defaultValue `true`.
   */
  commonFiles?: boolean
}

/** The options of `createChats`. */
export interface ChatsOptions extends AnswerOptions, BackgroundOptions, DeliveryOptions, FileOptions {
  /**
   * The folder with the chats of one user. It must end with a slash. Each caller of these chats can read and
   * change all chats in the folder.
   *
   * ```ts
   * createChats(mainstem, { prefix: path`users/${user}/chats/` })
   * ```
   */
  prefix: string
  /**
   * The history does not expire by default. To delete chats that nobody uses, give it a TTL here or with a
   * [rule](guides/rules.md). Choose at least 30 seconds.
   *
   * ```ts
   * createChats(mainstem, { prefix, history: { ttlSeconds: 90 * 86400 } })
   * ```
   *
   * @defaultValue no TTL.
   */
  history?: { ttlSeconds?: number }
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
   * least one turn. Each request holds these bytes
   * [in memory](limits.md#the-memory-of-your-server). The default holds a long book, and `Infinity` sets no limit.
   *
   * @defaultValue 8 MiB.
   */
  maxContextBytes?: number | undefined
  /**
   * The names of all tools that run in the browser. A browser can supply results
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
   * with [`run.steer`](#the-function-generate).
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
   * The time also runs while a tool works, so choose more than your slowest tool needs. `0` sets no limit.
   *
   * @defaultValue `600`.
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

/** The defaults that both packages share. sdk/chat-defaults.json has them as data. */
export const defaults = {
  maxBodyBytes: 8 * 1024 * 1024,
  maxContextBytes: 8 * 1024 * 1024,
  // This is longer than the timeouts of common providers and tools.
  silenceSeconds: 600,
  modelRetrySeconds: 300,
  fileUrls: [] as readonly string[],
  commonFiles: true,
}

/** Proxies and serverless platforms commonly end a silent request after 30 s. */
export const pollSecondsMax = 25

export function checkOptions(options: ChatsOptions): void {
  const { overlap = "replace", contextTurns = 1, pageTools = [], silenceSeconds = 0 } = options
  checkUnsupported(options)
  if (!(silenceSeconds >= 0))
    throw new InvalidRequestError("The option silenceSeconds is invalid. Pass a number, or 0 for no limit.")
  checkLimits(options)
  if (!areTexts(pageTools))
    throw new InvalidRequestError("The option pageTools is invalid. Pass a list with the names of tools.")
  if (!["replace", "wait", "steer"].includes(overlap) || !(contextTurns >= 1)) {
    throw new InvalidRequestError(
      'An option is invalid. overlap is "replace", "wait" or "steer", and contextTurns at least 1.',
    )
  }
}

export function checkPollSeconds({ pollSeconds = pollSecondsMax }: ChatsOptions): void {
  if (typeof pollSeconds === "number" && pollSeconds > 0 && pollSeconds <= pollSecondsMax) return
  throw new InvalidRequestError(
    `The option pollSeconds is invalid. Pass a number above 0, and at most ${pollSecondsMax}.`,
  )
}

// To ignore one of these would store messages, or keep them from the model, against the wish of the application.
function checkUnsupported({ history, context, direct }: { history?: unknown; context?: unknown; direct?: unknown }) {
  if (history !== false && context !== "page" && !direct) return
  throw new InvalidRequestError(
    "Chats always store their history, give it to the model, and send the answer through your server. Remove the " +
      "options history: false, context and direct. To keep your own database, use @mainstem/sdk/resumable-stream.",
  )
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
