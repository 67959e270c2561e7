// `run.prepare` for each run: the options for `streamText`. An attempt adds the wait of the tools for the store.
import { convertToModelMessages, type ModelMessage, type PrepareStepFunction, type ToolSet, type UIMessage } from "ai"
import { InvalidRequestError } from "../../errors.ts"
import { nameOf, type ToolPart } from "../format/results.ts"

export interface PrepareOptions<T extends ToolSet> {
  tools?: T
  /**
   * The tools that may run again after an interruption. The repetition has the same `toolCallId`, so use it as the key
   * for the service behind the tool.
   */
  idempotent?: readonly (keyof T & string)[]
  /** Your own function of this name. The result has one that first waits until the store has the last step. */
  prepareStep?: PrepareStepFunction<NoInfer<T>>
}

/** Options for `streamText`. */
export interface Prepared<T extends ToolSet> {
  tools: T
  messages: ModelMessage[]
  abortSignal: AbortSignal
  prepareStep: PrepareStepFunction<T>
}

/**
 * Returns the options for a run that cannot continue. It calls `load` for the messages after it has checked the tools.
 */
export async function plainOptions<T extends ToolSet>(
  load: () => UIMessage[] | Promise<UIMessage[]>,
  abortSignal: AbortSignal,
  { tools = {} as T, idempotent = [], prepareStep }: PrepareOptions<T>,
): Promise<Prepared<T>> {
  const unknown = idempotent.find((name) => !tools[name]?.execute)
  if (unknown !== undefined) {
    throw new InvalidRequestError(`idempotent names ${unknown}, but no such tool has execute. Check the name.`)
  }
  const stored = (await load()).map((message) => withoutMalformedInput(message, tools))
  const messages = await convertToModelMessages(stored, { tools })
  return { tools, messages, abortSignal, prepareStep: prepareStep ?? (() => undefined) }
}

// Within one call of `streamText`, the provider gets an empty object for an input that is no JSON. Some refuse a text.
// Only the provider's own tools can have a text as their input.
function withoutMalformedInput(message: UIMessage, tools: ToolSet): UIMessage {
  const isMalformed = (part: ToolPart) => {
    const input = part.input ?? (part as { rawInput?: unknown }).rawInput
    return part.state === "output-error" && typeof input === "string" && tools[nameOf(part)]?.type !== "provider"
  }
  return {
    ...message,
    parts: message.parts.map((part) => ("toolCallId" in part && isMalformed(part) ? { ...part, input: {} } : part)),
  }
}
