// The order in which one attempt stores its steps. A tool starts only when the store has its call, and the next step
// begins only when the store has the result. A generator waits by itself, because its next event is pulled only then. A
// framework runs ahead of its events, so prepare.ts lets its tools wait here.
import type { UIMessage, UIMessageChunk } from "ai"
import type { Delivery } from "../../adapters/delivery.ts"
import { hasEffect } from "../../adapters/effects.ts"
import { InvalidRequestError } from "../../errors.ts"
import { noop, within } from "../../streams.ts"
import { times } from "../../times.ts"
import type { Puller } from "../../writer.ts"
import { replay } from "../format/messages.ts"
import { type Call, endedCallOf, type InterruptedCall, type Kept } from "../format/progress.ts"
import { nameOf, toolsOf, unknownText } from "../format/results.ts"
import type { StepOrder } from "../run/attempt-interface.ts"

const savedRecord = { mainstem: "saved" } as unknown as UIMessageChunk

/** Returns the calls of a message that its user has approved, and that have no result. */
export function approvedCalls(message: UIMessage | undefined): Call[] {
  return toolsOf(message)
    .filter(({ state, approval }) => state === "approval-responded" && approval?.approved)
    .map((part) => {
      const { toolCallId, input, providerExecuted, type } = part
      return {
        toolCallId,
        toolName: nameOf(part),
        input,
        providerExecuted,
        dynamic: type === "dynamic-tool" || undefined,
      }
    })
}

interface Owner {
  /** Is called after each stored event that leaves no call running. */
  onIdle: () => void
  /** Is called for each result of a tool that a framework has run, and that `prepare` has not got. */
  onUnprepared: () => void
}

export class Steps implements StepOrder {
  /** The tools wait for the store by themselves. */
  isPrepared = false
  readonly kept: Kept
  readonly #delivery: Delivery<UIMessageChunk>
  readonly #owner: Owner
  // A framework runs the tools.
  #isOfFramework = false
  // The interrupted calls for which the stream has no result yet.
  readonly #unknown: Map<string, Call>
  // Those of them that the AI SDK gets again, until it has decided.
  readonly #reopened = new Map<string, Call>()
  // The calls that were reopened, and whose tool has not started again. No other error replaces theirs.
  readonly #unstarted = new Map<string, Call>()
  // The results of the repeated calls.
  readonly #repeated = new Map<string, UIMessageChunk>()
  // The calls from the moment in which they pass, until the store has their result or their request for approval.
  readonly #calls = new Map<string, "passed" | "stored" | "started">()
  readonly #approvals = new Map<string, string>()
  readonly #waiters = new Set<() => void>()
  #hasStart: boolean
  // The step that repeats calls, which continues the last kept step. It is due until its first call arrives.
  #repetition: "due" | "running" | undefined
  // The number of events so far, and whether the last one is on its way to the store.
  readonly #pump = { count: 0, isBusy: false }

