// `run.prepare`: the options with which `streamText` keeps the order of steps.ts.
import { convertToModelMessages, type ModelMessage, type PrepareStepFunction, type ToolSet, type UIMessage } from "ai"
import { InvalidRequestError } from "../../errors.ts"
import type { Call } from "../format/progress.ts"
import { nameOf, type ToolPart } from "../format/results.ts"
import { Repetition } from "./repetition.ts"
import type { Steps } from "./steps.ts"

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

interface Preparation {
  /** A run that cannot continue has none. */
  steps: Steps | undefined
  abortSignal: AbortSignal
  messages: UIMessage[]
  /** Returns the messages with the results of the calls that were repeated so far. */
  reload: () => Promise<UIMessage[]>
  onError: (error: unknown) => void
}

type Execute = (input: unknown, options: { toolCallId: string }) => unknown

export async function prepare<T extends ToolSet>(run: Preparation, options: PrepareOptions<T>): Promise<Prepared<T>> {
  const { tools = {} as T, idempotent = [], prepareStep } = options
  const { steps, abortSignal } = run
  const unknown = idempotent.find((name) => !tools[name]?.execute)
  if (unknown !== undefined)
    throw new InvalidRequestError(`idempotent names ${unknown}, but no such tool has execute. Check the name.`)
  const stored = steps?.kept.interrupted.length ? await run.reload() : run.messages
  const messages = await convertToModelMessages(
    stored.map((message) => withoutMalformedInput(message, tools)),
    { tools },
  )
  if (!steps) return { tools, messages, abortSignal, prepareStep: prepareStep ?? (() => undefined) }

  steps.isPrepared = true
  const repetition = new Repetition(steps, messages, run.onError)
  for (const call of steps.kept.interrupted) {
    const tool = Object.hasOwn(tools, call.toolName) && !call.providerExecuted ? tools[call.toolName] : undefined
    // A tool without execute runs in the browser, so the end of a server has not interrupted it.
    if (tool && (!tool.execute || idempotent.includes(call.toolName)))
      await repetition.add(call, tool).catch(run.onError)
  }
  const start = async (call: Call) => {
    repetition.check(call)
    await steps.start(call.toolCallId)
  }
  // The own function does not count the step of the repetition, so its settings for the first step reach the model.
  let hidden = 0
  return {
    tools: Object.fromEntries(Object.entries(tools).map(([name, tool]) => [name, waiting(name, tool, start)])) as T,
    messages,
    abortSignal,
    prepareStep: async (step) => {
      await steps.settle()
      const merged = repetition.merge(step.messages)
      const counted = { steps: step.steps.slice(hidden), stepNumber: step.stepNumber - hidden }
      const own = await prepareStep?.({ ...step, ...(hidden > 0 && counted), messages: merged ?? step.messages })
      const repeating = repetition.takeStep(step)
      if (repeating) hidden = 1
      return { ...own, ...(merged && { messages: own?.messages ?? merged }), ...repeating }
    },
  }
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

// The AI SDK tells a streaming tool from another by its result, which must not wait. So the kind of the function decides.
function waiting(toolName: string, tool: ToolSet[string], start: (call: Call) => Promise<void>): ToolSet[string] {
  const execute = tool.execute?.bind(tool) as Execute | undefined
  if (!execute) return tool
  async function* streaming(...[input, options]: Parameters<Execute>) {
    await start({ toolCallId: options.toolCallId, toolName, input })
    yield* execute!(input, options) as AsyncIterable<unknown>
  }
  const plain: Execute = async (input, options) => {
    await start({ toolCallId: options.toolCallId, toolName, input })
    return outputOf(execute(input, options))
  }
  const value = Object.prototype.toString.call(tool.execute) === "[object AsyncGeneratorFunction]" ? streaming : plain
  const properties = { ...Object.getOwnPropertyDescriptors(tool), execute: { value, enumerable: true, writable: true } }
  return Object.create(Object.getPrototypeOf(tool) as object, properties) as ToolSet[string]
}

async function outputOf(result: unknown): Promise<unknown> {
  if (!(Symbol.asyncIterator in Object(result))) return result
  let last
  for await (last of result as AsyncIterable<unknown>);
  return last
}
