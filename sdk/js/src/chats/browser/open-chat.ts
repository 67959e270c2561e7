// The object that owns the state of one chat in a tab. It has three parts:
//
//   follower.ts      the stored messages and the running answer
//   outbox.ts        what the user has done and the server has not confirmed
//   tools.ts         the calls that this tab runs
//
// Each part reports its changes to `#update`, and `state` is derived from all three. `SharedChat` and `useSharedChat`
// reach it through chat-handle.ts.
import type { UIMessage } from "ai"
import { InvalidRequestError } from "../../errors.ts"
import { referToFiles, showFiles } from "../format/file-parts.ts"
import { isOpen, nameOf, type ToolPart, toolsOf } from "../format/results.ts"
import { merged } from "../format/views.ts"
import { isAsk, storageOf } from "./actions.ts"
import { downloadFile, newId, Outage, routeOf, type Send, urlOf } from "./backend.ts"
import { Follower } from "./follower.ts"
import type { NewQuestion, PendingAction, SharedChatActions, SharedChatOptions, SharedChatState } from "./interface.ts"
import { type Action, Outbox } from "./outbox.ts"
import { isHidden, type Need } from "./polling.ts"
import { isEqual, isIncomplete, nothingStored, type Stored } from "./snapshot.ts"
import { accountOf, hasOtherUser, type Owner, owners, userOf } from "./tab.ts"
import { asJson, BrowserTools } from "./tools.ts"

type Actions<M extends UIMessage> = SharedChatActions<M>

