// Creates the run of a request. Only this file chooses between the normal way and those of the older interfaces.
import { type ChatRequest, hasApproval, isNewUserMessage } from "../format/request.ts"
import type { Chat } from "../store/chat.ts"
import { UnloggedRun } from "./compat/unlogged.ts"
import { UnrecordedTurn } from "./compat/unrecorded.ts"
import { Run, type RunOptions } from "./run.ts"
import { Turn } from "./turn.ts"

/** A request of the hook, with the store's context or with an attempt gets a plain `Run` with a plain `Turn`. */
export function createRun(chat: Chat, request: ChatRequest, options: RunOptions): Run {
  const { overlap, attempt } = options
  const turn = chat.options.history
    ? new Turn(chat, request, overlap, attempt)
    : new UnrecordedTurn(chat, request, overlap, attempt)
  return needsLog(chat, turn, options) ? new Run(chat, turn, options) : new UnloggedRun(chat, turn, options)
}

// Reports whether the model must not start before the log has the request.
function needsLog(chat: Chat, { request, isNamed }: Turn, { overlap, storedOnly, attempt }: RunOptions): boolean {
  if (isNamed || attempt || storedOnly) return true
  const { history, context } = chat.options
  const mayWait = overlap !== "replace" && isNewUserMessage(request)
  return !!history && (context === "store" || mayWait || hasApproval(request))
}
