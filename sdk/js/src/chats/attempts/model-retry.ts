// Turns a failure of the model into a pause of the run. A framework reports a failure as a chunk with a text for the
// user, so the error itself must be noted on its way there.
//
// After an error of the model that may pass, an attempt can leave its run for `P` seconds:
//
// 1. Start no further tool, and store the results of the running ones. Store no other event, and no `error`.
// 2. Append `{"mainstem":"pause","seconds":P,"spent":S}`, and abort the model.
// 3. End the heartbeats. Set the lease of the run's stream to the deadline plus `P`, but at most to a day.
// 4. Set the lease of the lease stream to `P`, with the label `paused=true`. The nodes then close it after the pause.
//
// The pauses in a row have 1, 2, 4, 8, 16 and then 30 seconds. Take off a random part of up to a quarter, and round up.
// `P` is at least the `Retry-After` of the provider. A stored step with text, a file or a tool ends the row.
//
// For the first pause of a row, `S` is `P`. For a later one, it is the last `S`, plus the rounded duration of the
// attempt, plus `P`. If `S` would exceed the limit of the application, the run fails with the error of the model. It
// also fails if `P` exceeds an hour, or half the TTL of its stream or its log.
//
// The next attempt sets the lease of the run's stream to the deadline again.
import { gateway, type LanguageModel, type UIMessageChunk } from "ai"
import { noop, readableOf, valuesOf } from "../../streams.ts"
import type { Puller } from "../../writer.ts"
import { callIdOf } from "../format/progress.ts"
import type { PauseRecord } from "../format/records.ts"
import { isSilence, timeoutOf } from "../format/timeouts.ts"
import type { ModelSource } from "../run/attempt-interface.ts"
import { sourceOf } from "../run/sources.ts"
import { type Finish, type Model, withStream } from "./model-end.ts"
import { waitAfter } from "./model-errors.ts"
import type { Steps } from "./steps.ts"

type Source = Puller<UIMessageChunk>

interface Owner {
  /** Returns the pause after a failure, unless the run has waited long enough, or has ended. */
  plan: (askedSeconds: number) => Promise<PauseRecord | undefined>
  /** Stores the pause, and leaves the run. */
  pause: (record: PauseRecord, error: unknown) => Promise<void>
}

export class ModelRetry {
  readonly #steps: Steps
  readonly #owner: Owner
  // An error that may pass, of the last call of the model.
  #noted: unknown
  // The last call has reached its end, so the AI SDK does not repeat it, and the chunk for its error will come.
  #isCallWhole = false
  // The signal of the last call, which the option `timeout` aborts.
  #signal: AbortSignal | undefined
  // The events after a failure that becomes a pause.
  #rest: AsyncGenerator<UIMessageChunk, void> | undefined
  readonly #callsOfProvider = new Set<string>()

  constructor(steps: Steps, owner: Owner) {
    this.#steps = steps
    this.#owner = owner
  }

  readonly note = (error: unknown): void => {
    if (waitAfter(error) !== undefined) this.#noted = error
  }

