// How `prepare` repeats interrupted calls. A stored call does not show whether it was allowed to start, and only the AI
// SDK knows all rules for approvals. So the SDK decides again, and runs the tool as it runs any other:
//
// - A call with a stored approval loses its error in the messages. The SDK runs such a call before its first step.
// - The other calls come from a model of this file, in a step of their own.
//
// A call whose tool does not start again keeps its error, unless it is denied or waits for the user or the browser.
//
// In the following cases, a call is not repeated, also that of a tool that runs in the browser:
//
// - Another call of the same step waits for an approval. The next attempt then only ends the run.
// - The schema, or a callback such as `experimental_refineToolInput`, changes or refuses the stored input. For example,
//   a schema may turn a text into a `Date`, but it must not turn dollars into cents. `onError` reports a changed input.
// - The new attempt lacks the tool, or `activeTools` excludes it.
// - The provider runs the tool.
// - A steering message is waiting. The model gets the error together with this message.
// - The application has passed its own `prepareStep` to `streamText`, and not to `run.prepare`.
// - The function of the application has written text or metadata before it calls `run.prepare`, or has written a step
//   before the repetition.
// - The tool runs in the browser, and the user has already approved the call.
//
// An approved call of a tool on the server is repeated without a step. `activeTools`, a steering message and
// `prepareStep` therefore do not prevent its repetition.
import { asSchema, isDeepEqualData, type LanguageModel, type ModelMessage, type ToolSet } from "ai"
import type { Call } from "../format/progress.ts"
import { unknownText, unstartedText } from "../format/results.ts"
import type { Steps } from "./steps.ts"

type Part = Exclude<ModelMessage["content"], string>[number]

interface Step {
  model: LanguageModel
  messages: ModelMessage[]
  experimental_steeringMessages?: unknown[]
}

export class Repetition {
  readonly #steps: Steps
  readonly #messages: ModelMessage[]
  readonly #onError: (error: unknown) => void
  // The calls for the step of this file.
  #calls: Call[] = []
  // The calls that the AI SDK has got again, until its next step. A later call can have the same ID.
  #due: Call[] = []
  readonly #started = new Set<Call>()
  // The number of messages before the step of this file, and the message with its results.
  #position: number | undefined
  #results: ModelMessage | undefined

  /** `messages` have the errors of the interrupted calls. `add` changes them. */
  constructor(steps: Steps, messages: ModelMessage[], onError: (error: unknown) => void) {
    this.#steps = steps
    this.#messages = messages
    this.#onError = onError
  }

