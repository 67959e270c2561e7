// What the user has done and the server has not confirmed. An action leaves the outbox only when the chat has it, or
// when the user discards it after a failure.
//
// If the chat is deleted, its actions fail. There is one exception. Suppose the very first message of a chat gets no
// response, and another device deletes this chat. The repeated request then creates the chat again.
import type { FileUIPart, UIMessage } from "ai"
import { noop, unlessAborted } from "../../streams.ts"
import { times } from "../../times.ts"
import type { ToolResult } from "../format/entries.ts"
import { partOf } from "../format/file-parts.ts"
import { retryParameter } from "../format/refusals.ts"
import { answerHeader } from "../format/request.ts"
import { withResults } from "../format/results.ts"
import {
  type Ask,
  type Change,
  fateOf,
  hasRegenerated,
  isAsk,
  isStored,
  onlyResponses,
  type SavedAction,
  SavedActions,
  withChange,
} from "./actions.ts"
import {
  change as sendChange,
  newId,
  repeat,
  routeOf,
  type Send,
  type StatusError,
  uploadFile,
  urlOf,
} from "./backend.ts"
import type { Follower, LiveAnswer } from "./follower.ts"
import type { SharedChatOptions } from "./interface.ts"
import { type Stored, withMessage } from "./snapshot.ts"
import type { Account } from "./tab.ts"

export type ActionState =
  /** Results wait for the end of their answer and the responses to its other calls, metadata for the first message. */
  | "held"
  /** The request waits for those of earlier actions, is on its way, or is being repeated. */
  | "sending"
  /** The server has responded, and the tab waits until the chat shows the effect. */
  | "accepted"
  /** The tab no longer shows the effect. The user can repeat or discard the action. */
  | "failed"

export interface Action {
  readonly saved: SavedAction
  state: ActionState
  /** The options of the handle that has made the action. They outlast its subscription. */
  readonly options: SharedChatOptions
  /** The options for its headers, credentials and `fetch`. `retry` takes the current ones, because a token expires. */
  login: SharedChatOptions
  /** Why it has failed, or why its request is being repeated. */
  error?: Error | undefined
  wasRepeated?: boolean
  answer?: LiveAnswer | undefined
  /** Ends the repetitions. */
  end: AbortController
  readonly callers: ((isStored: boolean) => void)[]
}

const notStoredText = "The server has not stored the message. Send it again."
const obsoleteText = "The chat has gone on without this response."
const reloadText = "The tab was reloaded or closed before the server confirmed this action. Repeat it."
const lostFilesText = "The tab was reloaded or closed before the files were stored. Attach them again."
const deletedText = "The chat has been deleted."
const userText = "The user has changed before the server confirmed this action. Repeat it."

const defaultToolRounds = 20

export class Outbox {
  readonly actions: Action[] = []
  /** The action that has failed last, until the user acts again. */
  failure: Action | undefined
  /** The IDs of the answers that this tab has requested. */
  readonly answerIds = new Set<string>()
  /** The options of the action that has requested the last of these answers. */
  askedWith: SharedChatOptions | undefined
  readonly #options: SharedChatOptions
  readonly #account: Account | undefined
  readonly #follower: Follower
  readonly #onChange: () => void
  readonly #saved: SavedActions
  // The files that are not yet stored, by the URL that shows them meanwhile.
  readonly #files = new Map<string, Blob>()
  // The requests that are on their way. The next one waits for them, so that the chat gets the actions in their order.
  #queue: Promise<unknown> = Promise.resolve()
  // How often an answer has continued since its user has last acted. Each round is a request, so no server counts them.
  #rounds = { messageId: "", count: 0 }

  constructor(options: SharedChatOptions, account: Account | undefined, follower: Follower, onChange: () => void) {
    this.#options = options
    this.#account = account
    this.#follower = follower
    this.#onChange = onChange
    this.#saved = new SavedActions(urlOf(options, options.id), options)
  }

  get pending(): Action[] {
    return this.actions.filter(({ state }) => state !== "failed")
  }

  /** Returns the messages with the effects of the pending actions. */
  show(messages: UIMessage[]): UIMessage[] {
    // Only the server knows what a continued answer keeps.
    return this.pending
      .filter(({ saved }) => saved.change.type !== "continue")
      .reduce((shown, { saved, answer }) => withMessage(withChange(shown, saved.change), answer?.message), messages)
  }

