// `run.prepare`: the options with which `streamText` keeps the order of steps.ts.
import { convertToModelMessages, type ModelMessage, type PrepareStepFunction, type ToolSet, type UIMessage, type UIMessageChunk } from "ai"
import { InvalidRequestError } from "../../errors.ts"
import type { Call } from "./progress.ts"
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
  /** The `context` of each tool for a repetition. Pass the value that `streamText` gets. */
  toolsContext?: Record<string, unknown>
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
  /** Returns the messages with the results of the repeated calls. */
  reload: () => Promise<UIMessage[]>
  onError: (error: unknown) => void
}

type Execute = (input: unknown, options: { toolCallId: string }) => unknown

export async function prepare<T extends ToolSet>(run: Preparation, options: PrepareOptions<T>): Promise<Prepared<T>> {
  const { tools = {} as T, idempotent = [], prepareStep, toolsContext } = options
  const { steps, abortSignal } = run
  const unknown = idempotent.find((name) => !tools[name]?.execute)
  if (unknown !== undefined) throw new InvalidRequestError(`idempotent names ${unknown}, but no such tool has execute. Check the name.`)
  let messages = await convertToModelMessages(run.messages, { tools })
  if (!steps) return { tools, messages, abortSignal, prepareStep: prepareStep ?? (() => undefined) }

  steps.isPrepared = true
  const repeated = steps.kept.interrupted.filter(({ toolName }) => idempotent.includes(toolName))
  const repeat = (call: Call) => {
    const { toolCallId, toolName, input } = call
    const more = { toolCallId, messages, abortSignal, context: toolsContext?.[toolName] }
    return steps.repeat(call, () => resultsOf(call, () => (tools[toolName]!.execute as Execute)(input, more), run))
  }
  await Promise.all(repeated.map(repeat))
  if (repeated.length) messages = await convertToModelMessages(await run.reload(), { tools })
  return {
    tools: Object.fromEntries(Object.entries(tools).map(([name, tool]) => [name, waiting(tool, steps)])) as T,
    messages,
    abortSignal,
    prepareStep: async (step) => (await steps.settle(), prepareStep?.(step)),
  }
}

// The AI SDK tells a streaming tool from another by its result, which must not wait. So the kind of the function decides.
function waiting(tool: ToolSet[string], steps: Steps): ToolSet[string] {
  const execute = tool.execute?.bind(tool) as Execute | undefined
  if (!execute) return tool
  async function* streaming(...[input, options]: Parameters<Execute>) {
    await steps.start(options.toolCallId)
    yield* execute!(input, options) as AsyncIterable<unknown>
  }
  const plain: Execute = async (input, options) => {
    await steps.start(options.toolCallId)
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

// As with the AI SDK, only the model gets the text of an error.
async function resultsOf({ toolCallId, dynamic }: Call, execute: () => unknown, run: Preparation) {
  let results: [UIMessageChunk, UIMessageChunk]
  try {
    const result = { type: "tool-output-available", toolCallId, dynamic, output: (await outputOf(execute())) ?? null } as const
    results = [result, result]
  } catch (error) {
    if (!run.abortSignal.aborted) run.onError(error)
    const result = { type: "tool-output-error", toolCallId, dynamic, errorText: "An error occurred." } as const
    results = [result, { ...result, errorText: error instanceof Error ? error.message : String(error) }]
  }
  return results
}
