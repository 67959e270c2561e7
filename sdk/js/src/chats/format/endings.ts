// How an answer has ended, beyond its outcome. The events of its end say it, so the chats of each release have it too.
import type { UIMessage } from "ai"
import { incompleteText } from "../../adapters/texts.ts"
import type { Step } from "./entries.ts"
import { isFields, typeOf } from "./fields.ts"
import type { HistoryPage } from "./views.ts"

export type Ending = NonNullable<HistoryPage["endings"]>[string]

/** A model gets this message after an answer that was cut. Many providers refuse a prompt that ends with an answer. */
export const requestToGoOn: UIMessage = {
  id: "mainstem-continue",
  role: "user",
  parts: [
    {
      type: "text",
      text: "Your answer was cut at the limit of tokens. Continue exactly where it ends, and repeat nothing.",
    },
  ],
}

/** Returns what the last end of a message has to say, unless it is an ordinary one. */
export function endingOf(steps: Step[]): Ending | undefined {
  const end = steps.findLast((step) => step.type === "end")
  if (!end) return undefined
  const events = end.events.filter(isFields)
  const error = events.find(({ type }) => type === "error" || type === "RUN_ERROR")
  const text = error?.errorText ?? error?.message
  if (end.outcome === "failed" || end.outcome === "lost")
    return { errorText: typeof text === "string" && text ? text : incompleteText }
  const last = events.findLast(({ type }) => type === "finish" || type === "RUN_FINISHED")
  // AG-UI has no field for the reason, so the Python package puts it into the metadata.
  const fields = last?.type === "finish" ? last : last?.metadata
  const finishReason = isFields(fields) && fields.finishReason
  const isUnusual = typeof finishReason === "string" && finishReason !== "stop" && finishReason !== "tool-calls"
  return isUnusual && end.outcome === "finished" ? { finishReason } : undefined
}

/** Reports whether a message ends at the limit of tokens. A continuation that has added nothing does not count. */
export function endsAtLimit(steps: Step[]): boolean {
  const isEmpty = (step: Step) =>
    step.type === "run" || (step.type === "end" && step.events.every((event) => typeOf(event) === "start"))
  const last = steps.findLast((step) => !isEmpty(step))
  return !!last && endingOf([last])?.finishReason === "length"
}
