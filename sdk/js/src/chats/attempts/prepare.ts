// `run.prepare` for an attempt: the options with which `streamText` keeps the order of steps.ts.
import type { ToolSet } from "ai"
import type { Call } from "../format/progress.ts"
import type { Prepared, PrepareOptions } from "../run/prepare.ts"
import { Repetition } from "./repetition.ts"
import type { Steps } from "./steps.ts"

type Execute = (input: unknown, options: { toolCallId: string }) => unknown

export async function prepare<T extends ToolSet>(
  steps: Steps,
  { tools, messages, abortSignal }: Prepared<T>,
  { idempotent = [], prepareStep }: PrepareOptions<T>,
  onError: (error: unknown) => void,
): Promise<Prepared<T>> {
  steps.isPrepared = true
  const repetition = new Repetition(steps, messages, onError)
  for (const call of steps.kept.interrupted) {
    const tool = Object.hasOwn(tools, call.toolName) && !call.providerExecuted ? tools[call.toolName] : undefined
    // A tool without execute runs in the browser, so the end of a server has not interrupted it.
    if (tool && (!tool.execute || idempotent.includes(call.toolName))) await repetition.add(call, tool).catch(onError)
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

// The AI SDK tells a streaming tool from another by its result, which must not wait. So the kind of the function
// decides.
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
