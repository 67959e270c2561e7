// The options of `createChats`, and their check.
import type { AnswerOptions, BackgroundOptions, DeliveryOptions } from "../../adapters/options.ts"
import { InvalidRequestError } from "../../errors.ts"
import { areTexts } from "./fields.ts"
import { isUrlPrefix } from "./input/file-urls.ts"

/** What a user message does if an answer is running. */
export type Overlap = "replace" | "wait" | "steer"

export interface FileOptions {
  /** The size of the largest file. A higher value also needs `limits.max_body_bytes` on the nodes. Default: 10 MiB. */
  maxFileBytes?: number
  /** The size of all files that one model gets. In place of older ones, it gets a note. Default: 32 MiB. */
  maxContextFileBytes?: number
  /**
   * The prefixes of the URLs that a file in a message may have. Your server or the provider downloads such a file. `[]`
   * permits only uploads and data URLs. Default: `["http://", "https://", "/"]`.
   */
  fileUrls?: readonly string[]
  /**
   * Of the files in user messages, a model gets only PNG, JPEG, GIF, WebP and PDF. It gets the text of a text file, and
   * a note for each other one. Default: it gets all files.
   */
  commonFiles?: boolean
}

export interface ChatsOptions extends AnswerOptions, BackgroundOptions, DeliveryOptions, FileOptions {
  /** Responds only with the name of the stream. The tab reads it from the nodes, with `directFetch`. */
  direct?: boolean
  /** Stores the user messages and the answers. Without its own `ttlSeconds`, the history has no TTL. */
  history?: boolean | { ttlSeconds?: number }
  /**
   * Where the messages for the model come from. With `"store"`, only the last message of a request counts, and no
   * model starts without the nodes. Default: `"page"`.
   */
  context?: "page" | "store"
  /**
   * The most user messages, each with its answer, that a model gets from the store. Beyond them, it loses a third at
   * once, so that the beginning of its prompt stays the same for the next turns. Default: 50.
   */
  contextTurns?: number
  /**
   * The most bytes of messages that a model gets from the store, and that a page of the history has. Both have at least
   * one turn. A larger user message is refused. Default: no limit for a model, and 32 MiB for the page of a tab.
   */
  maxContextBytes?: number | undefined
  /**
   * The names of all tools that run in the browser. With `context: "store"`, a browser can supply only their results.
   * Default: the tools that a finished answer could have run, and has left without a result.
   */
  pageTools?: readonly string[]
  /**
   * A user message stops the running answer, waits for its end, or enters it between two steps. Default: `"replace"`.
   */
  overlap?: Overlap
  /** A response sends a comment after this time without a chunk, so that proxies keep it open. Default: 15; 0: none. */
  keepAliveSeconds?: number
  /**
   * An answer fails if `generate` yields no chunk for this time, also during a tool. Default: 600 with `handle`, and
   * otherwise 0, which sets no limit.
   */
  silenceSeconds?: number | undefined
  /**
   * For how long the request of a tab waits for a change. Lower it if your host ends functions earlier. Default and
   * maximum: 25.
   */
  pollSeconds?: number
  /**
   * The most live reads that the waiting tabs of the prefix hold in this process. Further chats are checked each second.
   * Default: 32, or no limit as long as the client has served only one prefix.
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
