// How `prepare` repeats interrupted calls. A stored call does not show whether it was allowed to start, and only the AI
// SDK knows all rules for approvals. So the SDK decides again, and runs the tool as it runs any other:
//
// - A call with a stored approval loses its error in the messages. The SDK runs such a call before its first step.
// - The other calls come from a model of this file, in a step of their own.
import { asSchema, isDeepEqualData, type LanguageModel, type ModelMessage, type ToolSet } from "ai"
import type { Call } from "./progress.ts"
import { type Steps, unknownText } from "./steps.ts"

type Part = Exclude<ModelMessage["content"], string>[number]

export class Repetition {
  readonly #steps: Steps
  readonly #messages: ModelMessage[]
  readonly #calls: Call[] = []
  #isTaken = false

  /** `messages` have the errors of the interrupted calls. `add` changes them. */
  constructor(steps: Steps, messages: ModelMessage[]) {
    this.#steps = steps
    this.#messages = messages
  }

  /** It throws if the tool would get another input. The call then keeps its error. */
  async add(call: Call, tool: ToolSet[string]): Promise<void> {
    const last = this.#messages.at(-1)
    if (tool.execute && last?.role === "tool" && isApproved(call, this.#messages)) {
      if (this.#steps.reopen(call)) last.content = last.content.filter((part) => !isErrorOf(call, part))
    } else if (!(await keepsInput(call, tool))) {
      const text = `The call ${call.toolCallId} of ${call.toolName} is not repeated, because the schema changes or refuses its stored input.`
      throw new Error(`${text} Convert the input in execute instead.`)
    } else if (this.#steps.reopen(call)) this.#calls.push(call)
  }

  /** Returns the settings of the step that repeats the calls, but only once. */
  takeStep(model: LanguageModel): { model: LanguageModel; activeTools: string[]; toolChoice: "auto" } | undefined {
    if (this.#isTaken || !this.#calls.length) return undefined
    this.#isTaken = true
    this.#steps.onRepetition()
    const isOld = typeof model === "object" && model.specificationVersion === "v2"
    return { model: modelOf(this.#calls, isOld), activeTools: this.#calls.map(({ toolName }) => toolName), toolChoice: "auto" }
  }

  /** Returns the messages without that step, and with its results in place of the errors. Providers refuse a call twice. */
  merge(messages: ModelMessage[]): ModelMessage[] | undefined {
    const callOf = (part: Part) => this.#calls.find((call) => isErrorOf(call, part))
    const isCall = (part: Part) => part.type === "tool-call" && part.toolCallId === this.#calls[0]!.toolCallId
    const errors = messages.findLastIndex((message) => partsOf(message).some(callOf))
    const step = errors < 0 ? -1 : messages.findIndex((message, i) => i > errors && partsOf(message).some(isCall))
    const [before, after] = [messages[errors], messages[step + 1]]
    if (step < 0 || before?.role !== "tool" || after?.role !== "tool") return undefined
    const resultOf = (call: Call | undefined) => after.content.find((part) => part.type === "tool-result" && part.toolCallId === call?.toolCallId)
    const content = before.content.map((part) => resultOf(callOf(part)) ?? part)
    return messages.map((message) => (message === before ? { ...before, content } : message)).filter((_, i) => i !== step && i !== step + 1)
  }
}

function partsOf(message: ModelMessage | undefined): Part[] {
  return typeof message?.content === "object" ? message.content : []
}

function isErrorOf({ toolCallId }: Call, part: Part): boolean {
  return part.type === "tool-result" && part.toolCallId === toolCallId && part.output.type === "error-text" && part.output.value === unknownText
}

function isApproved({ toolCallId }: Call, messages: ModelMessage[]): boolean {
  const ids = partsOf(messages.at(-2)).flatMap((part) => (part.type === "tool-approval-request" && part.toolCallId === toolCallId ? part.approvalId : []))
  return partsOf(messages.at(-1)).some((part) => part.type === "tool-approval-response" && part.approved && ids.includes(part.approvalId))
}

// The stream has the JSON of what the schema has returned. A date survives a second pass, but a multiplication does not.
async function keepsInput({ input }: Call, { inputSchema }: ToolSet[string]): Promise<boolean> {
  const result = await asSchema<unknown>(inputSchema).validate?.(structuredClone(input))
  return !result || (result.success && isDeepEqualData(JSON.parse(JSON.stringify(result.value)), input))
}

// Version 5 of the AI SDK takes only the old specification, and the later ones warn of it.
function modelOf(calls: Call[], isOld: boolean): LanguageModel {
  const end = isOld
    ? { finishReason: "tool-calls", usage: { inputTokens: 0, outputTokens: 0, totalTokens: 0 } }
    : { finishReason: { unified: "tool-calls" }, usage: { inputTokens: { total: 0 }, outputTokens: { total: 0 } } }
  const parts = calls.map(({ toolCallId, toolName, input }) => ({ type: "tool-call", toolCallId, toolName, input: JSON.stringify(input) }))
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