  async add(call: Call, tool: ToolSet[string]): Promise<void> {
    const last = this.#messages.at(-1)
    if (last?.role === "tool" && isApproved(call, this.#messages)) {
      // A browser's call could stay open only with a second request for its approval.
      if (!tool.execute || !this.#steps.reopen(call)) return
      last.content = last.content.filter((part) => !isErrorOf(call, part))
      this.#due.push(call)
    } else if (!(await keepsInput(call, tool))) this.#onError(changedInput(call))
    else if (this.#steps.reopen(call)) this.#calls.push(call)
  }

  /** Is called before each tool starts. It throws if the call is a repetition that has changed or comes too late. */
  check({ toolCallId, toolName, input }: Call): void {
    const call = this.#due.find((call) => call.toolCallId === toolCallId)
    if (!call) return
    this.#due = this.#due.filter((other) => other !== call)
    const isSame = toolName === call.toolName && hasInput(call, input)
    if (!isSame) this.#onError(changedInput(call))
    if (!isSame || !this.#steps.isReopened(call)) throw new Error(unknownText)
    this.#started.add(call)
  }

  /** Is called before each step. It returns the settings of the step that repeats the calls, but only once. */
  takeStep({
    model,
    messages,
    experimental_steeringMessages: steering,
  }: Step): (Step & { toolChoice: "auto" }) | undefined {
    this.#due = []
    if (this.#position !== undefined) return undefined
    // The step could end the answer with an open call, and then no model would respond to the steering message.
    if (steering?.length) for (const call of this.#calls) this.#steps.giveUp(call)
    this.#calls = this.#calls.filter((call) => this.#steps.isReopened(call))
    if (!this.#calls.length) return undefined
    this.#due = this.#calls
    this.#position = messages.length
    this.#steps.onRepetition()
    return { model: modelOf(this.#calls, model), messages, toolChoice: "auto" }
  }

  /**
   * Returns the messages without that step, and with its results in place of the errors. Providers refuse a call twice.
   */
  merge(messages: ModelMessage[]): ModelMessage[] | undefined {
    const step = messages.findIndex(({ role }, i) => i >= (this.#position ?? Infinity) && role === "assistant")
    if (step < 0) return undefined
    const callOf = (part: Part) => this.#calls.find((call) => isErrorOf(call, part))
    const before = messages.slice(0, step).findLast((message) => partsOf(message).some(callOf))
    const after = messages[step + 1]
    // Version 7 of the AI SDK goes on with the merged messages, in which a later step has this position.
    this.#results ??= after
    if (after !== this.#results || before?.role !== "tool" || after?.role !== "tool") return undefined
    const isResultOf = (call: Call | undefined, part: Part) =>
      part.type === "tool-result" &&
      part.toolCallId === call?.toolCallId &&
      (this.#started.has(call) || part.output.type === "execution-denied")
    const content = before.content.map(
      (error) => after.content.find((part) => isResultOf(callOf(error), part)) ?? error,
    )
    return messages
      .map((message) => (message === before ? { ...before, content } : message))
      .filter((_, i) => i !== step && i !== step + 1)
  }
}

function changedInput({ toolCallId, toolName }: Call): Error {
  const text =
    `The call ${toolCallId} of ${toolName} is not repeated, ` +
    "because the schema or a callback changes or refuses its stored input."
  return new Error(`${text} Convert the input in execute instead.`)
}

function partsOf(message: ModelMessage | undefined): Part[] {
  return typeof message?.content === "object" ? message.content : []
}

function isErrorOf({ toolCallId }: Call, part: Part): boolean {
  return (
    part.type === "tool-result" &&
    part.toolCallId === toolCallId &&
    part.output.type === "error-text" &&
    [unknownText, unstartedText].includes(part.output.value)
  )
}

function isApproved({ toolCallId }: Call, messages: ModelMessage[]): boolean {
  const ids = partsOf(messages.at(-2)).flatMap((part) =>
    part.type === "tool-approval-request" && part.toolCallId === toolCallId ? part.approvalId : [],
  )
  return partsOf(messages.at(-1)).some(
    (part) => part.type === "tool-approval-response" && part.approved && ids.includes(part.approvalId),
  )
}

// The stream has the JSON of what the schema has returned. A date survives a second pass, but a multiplication does
// not.
async function keepsInput(call: Call, { inputSchema }: ToolSet[string]): Promise<boolean> {
  const result = await asSchema<unknown>(inputSchema).validate?.(structuredClone(call.input))
  return !result || (result.success && hasInput(call, result.value))
}

function hasInput({ input }: Call, value: unknown): boolean {
  return isDeepEqualData(JSON.parse(JSON.stringify({ input: value })), { input })
}

/** Returns a model that makes these calls in place of `own`. Without a call, it ends the loop. */
export function modelOf(calls: Call[], own: LanguageModel): LanguageModel {
  // Version 5 of the AI SDK takes only the old specification, and the later ones warn of it.
  const isOld = typeof own === "object" && own.specificationVersion === "v2"
  const end = isOld
    ? { finishReason: "tool-calls", usage: { inputTokens: 0, outputTokens: 0, totalTokens: 0 } }
    : { finishReason: { unified: "tool-calls" }, usage: { inputTokens: { total: 0 }, outputTokens: { total: 0 } } }
  const parts = calls.map(({ toolCallId, toolName, input }) => ({
    type: "tool-call",
    toolCallId,
    toolName,
    input: JSON.stringify(input),
  }))
  const start = (controller: ReadableStreamDefaultController) => {
    for (const part of [...parts, { type: "finish", ...end }]) controller.enqueue(part)
    controller.close()
  }
  return {
    specificationVersion: isOld ? "v2" : "v3",
    provider: "mainstem",
    modelId: "repetition",
    supportedUrls: { "*/*": [/^/] }, // The SDK would download the files of the messages.
    doStream: () => Promise.resolve({ stream: new ReadableStream({ start }) }),
  } as unknown as LanguageModel
}