  /** Takes over what the tab has left at its last reload. */
  restore(): void {
    for (const saved of this.#saved.read()) {
      const action = Object.assign(this.#push(saved, this.#options), { wasRepeated: true })
      if (dropFiles(saved.change)) this.#fail(action, new Error(lostFilesText))
      else if (saved.errorText) this.#fail(action, new Error(saved.errorText))
      else if (isHeld(saved.change)) action.state = "held"
      else if (Date.now() >= saved.end) this.#fail(action, new Error(reloadText))
      else this.#enqueue(action)
    }
  }

  add(change: Change, options: SharedChatOptions, body?: object): Promise<boolean> {
    return this.#begin(this.#push({ id: newId(), change, body, end: 0, ...this.#newTry() }, options))
  }

  /** Returns the part for a file. The action that has this part stores the file before its message. */
  attach(file: Blob): FileUIPart {
    // The URL of a blob has the origin of the web page, so it must not show a file that can have scripts.
    const isMedia = /^(image\/(?!svg)|audio\/|video\/)/.test(file.type)
    const url = URL.createObjectURL(isMedia ? file : file.slice(0, file.size, "application/octet-stream"))
    this.#files.set(url, file)
    return { ...partOf(file), url }
  }

  /** Adds a result to the others for the same answer, and repeats those that have failed. */
  addResult(
    messageId: string,
    result: ToolResult,
    source: "user" | "tool",
    options: SharedChatOptions,
  ): Promise<boolean> {
    if (source === "user" || this.#rounds.messageId !== messageId) this.#rounds = { messageId, count: 0 }
    for (const action of this.actions) {
      const { change } = action.saved
      if (change.type !== "results" || change.messageId !== messageId) continue
      if (action.state !== "held" && action.state !== "failed") continue
      change.results = [...change.results.filter(({ toolCallId }) => toolCallId !== result.toolCallId), result]
      return this.#beginAgain(action, options)
    }
    return this.add({ type: "results", messageId, results: [result] }, options)
  }

  /** Continues the answer at this last message. A second click joins the first one, or repeats it after a failure. */
  continueAfter(message: UIMessage, options: SharedChatOptions, body?: object): Promise<boolean> {
    const { id: messageId, role } = message
    const same = this.actions.find(
      ({ saved: { change } }) => change.type === "continue" && change.messageId === messageId,
    )
    if (same && same.state !== "failed") return new Promise((resolve) => same.callers.push(resolve))
    if (same) this.#remove(same, false)
    // The server has the parts of the answer.
    const last = role === "user" ? message : { id: messageId, role, parts: [] }
    return this.add({ type: "continue", messageId, last }, options, body)
  }

  /** Stops the running answer, and those of the pending actions, whose messages are still stored. */
  stop(options: SharedChatOptions): Promise<boolean> {
    const asks = this.pending.filter(({ saved }) => isAsk(saved.change))
    for (const { saved } of asks) this.#saved.write(saved.id, Object.assign(saved, { isStopped: true }))
    const requested = asks.map(({ saved }) => saved.answerId).filter((id) => this.answerIds.has(id))
    const answerIds = [...new Set([this.#follower.stored?.answerId ?? [], requested].flat())]
    return answerIds.length ? this.add({ type: "stop", answerIds }, options) : Promise.resolve(true)
  }

  retry(action: Action): Promise<boolean> {
    if (action.state !== "failed" || !this.actions.includes(action)) return Promise.resolve(false)
    const { change } = action.saved
    // A reload has lost the files, which were the whole user message.
    if ("message" in change && !change.message.parts.length) return Promise.resolve(false)
    this.#rounds.count = 0
    return this.#beginAgain(action, this.#options)
  }

  /** Drops all actions, also those that are being repeated. */
  clear(): void {
    for (const action of [...this.actions]) this.#remove(action, false)
    this.#onChange()
  }

  /** Ends the requests of the pending actions, and lets them fail. Their user finds them after the next sign-in. */
  interrupt(): void {
    for (const action of this.pending) {
      action.end.abort()
      this.#fail(action, new Error(userText))
    }
  }

  discard(action: Action): void {
    if (action.state !== "failed") return
    this.#remove(action, false)
    this.#onChange()
  }

  /** Compares the actions with the stored chat. Call it after each change of either. */
  review(): void {
    const { stored } = this.#follower
    if (!stored) return
    for (const action of [...this.actions]) {
      const { change } = action.saved
      const hasEnded =
        change.type === "stop" && action.state === "failed" && !change.answerIds.includes(stored.answerId!)
      if (hasEnded || this.#isStored(action, stored)) this.#remove(action, true)
    }
    for (const action of this.pending) {
      const { change } = action.saved
      const isBusy = stored.answerId || this.pending.some(({ state, saved }) => state !== "held" && isAsk(saved.change))
      if (action.state !== "held") continue
      if (change.type === "metadata" && stored.messages.length) this.#enqueue(action, true)
      // A caller that waits here would never send the first user message.
      else if (change.type === "metadata") for (const resolve of action.callers.splice(0)) resolve(true)
      if (change.type !== "results" || isBusy) continue
      const fate = fateOf(change, stored)
      if (fate === "obsolete") this.#fail(action, new Error(obsoleteText))
      if (fate === "due") this.#sendResults(action)
    }
  }

  #isStored(action: Action, stored: Stored): boolean {
    const { change, answerId } = action.saved
    // An edit can restore what an earlier one is about to replace.
    const isEarlier = (other: Action) => this.actions.indexOf(other) < this.actions.indexOf(action)
    const follows = change.type === "edit" && this.pending.filter(isEarlier).some(({ saved }) => isAsk(saved.change))
    return isAsk(change) && !follows && isStored(change, answerId, stored)
  }

  #sendResults(action: Action): void {
    const { maxToolRounds = defaultToolRounds } = this.#options
    if (action.saved.isStopped || this.#rounds.count++ < Math.max(1, maxToolRounds)) return this.#enqueue(action, true)
    this.#fail(
      action,
      new Error(`The answer has used tools in the browser ${maxToolRounds} times. Try again to let it go on.`),
    )
  }

  #push(saved: SavedAction, options: SharedChatOptions): Action {
    const action: Action = { saved, options, login: options, state: "held", end: new AbortController(), callers: [] }
    this.actions.push(action)
    return action
  }

  // After a refusal, the stream of the earlier ID exists, and a request with this ID would only read it.
  #beginAgain(action: Action, login: SharedChatOptions): Promise<boolean> {
    action.login = login
    Object.assign(action.saved, this.#newTry(), { isStopped: false, errorText: undefined })
    this.actions.push(...this.actions.splice(this.actions.indexOf(action), 1))
    return this.#begin(action)
  }

  #begin(action: Action): Promise<boolean> {
    const isStored = new Promise<boolean>((resolve) => action.callers.push(resolve))
    Object.assign(action, { state: "held", error: undefined, end: new AbortController() })
    this.failure = undefined
    if (isHeld(action.saved.change)) this.#saved.write(action.saved.id, action.saved)
    else this.#enqueue(action, true)
    this.#onChange()
    return isStored
  }

  #enqueue(action: Action, isNew = false): void {
    const { saved } = action
    if (isNew) saved.end = Date.now() + (this.#options.retrySeconds ?? times.outageMs / 1000) * 1000
    action.state = "sending"
    this.#saved.write(saved.id, saved)
    const { signal } = action.end
    const onError = (error: Error | undefined) => {
      if (signal.aborted) return
      Object.assign(action, { error, wasRepeated: true })
      this.#onChange()
    }
    const request = async () => {
      signal.throwIfAborted()
      await repeat(() => this.#request(action, signal), { end: saved.end, signal, onError })
    }
    const accepted = (saved.change.type === "stop" ? Promise.resolve() : this.#queue).then(request)
    // The chat can show an action long before its response arrives.
    this.#queue = Promise.all([this.#queue, unlessAborted(accepted, signal).catch(noop)]).then(noop)
    accepted
      .then(() => (signal.aborted ? undefined : this.#confirm(action, signal)))
      .catch((error: unknown) => (signal.aborted ? undefined : this.#fail(action, errorForUser(error))))
      .finally(this.#onChange)
  }

  async #request(action: Action, signal: AbortSignal): Promise<void> {
    const { change } = action.saved
    if (isAsk(change)) return this.#ask(action, change, signal)
    const send = routeOfAction(action, signal, this.#options.id, this.#account)
    if (change.type === "stop") await Promise.all(change.answerIds.map((answer) => stopAnswer(send, answer)))
    else if (change.type === "version") await sendChange(send, {}, "PATCH", { branch: change.branch })
    else await sendChange(send, {}, "PATCH", { metadata: change.values, messageId: change.messageId })
    this.#saved.write(action.saved.id)
  }

  async #ask(action: Action, change: Ask, signal: AbortSignal): Promise<void> {
    const { saved, options } = action
    const send = routeOfAction(action, signal, this.#options.id, this.#account)
    this.askedWith = options
    if (await this.#hasArrived(action)) return void this.answerIds.add(saved.answerId)
    const continues = change.type === "continue" || undefined
    const message =
      "message" in change
        ? await this.#upload(change, send)
        : "last" in change
          ? change.last
          : this.#withResults(change)
    const body = {
      ...(typeof options.body === "function" ? await (options.body as () => object | Promise<object>)() : options.body),
      ...saved.body,
      id: this.#options.id,
      messages: [change.type === "results" ? onlyResponses(message, change.results) : message],
      trigger: change.type === "regenerate" ? "regenerate-message" : "submit-message",
      messageId: change.type === "send" ? undefined : change.messageId,
      // A continuation replaces no message.
      seen: continues ? [] : saved.seen,
      mainstem: { answerId: saved.answerId, continues, account: this.#account?.id },
    }
    // The action can have left the outbox during an upload.
    signal.throwIfAborted()
    this.answerIds.add(saved.answerId)
    if (saved.isStopped) await stopAnswer(send, saved.answerId)
    const posted = routeOfAction(action, signal)({}, { method: "POST", body: JSON.stringify(body) })
    const response = await (continues ? this.#withFreshChat(posted, signal) : posted)
    // A backend that does not pass the field on chooses another ID.
    const answerId = response.headers.get(answerHeader) ?? saved.answerId
    if (saved.isStopped && answerId !== saved.answerId)
      void this.add({ type: "stop", answerIds: [answerId] }, action.login)
    saved.answerId = answerId
    this.answerIds.add(answerId)
    const continued = continues ? this.#follower.continuedBy(answerId) : change.type === "results" ? message : undefined
    action.answer = this.#follower.receive(answerId, response, continued)
  }

  // The events of a continued answer follow the steps that the server has kept. After a refusal, the chat can show that
  // another tab was first.
  async #withFreshChat(posted: Promise<Response>, signal: AbortSignal): Promise<Response> {
    const refresh = () => unlessAborted(this.#follower.refresh(), signal).catch(noop)
    const response = await posted.catch(async (error: Error & Partial<StatusError>) => {
      if (error?.status === 409) await refresh()
      throw error
    })
    await refresh()
    return response
  }

  // Reports whether an earlier try has stored the action. The application could refuse a further request, for example
  // because that try has used the last credit. It throws if the request would do harm.
  async #hasArrived(action: Action): Promise<boolean> {
    const { saved, wasRepeated } = action
    const stored = wasRepeated ? await this.#follower.peek() : this.#follower.stored
    if (saved.hadMessages && stored?.messages.length === 0) throw new Error(deletedText)
    return !!stored && !saved.isStopped && this.#isStored(action, stored)
  }

  // If another tab has responded meanwhile, the request would have no response, and would only start a model.
  #withResults(change: Extract<Change, { type: "results" }>): UIMessage {
    const stored = this.#follower.stored!
    if (fateOf(change, stored) === "obsolete") throw new Error(obsoleteText)
    return withResults(stored.messages.at(-1)!, change.results)
  }

  async #upload(change: Extract<Change, { message: UIMessage }>, send: Send): Promise<UIMessage> {
    // A regeneration must repeat its user message as it is stored, also with a data URL.
    for (const part of change.type === "regenerate" ? [] : filesOf(change)) {
      const { url } = await uploadFile(this.#files.get(part.url) ?? part, send)
      const isSame = (other: UIMessage["parts"][number]) => other.type === "file" && other.url === part.url
      // An edit of a pending user message has the same file.
      for (const { saved } of this.actions) {
        if (url === part.url || !("message" in saved.change) || !filesOf(saved.change).some(isSame)) continue
        const parts = saved.change.message.parts.map((other) => (isSame(other) ? { ...other, url } : other))
        saved.change.message = { ...saved.change.message, parts }
        this.#saved.write(saved.id, saved)
      }
      this.#freeFiles()
    }
    return change.message
  }

  #freeFiles(): void {
    const used = new Set(this.actions.flatMap(({ saved }) => filesOf(saved.change)).map(({ url }) => url))
    for (const url of this.#files.keys()) if (!used.has(url) && this.#files.delete(url)) URL.revokeObjectURL(url)
  }

  // A response proves nothing: a server can answer without its store, and refuse a request after it has waited.
  async #confirm(action: Action, signal: AbortSignal): Promise<void> {
    const { answer, saved } = action
    action.state = "accepted"
    this.#onChange()
    await answer?.ended
    if (!signal.aborted) await this.#follower.refresh()
    if (signal.aborted) return
    if (!answer || hasRegenerated(saved.change, answer, this.#follower.stored!)) return this.#remove(action, true)
    // The answer has continued, and has ended early again.
    if (saved.change.type === "continue" && (answer.message || !action.wasRepeated)) return this.#remove(action, true)
    // An earlier try has got this answer, and an edit of another tab has since moved it to a branch.
    if (action.wasRepeated && answer.message && !answer.error) return this.#remove(action, true)
    if (!action.wasRepeated || Date.now() >= saved.end) throw answer.error ?? new Error(notStoredText)
    // An earlier try has taken the ID of the run, and has then failed.
    Object.assign(action, { wasRepeated: false, answer: undefined })
    saved.answerId = newId()
    this.#enqueue(action)
  }

  #fail(action: Action, error: Error): void {
    Object.assign(action, { state: "failed", error, answer: undefined })
    this.failure = action
    this.#saved.write(action.saved.id, Object.assign(action.saved, { errorText: error.message || reloadText }))
    for (const resolve of action.callers.splice(0)) resolve(false)
  }

  #remove(action: Action, isStored: boolean): void {
    if (!this.actions.includes(action)) return
    this.actions.splice(this.actions.indexOf(action), 1)
    action.end.abort()
    if (this.failure === action) this.failure = undefined
    this.#saved.write(action.saved.id)
    this.#freeFiles()
    for (const resolve of action.callers.splice(0)) resolve(isStored)
  }

  #newTry(): Pick<SavedAction, "answerId" | "seen" | "hadMessages"> {
    return { answerId: newId(), seen: this.#seen(), hadMessages: !!this.#follower.stored?.messages.length }
  }

  // An answer without a message so far will have the ID of its run, unless its model chooses one.
  #seen(): string[] {
    const shown = this.show(this.#follower.messages).slice(-2)
    const runs = this.pending.filter(({ saved }) => isAsk(saved.change)).map(({ saved }) => saved.answerId)
    return [shown.map(({ id }) => id), this.#follower.stored?.answerId ?? [], runs].flat()
  }
}

// The user can change between two requests of an action, and while a function computes the headers.
function routeOfAction({ login }: Action, signal: AbortSignal, chatId?: string, account?: Account): Send {
  const unlessEnded: typeof fetch = (url, init) => {
    signal.throwIfAborted()
    return (login.fetch ?? fetch)(url, init)
  }
  return (query, init) => {
    const { headers, credentials } = login
    // A POST has its account in its body, and says with its `answerId` that it is repeated.
    const marked = chatId === undefined ? query : { ...query, [retryParameter]: "" }
    return routeOf(urlOf(login, chatId), { headers, credentials, fetch: unlessEnded }, account)(marked, init)
  }
}

function stopAnswer(send: Send, answer: string): Promise<void> {
  return sendChange(send, { answer }, "DELETE")
}

// `review` decides when such an action is sent.
function isHeld({ type, messageId }: Change): boolean {
  return type === "results" || (type === "metadata" && messageId === undefined)
}

function filesOf(change: Change): FileUIPart[] {
  return "message" in change ? change.message.parts.filter((part) => part.type === "file") : []
}

// The URL of a blob does not outlast its tab. It reports whether the message had one.
function dropFiles(change: Change): boolean {
  if (!("message" in change)) return false
  const { parts } = change.message
  change.message.parts = parts.filter((part) => part.type !== "file" || !part.url.startsWith("blob:"))
  return change.message.parts.length < parts.length
}

// The body of a refusal is a text for the user, unless a framework has written it.
function errorForUser(error: unknown): Error {
  if (!(error instanceof Error)) return new Error(String(error))
  const { status, reason, text } = error as Partial<StatusError>
  return text && !/^\s*\{/.test(text) ? Object.assign(new Error(text), { status, reason }) : error
}
