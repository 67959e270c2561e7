// `run.prepare` for an attempt: the options with which `streamText` keeps the order of steps.ts.
//
// Version 5 of the AI SDK starts tools before the response has ended. A crash then keeps the response up to the first
// tool that has started, and can lose its `usage`.
import type { StopCondition, ToolSet } from "ai"
import type { Call } from "../format/progress.ts"
import { nameOf } from "../format/results.ts"
import { type Execute, type Prepared, type PrepareOptions, withFields } from "../run/prepare.ts"
import { callsOfModel } from "./earlier-steps.ts"
import type { ModelRetry } from "./model-retry.ts"
import { Position, type StepOptions } from "./position.ts"
import { modelOf, Repetition } from "./repetition.ts"
import type { Steps } from "./steps.ts"

export async function prepare<T extends ToolSet>(
  steps: Steps,
  retry: ModelRetry | undefined,
  { tools, messages, abortSignal }: Prepared<T>,
  own: PrepareOptions<T>,
  onError: (error: unknown) => void,
): Promise<Prepared<T>> {
  const toolOf = (call: Call) =>
    Object.hasOwn(tools, call.toolName) && !call.providerExecuted ? tools[call.toolName] : undefined
  await steps.onPrepare(toolOf)
  const repetition = new Repetition(steps, messages, onError)
  const { interrupted, unstarted } = steps.kept
  for (const call of [...interrupted, ...unstarted]) {
    const tool = toolOf(call)
    // A tool without execute runs in the browser, so the end of a server has not interrupted it.
    const isSafe = !tool?.execute || unstarted.includes(call) || own.idempotent?.includes(call.toolName)
    if (tool && isSafe) await repetition.add(call, tool).catch(onError)
  }
  const start = async (call: Call) => {
    repetition.check(call)
    await steps.start(call.toolCallId)
  }
  const position = new Position(steps, tools, own)
  let isComplete = false
  const stopWhen: StopCondition<T> = async (loop) => {
    await steps.settle()
    return isComplete || position.stops(loop.steps)
  }
  const prepareStep: Prepared<T>["prepareStep"] = async (step) => {
    await steps.settle()
    await position.noteLast(step.steps)
    if (!(await steps.onStep(toolOf, step.steps.length > position.hidden))) return lastStep(step)
    const merged = repetition.merge(step.messages)
    const repeating = repetition.takeStep(step)
    if (repeating) {
      position.hidden = 1
      return { ...(await position.settingsOfRepetition(step)), ...repeating }
    }
    // A server can die between the last result and the end of the loop.
    isComplete = !step.steps.length && (await position.stops([]))
    if (isComplete) {
      steps.onLastStep()
      return lastStep(step)
    }
    const settings = await position.settings({ ...step, messages: merged ?? step.messages })
    const chosen = settings.model ?? step.model
    const watched = retry?.watch(chosen)
    const model = (await position.modelOf(step, watched ?? chosen)) ?? watched
    return { ...(merged && { messages: merged }), ...settings, ...(model && { model }) }
  }
  return {
    tools: Object.fromEntries(
      Object.entries(await withFoundTools(tools, steps, onError)).map(([name, tool]) => [
        name,
        waiting(name, tool, start, abortSignal),
      ]),
    ) as T,
    messages,
    abortSignal,
    prepareStep,
    ...(own.stopWhen && { stopWhen }),
  }
}

// The AI SDK keeps what `toolSearch` has found only in memory. The results of the earlier searches have the names.
async function withFoundTools(tools: ToolSet, steps: Steps, onError: (error: unknown) => void): Promise<ToolSet> {
  const searches = Object.keys(tools).filter((name) => Symbol.for("vercel.ai.toolSearch") in tools[name]!)
  const parts = searches.length ? callsOfModel(...(await steps.position())).flat() : []
  if (parts.length && Object.values(tools).some((tool) => "experimental_toolCaller" in tool))
    onError(new Error("This attempt lacks the tools that a search within code has found. The model must search again."))
  const found = parts.flatMap((part) => {
    const isSearch = "output" in part && searches.includes(nameOf(part))
    return (isSearch && (part.output as { tools?: { name: string }[] } | undefined)?.tools) || []
  })
  const names = found.map(({ name }) => name).filter((name) => Object.hasOwn(tools, name))
  return {
    ...tools,
    ...Object.fromEntries(names.map((name) => [name, withFields(tools[name]!, { deferLoading: false })])),
  }
}

// Returns the settings with which the loop ends without a call of its model. A steering message then keeps waiting.
function lastStep<T extends ToolSet>({ model, messages, experimental_steeringMessages: steering }: StepOptions<T>) {
  const earlier = messages.slice(0, messages.length - (steering?.length ?? 0))
  return { model: modelOf([], model), messages: earlier, toolChoice: "auto" as const }
}

// The AI SDK tells a streaming tool from another by its result, which must not wait. So the kind of the function
// decides.
function waiting(
  toolName: string,
  tool: ToolSet[string],
  start: (call: Call) => Promise<void>,
  signal: AbortSignal,
): ToolSet[string] {
  const execute = tool.execute?.bind(tool) as Execute | undefined
  if (!execute) return tool
  async function* streaming(...[input, options]: Parameters<Execute>) {
    await start({ toolCallId: options.toolCallId, toolName, input })
    yield* execute!(input, options) as AsyncIterable<unknown>
  }
  const plain: Execute = async (input, options) => {
    await start({ toolCallId: options.toolCallId, toolName, input })
    return outputOf(execute(input, options), signal)
  }
  const value = Object.prototype.toString.call(tool.execute) === "[object AsyncGeneratorFunction]" ? streaming : plain
  return withFields(tool, { execute: value })
}

// `signal` is that of the run. After a timeout of the tool, the AI SDK takes its last output as the result.
async function outputOf(result: unknown, signal: AbortSignal): Promise<unknown> {
  if (!(Symbol.asyncIterator in Object(result))) return result
  let last
  for await (last of result as AsyncIterable<unknown>);
  signal.throwIfAborted() // The last output can be a fragment.
  return last
}
