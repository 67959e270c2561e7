// Gives the loop of the AI SDK its position back. Its own count begins at 0 in each attempt, so the `prepareStep` and
// `stopWhen` of the application get the steps of the earlier attempts too.
import type { LanguageModel, ModelMessage, PrepareStepFunction, StepResult, ToolSet } from "ai"
import type { PrepareOptions } from "../run/prepare.ts"
import { callsOfModel, noteOf, stepResultOf } from "./earlier-steps.ts"
import { applyEdit, type Edit, editorOf } from "./edits.ts"
import { observed } from "./model-end.ts"
import { packForRecord, unpack } from "./packing.ts"
import type { Steps } from "./steps.ts"

export type StepOptions<T extends ToolSet> = Parameters<PrepareStepFunction<T>>[0]
type Settings<T extends ToolSet> = NonNullable<Awaited<ReturnType<PrepareStepFunction<T>>>>

/** What `prepareStep` has left for the later steps. `messages` replaces the first `length` messages. */
interface Carried<T extends ToolSet> {
  settings: Settings<T>
  messages: ModelMessage[] | undefined
  length: number
}

// The notes count for the user's quota. So an attempt stores only this many characters of instructions, and of new
// messages other than summaries.
// A summary of up to 256 KiB does not count, if it replaces at least twice as much. Instances of classes are never
// stored.
const instructionsMax = 4096
const addedMax = 16_384