  constructor(delivery: Delivery<UIMessageChunk>, kept: Kept, owner: Owner) {
    this.kept = kept
    this.#delivery = delivery
    this.#owner = owner
    this.#unknown = new Map(kept.interrupted.map((call) => [call.toolCallId, call]))
    this.#hasStart = kept.events.some(({ type }) => type === "start")
    delivery.recording.signal.addEventListener("abort", () => this.#wake())
  }

  get hasRunningCall(): boolean {
    return this.#calls.size > 0
  }

  get interrupted(): InterruptedCall[] {
    return this.kept.interrupted.map(({ toolCallId, toolName, input }) => ({ toolCallId, toolName, input }))
  }

  async messagesAfter(messages: UIMessage[], runId: string, continues: string | undefined): Promise<UIMessage[]> {
    const results = this.kept.interrupted.map((call) => this.#repeated.get(call.toolCallId) ?? unknownResult(call))
    const events = [...this.kept.events, ...results]
    if (events.every(({ type }) => type === "start")) return messages
    const earlier = messages.at(-1)?.id === continues ? messages.at(-1) : undefined
    const id = continues ?? events.find((event) => event.type === "start")?.messageId ?? runId
    const answer = await replay(id, earlier, events, noop)
    return answer?.parts.length ? [...messages.slice(0, earlier && -1), answer] : messages
  }

  /**
   * Stores an event before the approved calls of the last message can run. It shows the next attempt that they may
   * have.
   */
  async begin(last: UIMessage | undefined): Promise<void> {
    const approved = approvedCalls(last).map(({ toolCallId }) => toolCallId)
    if (!approved.length) return
    for (const id of approved) this.#calls.set(id, "passed")
    if (!this.#hasStart) await this.#delivery.add({ type: "start", messageId: last!.id })
    this.#hasStart = true
    await this.#flush()
    for (const id of approved) this.#calls.set(id, "stored")
  }

  /** Returns the events that this attempt adds. It pulls the next one only when the store has each effect. */
  follow({ next, cancel }: Puller<UIMessageChunk>, isOfFramework = false): Puller<UIMessageChunk> {
    this.#isOfFramework = isOfFramework
    const events = this.#events(next)
    return { next: () => events.next(), cancel }
  }

  async save(): Promise<void> {
    await this.#delivery.add(savedRecord)
    await this.#flush()
  }

  /** Waits until a tool may start. It throws if the attempt has ended. */
  async start(toolCallId: string): Promise<void> {
    this.#unstarted.delete(toolCallId)
    const isStored = await this.#waitFor(() => this.#calls.get(toolCallId) === "stored")
    this.#throwIfEnded()
    if (isStored) return void this.#calls.set(toolCallId, "started")
    const remedy = "Return the result of streamText, or all its chunks, from the function of the run."
    throw new InvalidRequestError(
      `The answer has no event for the tool call ${toolCallId}, so the tool has not run. ${remedy}`,
    )
  }

  /** Waits until the store has the result of each tool that has started, and of each call of the repetition. */
  async settle(): Promise<void> {
    await this.#waitFor(() => (this.#repetition ? !this.#calls.size : ![...this.#calls.values()].includes("started")))
  }

  /** Lets the tool of an interrupted call start again, unless the call has a result. */
  reopen(call: Call): boolean {
    if (!this.#unknown.delete(call.toolCallId)) return this.#reopened.has(call.toolCallId)
    this.#reopened.set(call.toolCallId, call)
    this.#unstarted.set(call.toolCallId, call)
    this.#calls.set(call.toolCallId, "stored")
    return true
  }

  isReopened({ toolCallId }: Call): boolean {
    return this.#reopened.has(toolCallId)
  }

  /** Lets a reopened call keep its error. */
  giveUp(call: Call): void {
    if (!this.#reopened.delete(call.toolCallId)) return
    this.#unknown.set(call.toolCallId, call)
    this.#calls.delete(call.toolCallId)
  }

  /** Takes note that the next step is that of repetition.ts. */
  onRepetition(): void {
    this.#repetition = "due"
  }

  async *#events(next: Puller<UIMessageChunk>["next"]): AsyncGenerator<UIMessageChunk, void> {
    for (;;) {
      this.#pump.isBusy = false
      const pulled = await next()
      this.#pump.isBusy = true
      this.#pump.count++
      if (!pulled.done && this.#skips(pulled.value)) continue
      const event = pulled.done ? undefined : this.#withKeptError(pulled.value)
      this.#followRepetition(event)
      yield* this.#errorsBefore(event)
      if (!event) return
      yield* this.#pass(event)
      if (!hasEffect(event)) continue
      const isStored = await this.#store(event).then(() => true, noop)
      // A generator would now run the tool. A framework still has to call its callbacks.
      if (!isStored && !this.isPrepared) return
    }
  }

  #withKeptError(event: UIMessageChunk): UIMessageChunk {
    const isError =
      event.type === "tool-output-error" || (event.type === "tool-input-error" && this.#repetition !== undefined)
    const call = isError && this.#unstarted.get(event.toolCallId)
    return call ? unknownResult(call) : event
  }

  // The stream already has the step and the calls of the repetition. A step that ends before them is the application's.
  #skips({ type }: UIMessageChunk): boolean {
    if (!this.#repetition) return false
    if (type === "tool-input-available" || type === "tool-input-error") this.#repetition = "running"
    return (
      type === "tool-input-available" || type === "start-step" || (type === "finish-step" && this.#repetition === "due")
    )
  }

  // The outcome of a reopened call is unknown again if the answer goes on without it.
  #followRepetition(event: UIMessageChunk | undefined): void {
    const ended = event && endedCallOf(event)
    if (ended !== undefined && this.#reopened.delete(ended)) this.#repeated.set(ended, event!)
    if (event?.type === "tool-approval-request" && !event.isAutomatic) this.#reopened.delete(event.toolCallId)
    if (event && !["start-step", "finish-step", "finish"].includes(event.type)) return
    for (const [id, call] of this.#reopened) {
      // A whole step leaves only the calls of a browser's tools without a result.
      if (!(this.#repetition && event?.type === "finish-step")) this.#unknown.set(id, call)
      this.#calls.delete(id)
    }
    this.#reopened.clear()
    this.#repetition = undefined
  }

  // The first events can be the results of calls that the application has repeated, or their requests for approval.
  #errorsBefore(event: UIMessageChunk | undefined): UIMessageChunk[] {
    if (!this.#unknown.size) return []
    const asked = event?.type === "tool-approval-request" && !event.isAutomatic ? event.toolCallId : undefined
    const isHandled = event && this.#unknown.delete(asked ?? endedCallOf(event) ?? "")
    if (isHandled || /^(start$|data-|tool-output-available)/.test(event?.type ?? "")) return []
    const errors = [...this.#unknown.values()].map(unknownResult)
    this.#unknown.clear()
    return errors
  }

  #pass(event: UIMessageChunk): UIMessageChunk[] {
    if (event.type === "tool-input-available" || event.type === "tool-input-error")
      this.#unstarted.delete(event.toolCallId)
    if (event.type === "tool-input-available") this.#calls.set(event.toolCallId, "passed")
    const isOwnResult = event.type === "tool-output-available" && !event.providerExecuted
    if (isOwnResult && this.#isOfFramework && !this.isPrepared) this.#owner.onUnprepared()
    if (event.type === "reset-step")
      for (const [id, state] of this.#calls) if (state !== "started") this.#calls.delete(id)
    if (event.type !== "start") return [event]
    const isFirst = !this.#hasStart
    const { messageMetadata } = event
    this.#hasStart = true
    return isFirst ? [event] : messageMetadata == null ? [] : [{ type: "message-metadata", messageMetadata }]
  }

  async #store(event: UIMessageChunk): Promise<void> {
    await this.#flush()
    if (event.type === "tool-input-available") this.#calls.set(event.toolCallId, "stored")
    const asked = event.type === "tool-approval-request" && !event.isAutomatic ? event : undefined
    if (asked) this.#approvals.set(asked.approvalId, asked.toolCallId)
    const approved =
      event.type === "tool-approval-response" && event.approved ? this.#approvals.get(event.approvalId) : undefined
    if (approved !== undefined) this.#calls.set(approved, "stored")
    this.#calls.delete(asked?.toolCallId ?? endedCallOf(event) ?? "")
    this.#wake()
    if (!this.hasRunningCall) this.#owner.onIdle()
    this.#throwIfEnded()
  }

  async #flush(): Promise<void> {
    await this.#delivery.recording.stored()
    this.#throwIfEnded()
  }

  #throwIfEnded(): void {
    const { signal, hasEnded } = this.#delivery.recording
    signal.throwIfAborted()
    if (hasEnded) throw new InvalidRequestError("The answer has ended, so it takes no further step.")
  }

  // Gives up if the source stays silent. It counts beats, so a process that has stood still gets its time again.
  async #waitFor(isMet: () => boolean): Promise<boolean> {
    const { recording } = this.#delivery
    for (let beats = 0; !isMet();) {
      if (recording.hasEnded || beats * times.beatMs >= times.silenceMs) return false
      const { count } = this.#pump
      if (await within(times.beatMs, this.#change())) continue
      beats = this.#pump.isBusy || this.#pump.count > count ? 0 : beats + 1
    }
    return true
  }

  #change(): Promise<void> {
    return new Promise((wake) => this.#waiters.add(wake))
  }

  #wake(): void {
    for (const wake of this.#waiters) wake()
    this.#waiters.clear()
  }
}

function unknownResult({ toolCallId, dynamic, providerExecuted }: Call): UIMessageChunk {
  return { type: "tool-output-error", toolCallId, errorText: unknownText, dynamic, providerExecuted }
}
