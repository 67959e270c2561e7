// The changes that one request makes in the log: its messages with the start of its run, and the end of this run.
//
// If the chat is deleted during a request, the request must not bring it back. Refuse a request whose log has vanished
// since you last tried to append to it. If a run has created the log and then finds that its own stream was deleted,
// delete this log. Any other run whose stream is gone reads the log before it sends its `end`, so that no text of a
// deleted chat reaches the nodes.
import type { UIMessage, UIMessageChunk } from "ai"
import { GoneError, ignore, NotFoundError } from "../../errors.ts"
import { answerTimes, times } from "../../times.ts"
import type { Outcome, Step } from "../format/entries.ts"
import { Events } from "../format/events.ts"
import { chunksOfEvents } from "../format/formats.ts"
import type { Overlap } from "../format/options.ts"
import type { Kept } from "../format/progress.ts"
import { abortChunk, format, type Job, will } from "../format/records.ts"
import type { Refusal } from "../format/refusals.ts"
import { type ChatRequest, continuesUnfinished, hasApproval, isNewUserMessage } from "../format/request.ts"
import { pageBytesOf } from "../format/sizes.ts"
import type { Log } from "../log/log.ts"
import { findRun, place, type Placement } from "../log/placement.ts"
import {
  addWaiting,
  behindApproval,
  checkRoomToWait,
  dropWaiting,
  isSame,
  lastEnd,
  nodesFrom,
  takeWaiting,
  waitingEntries,
} from "../log/tree.ts"
import type { Chat } from "../store/chat.ts"
import { Context, openingOf } from "../store/context.ts"
import { placeUnfinished } from "../store/continuation.ts"
import { addMessages } from "../store/history.ts"
import { addEnd } from "../store/run-streams.ts"
import { stopReplaced } from "./local-runs.ts"

/** What the earlier attempts at a run have stored. */
export interface Taken {
  runId: string
  job: Job
  kept: Kept
}

/** What a turn needs of the attempt at its run. */
interface OfAttempt {
  number: number
  taken: Taken | undefined
}

export type Entrance = "running" | "waiting" | Refusal

type StartChunk = Extract<UIMessageChunk, { type: "start" }>

/** The number of the last messages among which a request looks for its own. */
const recentMessages = 16
const notedLengthMax = 16 * 1024

export class Turn {
  readonly id: string
  readonly request: ChatRequest
  /** The messages for the model, when the log has the run. */
  context: Context | undefined
  /** The answer that the log has for a repeated request, if its stream had expired. */
  earlierAnswer: UIMessageChunk[] | undefined
  /** The end of the log that a try to enter has last seen. */
  offset: string | undefined
  readonly #chat: Chat
  readonly #overlap: Overlap
  readonly #events = new Events()
  // The chunks that `#events` lacks. A token alone finds the caches of the CPU cold, and costs several times as much.
  #noted: string[] = []
  #notedLength = 0
  // The log with the start of the run. The end needs no read unless another client has written since.
  #log: Log | undefined
  readonly #attempt: OfAttempt | undefined
  #hasFoundChat = false
  #hasWaited = false
  // The log can have the start, although the try seems to have failed.
  #hasSentStart = false
  #idleSince: number | undefined
  // When the request has first found that a tool of the last run goes on.
  #toolSeenAt: number | undefined
  #messageId: string | undefined

  constructor(chat: Chat, request: ChatRequest, overlap: Overlap, attempt?: OfAttempt) {
    this.#attempt = attempt
    this.id = attempt?.taken?.runId ?? request.mainstem?.answerId ?? crypto.randomUUID()
    this.#chat = chat
    this.request = request
    this.#overlap = isNewUserMessage(request) ? overlap : "replace"
    this.#messageId = this.continues
    this.events.attempts = attempt?.number ?? 1
    const { events = [], inPlace = [] } = attempt?.taken?.kept ?? {}
    for (const event of [...events, ...inPlace]) this.events.add(event)
  }

  /** What the model has returned so far, with the events that the earlier attempts have kept. */
  get events(): Events {
    this.#addNoted()
    return this.#events
  }

  /** The tab has chosen the ID, so a stop or a repetition of the request can come first. */
  get isNamed(): boolean {
    return this.id === this.request.mainstem?.answerId
  }

  /** The log cannot refuse the request or make it wait, so the runs that it replaces stop before the log has it. */
  get replacesAtOnce(): boolean {
    return !this.isNamed && !this.#attempt && isNewUserMessage(this.request) && this.#overlap === "replace"
  }