  /** Returns a model whose errors are noted, also if the application converts the result of `streamText` itself. */
  watch(own: LanguageModel): LanguageModel {
    const model = typeof own === "string" ? (globalThis.AI_SDK_DEFAULT_PROVIDER ?? gateway).languageModel(own) : own
    const { note } = this
    const onFinish = () => (this.#isCallWhole = true)
    // A stream that breaks would take along the results of the tools that are running.
    async function* parts(stream: Awaited<ReturnType<Model["doStream"]>>["stream"], ended: AbortSignal[]) {
      let hasEnd = false
      try {
        for await (const part of valuesOf(stream, ended[0])) {
          if (part.type === "finish" && !hasEnd && isInvented(part, model.provider)) break
          hasEnd ||= part.type === "finish" || part.type === "error"
          if (part.type === "error") note(part.error)
          if (part.type === "finish") onFinish()
          yield part
        }
        // A gateway can end a response in an orderly way, and the AI SDK would take half an answer for a whole one.
        if (!hasEnd && !ended.some(({ aborted }) => aborted))
          throw Object.assign(new Error("The response of the model has ended before its last event."), {
            isRetryable: true,
          })
      } catch (error) {
        if (ended.some(({ aborted }) => aborted) || waitAfter(error) === undefined) throw error
        note(error)
        yield { type: "error", error } as const
      }
    }
    return withStream(model as Model, async (options) => {
      if (!this.#isCallWhole) this.#noted = undefined
      this.#isCallWhole = false
      this.#signal = options.abortSignal
      try {
        const { stream, ...rest } = await (model as Model).doStream(options)
        const signals = options.abortSignal ? [options.abortSignal] : []
        return { ...rest, stream: readableOf((cancelled) => parts(stream, [cancelled, ...signals])) }
      } catch (error) {
        note(error)
        throw error
      }
    })
  }

  /** Returns the events of the function. They lack a failure that has become a pause. */
  async follow(starting: Promise<ModelSource>): Promise<ModelSource> {
    try {
      const source = await starting
      return { ...source, next: () => this.#rest?.next() ?? this.#next(source) }
    } catch (error) {
      await this.#pauseOrThrow(error)
      return { ...sourceOf([]), isOfFramework: false, runsAhead: false }
    }
  }

  async #next(source: Source): ReturnType<Source["next"]> {
    const result = await source.next().catch((error: unknown) => this.#pauseOrThrow(error))
    if (result.done) return result
    const event = result.value
    if (event.type === "tool-input-available")
      this.#callsOfProvider[event.providerExecuted ? "add" : "delete"](event.toolCallId)
    // A timeout while a tool runs can be that of the tool, so it starts no pause.
    const timeout = this.#running.length ? undefined : timeoutOf(event)
    if (event.type !== "error" && !isSilence(timeout)) return result
    const error = timeout ?? this.#noted
    const record = await this.#plan(error)
    if (!record) return result
    this.#steps.halt()
    this.#rest = this.#finishTools(source, record, error)
    return this.#rest.next()
  }

  // Passes only the results of the running tools. The end of the step would let the next attempt keep half a response.
  async *#finishTools(source: Source, record: PauseRecord, error: unknown): AsyncGenerator<UIMessageChunk, void> {
    while (this.#running.length) {
      const result = await source.next().catch(noop)
      if (!result || result.done || ["finish-step", "abort"].includes(result.value.type)) break
      const isResult = result.value.type.startsWith("tool-output-")
      if (isResult && this.#running.includes(callIdOf(result.value)!)) yield result.value
    }
    await this.#owner.pause(record, error)
    // A framework still has to call its callbacks.
    for (let result; !(result = await source.next()).done;) yield result.value
  }

  // While a call is open, the error can be that of its tool.
  async #pauseOrThrow(error: unknown): Promise<{ done: true }> {
    const record = this.#running.length ? undefined : await this.#plan(error)
    if (!record) throw error
    await this.#owner.pause(record, error)
    return { done: true }
  }

  async #plan(error: unknown): Promise<PauseRecord | undefined> {
    // A function that awaits the result of `streamText` gets an exhausted budget as an exception.
    if (error === this.#signal?.reason && !isSilence(error)) return undefined
    const askedSeconds = waitAfter(error)
    return askedSeconds === undefined ? undefined : this.#owner.plan(askedSeconds)
  }

  get #running(): string[] {
    return this.#steps.running.filter((id) => !this.#callsOfProvider.has(id))
  }
}

// A provider's package adds the end that a response lacks. Anthropic's API and the Responses API always send their own,
// but some servers for Chat Completions never do.
function isInvented({ finishReason: { unified, raw } }: Finish, provider: string): boolean {
  return (unified as string) === "interrupted" && !raw && /\.(messages|responses)$/.test(provider)
}
