// The order in which one attempt stores its steps. A tool starts only when the store has its call, and the next step
// begins only when the store has the result. A generator waits by itself, because its next event is pulled only then. A
// framework runs ahead of its events, so prepare.ts lets its tools wait here.
//
// After an outage, an append can succeed although the lease has ended. So if the last heartbeat of the lease stream is
// older than its lease, send one before a tool or a step starts. An attempt that leaves between `started` and the first
// start of this tool appends `held` again.
import type { UIMessage, UIMessageChunk } from "ai"
import type { Delivery } from "../../adapters/delivery.ts"
import { hasEffect } from "../../adapters/effects.ts"
import { InvalidRequestError } from "../../errors.ts"
import { noop, sleep, within } from "../../streams.ts"
import { times } from "../../times.ts"
import type { Puller } from "../../writer.ts"
import { replay } from "../format/messages.ts"
import { type Call, endedCallOf, type Kept, type NoteField, type StepNote } from "../format/progress.ts"
import { approvedOf, nameOf, unknownText, unstartedText } from "../format/results.ts"
import type { StartRecord } from "../format/starts.ts"
import type { ModelSource } from "../run/attempt-interface.ts"
import type { Turn } from "../run/turn.ts"
import { Boundaries } from "./boundaries.ts"

type ToolOf = (call: Call) => { execute?: unknown } | undefined
type OwnRecord = StartRecord | { mainstem: "saved" } | ({ mainstem: "step"; number: number } & StepNote)