  /** The files of the model become references. Only a tab that names its run knows these; others expect data URLs. */
  get storesFiles(): boolean {
    return this.#taken ? !!this.#taken.job.files : this.isNamed
  }

  /** The ID of the message that the run continues. */
  get continues(): string | undefined {
    const last = this.request.messages.at(-1)
    return last?.role === "assistant" ? last.id : this.#taken?.job.continues
  }

  /** The number of the steps of earlier runs after which the loop of this run goes on. */
  get earlierSteps(): number {
    return (continuesUnfinished(this.request) && this.context?.unfinishedSteps) || 0
  }

  /** The log has the start of the run. */
  get isLogged(): boolean {
    return !!this.#log
  }

  /** A steering message was waiting at the start of the run. */
  get hasSteering(): boolean {
    return !!this.#log?.state.waiting?.some(({ asks }) => asks === "steer")
  }

  /** The log did not exist before the start of the run. */
  get hasCreatedLog(): boolean {
    return this.isLogged && this.offset === undefined
  }

  /** The answer keeps its first ID. With a second one, the tab would show its beginning twice. */
  withMessageId(start: StartChunk): StartChunk {
    this.#messageId ??= start.messageId ?? this.id
    return { ...start, messageId: this.#messageId }
  }

  /** Takes the JSON of the next chunk of the answer. */
  note(json: string): void {
    this.#noted.push(json)
    this.#notedLength += json.length
    if (this.#notedLength > notedLengthMax) this.#addNoted()
  }

  /** Tries to enter the log. It writes only after `created`, because readers take a missing stream for a lost run. */
  async enter(created: Promise<unknown>): Promise<Entrance> {
    let entrance
    while ((entrance = await this.#tryToEnter(created)) === "early")
      await this.#chat.waitForChange(this.offset, times.beatMs)
    return entrance
  }

  // "early": the model would miss a result of the last run.
  async #tryToEnter(created: Promise<unknown>): Promise<Entrance | "early"> {
    const { log, entrance } = await this.#chat.change(async (log) => {
      const isDeleted = this.#isDeleted(log)
      this.offset = log.offset ?? this.offset
      this.#hasFoundChat ||= log.hasChat
      await created
      if (isDeleted) return { log, entrance: "deleted" as const }
      const found = this.#taken && (await this.#findTaken(log))
      if (found) return { log, entrance: found }
      const canRepeat = this.isNamed && !this.#taken && !this.#hasWaited && !this.#hasSentStart
      const earlier = canRepeat && (await findRun(log, this.request, this.id))
      if (earlier) {
        this.earlierAnswer = chunksOfRun(earlier)
        return { log, entrance: "repeated" as const }
      }
      // An earlier try has succeeded without a response.
      if (log.state.run?.id === this.id) return { log, entrance: "running" as const }
      const rollBack = log.mark()
      const { head } = log.state
      const entrance = await this.#addRun(log)
      if (entrance === "running" && (await this.#awaitsResult(log, head))) {
        rollBack()
        return { log, entrance: "early" as const }
      }
      this.#hasSentStart ||= entrance === "running"
      return { log, entrance }
    })
    this.#hasWaited ||= entrance === "waiting"
    if (entrance === "running") this.#log = log
    return entrance
  }

  /** Adds a request whose stop was first, with an empty answer. It stops no other run. */
  async enterStopped(): Promise<Refusal | undefined> {
    return this.#chat.change(async (log) => {
      if (await findRun(log, this.request, this.id)) return "repeated"
      const isIdle = await this.#chat.runs.end(log)
      if (isNewUserMessage(this.request) && (!isIdle || log.state.waiting)) {
        await checkRoomToWait(log, this.request.messages.at(-1)!, pageBytesOf(this.#chat.options))
        return void (await addMessages(this.#chat, log, this.request.messages.slice(-1)))
      }
      const placement = isIdle ? await this.#place(log) : "stale"
      if (placement !== "placed") return placement
      const events = new Events()
      events.add(abortChunk)
      await this.#addStart(log)
      await addEnd(log, events, "stopped")
    })
  }

  /** Removes what this run has created after the deletion of the chat. */
  async undo(): Promise<void> {
    const { mainstem, logName, runs } = this.#chat
    if (this.hasCreatedLog && (await this.#chat.lastRunId()) === this.id) await mainstem.delete(logName)
    await mainstem.delete(runs.nameOf(this.id))
  }

  /**
   * Adds the end of the run, unless a later run has begun. With `mayBeDeleted`, it reads the log first. The nodes would
   * refuse the end of a deleted chat, but its text and the title would reach them after the erase.
   */
  async end(outcome: Outcome, mayBeDeleted: boolean): Promise<void> {
    await this.#end(this.events, outcome, mayBeDeleted)
  }

  /** The same with the events of the stream, if it is closed. Without an outcome, the stream decides. */
  async endAsStored(outcome: Outcome | undefined, mayBeDeleted: boolean): Promise<void> {
    const stored = await this.#chat.runs.read(this.id)
    if (!stored.outcome) return
    stored.events.late = this.events.late
    await this.#end(stored.events, outcome ?? stored.outcome, mayBeDeleted || stored.outcome === "lost")
  }

  /** Reports whether the log has gone since the last try to enter. The request would bring the chat back. */
  #isDeleted(log: Log): boolean {
    return this.#hasFoundChat && log.offset === undefined
  }

  async #addStart(log: Log): Promise<void> {
    await openingOf(log)
    const isVersion = (!!this.request.mainstem && this.request.trigger === "regenerate-message") || undefined
    const start = {
      type: "run",
      id: this.id,
      format,
      continues: this.continues,
      isVersion,
      window: this.context?.start,
    } as const
    const entry = log.extend(start)
    log.state.run = { id: this.id, entry }
  }

  async #addEnd(log: Log, events: Events, outcome: Outcome): Promise<void> {
    if (log.state.run!.entry !== undefined) return addEnd(log, events, outcome)
    // A reader has taken the end from the stream, which can lack tokens that the user has got.
    const { end, added = [] } = (await lastEnd(log, log.state.head)) ?? {}
    if (!end || (await log.expect(end.parent!, "run").catch(ignore(GoneError)))?.id !== this.id) return
    const own = events.endOf(outcome)
    const isSameEnd = end.outcome === outcome && end.running === own.running
    if (isSameEnd && JSON.stringify(end.events) === JSON.stringify(own.events)) return
    log.state.head = end.parent
    await addEnd(log, events, outcome)
    for (const step of added) log.extend(step)
  }

  /** Adds the messages of the request and the start of its run, unless the request has to wait or is refused. */
  async #addRun(log: Log): Promise<Entrance> {
    this.context = undefined
    const entrance = await this.#addMessages(log)
    if (entrance !== "running") return entrance
    this.context ??= await Context.ofStore(this.#chat, log)
    await this.#addStart(log)
    return entrance
  }

  // An earlier attempt has begun the turn.
  get #taken(): Taken | undefined {
    return this.#attempt?.taken
  }

  #addNoted(): void {
    for (const json of this.#noted) this.#events.add(JSON.parse(json))
    this.#noted = []
    this.#notedLength = 0
  }

  async #end(events: Events, outcome: Outcome, mayBeDeleted: boolean): Promise<void> {
    const end = (log: Log) => (log.state.run?.id === this.id ? this.#addEnd(log, events, outcome) : undefined)
    await this.#chat.change(end, mayBeDeleted ? undefined : this.#log).catch(ignore(NotFoundError))
  }

  // `head` is that of the stored log.
  async #awaitsResult(log: Log, head: number | undefined): Promise<boolean> {
    if (head === undefined) return false
    const end = log.added.findLast(({ type }) => type === "end") ?? (await lastEnd(log, head))?.end
    if (end?.type !== "end" || !end.running) return false
    this.#toolSeenAt ??= performance.now()
    return performance.now() - this.#toolSeenAt < answerTimes.resultMs + times.beatMs
  }

  // Has no result if the request still has to be placed.
  async #findTaken(log: Log): Promise<Entrance | undefined> {
    const { run, waiting } = log.state
    if (run?.id === this.id && run.entry !== undefined) {
      this.context = await Context.ofStore(this.#chat, log)
      return "running"
    }
    const message = this.request.messages.at(-1)
    if (!message || log.offset === undefined) return "lost"
    // An approval waits without an entry.
    if (this.#hasWaited || hasApproval(this.request) || waiting?.some(({ id }) => id === message.id)) return undefined
    return (await hasRecent(log, message)) ? "late" : "lost"
  }

  async #addMessages(log: Log): Promise<Entrance> {
    const { runs } = this.#chat
    // It stops no run, because another tab can have continued the answer first.
    if (continuesUnfinished(this.request)) {
      const placement = (await runs.end(log)) ? await this.#place(log) : "stale"
      return placement === "placed" ? "running" : placement
    }
    if (this.#overlap !== "replace") {
      const entrance = await this.#wait(log, this.#overlap)
      if (entrance) return entrance
    }
    // A request that is refused must not stop the running answer. So the first pass only assumes the stop.
    const rollBack = log.mark()
    const { id: last, unrecorded } = log.state.run ?? {}
    const isIdle = await runs.end(log, true)
    if (isNewUserMessage(this.request)) await takeWaiting(log)
    const placement = await this.#place(log)
    const isRefused = placement !== "placed"
    if (isRefused || !isIdle) rollBack()
    if (isRefused) return placement
    // The run that has asked for an approval can still be running other tools.
    if (!isIdle && hasApproval(this.request)) return "waiting"
    if (!isIdle || unrecorded) await stopReplaced(this.#chat, last!)
    return isIdle ? "running" : this.#addMessages(log)
  }

  #place(log: Log): Promise<Placement> {
    const { request } = this
    const chat = this.#chat
    return continuesUnfinished(request) ? placeUnfinished(chat, log, request) : place(log, request, chat.options)
  }

  // Returns no result if the user message has nothing to wait for.
  //
  // A request first waits two seconds for each earlier waiting message, so that the requests of those messages can go
  // first.
  //
  // A message with `asks: "steer"` must not deny an approval that its sender could not see. So it stays in `waiting` if
  // its entry precedes the `end` that is the `head`, and if the last message has a request for approval. Its request
  // removes the item's `run`, and ends without events. The history then has it in `waiting`, although no run is in
  // progress. The run of the approval passes it to its model. A later user message takes it along, and does not wait
  // two seconds for it.
  //
  // An approval also waits for the end of the run, but gets no entry meanwhile. It is refused if the answer has gained
  // parts by then.
  //
  // A waiting run can end before its start, for example if its job finds no worker. Suppose that no run is in progress,
  // and that the first item of `waiting` with `asks` has a `run` whose stream is closed or missing. Any client can then
  // move this message and those before it to the branch, and add this run with its end.
  async #wait(log: Log, asks: "wait" | "steer"): Promise<Entrance | undefined> {
    const message = this.request.messages.at(-1)!
    const isIdle = await this.#chat.runs.end(log)
    const undecided = isIdle ? await behindApproval(log) : []
    const asksNow = ({ id, asks }: { id: string; asks?: string }) => !!asks && !undecided.includes(id)
    if (undecided.includes(message.id)) {
      // The run of the approval takes the message.
      delete log.state.waiting!.find(({ id }) => id === message.id)!.run
      return "late"
    }
    if (!log.state.waiting?.some(({ id }) => id === message.id)) {
      // The run has taken the user message as a part of its answer, or a later request has taken it along.
      if (this.#hasWaited) return "late"
      if (isIdle && !log.state.waiting?.some(asksNow)) return undefined
      if (await hasRecent(log, message)) return undefined
      await checkRoomToWait(log, message, pageBytesOf(this.#chat.options))
      addWaiting(log, message, asks)
      if (this.#attempt) log.state.waiting!.at(-1)!.run = this.id
    }
    const index = log.state.waiting!.findIndex(({ id }) => id === message.id)
    const earlier = log.state.waiting!.slice(0, index).filter(asksNow).length
    this.#idleSince = isIdle ? (this.#idleSince ?? performance.now()) : undefined
    if (this.#idleSince === undefined || performance.now() - this.#idleSince < earlier * answerTimes.precedenceMs)
      return "waiting"
    await takeWaiting(log, index)
    // A retention can have removed the entry of this user message.
    const [own] = await waitingEntries(log, log.state.waiting!.slice(0, 1))
    dropWaiting(log, [message.id])
    log.extend({ type: "message", message, time: own?.time })
    this.context = await Context.ofStore(this.#chat, log)
    return "running"
  }
}

// A run whose stream has gone before its end is lost.
function chunksOfRun([start, end]: Step[]): UIMessageChunk[] {
  if (start?.type !== "run" || end?.type !== "end") return [will]
  const chunks = chunksOfEvents(end.events, start.format)
  if (end.outcome === "finished" || chunks.some(({ type }) => type === "abort" || type === "error")) return chunks
  return [...chunks, end.outcome === "stopped" ? abortChunk : will]
}

// Reports whether a user message is among the last messages, or has become a part of one.
async function hasRecent(log: Log, message: UIMessage): Promise<boolean> {
  let count = 0
  for await (const node of nodesFrom(log, log.state.head)) {
    if (isSame(node, message) || node.steered.includes(message.id)) return true
    if (++count >= recentMessages) break
  }
  return false
}
