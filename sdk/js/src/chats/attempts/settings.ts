// The options of `createRuns`, and their check.
import { InvalidRequestError } from "../../errors.ts"
import type { Mainstem } from "../../mainstem.ts"
import { escapeName } from "../../names.ts"
import { type ChatsOptions, defaults } from "../format/options.ts"
import type { InterruptedCall } from "../format/progress.ts"
import { Leases, leaseSecondsMax } from "./leases.ts"

/** The options of `createRuns`. */
export interface RunsOptions {
  /**
   * Each running attempt has a small stream in this folder, which tells the other servers whether its server
   * is alive. Give each function its own folder, outside the folders of your users, and end it with a slash.
   * The token needs the scopes `read`, `append`, `create` and `delete` there.
   */
  folder: string
  /**
   * Ends [a run that crashes each server](chat-behaviour.md#a-run-that-crashes-its-server) or makes no
   * progress. The run fails when this many attempts have lost their server, or when this many attempts in a row
   * have stored no step.
   *
   * @defaultValue `10`.
   */
  maxAttempts?: number
  /**
   * If no server works on a run for this time, the run ends with the outcome `lost`. Choose more than the
   * longest time in which all your servers are down. The value must be a whole number above `leaseSeconds`,
   * and must exceed neither `ttlSeconds` nor a day.
   *
   * @defaultValue `600`.
   */
  deadlineSeconds?: number
  /**
   * For how long a run outlasts an [outage of its model](chat-behaviour.md#when-the-model-fails). The time
   * counts from the first of the errors in a row, and each finished step starts it anew. With 0, the first
   * error fails the run.
   *
   * A paused run needs a server that has called `runs.start`, or the webhook of `runs.handleWake`. `onError`
   * gets an error for each pause, with that of the model as its `cause`.
   *
   * The package must see the error itself, and not only its text. It does so in these cases:
   *
   * - Your function returns the result of `streamText`.
   * - `streamText` has the `prepareStep` of [`run.prepare`](#runprepare). You can then convert or wrap its
   *   result as you like. Choose the model of a step in the `prepareStep` that you pass to `run.prepare`.
   * - Your function throws the error.
   *
   * @defaultValue `300`.
   */
  modelRetrySeconds?: number | undefined
  /**
   * The most runs on which this server works at a time. It stores a further request, and
   * [leaves it to a server with room](chat-behaviour.md#limit-runs-per-server). With 0, this server
   * never calls your function. Paused runs and waiting messages do not count.
   *
   * @defaultValue no limit.
   */
  maxRuns?: number | undefined
  /**
   * Is called when this server begins the second or a later attempt of a run, for example for your log.
   *
   * @defaultValue none.
   */
  onAttempt?: (attempt: AttemptInfo) => void
}

/** The argument of `onAttempt`. */
export interface AttemptInfo {
  /** The prefix and the escaped ID of the chat. */
  chat: string
  /** The ID of the answer, for `chats.stop`. */
  answerId: string
  /** The number of the attempt that begins. */
  attempt: number
  /** `"lost"` after a crash, `"handover"` after `handOver`, and `"retry"` after a pause. */
  cause: "lost" | "handover" | "retry"
  /** The [tool calls that were running](chat-behaviour.md#interrupted-tools) when the last attempt ended. */
  interrupted: InterruptedCall[]
}

/** The options after their check, with their defaults. */
export interface Settings {
  leases: Leases
  options: ChatsOptions
  maxAttempts: number
  deadline: number
  modelRetrySeconds: number
  maxRuns: number
  onAttempt: RunsOptions["onAttempt"]
}

export function settingsOf(mainstem: Mainstem, options: ChatsOptions, own: RunsOptions): Settings {
  const { folder, maxAttempts = 10, deadlineSeconds: deadline = 600 } = own ?? {}
  const { modelRetrySeconds = defaults.modelRetrySeconds, maxRuns = Infinity, onAttempt } = own ?? {}
  const { leaseSeconds = 10 } = options
  const demand = (isMet: unknown, text: string) => {
    if (!isMet) throw new InvalidRequestError(text)
  }
  demand(
    typeof folder === "string" && folder.endsWith("/") && escapeName(folder),
    'The option folder is invalid. Pass a name that ends with a slash, such as "runs/chat/".',
  )
  demand(maxAttempts >= 1, "The option maxAttempts is invalid. Pass a number of at least 1.")
  demand(
    typeof modelRetrySeconds === "number" && modelRetrySeconds >= 0,
    "The option modelRetrySeconds is invalid. Pass a number of seconds, or 0 for no retry.",
  )
  demand(
    (Number.isInteger(maxRuns) && maxRuns >= 0) || maxRuns === Infinity,
    "The option maxRuns is invalid. Pass a whole number, or 0 for a server that leaves all runs to others.",
  )
  demand(
    leaseSeconds > 0 && Number.isInteger(deadline) && deadline > leaseSeconds && deadline <= leaseSecondsMax,
    `Runs need 0 < leaseSeconds < deadlineSeconds <= ${leaseSecondsMax}, in whole seconds.`,
  )
  demand(
    deadline <= (options.ttlSeconds || Infinity),
    "A run would expire before its deadline. Pass a deadlineSeconds of at most ttlSeconds.",
  )
  const leases = new Leases(mainstem, folder, deadline)
  return { leases, options, maxAttempts, deadline, modelRetrySeconds, maxRuns, onAttempt }
}
