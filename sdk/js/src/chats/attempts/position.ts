// Gives the loop of the AI SDK its position back. Its own count begins at 0 in each attempt, so the `prepareStep` and
// `stopWhen` of the application get the steps of the earlier attempts too.
import type { ModelMessage, PrepareStepFunction, StepResult, ToolSet } from "ai"
import type { PrepareOptions } from "../run/prepare.ts"
import { callsOfModel, stepResultOf } from "./earlier-steps.ts"
import type { Steps } from "./steps.ts"

export type StepOptions<T extends ToolSet> = Parameters<PrepareStepFunction<T>>[0]
type Settings<T extends ToolSet> = NonNullable<Awaited<ReturnType<PrepareStepFunction<T>>>>

/** What `prepareStep` has left for the later steps. `messages` replaces the first `length` messages. */
interface Carried<T extends ToolSet> {
  settings: Settings<T>
  messages: ModelMessage[] | undefined
  length: number
}

export class Position<T extends ToolSet> {
  /** The number of steps that the loop has got from this package, and not from the model. */
  hidden = 0
  readonly #steps: Steps
  readonly #tools: T
  readonly #own: PrepareOptions<T>
  #earlier: Promise<StepResult<T>[]> | undefined
  #carried: Carried<T> | undefined

  constructor(steps: Steps, tools: T, own: PrepareOptions<T>) {
    this.#steps = steps
    this.#tools = tools
    this.#own = own
  }

  /** Stores what a later attempt cannot take from the events of the step that has just ended. */
  async noteLast(steps: StepResult<T>[]): Promise<void> {
    if (!(this.#own.prepareStep || this.#own.stopWhen) || steps.length <= this.hidden) return
    const { usage, finishReason, model } = steps.at(-1)!
    const number = (await this.#allSteps(steps)).length - 1
    await this.#steps.note({ number, usage: { ...usage, raw: undefined }, finishReason, model })
  }

  /** Reports whether a condition of the application ends the loop after these steps of the current attempt. */
  async stops(own: StepResult<T>[]): Promise<boolean> {
    const conditions = [this.#own.stopWhen ?? []].flat()
    if (!conditions.length) return false
    const all = await this.#allSteps(own)
    // `stepCountIs` holds only at its very number, which an attempt without this condition can have passed.
    for (let count = own.length > this.hidden ? all.length : 1; count <= all.length; count++) {
      const steps = all.slice(0, count)
      if ((await Promise.all(conditions.map(async (stops) => stops({ steps })))).some(Boolean)) return true
    }
    return false
  }

  /** Returns the settings of the last kept step, in which the loop repeats calls. */
  async settingsOfRepetition(step: StepOptions<T>): Promise<Settings<T>> {
    if (!this.#own.prepareStep) return {}
    const last = await this.#restore(step, await this.#build(), true)
    return { ...last, ...this.#carried!.settings }
  }

  /** Returns the settings of the application for the next call of the model. */
  async settings(step: StepOptions<T>): Promise<Settings<T>> {
    if (!this.#own.prepareStep) return {}
    const steps = await this.#allSteps(step.steps)
    const earlier = await this.#earlier!
    const isFirst = step.steps.length === this.hidden
    if (!this.#carried) await this.#restore(step, earlier, false)
    // After the first step, the loop carries these itself.
    const restored = isFirst ? this.#carriedInto(step.messages) : {}
    const ownResponses = this.hidden ? steps.slice(earlier.length).flatMap(responseOf) : step.responseMessages
    const responses = earlier.length && {
      initialMessages: step.initialMessages?.slice(0, startsOf(step.initialMessages, earlier.length)[0]),
      responseMessages: ownResponses && [...earlier.flatMap(responseOf), ...ownResponses],
    }
    const own = await this.#own.prepareStep({ ...step, ...responses, ...restored, steps, stepNumber: steps.length })
    const carries = Object.keys(lastingOf(step, own)).length > 0
    await this.#steps.note({ number: steps.length, carries })
    return { ...restored, ...definedOf(own) }
  }

  // What `prepareStep` returns can hold for all later steps, such as shortened messages. It can be large or secret, so
  // the stream does not have it. The function is called again for each step in which it has returned such a value.
  async #restore(step: StepOptions<T>, earlier: StepResult<T>[], needsLast: boolean): Promise<Settings<T> | undefined> {
    const carried: Carried<T> = { settings: {}, messages: undefined, length: 0 }
    this.#carried = carried
    const starts = startsOf(step.messages, earlier.length)
    let own
    for (const [stepNumber, start] of starts.entries()) {
      const isNeeded = needsLast && stepNumber === starts.length - 1
      if (this.#steps.kept.notes.get(stepNumber)?.carries === false && !isNeeded) continue
      const messages = step.messages.slice(0, start)
      const steps = earlier.slice(0, stepNumber)
      own = await this.#own.prepareStep!({
        ...step,
        experimental_steeringMessages: undefined,
        initialMessages: step.messages.slice(0, starts[0]),
        responseMessages: steps.flatMap(responseOf),
        messages,
        ...this.#carriedInto(messages),
        steps,
        stepNumber,
      })
      const { messages: replaced, ...settings } = lastingOf(step, own)
      Object.assign(carried.settings, settings)
      if (replaced) Object.assign(carried, { messages: replaced, length: start })
    }
    return own
  }

  #carriedInto(messages: ModelMessage[]): Settings<T> {
    const { settings, messages: first, length } = this.#carried!
    return { ...settings, ...(first && { messages: [...first, ...messages.slice(length)] }) }
  }

  // The first call follows the repetition, so the earlier steps have its results.
  async #allSteps(own: StepResult<T>[]): Promise<StepResult<T>[]> {
    this.#earlier ??= this.#build()
    return [...(await this.#earlier), ...own.slice(this.hidden)]
  }

  async #build(): Promise<StepResult<T>[]> {
    const { events, notes } = this.#steps.kept
    const count = events.filter(({ type }) => type === "start-step").length
    const calls = count ? callsOfModel(await this.#steps.answer(), count) : []
    return Promise.all(calls.map((parts, number) => stepResultOf(parts, number, notes.get(number) ?? {}, this.#tools)))
  }
}

// Returns the positions of the messages with which the last `count` steps begin.
function startsOf(messages: ModelMessage[], count: number): number[] {
  const starts = messages.flatMap(({ role }, i) => (role === "assistant" ? [i] : []))
  return starts.slice(Math.max(0, starts.length - count))
}

function responseOf<T extends ToolSet>(step: StepResult<T>): StepResult<T>["response"]["messages"] {
  return step.response.messages
}

// Returns the settings that the loop keeps for its later steps. Before version 7, it keeps only the context.
function lastingOf<T extends ToolSet>(step: StepOptions<T>, own: Settings<T> | undefined): Settings<T> {
  const { messages, instructions, system, runtimeContext, toolsContext, experimental_context } = (own ?? {}) as Record<
    string,
    unknown
  >
  const ofVersion7 = { messages, instructions: instructions ?? system, runtimeContext, toolsContext }
  return definedOf("initialMessages" in step ? ofVersion7 : { experimental_context }) as Settings<T>
}

function definedOf<S extends object>(settings: S | undefined): Partial<S> {
  return Object.fromEntries(Object.entries(settings ?? {}).filter(([, value]) => value != null)) as Partial<S>
}
