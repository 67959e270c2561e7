// Copies what a follower has into the messages of `useChat`. Programs for 0.2.0 and earlier need it, through
// transport.ts. It gets corrections, but no features.
import type { ChatOnToolCallCallback, UIMessage } from "ai"
import { noop } from "../../../streams.ts"
import { showFiles } from "../../format/file-parts.ts"
import { nameOf, resultsOf, type ToolPart, withResults } from "../../format/results.ts"
import type { HistoryPage } from "../../format/views.ts"
import { change, newId, Outage, type Send } from "../backend.ts"
import { Follower } from "../follower.ts"
import { isHidden } from "../polling.ts"
import { hasUserMessage, type Stored } from "../snapshot.ts"
import { BrowserTools } from "../tools.ts"

/** The argument of `onChange` of `transport.follow`. */
export interface SharedState<M extends UIMessage = UIMessage> {
  /** Whether an answer is running, for this tab or for another one. */
  isAnswering: boolean
  /** The messages of other tabs that follow when the running answer has ended. */
  waiting: M[]
  /** The answers that have not finished, as in the result of `history`. */
  outcomes: NonNullable<HistoryPage["outcomes"]>
  /** The time of each stored message by its ID, as in the result of `history`. */
  times?: HistoryPage["times"]
  /** Whether `loadOlder` has more messages. */
  hasOlder: boolean
  /** Why the tab is not following the chat at the moment, or that the server has not stored its last turn. */
  error: Error | undefined
}

/** The options of `transport.follow`. */
export interface FollowOptions<M extends UIMessage = UIMessage> {
  /** The ID of the chat. Pass the same one as to `useChat`. */
  id: string
  /** The function of this name that `useChat` returns. */
  setMessages: (update: (messages: M[]) => M[]) => void
  /**
   * Gets the part of the state that `useChat` lacks. For example, `status` of `useChat` covers only the
   * requests of this tab, but `isAnswering` covers all devices.
   *
   * @defaultValue none.
   */
  onChange?: ((state: SharedState<M>) => void) | undefined
  /**
   * If you have tools in the browser, pass the same function as to `useChat`, and let the route of the chat
   * accept `PATCH`. One open tab then runs each call,
   * [as with the hook](chat-behaviour.md#tools-in-the-browser).
   *
   * ```ts
   * const { setMessages } = useChat({ id, transport, onToolCall })
   * transport.follow({ id, setMessages, onToolCall })
   * ```
   *
   * Without this option, a call stays open if the user reloads while it runs. Also, if a call takes more
   * than two seconds, another tab with `useSharedChat` runs it a second time.
   *
   * @defaultValue none.
   */
  onToolCall?: ChatOnToolCallCallback<M> | undefined
}

/** A request of `useChat`. */
export interface OwnRequest {
  /** A later request has a higher one. */
  readonly number: number
  readonly chatId: string
  readonly message: UIMessage | undefined
  /** It adds a user message, and replaces nothing. */
  readonly isNew: boolean
  state:
    /** It has no response. */
    | "asking"
    /** Its response has begun. */
    | "accepted"
    /** `useChat` builds the answer. */
    | "streaming"
    /** `useChat` has the whole answer. */
    | "received"
    /** `useChat` has stopped reading. The answer can go on. */
    | "left"
    /** It has got no response, or a refusal. */
    | "failed"
  /** The answer that was running when it began. */
  earlierId?: string | undefined
  answerId?: string | undefined
  answerMessageId?: string | undefined
  hasText?: boolean
  /** The calls that `useChat` has passed to `onToolCall`. */
  readonly toolCallIds: Set<string>
  /** The stored chat has shown it. */
  isStored?: boolean
  /** The callers of `stop` that wait for the ID of its answer. */
  stoppers?: (() => void)[]
}

const notStored = /* @__PURE__ */ new Error("The server has not stored the last answer, so a reload will lose it.")

export class Mirror<M extends UIMessage> {
  readonly id: string
  /** The IDs of the last messages that the tab has shown. */
  seen: string[] | undefined
  readonly #options: FollowOptions<M>
  readonly #route: { send: Send; url: string }
  readonly #requests: ReadonlySet<OwnRequest>
  readonly #follower: Follower
  readonly #tools: BrowserTools
  readonly #outage = new Outage()
  // The last two requests whose answers have begun. The response to a claim can arrive after the next one has begun.
  #asked: OwnRequest[] = []
  // The requests that have ended. The next response shows whether the chat has them.
  readonly #unchecked = new Set<OwnRequest>()
  // The requests that the chat lacks. The tab keeps their messages, so that the next request can bring them.
  readonly #missing = new Set<OwnRequest>()
  // The last answer that the tab has got to its end as the response to its own request.
  #receivedId: string | undefined
  // What the tab has shown last. Until it changes, a failed edit stays, so that `regenerate` sends it again.
  #shown: unknown[] = []
  #isClosed = false