export class Position<T extends ToolSet> {
  /** The number of steps that the loop has got from this package, and not from the model. */
  hidden = 0
  readonly #steps: Steps
  readonly #tools: T
  readonly #own: PrepareOptions<T>
  // The number of the last step whose response has its note.
  #noted: number | undefined
  #instructionsLeft = instructionsMax
  #addedLeft = addedMax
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
    const number = (await this.#allSteps(steps)).length - 1
    const step = steps.at(-1)!
    const [note, secrets] = noteOf(step, (value) => this.#steps.hasShown(value))
    await this.#steps.note({ number, ...note }, secrets)
    // A crash in the next call of the model must not lose what only this note has.
    if (this.#noted !== number || step.sources.length || note.job!.values !== "[]") await this.#steps.stored()
  }

  /**
   * Returns a model whose tokens and metadata reach the store with the calls of its response. Without `stopWhen`, it
   * returns none: a program can choose its model outside the `prepareStep` of this package.
   */
  async modelOf(step: StepOptions<T>, model: LanguageModel): Promise<LanguageModel | undefined> {
    if (!this.#own.stopWhen || typeof model === "string") return undefined
    const number = (await this.#allSteps(step.steps)).length
    return observed(model, (note) => {
      this.#noted = number
      return this.#steps.note({ number, ...note })
    })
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
    const responses = earlier.length > 0 &&
      carriesMessages(step) && {
        initialMessages: step.initialMessages?.slice(0, startsOf(step.initialMessages, earlier.length)[0]),
        responseMessages: ownResponses && [...earlier.flatMap(responseOf), ...ownResponses],
      }
    const options = { ...step, ...responses, ...restored, steps, stepNumber: steps.length }
    return { ...restored, ...definedOf(await this.#askAndNote(options)) }
  }

  // What `prepareStep` returns can hold for all later steps. The notes have its messages and instructions, but no
  // context, which can be secret. The function is called again for a step whose note lacks something. It is also
  // called for step 0, in which it may set its own variables.
  async #restore(step: StepOptions<T>, earlier: StepResult<T>[], needsLast: boolean): Promise<Settings<T> | undefined> {
    const carried: Carried<T> = { settings: {}, messages: undefined, length: 0 }
    this.#carried = carried
    const starts = startsOf(step.messages, earlier.length)
    let own
    for (const [stepNumber, start] of starts.entries()) {
      const note = this.#steps.kept.notes.get(stepNumber)
      const messages = step.messages.slice(0, start)
      const given = { messages, ...this.#carriedInto(messages) }
      const stored = storedSettings<T>(note?.job?.settings, given.messages)
      const isNeeded = !stepNumber || (needsLast && stepNumber === starts.length - 1)
      own = undefined
      if (isNeeded || !stored || note?.carries) {
        const steps = earlier.slice(0, stepNumber)
        const options = {
          ...step,
          experimental_steeringMessages: undefined,
          ...(carriesMessages(step) && {
            initialMessages: step.messages.slice(0, starts[0]),
            responseMessages: steps.flatMap(responseOf),
          }),
          ...given,
          steps,
          stepNumber,
        } as StepOptions<T>
        own = await (stored ? this.#own.prepareStep!(options) : this.#askAndNote(options))
      }
      const { messages: replaced, ...settings } = lastingOf(step, { ...own, ...stored })
      Object.assign(carried.settings, settings)
      if (replaced) Object.assign(carried, { messages: replaced, length: start })
    }
    return own
  }

  async #askAndNote(step: StepOptions<T>): Promise<Settings<T> | undefined> {
    const editOf = carriesMessages(step) ? editorOf(step.messages) : undefined
    const own = await this.#own.prepareStep!(step)
    const { messages, instructions, ...contexts } = lastingOf(step, own)
    const { edit, added = 0 } = messages ? editOf!(messages) : {}
    if (added > this.#addedLeft) {
      await this.#steps.note({ number: step.stepNumber, carries: true, job: { settings: null } })
      return own
    }
    this.#addedLeft -= added
    const text = JSON.stringify(instructions) ?? ""
    const length = text === JSON.stringify(step.instructions) ? 0 : text.length
    const lacksInstructions = length > this.#instructionsLeft
    if (!lacksInstructions) this.#instructionsLeft -= length
    const settings = packForRecord(
      lacksInstructions ? { edit, lacksInstructions } : { edit, instructions: length ? instructions : undefined },
    )
    const carries = lacksInstructions || Object.keys(contexts).length > 0
    // An edit that only selects messages reveals none.
    const hasContent = (length > 0 && !lacksInstructions) || edit?.pieces.some((piece) => !Array.isArray(piece))
    const note = { number: step.stepNumber, carries, job: { settings } }
    await this.#steps.note(note, settings && hasContent ? ["settings"] : [])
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
    const { notes } = this.#steps.kept
    const calls = callsOfModel(...(await this.#steps.position()))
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

// Returns `undefined` if the note lacks the settings, or if they do not fit to the messages of their step.
function storedSettings<T extends ToolSet>(
  text: string | null | undefined,
  given: ModelMessage[],
): Settings<T> | undefined {
  const stored = unpack(text) as { edit?: Edit; instructions?: unknown; lacksInstructions?: true } | undefined
  const messages = stored?.edit && applyEdit(stored.edit, given)
  if (!stored || (stored.edit && !messages)) return undefined
  if (stored.lacksInstructions) return { messages }
  return { messages, instructions: stored.instructions, system: undefined } as Settings<T>
}

function carriesMessages<T extends ToolSet>(step: StepOptions<T>): boolean {
  return "initialMessages" in step
}

// Returns the settings that the loop keeps for its later steps. Before version 7, it keeps only the context.
function lastingOf<T extends ToolSet>(step: StepOptions<T>, own: Settings<T> | undefined): Settings<T> {
  const { messages, instructions, system, runtimeContext, toolsContext, experimental_context } = (own ?? {}) as Record<
    string,
    unknown
  >
  const ofVersion7 = { messages, instructions: instructions ?? system, runtimeContext, toolsContext }
  return definedOf(carriesMessages(step) ? ofVersion7 : { experimental_context }) as Settings<T>
}

function definedOf<S extends object>(settings: S | undefined): Partial<S> {
  return Object.fromEntries(Object.entries(settings ?? {}).filter(([, value]) => value != null)) as Partial<S>
}
