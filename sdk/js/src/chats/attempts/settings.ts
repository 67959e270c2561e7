// The options of `createRuns`, and their check.
import { InvalidRequestError } from "../../errors.ts"
import type { Mainstem } from "../../mainstem.ts"
import { escapeName } from "../../names.ts"
import type { ChatsOptions } from "../format/options.ts"
import type { InterruptedCall } from "../format/progress.ts"
import type { AttemptCause } from "../format/records.ts"
import { Leases, leaseSecondsMax } from "./leases.ts"

/** `Cause` also has "retry" with the option `modelRetrySeconds`. */
export interface RunsOptions<Cause = "lost" | "handover"> {
  /**
   * The folder of the streams that show a dead server, such as `"runs/chat/"`. Give each function its own, outside the
   * folders of users. The token needs the scopes `read`, `append`, `create` and `delete` there.
   */
  folder: string
  /**
   * A run fails when this many attempts have lost their server, or this many in a row have stored no step. Default: 10.
   */
  maxAttempts?: number
  /** A run is lost if it has no server for this time. Default: 600. */
  deadlineSeconds?: number
  /**
   * For how long a run outlasts errors of its model that may pass, such as status 429 and 529. It pauses after each one.
   * Default: 0, so the first error fails the run.
   */
  modelRetrySeconds?: number | undefined
  /** The most runs on which this server works at a time. Others wait for a server with room. Default: no limit. */
  maxRuns?: number | undefined
  /** Is called when this server begins the second or a later attempt of a run. */
  onAttempt?: (attempt: AttemptInfo<Cause>) => void
}

export interface AttemptInfo<Cause = "lost" | "handover"> {
  /** The prefix and the escaped ID of the chat. */
  chat: string
  answerId: string
  attempt: number
  /** The lease of the last server has ended, this server has handed the run over, or its model has failed. */
  cause: Cause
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
  onAttempt: RunsOptions<AttemptCause>["onAttempt"]
}

export function settingsOf(mainstem: Mainstem, options: ChatsOptions, own: RunsOptions<never>): Settings {
  const { folder, maxAttempts = 10, deadlineSeconds: deadline = 600 } = own ?? {}
  const { modelRetrySeconds = 0, maxRuns = Infinity, onAttempt } = (own ?? {}) as RunsOptions<AttemptCause>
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
