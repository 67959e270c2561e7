// `run.prepare` for each run: the options for `streamText`. An attempt adds the wait of the tools for the store.
import {
  convertToModelMessages,
  type ModelMessage,
  type PrepareStepFunction,
  type StopCondition,
  type ToolSet,
  type UIMessage,
} from "ai"
import { InvalidRequestError } from "../../errors.ts"
import { nameOf, type ToolPart } from "../format/results.ts"

/** The options of `run.prepare`. */
export interface PrepareOptions<T extends ToolSet> {
  /**
   * Your tools. If a tool yields preliminary results, write its `execute` as an `async function*`. Other
   * kinds of functions lose these results.
   *
   * @defaultValue no tools.
   */
  tools?: T
  /**
   * The names of the tools that are safe to run twice. The next attempt repeats an interrupted call of such
   * a tool, and the model gets its result instead of an error. The repetition has the same `toolCallId`, so
   * use this ID as the idempotency key for the service behind the tool.
   * [Some calls cannot be repeated](#tools-in-a-run-that-continues).
   *
   * Each name must be that of a tool with `execute`, or `prepare` throws an `InvalidRequestError`. If your
   * users have different tools, build the list from those of the current user.
   *
   * @defaultValue none.
   */
  idempotent?: readonly (keyof T & string)[]
  /**
   * Your own `prepareStep`. Pass it here and not to `streamText`, where it would replace the function that
   * waits for the storage of each step. Its `stepNumber` and `steps` cover all attempts.
   *
   * The `messages` and `instructions` that it returns hold for later steps, so the run stores them
   * [where only backends can read them](security.md#what-a-users-token-reads-of-a-chat). A later
   * attempt can call your function again for a finished step, for example for step 0. So put each action that
   * must not happen twice into a tool.
   *
   * The steps of an earlier attempt lack files, contexts and the request. An instance of your own class in a
   * result is plain JSON there, and a variable that your function has set after step 0 is empty again. If your
   * function throws because of that, the answer fails.
   *
   * ```ts
   * await run.prepare({
   *   tools,
   *   prepareStep: ({ stepNumber }) => (stepNumber > 10 ? { toolChoice: "none" } : {}),
   * })
   * ```
   *
   * @defaultValue none.
   */
  prepareStep?: PrepareStepFunction<NoInfer<T>>
  /**
   * Your conditions for the end of the loop. They get the steps of all attempts, and the result then has the
   * option `stopWhen` too. If the stored steps already meet a condition, the attempt ends the run without a
   * call of the model. A `stopWhen` that you pass only to `streamText` counts the steps of one attempt.
   *
   * @defaultValue none.
   */
  stopWhen?: StopCondition<NoInfer<T>> | StopCondition<NoInfer<T>>[]
}

/** Options for `streamText`. */
export interface Prepared<T extends ToolSet> {
  /** Your tools, which now wait until their call is stored. */
  tools: T
  /** The messages, converted for the model. */
  messages: ModelMessage[]
  /** The signal that stops the model. */
  abortSignal: AbortSignal
  /** Waits until the last step is stored, and then calls your own `prepareStep`. */
  prepareStep: PrepareStepFunction<T>
  /** Your conditions, for the steps of all attempts. It exists only if you have passed it. */
  stopWhen?: StopCondition<T> | StopCondition<T>[]
}

export type Execute = (input: unknown, options: { toolCallId: string; abortSignal?: AbortSignal }) => unknown

/**
 * Returns the options for a run that cannot continue. It calls `load` for the messages after it has checked the tools.
 */
export async function plainOptions<T extends ToolSet>(
  load: () => UIMessage[] | Promise<UIMessage[]>,
  abortSignal: AbortSignal,
  { tools = {} as T, idempotent = [], prepareStep, stopWhen }: PrepareOptions<T>,
): Promise<Prepared<T>> {
  const unknown = idempotent.find((name) => !tools[name]?.execute)
  if (unknown !== undefined) {
    throw new InvalidRequestError(`idempotent names ${unknown}, but no such tool has execute. Check the name.`)
  }
  const messages = await modelMessagesOf(await load(), tools)
  return { tools, messages, abortSignal, prepareStep: prepareStep ?? (() => undefined), ...(stopWhen && { stopWhen }) }
}

/** Returns the messages as the loop of the AI SDK has given them to the model. */
export async function modelMessagesOf(messages: UIMessage[], tools: ToolSet): Promise<ModelMessage[]> {
  const stored = messages.map((message) => withoutMalformedInput(message, tools))
  const converted = (await convertToModelMessages(stored, { tools })).map(withDenials)
  return converted.map((message, i) => withDecidedLast(message, converted[i - 1]))
}

// The loop has the results of the calls that wait for their user only after those of the other calls.
function withDecidedLast(message: ModelMessage, calls: ModelMessage | undefined): ModelMessage {
  if (message.role !== "tool" || calls?.role !== "assistant" || typeof calls.content === "string") return message
  const asked = calls.content.flatMap((part) =>
    part.type === "tool-approval-request" && !part.isAutomatic ? part.toolCallId : [],
  )
  const rankOf = (part: (typeof message.content)[number]) =>
    part.type === "tool-result" && asked.includes(part.toolCallId)
      ? 1 + Number(part.output.type === "execution-denied")
      : 0
  return { ...message, content: [...message.content].sort((a, b) => rankOf(a) - rankOf(b)) }
}

// The loop tells the model that a call is denied, but the conversion makes an error of the tool from it. Each such
// error directly follows its decision.
function withDenials(message: ModelMessage): ModelMessage {
  if (message.role !== "tool") return message
  const content = message.content.map((part, i) => {
    const decision = message.content[i - 1]
    const isDenied = decision?.type === "tool-approval-response" && !decision.approved && !decision.providerExecuted
    if (!isDenied || part.type !== "tool-result") return part
    return { ...part, output: { type: "execution-denied" as const, reason: decision.reason } }
  })
  return { ...message, content }
}

/** Returns a tool with other fields. It keeps the getters and the class of the tool. */
export function withFields(
  tool: ToolSet[string],
  fields: { execute?: Execute; deferLoading?: false },
): ToolSet[string] {
  const properties = { ...Object.getOwnPropertyDescriptors(tool), ...Object.getOwnPropertyDescriptors(fields) }
  return Object.create(Object.getPrototypeOf(tool) as object, properties) as ToolSet[string]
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
