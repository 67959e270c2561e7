// Starts the run of a request, and responds to the tab that has sent it.
import type { UIMessageChunk } from "ai"
import { guarded } from "../../adapters/shared.ts"
import { blockedText } from "../../adapters/texts.ts"
import { filesOf } from "../format/file-parts.ts"
import { checkOptions, type Overlap } from "../format/options.ts"
import { errorTextOf, type Reason, type Refusal } from "../format/refusals.ts"
import type { ChatRequest } from "../format/request.ts"
import { checkMessageSize } from "../format/sizes.ts"
import type { Attempt, FirstAttempts } from "../run/attempt-interface.ts"
import type { Generate } from "../run/model-call.ts"
import { Run } from "../run/run.ts"
import { Polls } from "../store/polls.ts"
import { refusalOfAccount } from "./accounts.ts"
import { refuse } from "./errors.ts"
import { forAsker } from "./joining.ts"
import { unlessDown } from "./outages.ts"
import { requestOf } from "./request.ts"
import { cutAt, responseOf, responseOfRun, withAnswerId } from "./responses.ts"
import type { ChatScope } from "./scope.ts"

/** What answers a request: the function of the application, and for runs that continue the source of their attempts. */
export interface Answerer {
  generate: Generate
  attempts: FirstAttempts | undefined
}

interface StartOptions {
  overlap?: Overlap | undefined
  data?: unknown
  storedOnly?: boolean
  respondsEarly?: boolean
}

const reasons: Partial<Record<Refusal, Reason>> = {
  stale: "CHAT_CHANGED",
  unpermitted: "RESULT_NOT_ALLOWED",
  blocked: "FOLDER_BLOCKED",
}

/** Checks a request, and returns its run when the log has it or has refused it. */
export async function startRun(
  scope: ChatScope,
  body: ChatRequest,
  { generate, attempts }: Answerer,
  more: StartOptions,
): Promise<Run> {
  const { options } = scope
  const { overlap = options.overlap ?? "replace", data } = more
  const { storedOnly = !!options.storedOnly, respondsEarly = false } = more
  checkOptions({ ...options, overlap })
  const request = requestOf(body, options)
  const chat = scope.chat(request.id)
  const last = request.messages.at(-1)!
  checkMessageSize(last, options)
  if (last.role === "user" && filesOf(last).length) await guarded(options, () => chat.files.check([last]))()
  const create = (attempt?: Attempt) => new Run(chat, request, { overlap, storedOnly, respondsEarly, attempt, data })
  const run = attempts ? attempts.begin(data, create) : create()
  await run.start(generate)
  return run
}

/** Returns the text for a request that the log has refused, unless the response has an answer for it. */
export function conflictOf({ refusal }: Run): string | undefined {
  return refusal === "blocked" ? blockedText : errorTextOf(refusal)
}

/** Starts the run of a request, and returns the response. A tab that has chosen the ID of the run repeats its request. */
export async function answer(
  scope: ChatScope,
  body: ChatRequest,
  answerer: Answerer,
  more: StartOptions,
): Promise<Response> {
  const start = async () => responseToSender(scope, await startRun(scope, body, answerer, more), answerer)
  const { id, mainstem } = (body ?? {}) as Partial<ChatRequest>
  const refusal = mainstem?.account && (await refusalOfAccount(scope.prefix, mainstem.account))
  if (refusal) return refusal
  return mainstem?.answerId && id ? unlessDown(scope.chat(id), start()) : start()
}

function responseToSender({ mainstem, prefix, options }: ChatScope, run: Run, { attempts }: Answerer): Response {
  const conflict = conflictOf(run)
  if (conflict) return refuse(reasons[run.refusal!] ?? "CONFLICT", conflict)
  const { attempt, request } = run
  const continues = (attempt && request.messages.at(-1)?.role === "assistant") || undefined
  async function* records(signal: AbortSignal) {
    if (attempt) yield { mainstem: "job" } as unknown as UIMessageChunk
    let last: UIMessageChunk | undefined
    for await ([, last] of run.delivery.entries(signal)) yield last
    const errorText = errorTextOf(run.refusal)
    if (errorText && last?.type !== "error") yield { type: "error", errorText } as const
  }
  // A tab can repeat its request any number of times.
  const reader = run.refusal === "repeated" ? Polls.readerOf(mainstem, prefix, options) : mainstem
  const response =
    options.storedOnly || run.refusal === "repeated"
      ? responseOfRun(reader, { stream: run.name, continues }, options)
      : responseOf(attempt ? (signal) => forAsker(records(signal), !!continues) : records, options)
  withAnswerId(response, run.id)
  const resumes = !!(request.mainstem ?? request.seen)
  return attempt ? cutAt(response, (cut) => onMove(attempt, attempts!, cut), resumes) : response
}

// Calls `cut` when this server can no longer send the answer. The result cancels this.
function onMove(attempt: Attempt, attempts: FirstAttempts, cut: () => void): () => void {
  let forget = () => attempt.left.removeEventListener("abort", onLeft)
  const onLeft = () => (attempt.isFollowed ? void (forget = attempts.onLeft(cut)) : cut())
  if (attempt.left.aborted) onLeft()
  else attempt.left.addEventListener("abort", onLeft)
  return () => forget()
}