/** Returns the calls of a message that its user has approved, and that have no result. */
export function approvedCalls(message: UIMessage | undefined): Call[] {
  return approvedOf(message).map((part) => {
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
  /** Stores fields of a note where only backends can read them, and returns the fields that take their place. */
  hide: (job: NonNullable<StepNote["job"]>) => Promise<StepNote["job"]>
  /** Reports whether a hand-over has begun. */
  isLeaving: () => boolean
  leave: () => void
  /** Ends the attempt if an outage has outlasted its lease. Its appends succeed until the next attempt begins. */
  confirmLease: () => Promise<void>
  /** Is called when the source may have come to rest between two steps. */
  onRest: () => void
  /** Fails the answer and throws, because a framework would run a tool without the options of `prepare`. */
  onUnprepared: () => never
}

export class Steps {
  /** The function of the application has been called. */
  hasBegun = false
  readonly kept: Kept
  readonly #delivery: Delivery<UIMessageChunk>
  readonly #owner: Owner
  readonly #boundaries = new Boundaries()
  // The tools wait for the store by themselves.
  #isPrepared = false
  // Returns the prepared tool of a call. It exists if the loop of the AI SDK asks here for each step.
  #toolOf: ToolOf | undefined
  // The approved calls of the continued message that are not held yet.
  #approved: Call[] = []
  // The held calls, and whether their tools run in a browser.
  readonly #held = new Map<string, boolean>()
  // The calls that have the record "started", and whose tools still wait for the store.
  readonly #starting = new Set<string>()
  // A tool has started in the current step.
  #hasStartedTool = false
  #isHalted = false
  #drained: Promise<void> | undefined
  // Where the answer so far begins.
  #origin: { id: string; earlier: UIMessage | undefined; count: number } | undefined
  // The next step only ends the loop.
  #isLastStep = false
  // A framework runs the tools.
  #isOfFramework = false
  // The source does not wait for its reader, and can have tools that run on this server.
  #needsPrepare = false
  // The calls of earlier attempts for which the stream has no result yet.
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
  // The inputs and outputs that the events have had.
  readonly #shown = new WeakSet<object>()
  readonly #waiters = new Set<() => void>()
  #hasStart: boolean
  // An earlier attempt has stored the start of the next step.
  #hasEmptyStep: boolean
  // The step that repeats calls, which continues the last kept step. It is due until its first call arrives.
  #repetition: "due" | "running" | undefined
  // The number of events so far, whether the last one is on its way to the store, and whether its step goes on.
  readonly #pump = { count: 0, isBusy: false, isInStep: false }

  constructor(delivery: Delivery<UIMessageChunk>, kept: Kept, owner: Owner) {
    this.kept = kept
    this.#delivery = delivery
    this.#owner = owner
    this.#unknown = new Map([...kept.interrupted, ...kept.unstarted].map((call) => [call.toolCallId, call]))
    this.#hasStart = kept.events.some(({ type }) => type === "start")
    this.#hasEmptyStep = !!kept.inPlace?.some(({ type }) => type === "start-step")
    delivery.recording.signal.addEventListener("abort", () => this.#wake())
  }

  /** The number of events so far, if a source without `prepareStep` has ended a step and has begun no other one. */
  get rest(): number | undefined {
    return !this.#toolOf && !this.#calls.size && this.#boundaries.isAtRest ? this.#pump.count : undefined
  }

  /** The calls whose tools can be running. */
  get running(): string[] {
    return [...this.#calls.keys()].filter((id) => !this.#held.has(id))
  }

  /** Lets no further tool or step start, because the model has failed. */
  halt(): void {
    this.#isHalted = true
    this.#wake()
  }

  /** Returns the messages of the log with the answer so far. */
  async messagesAfter(messages: UIMessage[], { id: runId, continues, earlierSteps }: Turn): Promise<UIMessage[]> {
    const earlier = messages.at(-1)?.id === continues ? messages.at(-1) : undefined
    const id = continues ?? this.kept.events.find((event) => event.type === "start")?.messageId ?? runId
    this.#origin = { id, earlier, count: earlierSteps }
    const answer = await this.answer()
    return answer?.parts.length ? [...messages.slice(0, earlier && -1), answer] : messages
  }

  /** Returns the answer so far, and how many of its last steps belong to the loop. */
  async position(): Promise<[UIMessage | undefined, number]> {
    const { earlier, count } = this.#origin!
    const all = count + this.kept.events.filter(({ type }) => type === "start-step").length
    return [all ? ((await this.answer()) ?? earlier) : undefined, all]
  }

  /** Returns the answer of the earlier attempts, with the results of the repeated calls. */
  async answer(): Promise<UIMessage | undefined> {
    const open = [...this.kept.interrupted, ...this.kept.unstarted]
    const results = open.map((call) => this.#repeated.get(call.toolCallId) ?? this.#errorOf(call))
    const events = [...this.kept.events, ...results]
    if (events.every(({ type }) => type === "start")) return undefined
    return replay(this.#origin!.id, this.#origin!.earlier, events, noop)
  }

  /**
   * Stores an event before the approved calls of the last message can run. It shows the next attempt that they may
   * have.
   */
  async begin(last: UIMessage | undefined): Promise<void> {
    this.hasBegun = true
    this.#approved = approvedCalls(last)
    const approved = this.#approved.map(({ toolCallId }) => toolCallId)
    if (!approved.length) return
    for (const id of approved) this.#calls.set(id, "passed")
    if (!this.#hasStart) await this.#delivery.add({ type: "start", messageId: last!.id })
    this.#hasStart = true
    await this.#flush()
    for (const id of approved) this.#calls.set(id, "stored")
  }

  /** Returns the events that this attempt adds. It pulls the next one only when the store has each effect. */
  follow(
    { next, cancel }: Puller<UIMessageChunk>,
    kind?: Pick<ModelSource, "isOfFramework" | "runsAhead" | "runsTools">,
  ): Puller<UIMessageChunk> {
    this.#isOfFramework = !!kind?.isOfFramework
    this.#needsPrepare = !!kind?.runsAhead && kind.runsTools !== false
    if (kind?.runsTools && !this.#isPrepared) this.#owner.onUnprepared()
    const events = this.#events(next)
    return { next: () => events.next(), cancel }
  }

  /** Waits until the events so far are stored. */
  async save(): Promise<void> {
    await this.#add({ mainstem: "saved" })
    await this.#flush()
    this.#boundaries.onSave()
    this.#owner.onRest()
  }

  /**
   * Adds a note about a step. It reaches the store with the next call of a tool, or with `stored`. Only backends can
   * read the fields `secrets`.
   */
  async note(note: StepNote & { number: number }, secrets: NoteField[] = []): Promise<void> {
    const { recording } = this.#delivery
    let { job } = note
    if (secrets.length) {
      if (recording.hasEnded) return
      const fields = Object.fromEntries(secrets.map((field) => [field, job![field]]))
      job = { ...job, ...(await recording.waitFor(this.#owner.hide(fields))) }
    }
    await this.#add({ mainstem: "step", ...note, job })
  }

  /** Reports whether an event has had this very input or output. The application can remove or replace an event. */
  hasShown(value: unknown): boolean {
    return this.#shown.has(value as object)
  }

  /** Waits until the store has the notes, or the attempt has ended. */
  stored(): Promise<void> {
    return this.#flush().catch(noop)
  }

  /** Takes note that some tools wait for the store, and holds their approved calls. */
  async onPrepare(toolOf: ToolOf): Promise<void> {
    this.#isPrepared = true
    const calls = this.#approved
      .splice(0)
      .filter((call) => toolOf(call)?.execute && this.#calls.get(call.toolCallId) === "stored")
    for (const { toolCallId } of calls) await this.#add({ mainstem: "held", toolCallId })
    if (calls.length) await this.stored()
  }

  /** Is called when the loop asks for a step. It returns `false` if the attempt has ended, or leaves the run now. */
  async onStep(toolOf: ToolOf, followsStep: boolean): Promise<boolean> {
    this.#toolOf = toolOf
    if (this.#isHalted) return false
    // A step in which no tool has run stays only with the record "saved".
    if (followsStep && !this.#hasStartedTool) {
      await this.#drain()
      if (!this.#pump.isInStep) await this.save().catch(noop)
    }
    this.#hasStartedTool = false
    if (this.#owner.isLeaving()) this.#owner.leave()
    return !this.#delivery.recording.signal.aborted
  }

  /** Takes note that the next step only ends the loop. */
  onLastStep(): void {
    this.#isLastStep = true
  }

  /** Waits until a tool may start. It throws if the attempt has ended. */
  async start(toolCallId: string): Promise<void> {
    this.#unstarted.delete(toolCallId)
    const isRefused = () => this.#isHalted && !this.running.includes(toolCallId)
    const isStored = await this.#waitFor(() => isRefused() || this.#calls.get(toolCallId) === "stored")
    this.#throwIfEnded()
    if (isRefused()) throw new Error(unstartedText)
    if (isStored) {
      this.#calls.set(toolCallId, "started")
      this.#hasStartedTool = true
      // The record keeps the call of the model, so it must follow all events of that call.
      if (this.#held.delete(toolCallId)) await this.#drain()
      if (!this.kept.interrupted.some((call) => call.toolCallId === toolCallId)) this.#starting.add(toolCallId)
      // A tab can have started its tools of this response too.
      const ofBrowser = [...this.#held].flatMap(([id, isOfBrowser]) => (isOfBrowser && this.#held.delete(id) ? id : []))
      for (const id of [toolCallId, ...ofBrowser]) await this.#add({ mainstem: "started", toolCallId: id })
      await this.#flush()
      this.#starting.delete(toolCallId)
      return this.#throwIfEnded()
    }
    const remedy = "Return the result of streamText, or all its chunks, from the function of the run."
    throw new InvalidRequestError(
      `The answer has no event for the tool call ${toolCallId}, so the tool has not run. ${remedy}`,
    )
  }

  /** Is called just before the attempt leaves. The next one can then run the tools that were about to start. */
  takeBackStarts(): void {
    for (const toolCallId of this.#starting) void this.#add({ mainstem: "held", toolCallId })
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
    for (let ahead: ReturnType<typeof next> | undefined; ;) {
      this.#pump.isBusy = false
      const pulled = await (ahead ?? next())
      ahead = undefined
      this.#pump.isBusy = true
      this.#pump.count++
      if (!pulled.done && this.#skips(pulled.value)) continue
      const event = pulled.done ? undefined : this.#withKeptError(pulled.value)
      // A repetition must not become due between `#skips` and `#followRepetition`, so only a hand-over waits here.
      if (event && this.#isDueToLeave(event) && (await this.#leavesBefore(event))) return
      this.#followRepetition(event)
      for (const error of this.#errorsBefore(event)) yield error
      if (!event) return
      // A user can respond at once. If the response of the model is whole, the same append therefore keeps the request.
      if (event.type === "tool-approval-request" && !event.isAutomatic && this.#held.has(event.toolCallId))
        ahead = next()
      const isLast = !!ahead && (await endsStep(ahead))
      for (const passed of this.#pass(event)) yield passed
      if (isLast) await this.#add({ mainstem: "saved" })
      if (!hasEffect(event)) continue
      // The start of its tool stores a held call.
      if (event.type === "tool-input-available" && this.#held.has(event.toolCallId)) {
        this.#calls.set(event.toolCallId, "stored")
        this.#wake()
        continue
      }
      const isStored = await this.#store(event).then(() => true, noop)
      // A generator would now run the tool. A framework still has to call its callbacks.
      if (!isStored && !this.#isPrepared) return
    }
  }

  // Without `prepareStep`, only the first event of a step shows that the loop goes on.
  #isDueToLeave(event: UIMessageChunk): boolean {
    const followsStep = this.#boundaries.add(event)
    return followsStep && !this.#toolOf && this.#owner.isLeaving()
  }

  async #leavesBefore(event: UIMessageChunk): Promise<boolean> {
    if (event.type === "start-step") await this.save().catch(noop)
    else if (this.#calls.size) return false
    this.#owner.leave()
    // A framework still has to call its callbacks.
    return !this.#isOfFramework
  }

  #errorOf({ toolCallId, dynamic, providerExecuted }: Call): UIMessageChunk {
    const isUnstarted = this.kept.unstarted.some((call) => call.toolCallId === toolCallId)
    const errorText = isUnstarted ? unstartedText : unknownText
    return { type: "tool-output-error", toolCallId, errorText, dynamic, providerExecuted }
  }

  #withKeptError(event: UIMessageChunk): UIMessageChunk {
    const isError =
      event.type === "tool-output-error" || (event.type === "tool-input-error" && this.#repetition !== undefined)
    const call = isError && this.#unstarted.get(event.toolCallId)
    return call ? this.#errorOf(call) : event
  }

  // The stream already has the step and the calls of the repetition. A step that ends before them is the application's.
  #skips({ type }: UIMessageChunk): boolean {
    if (this.#isLastStep && type === "start-step") {
      this.#isLastStep = false
      return true
    }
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
    const errors = [...this.#unknown.values()].map((call) => this.#errorOf(call))
    this.#unknown.clear()
    return errors
  }

  #pass(event: UIMessageChunk): UIMessageChunk[] {
    if (event.type === "tool-input-available" || event.type === "tool-input-error")
      this.#unstarted.delete(event.toolCallId)
    if (event.type === "tool-input-available") this.#calls.set(event.toolCallId, "passed")
    const value = "output" in event ? event.output : "input" in event && event.input
    if (value instanceof Object) this.#shown.add(value)
    if (this.#needsPrepare && isOfOwnTool(event) && !this.#isProtected) this.#owner.onUnprepared()
    if (event.type === "reset-step")
      for (const [id, state] of this.#calls) if (state !== "started") this.#calls.delete(id)
    if (event.type === "start-step") this.#held.clear()
    if (event.type === "start-step" || event.type === "finish-step") this.#pump.isInStep = event.type === "start-step"
    if (event.type === "start-step" && this.#hasEmptyStep) {
      this.#hasEmptyStep = false
      return []
    }
    if (this.#holds(event)) {
      this.#held.set(event.toolCallId, event.type === "tool-input-available" && !this.#toolOf!(event)!.execute)
      return [{ mainstem: "held", toolCallId: event.toolCallId } as unknown as UIMessageChunk, event]
    }
    if (event.type !== "start") return [event]
    const isFirst = !this.#hasStart
    const { messageMetadata } = event
    this.#hasStart = true
    return isFirst ? [event] : messageMetadata == null ? [] : [{ type: "message-metadata", messageMetadata }]
  }

  // An approved tool runs before the first step, and so before `prepareStep`.
  get #isProtected(): boolean {
    return this.#isPrepared && (!!this.#toolOf || !this.#pump.isInStep)
  }

  // No tool runs for an invalid call. That of a browser is held too, or a crash would keep half a response.
  #holds(event: UIMessageChunk): event is Extract<UIMessageChunk, { type: `tool-input-${"available" | "error"}` }> {
    if (!this.#toolOf) return false
    return event.type === "tool-input-error" || (event.type === "tool-input-available" && !!this.#toolOf(event))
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
    this.#owner.onRest()
    this.#throwIfEnded()
  }

  #add(record: OwnRecord): Promise<void> {
    return this.#delivery.add(record as unknown as UIMessageChunk)
  }

  // Waits until the events that the framework has ready have passed. Tools that start together share the wait.
  #drain(): Promise<void> {
    const drain = async () => {
      for (let count; count !== this.#pump.count || this.#pump.isBusy; await sleep(0)) {
        if (this.#delivery.recording.hasEnded) break
        count = this.#pump.count
      }
      this.#drained = undefined
    }
    return (this.#drained ??= Promise.resolve().then(drain))
  }

  async #flush(): Promise<void> {
    const { recording } = this.#delivery
    await recording.stored()
    await recording.waitFor(this.#owner.confirmLease())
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
      beats = this.#pump.isBusy || recording.isWaiting || this.#pump.count > count ? 0 : beats + 1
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

// Reports whether an event can be the first one of a call that the provider does not run.
function isOfOwnTool(event: UIMessageChunk): boolean {
  const isOfTool = ["tool-input-start", "tool-input-available", "tool-output-available"].includes(event.type)
  return isOfTool && !(event as { providerExecuted?: boolean }).providerExecuted
}

// Reports whether the event that a source has ready is the end of its step.
async function endsStep(pulled: ReturnType<Puller<UIMessageChunk>["next"]>): Promise<boolean> {
  let type: string | undefined
  await within(
    times.momentMs,
    pulled.then((result) => (type = result.done ? undefined : result.value.type), noop),
  )
  return type === "finish-step"
}