export class OpenChat<M extends UIMessage = UIMessage> implements SharedChatActions<M>, Owner {
  readonly url: string
  readonly user: string | undefined
  readonly tab: object | undefined
  // Each option comes from the handle that has been used last, or else from one with a subscription. An action does not
  // use these: it keeps the options of its own handle.
  readonly #options = new Proxy({} as SharedChatOptions<M>, {
    get: (_, name: keyof SharedChatOptions) => this.#handles().find((options) => options[name] !== undefined)?.[name],
  })
  #latest: SharedChatOptions<M>
  readonly #send: Send
  readonly #follower: Follower
  readonly #outbox: Outbox
  readonly #tools: BrowserTools
  readonly #listeners = new Map<() => void, SharedChatOptions<M>>()
  readonly #withUrls = new WeakMap<UIMessage, M>()
  readonly #outage = new Outage()
  // The error of the last answer keeps its object while its text stays the same.
  #storedError: Error | undefined
  #state: SharedChatState<M> | undefined
  // Until then, another object can have owned the chat and changed its saved actions.
  #isOwner = false
  // This tab has asked for the last answer, so it has the precedence for its calls.
  #hasAsked = false
  // The error of a call that has changed nothing, until the next call.
  #mistake: Error | undefined
  #throttle: { timer: ReturnType<typeof setTimeout>; isDue: boolean } | undefined

  constructor(options: SharedChatOptions<M>) {
    if (typeof options?.id !== "string" || ["", ".", ".."].includes(options.id)) {
      throw new InvalidRequestError("The ID of the chat is invalid. Pass a text as id.")
    }
    this.#latest = options
    this.user = userOf(options)
    this.url = urlOf(options, options.id)
    this.tab = storageOf(options.storage) ?? (typeof document === "undefined" ? undefined : document)
    const account = accountOf(this.user, urlOf(options), this.tab)
    this.#send = routeOf(this.url, this.#options, account)
    this.#follower = new Follower(this.#send, account, {
      onChange: (isToken) => (isToken ? this.#updateToken() : this.#update()),
      onEvent: (answerId, event) => {
        const isOwn = this.#outbox.answerIds.has(answerId)
        // An error of the application must not end the answer.
        if (isOwn && "data" in event && event.type.startsWith("data-"))
          queueMicrotask(() => this.#options.onData?.(event))
      },
    })
    this.#outbox = new Outbox(this.#options, account, this.#follower, this.#update)
    this.#tools = new BrowserTools(this.#send, newId(), {
      toolOf: (call) =>
        this.#handles().find(({ tools = {} }) => Object.hasOwn(tools, nameOf(call)))?.tools?.[nameOf(call)],
      onResult: (messageId, result) => {
        // The answer continues with the options of its request.
        const options = (this.#hasAsked && this.#outbox.askedWith) || this.#options
        void this.#outbox.addResult(messageId, result, "tool", options)
      },
      onChange: this.#update,
    })
  }

  /** It is the same object until the next change. */
  get state(): SharedChatState<M> {
    return (this.#state ??= this.#derive())
  }

  /** Takes the options of the handle that makes the next call. */
  use(options: SharedChatOptions<M>): void {
    this.#latest = options
  }

  abandon(): void {
    this.#outbox.clear()
  }

  onUserChange(): void {
    this.#update()
  }

  readonly subscribe = (onChange: (state: SharedChatState<M>) => void): (() => void) => {
    const listener = () => onChange(this.state)
    this.#listeners.set(listener, this.#latest)
    this.#restore()
    this.#update()
    return () => {
      this.#listeners.delete(listener)
      this.#latest = [...this.#listeners.values()].at(-1) ?? this.#latest
      this.#update()
    }
  }

  readonly send: Actions<M>["send"] = (input, { body } = {}) =>
    this.#act(() => {
      const message = this.#messageOf(newId(), input, undefined)
      return (
        message.parts.length > 0 &&
        this.#outbox.add({ type: "send", messageId: message.id, message }, this.#latest, body)
      )
    })

  readonly stop: Actions<M>["stop"] = () =>
    this.#act(() => {
      this.#tools.stop(this.#shown().at(-1))
      return this.#outbox.stop(this.#latest)
    })

  readonly edit: Actions<M>["edit"] = (messageId, input, { body } = {}) =>
    this.#act(() => {
      const old = this.#shown().find(({ id, role }) => id === messageId && role === "user")
      if (!old)
        throw new InvalidRequestError(
          "The chat has no such user message. Pass the ID of a message that the user has sent.",
        )
      const message = this.#messageOf(messageId, input, old)
      if (isEqual(message.parts, old.parts)) {
        if (isEqual(message.metadata, old.metadata)) return this.regenerate(messageId, { body })
        throw new InvalidRequestError("An edit cannot change only the metadata of a message. Use setMetadata.")
      }
      return message.parts.length > 0 && this.#outbox.add({ type: "edit", messageId, message }, this.#latest, body)
    })

  readonly regenerate: Actions<M>["regenerate"] = (messageId, { body } = {}) =>
    this.#act(() => {
      const shown = this.#shown()
      // A handler of a button gets an event as its argument.
      const index = typeof messageId === "string" ? shown.findIndex(({ id }) => id === messageId) : shown.length - 1
      const message = shown
        .slice(0, index + 1)
        .filter(({ role }) => role === "user")
        .at(-1)
      if (!message)
        throw new InvalidRequestError("The chat has no such answer. Pass the ID of an answer to a user message.")
      const next = shown[shown.indexOf(message) + 1]
      return this.#outbox.add(
        { type: "regenerate", messageId: (next?.role === "assistant" ? next : message).id, message },
        this.#latest,
        body,
      )
    })

  readonly continueAnswer: Actions<M>["continueAnswer"] = ({ body } = {}) =>
    this.#act(() => {
      const stored = this.#follower.stored ?? nothingStored
      const { messages, answerId } = stored
      const others = this.#outbox.pending.map(({ saved }) => saved.change).filter(({ type }) => type !== "continue")
      const last = messages.at(-1)
      // A second click changes nothing.
      if (answerId && !others.some(({ type }) => type === "stop")) return true
      if (answerId || !last || !isIncomplete(stored, last.id) || others.some(isAsk))
        throw new InvalidRequestError(
          "The chat does not end with an incomplete answer. Check outcomes and endings first.",
        )
      return this.#outbox.continueAfter(last, this.#latest, body)
    })

  readonly approve: Actions<M>["approve"] = (approvalId, approved, reason) =>
    this.#act(() => {
      const { messageId, call } = this.#find(({ approval }) => approval?.id === approvalId)
      const { toolCallId } = call
      const approval = { approved: !!approved, reason }
      // A second click changes nothing.
      if (call.approval?.approved === approval.approved) return true
      if (call.state !== "approval-requested") throw new InvalidRequestError("The call already has another response.")
      return this.#outbox.addResult(
        messageId,
        { toolCallId, state: "approval-responded", approval },
        "user",
        this.#latest,
      )
    })

  readonly addToolOutput: Actions<M>["addToolOutput"] = (result) =>
    this.#act(() => {
      const { toolCallId } = result
      const { messageId, call } = this.#find((call) => call.toolCallId === toolCallId)
      if (!isOpen(call.state)) throw new InvalidRequestError("The call already has a result.")
      const values =
        result.state === "output-error" ? { errorText: result.errorText } : { output: asJson(result.output) }
      return this.#outbox.addResult(
        messageId,
        { toolCallId, state: result.state ?? "output-available", ...values },
        "user",
        this.#latest,
      )
    })

  readonly showVersion: Actions<M>["showVersion"] = (messageId, index) =>
    this.#act(() => {
      const versions = this.#follower.stored?.versions[messageId]
      const branch = versions?.branches?.[index]
      if (branch === undefined)
        throw new InvalidRequestError("The message has no such version. Pass an index below its count.")
      return this.#outbox.add({ type: "version", messageId, branch }, this.#latest)
    })

  readonly setMetadata: Actions<M>["setMetadata"] = (values, messageId) =>
    this.#act(() =>
      this.#outbox.add({ type: "metadata", messageId, values: asJson(values) as typeof values }, this.#latest),
    )

  readonly loadOlder: Actions<M>["loadOlder"] = () => this.#act(() => this.#follower.loadOlder().then(() => true))

  readonly loadFile: Actions<M>["loadFile"] = (url) => downloadFile(url, this.#send)

  // The action takes effect before this function returns.
  async #act(action: () => boolean | Promise<boolean>): Promise<boolean> {
    this.#restore()
    this.#mistake = undefined
    try {
      return await action()
    } catch (error) {
      this.#mistake = error as Error
      return false
    } finally {
      this.#update()
    }
  }

  #handles(): SharedChatOptions<M>[] {
    return [this.#latest, ...this.#listeners.values()]
  }

  // A request would have the cookies of the next user. With a subscriber, the application shows two users at once.
  #hasUserLeft(): boolean {
    return this.#listeners.size === 0 && hasOtherUser(this)
  }

  #find(isMeant: (call: ToolPart) => boolean): { messageId: string; call: ToolPart } {
    for (const message of this.#shown().reverse()) {
      const call = toolsOf(message).find(isMeant)
      if (call) return { messageId: message.id, call }
    }
    throw new InvalidRequestError("The chat has no such call. Pass an ID from a part of the last answer.")
  }

  // Returns a user message, or a new version of the user message `old`.
  #messageOf(id: string, input: NewQuestion, old: UIMessage | undefined): UIMessage {
    if (!input || typeof input !== "object" || typeof (input.text ?? "") !== "string") {
      throw new InvalidRequestError("The message is invalid. Pass an object with text, files or both.")
    }
    const { text, files, metadata = old?.metadata } = input
    // A form without a chosen file has one without a name and without bytes.
    const chosen = Array.from(files ?? []).filter((file) => "url" in file || file.size || (file as File).name)
    const parts = [
      ...chosen.map((file) => ("url" in file ? file : this.#outbox.attach(file))),
      ...(old?.parts.filter(({ type }) => (type === "file" ? !files : type !== "text" || text === undefined)) ?? []),
      ...(text?.trim() ? [{ type: "text" as const, text }] : []),
    ]
    return referToFiles({ id, role: "user", parts, ...(metadata !== undefined && { metadata: asJson(metadata) }) })
  }

  #restore(): void {
    if (this.#isOwner) return
    this.#isOwner = true
    this.#outbox.restore()
  }

  #shown(): UIMessage[] {
    const { stored, messages } = this.#follower
    return [...this.#outbox.show(stored ? messages : (this.#options.messages ?? []).map(referToFiles))]
  }

  readonly #update = (): void => {
    this.#review()
    this.#outage.note(this.#interruption())
    this.#state = undefined
    this.#notify()
  }

  #updateToken(): void {
    this.#state = undefined
    if (this.#throttle) {
      this.#throttle.isDue = true
      return
    }
    const { throttle = 0 } = this.#options
    const end = () => {
      const isDue = this.#throttle?.isDue
      this.#throttle = undefined
      if (isDue) this.#updateToken()
    }
    if (throttle > 0) this.#throttle = { timer: setTimeout(end, throttle), isDue: false }
    this.#notify()
  }

  // The error of a listener belongs to the application, and must not end a request of the chat.
  #notify(): void {
    if (this.#throttle) this.#throttle.isDue = false
    for (const listener of [...this.#listeners.keys()]) {
      try {
        if (this.#listeners.has(listener)) listener()
      } catch (error) {
        console.error(error)
      }
    }
  }

  #review(): void {
    const outbox = this.#outbox
    const stored = this.#follower.stored
    if (stored?.answerId) this.#hasAsked = outbox.answerIds.has(stored.answerId)
    else if (outbox.pending.some(({ saved }) => outbox.answerIds.has(saved.answerId))) this.#hasAsked = true
    if (this.#hasUserLeft()) outbox.interrupt()
    outbox.review()
    const last = stored?.answerId ? undefined : stored?.messages.at(-1)
    const blocks = ({ state, saved: { change } }: Action) =>
      state === "failed"
        ? change.type === "results" && change.messageId === last?.id
        : state !== "held" && isAsk(change)
    const mayRun = this.#listeners.size > 0 && (this.#hasAsked || !isHidden()) && !outbox.actions.some(blocks)
    this.#tools.review(last, mayRun && last ? outbox.show([last])[0] : undefined, this.#hasAsked)
    const need = this.#need()
    if (need === "never" || !outbox.actions.some(({ saved }) => saved.change.type === "results")) this.#tools.rest()
    this.#follower.setNeed(need)
    this.#isOwner &&= need !== "never" || outbox.actions.length > 0
    if (this.#isOwner && this.tab) owners.add(this)
    else owners.delete(this)
  }

  // An action goes on after its user has left the chat. An own answer goes on in a hidden tab, because it can call a
  // tool.
  #need(): Need {
    if (this.#hasUserLeft()) return "never"
    const { stored, error } = this.#follower
    const isWatched = this.#listeners.size > 0
    const isUnderWay = ({ state }: Action) => state !== "held" || !stored || !!stored.answerId
    if (this.#tools.state === "running" || (this.#outbox.pending.some(isUnderWay) && (isWatched || !error)))
      return "always"
    if (!isWatched) return "never"
    return this.#hasAsked && (stored?.answerId || this.#tools.state === "claiming") ? "always" : "visible"
  }

  #derive(): SharedChatState<M> {
    const follower = this.#follower
    const outbox = this.#outbox
    const stored = outbox.pending.reduce(withMetadata, follower.stored ?? nothingStored)
    const messages = this.#shown()
    const interruption = this.#interruption()
    const activity = this.#activity()
    const failure =
      this.#mistake ?? outbox.failure?.error ?? (activity ? undefined : this.#answerError(stored, messages))
    return {
      messages: messages.map(this.#show),
      status: activity ?? (failure ? "error" : follower.stored ? "ready" : "loading"),
      error: failure ?? this.#outage.error,
      isReconnecting: !!interruption,
      isPaused: follower.isPaused,
      pending: outbox.pending.map(this.#describe),
      failed: outbox.actions
        .filter(({ state }) => state === "failed")
        .map((action) => ({
          ...this.#describe(action),
          error: action.error!,
          retry: async () => outbox.actions.includes(action) && this.#act(() => outbox.retry(action)),
          discard: () => outbox.discard(action),
        })),
      waiting: stored.waiting.filter(({ id }) => !isSteering(follower.runningMessage, id)).map(this.#show),
      hasOlder: !!stored.before,
      versions: Object.fromEntries(
        Object.entries(stored.versions).map(([id, { index, branches }]) => [id, { index, count: branches.length }]),
      ),
      outcomes: stored.outcomes,
      endings: stored.endings,
      times: stored.times,
      attempts: this.#follower.attempts,
      metadata: stored.metadata,
      messageMetadata: stored.messageMetadata,
    }
  }

  #interruption(): Error | undefined {
    return this.#outbox.pending.find(({ error }) => error)?.error ?? this.#follower.error ?? this.#tools.error
  }

  #activity(): "submitted" | "streaming" | undefined {
    const { stored, runningMessage } = this.#follower
    const ask = this.#outbox.pending.filter(({ state, saved }) => state !== "held" && isAsk(saved.change)).at(-1)
    if (ask || stored?.answerId)
      return (ask ? ask.answer?.message : runningMessage)?.parts.length ? "streaming" : "submitted"
    return this.#tools.state === "done" ? undefined : "streaming"
  }

  #answerError({ outcomes, endings }: Stored, messages: UIMessage[]): Error | undefined {
    const id = messages.at(-1)?.id ?? ""
    if (outcomes[id] !== "failed" && outcomes[id] !== "lost") return undefined
    const text = endings[id]?.errorText ?? this.#follower.answerError?.message ?? "The answer has failed."
    if (this.#storedError?.message !== text) this.#storedError = new Error(text)
    return this.#storedError
  }

  readonly #describe = ({ saved: { id, change } }: Action): PendingAction<M> => ({
    id,
    // A further type would break a program that handles each one.
    type: change.type === "continue" ? "regenerate" : change.type,
    messageId: change.messageId,
    message: change.type === "send" || change.type === "edit" ? this.#show(change.message) : undefined,
  })

  readonly #show = (message: UIMessage): M => {
    const shown = this.#withUrls.get(message) ?? (showFiles(message, this.url) as M)
    this.#withUrls.set(message, shown)
    return shown
  }
}

function withMetadata(stored: Stored, { saved: { change } }: Action): Stored {
  if (change.type !== "metadata") return stored
  const { messageId, values } = change
  if (messageId === undefined) return { ...stored, metadata: merged(stored.metadata, values) }
  const ofMessage = merged(stored.messageMetadata[messageId] ?? {}, values)
  return { ...stored, messageMetadata: { ...stored.messageMetadata, [messageId]: ofMessage } }
}

// The log has a user message as waiting until the end of the answer that has taken it.
function isSteering(answer: UIMessage | undefined, id: string): boolean {
  return !!answer?.parts.some((part) => part.type === "steering-message" && part.id === id)
}
