// The options of `createChatHandler`, their check, and its defaults for the objects below it.
import type { ToolSet, UIMessage } from "ai"
import { InvalidRequestError } from "../../errors.ts"
import { leaseSecondsMax } from "../attempts/leases.ts"
import type { RunsOptions } from "../attempts/settings.ts"
import type { ChatsOptions } from "../format/options.ts"
import type { HandleOptions } from "../routes/serve.ts"
import type { AgentCall, AgentRun } from "./agent.ts"

/** The options of `createChatHandler`. */
export interface ChatHandlerOptions<
  T extends ToolSet = ToolSet,
  R extends Request = Request,
  A extends unknown[] = [],
> {
  /**
   * Returns the ID of the signed-in user. Without an ID, the request gets status 401. A request reaches only
   * the chats in `users/ID/chats/`, so you need no other check of ownership. The function gets all arguments
   * of the handler, and must not read the body.
   */
  user: (request: R, ...more: A) => string | null | undefined | Promise<string | null | undefined>
  /**
   * Returns the options of `streamText`, or a `ToolLoopAgent`. The package adds the messages and the abort
   * signal, and makes the call. Without `stopWhen`, an answer has at most 20 steps.
   *
   * The function is called in each [attempt](chat-behaviour.md#runs-that-continue). A later attempt has no
   * request, so do not read cookies or headers here. The argument has the [fields of `run`](#the-function-generate),
   * and also `user` and the `UIMessage`s in `messages`.
   *
   * The options can have two further fields. [`idempotent`](#runprepare) names the tools that may run twice.
   * `call` takes the place of `streamText`, and gets its complete options. Use it to send sources or metadata,
   * or to [bill the tokens](guides/database.md#bill-each-model-call):
   *
   * ```ts
   * createChatHandler(mainstem, {
   *   user: userOf,
   *   agent: () => ({
   *     model,
   *     call: (options) =>
   *       toUIMessageStream({ stream: streamText(options).stream, sendSources: true }),
   *   }),
   * })
   * ```
   *
   * For an agent, return `{ agent, idempotent }`. This object can also have the `options` and the
   * `experimental_steering` of `agent.stream`. To change the messages, use [`prepareStep`](#runprepare).
   */
  agent: (run: AgentRun) => AgentCall<T> | Promise<AgentCall<T>>
  /**
   * Returns the [options of `chats.handle`](#chatshandle) for one request, such as `check`. Here, `data` must
   * be an object.
   *
   * @defaultValue none.
   */
  handle?: (user: string, request: R) => HandleOptions<UIMessage, object> | Promise<HandleOptions<UIMessage, object>>
  /**
   * The [options of `createChats`](#createchats), such as `onError`. `prefix`
   * replaces `users/` in the folder of each user.
   *
   * @defaultValue `prefix: "users/"`.
   */
  chats?: Partial<ChatsOptions>
  /**
   * The [options of `createRuns`](#createruns), and [`graceSeconds`](#the-runs). A handler continues the
   * runs in its `folder` whose chats are below its `prefix`. So two handlers must differ in one of them.
   *
   * @defaultValue `folder: "runs/chat/"`.
   */
  runs?: Partial<RunsOptions> & { graceSeconds?: number | undefined }
  /**
   * Set it on a [serverless platform](guides/deploys.md#on-a-serverless-platform). `maxSeconds` is the time
   * limit of your function. An invocation hands over its runs in time before this limit, and the handler also
   * serves the webhook that continues them.
   *
   * @defaultValue none.
   */
  serverless?: { waitUntil: (work: Promise<unknown>) => void; maxSeconds: number } | undefined
}

/** The options after their check, with their defaults. */
export interface HandlerSettings {
  chats: ChatsOptions
  runs: RunsOptions
  graceSeconds: number
  /** When an invocation of a serverless function begins its hand-over. */
  leaveSeconds: number | undefined
}

// After the grace, the hand-over still needs a few requests.
const reserveSeconds = 10
const names = ["user", "agent", "handle", "chats", "runs", "serverless"]

export function handlerSettingsOf(options: Partial<ChatHandlerOptions> = {}): HandlerSettings {
  const { user, agent, handle, chats = {}, runs = {}, serverless } = options
  const { prefix = "users/" } = chats
  const { folder = "runs/chat/", graceSeconds = 20 } = runs
  // A misplaced `toolApproval` or `check` would silently have no effect.
  const unknown = Object.keys(options).find((name) => !names.includes(name))
  demand(
    unknown === undefined,
    `createChatHandler has no option ${unknown}. Return the options of streamText from agent, and those of ` +
      "chats.handle from handle. Put those of createChats into chats, and those of createRuns into runs.",
  )
  demand(typeof user === "function", "The option user is missing. Pass a function that returns the ID of the user.")
  demand(
    typeof agent === "function",
    "The option agent is missing. Pass a function that returns the options of streamText.",
  )
  demand(
    !handle || typeof handle === "function",
    "The option handle is invalid. Pass a function that returns the options.",
  )
  demand(
    graceSeconds >= 0 && graceSeconds <= leaseSecondsMax,
    `graceSeconds is invalid. Pass a number from 0 to ${leaseSecondsMax}.`,
  )
  const leaveSeconds = serverless ? serverless.maxSeconds - graceSeconds - reserveSeconds : undefined
  demand(
    !serverless || (typeof serverless.waitUntil === "function" && leaveSeconds! > 0 && leaveSeconds! < leaseSecondsMax),
    `The option serverless needs the function waitUntil, and a maxSeconds above graceSeconds + ${reserveSeconds}, up to a day.`,
  )
  const { waitUntil } = serverless || chats
  return {
    chats: { ...chats, prefix, waitUntil },
    runs: { ...runs, folder },
    graceSeconds,
    leaveSeconds,
  }
}

function demand(isMet: boolean, text: string): void {
  if (!isMet) throw new InvalidRequestError(text)
}