  constructor(options: FollowOptions<M>, route: { send: Send; url: string }, requests: ReadonlySet<OwnRequest>) {
    this.id = options.id
    this.#options = options
    this.#route = route
    this.#requests = requests
    this.#follower = new Follower(route.send, { onChange: () => this.#update() })
    this.#tools = new BrowserTools(route.send, newId(), {
      toolOf: (call) => (call.state === "input-available" ? () => this.#call(call) : undefined),
      onResult: noop,
      onChange: noop,
    })
    this.#setNeed()
  }

  close(): void {
    this.#isClosed = true
    this.#tools.review(undefined, undefined, false)
    this.#setNeed()
  }

  setError(error: Error | undefined): void {
    this.#follower.setError(error)
  }

  /** Is called after each change of a request. */
  onRequest(request: OwnRequest): void {
    const { state, message, answerId, answerMessageId } = request
    const added = state === "accepted" ? message?.id : state === "streaming" ? answerMessageId : undefined
    if (state === "asking") request.earlierId = this.#follower.stored?.answerId
    if (state === "streaming" && !this.#asked.includes(request)) this.#asked = [...this.#asked.slice(-1), request]
    if (added && this.seen) this.seen = [...this.seen.slice(-2), added]
    if (state === "received" && answerId) {
      this.#receivedId = answerId
      this.#follower.skip(answerId)
    }
    if (state === "failed" && request.isNew) this.#missing.add(request)
    if (state === "failed" && message?.role === "assistant") this.#undoApprovals(message.id)
    if (state === "received" || state === "left") void this.#check(request)
    this.#update()
    if (state !== "asking") for (const stop of request.stoppers?.splice(0) ?? []) stop()
  }

  /** Stops the running answer at once, and that of each request as soon as the tab has its ID. */
  async stop(): Promise<void> {
    const stopped = new Set<string>()
    const stop = async (answer: string | undefined) => {
      if (answer && !stopped.has(answer) && stopped.add(answer)) await change(this.#route.send, { answer }, "DELETE")
    }
    const stopOwn = async (request: OwnRequest) => {
      if (!request.answerId)
        await new Promise<void>((resolve) => {
          request.stoppers ??= []
          request.stoppers.push(resolve)
        })
      await stop(request.answerId)
    }
    const own = this.#own.filter((request) => request.state === "streaming" || !this.#isWaiting(request))
    await Promise.all([
      stop(this.#answerId),
      ...own.filter(({ state, answerId }) => answerId || state === "asking").map(stopOwn),
    ])
  }

  async loadOlder(): Promise<void> {
    const older = (await this.#follower.loadOlder()).map(this.#withUrls)
    if (this.#isClosed) return
    if (older.length) this.#options.setMessages((messages) => [...older, ...messages])
    this.notify()
  }

  notify(): void {
    const { stored, error } = this.#follower
    const own = new Set(this.#own.map(({ message }) => message?.id))
    this.#options.onChange?.({
      isAnswering: own.size > 0 || !!this.#answerId,
      waiting: (stored?.waiting ?? []).filter(({ id }) => !own.has(id)).map(this.#withUrls),
      outcomes: stored?.outcomes ?? {},
      times: stored?.times,
      hasOlder: !!stored?.before,
      error:
        this.#outage.note(error) ??
        ([...this.#missing].some(({ state }) => state === "received") ? notStored : undefined),
    })
  }

  get #own(): OwnRequest[] {
    return [...this.#requests].filter(({ chatId }) => chatId === this.id)
  }

  // The ID of the running answer, as far as the tab has learnt.
  get #answerId(): string | undefined {
    const id = this.#follower.stored?.answerId
    return id === this.#receivedId ? undefined : id
  }

  #isWaiting({ message }: OwnRequest): boolean {
    return !!this.#follower.stored?.waiting.some(({ id }) => id === message?.id)
  }

  #update(): void {
    if (this.#isClosed) return
    const { stored } = this.#follower
    if (stored) this.#review(stored)
    if (stored && this.#options.onToolCall) this.#reviewCalls(stored)
    this.#setNeed()
    if (stored) this.#show(stored)
    this.notify()
  }

  // A server can answer without its store.
  async #check(request: OwnRequest): Promise<void> {
    this.#unchecked.add(request)
    await this.#follower.refresh()
    this.#unchecked.delete(request)
    const leavesTrace =
      request.answerId && (request.isNew || request.answerMessageId || request.message?.role === "assistant")
    if (request.state === "received" && leavesTrace && !request.isStored) this.#missing.add(request)
    this.#shown = []
    this.#update()
  }

  #review(stored: Stored): void {
    // The response of `answer` begins only when `generate` has returned, but a stop needs the ID before.
    for (const request of this.#own) {
      const hasBegun = stored.answerId !== request.earlierId && stored.messages.at(-1)?.id === request.message?.id
      if (request.state !== "asking" || !hasBegun || !stored.answerId) continue
      request.answerId = stored.answerId
      for (const stop of request.stoppers?.splice(0) ?? []) stop()
    }
    for (const request of [...this.#missing, ...this.#unchecked, ...this.#own]) {
      if (request.isStored || !isStored(request, stored)) continue
      request.isStored = true
      // A later request has brought the missing messages with it, or has left them behind.
      const isLate = this.#missing.delete(request)
      for (const other of this.#missing) if (!isLate && other.number < request.number) this.#missing.delete(other)
    }
  }

  #reviewCalls({ answerId, messages }: Stored): void {
    const last = answerId ? undefined : messages.at(-1)
    const hasAsked = !!last && this.#requestsFor(last.id).length > 0
    this.#tools.review(last, hasAsked || (!isHidden() && !this.#own.length) ? last : undefined, hasAsked)
  }

  #requestsFor(messageId: string): OwnRequest[] {
    return this.#asked.filter(({ answerMessageId, answerId, message }) =>
      [answerMessageId, answerId, message?.id].includes(messageId),
    )
  }

  // The result goes to `useChat`. The claim lasts until the chat has it.
  async #call(call: ToolPart): Promise<never> {
    const { toolCallId, input } = call
    const hasBegun = this.#requestsFor(this.#follower.stored!.messages.at(-1)!.id).some(({ toolCallIds }) =>
      toolCallIds.has(toolCallId),
    )
    const toolCall = { toolCallId, toolName: nameOf(call), input, dynamic: call.type === "dynamic-tool" }
    try {
      if (!hasBegun) await this.#options.onToolCall!({ toolCall } as Parameters<ChatOnToolCallCallback<M>>[0])
    } catch (error) {
      console.error(error)
    }
    return new Promise(noop)
  }

  // While `useChat` reads an answer, the tab needs no second connection. A hidden tab must claim its own calls.
  #setNeed(): void {
    const isReading = this.#own.some(({ state, isStored }) => state === "streaming" && isStored)
    const mayCall =
      this.#options.onToolCall && (this.#unchecked.size || this.#answerId) && this.#asked.at(-1)?.toolCallIds.size
    const hasWork = mayCall || this.#tools.state === "running"
    this.#follower.setNeed(this.#isClosed || isReading ? "never" : hasWork ? "always" : "visible")
  }

  #show(stored: Stored): void {
    const own = this.#own
    // The stored chat is older than the tab if it lacks a request, or the end of an answer that the tab has got.
    const isOlder = own.some((request) => request.state === "streaming" || !this.#isWaiting(request))
    if (isOlder || this.#unchecked.size || stored.answerId !== this.#answerId) return
    const shown = [stored.position, stored.answerId, this.#follower.runningMessage]
    if (shown.every((value, i) => value === this.#shown[i])) return
    this.#shown = shown
    const messages = this.#follower.messages.map(this.#withUrls)
    this.seen = messages.slice(-2).map(({ id }) => id)
    const ids = new Set([...messages, ...own.map(({ message }) => message)].map((message) => message?.id))
    const missing = [...this.#missing].filter(({ message }) => !ids.has(message?.id))
    const keptIds = new Set(missing.flatMap(({ message, answerMessageId }) => [message?.id, answerMessageId]))
    const last = messages.at(-1)
    const lacksEnd = last?.role === "assistant" && [...this.#missing].some(({ message }) => message?.id === last.id)
    const withOwnEnd = (ofTab: M[]) => [...messages.slice(0, -1), ofTab.find(({ id }) => id === last!.id) ?? last!]
    this.#options.setMessages((ofTab) => [
      ...(lacksEnd ? withOwnEnd(ofTab) : withUnsentResults(messages, ofTab)),
      ...ofTab.filter(({ id }) => keptIds.has(id)),
      ...own.map(({ message }) => message as M),
    ])
  }

  // The tab offers the approvals again. It keeps the results of its tools, which must not run twice.
  #undoApprovals(messageId: string): void {
    const stored = this.#follower.messages.find(({ id }) => id === messageId)
    if (!stored || this.#isClosed) return
    const undo = (message: M) => {
      const results = resultsOf(stored, message).filter(({ state }) => state !== "approval-responded")
      return this.#withUrls(withResults(stored, results))
    }
    this.#options.setMessages((messages) =>
      messages.map((message) => (message.id === messageId ? undo(message) : message)),
    )
  }

  readonly #withUrls = (message: UIMessage): M => showFiles(message, this.#route.url) as M
}

function isStored({ message, answerId, answerMessageId, isNew, state, hasText }: OwnRequest, stored: Stored): boolean {
  if (answerId && stored.answerId === answerId) return true
  if (isNew) return hasUserMessage(stored, message!.id)
  // The message that a request continues exists before it.
  const continued = message?.role === "assistant" && stored.messages.find(({ id }) => id === message.id)
  if (continued && (answerMessageId ?? continued.id) === continued.id) {
    const addsNothing = !hasText && (state === "received" || state === "left")
    return !resultsOf(continued, message).length && (addsNothing || continued.parts.length > message.parts.length)
  }
  const id = answerMessageId ?? answerId
  return stored.messages.some((other) => other.id === id)
}

function withUnsentResults<M extends UIMessage>(stored: M[], shown: M[]): M[] {
  const last = stored.at(-1)
  const ofTab = shown.find(({ id }) => id === last?.id)
  const results = last && ofTab ? resultsOf(last, ofTab) : []
  return results.length ? [...stored.slice(0, -1), withResults(last!, results)] : stored
}
