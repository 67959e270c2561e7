// What the user has done and the server has not confirmed. An action leaves the outbox only when the chat has it, or when
// the user discards it after a failure.
import type { FileUIPart, UIMessage } from "ai"
import { toBase64Url } from "../../base64.ts"
import { noop, unlessAborted } from "../../streams.ts"
import { outageMs } from "../../times.ts"
import { type Ask, type Change, fateOf, hasRegenerated, isAsk, isStored, withChange } from "./actions.ts"
import { answerHeader, change as sendChange, repeat, routeOf, type Send, type StatusError, urlOf } from "./backend.ts"
import type { Follower, LiveAnswer } from "./follower.ts"
import type { ToolResult } from "./log.ts"
import type { SharedChatOptions } from "./page-types.ts"
import { withResults } from "./results.ts"
import { type SavedAction, SavedActions } from "./saved-actions.ts"
import { withMessage } from "./stored.ts"
import { partOf, uploadFile } from "./uploads.ts"

export type ActionState =
  /** Results wait for the end of their answer, and for the responses to its other calls. */
  | "held"
  /** The request waits for those of earlier actions, is on its way, or is being repeated. */
  | "sending"
  /** The server has responded, and the page waits until the chat shows the effect. */
  | "accepted"
  /** The page no longer shows the effect. The user can repeat or discard the action. */
  | "failed"

export interface Action {
  readonly saved: SavedAction
  state: ActionState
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
const reloadText = "The page was closed before the server confirmed this action. Repeat it."
const lostFilesText = "The page was closed before the files were stored. Attach them again."

export class Outbox {
  readonly actions: Action[] = []
  /** The action that has failed last, until the user acts again. */
  failure: Action | undefined
  /** The IDs of the answers that this page has requested. */
  readonly answerIds = new Set<string>()
  readonly #options: SharedChatOptions
  readonly #send: Send
  readonly #follower: Follower
  readonly #onChange: () => void
  readonly #saved: SavedActions
  // The files that are not yet stored, by the URL that shows them meanwhile.
  readonly #files = new Map<string, Blob>()
  // The requests that are on their way. The next one waits for them, so that the chat gets the actions in their order.
  #queue: Promise<unknown> = Promise.resolve()

  constructor(options: SharedChatOptions, send: Send, follower: Follower, onChange: () => void) {
    this.#options = options
    this.#send = send
    this.#follower = follower
    this.#onChange = onChange
    this.#saved = new SavedActions(urlOf(options, options.id), options.storage)
  }

  get pending(): Action[] {
    return this.actions.filter(({ state }) => state !== "failed")
  }

  /** Returns the messages with the effects of the pending actions. */
  show(messages: UIMessage[]): UIMessage[] {
    return this.pending.reduce((shown, { saved, answer }) => withMessage(withChange(shown, saved.change), answer?.message), messages)
  }

  /** Takes over what the page has left at its last reload. */
  restore(): void {
    for (const saved of this.#saved.read()) {
      const action = Object.assign(this.#push(saved), { wasRepeated: true })
      if (dropFiles(saved.change)) this.#fail(action, new Error(lostFilesText))
      else if (saved.errorText) this.#fail(action, new Error(saved.errorText))
      else if (saved.change.type === "results") action.state = "held"
      else if (Date.now() >= saved.end) this.#fail(action, new Error(reloadText))
      else this.#enqueue(action)
    }
  }

  add(change: Change, body?: object): Promise<boolean> {
    return this.#begin(this.#push({ id: newId(), change, answerId: newId(), body, seen: this.#seen(), end: 0 }))
  }

  /** Returns the part for a file. The action that has this part stores the file before its message. */
  attach(file: Blob): FileUIPart {
    // The URL of a blob has the origin of the page, so it must not show a file that can have scripts.
    const isMedia = /^(image\/(?!svg)|audio\/|video\/)/.test(file.type)
    const url = URL.createObjectURL(isMedia ? file : file.slice(0, file.size, "application/octet-stream"))
    this.#files.set(url, file)
    return { ...partOf(file), url }
  }

  /** Adds a result to the others for the same answer, and repeats those that have failed. */
  addResult(messageId: string, result: ToolResult): Promise<boolean> {
    for (const action of this.actions) {
      const { change } = action.saved
      if (change.type !== "results" || change.messageId !== messageId) continue
      if (action.state !== "held" && action.state !== "failed") continue
      change.results = [...change.results.filter(({ toolCallId }) => toolCallId !== result.toolCallId), result]
      return this.#beginAgain(action)
    }
    return this.add({ type: "results", messageId, results: [result] })
  }

  /** Stops the running answer, and those of the pending actions, whose messages are still stored. */
  stop(): Promise<boolean> {
    const asks = this.pending.filter(({ saved }) => isAsk(saved.change))
    for (const { saved } of asks) this.#saved.write(saved.id, Object.assign(saved, { isStopped: true }))
    const requested = asks.map(({ saved }) => saved.answerId).filter((id) => this.answerIds.has(id))
    const answerIds = [...new Set([this.#follower.stored?.answerId ?? [], requested].flat())]
    return answerIds.length ? this.add({ type: "stop", answerIds }) : Promise.resolve(true)
  }

  retry(action: Action): Promise<boolean> {
    if (action.state !== "failed" || !this.actions.includes(action)) return Promise.resolve(false)
    return this.#beginAgain(action)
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
      const { change, answerId } = action.saved
      const hasEnded = change.type === "stop" && action.state === "failed" && !change.answerIds.includes(stored.answerId!)
      // An edit can restore what an earlier one is about to replace.
      const isEarlier = (other: Action) => this.actions.indexOf(other) < this.actions.indexOf(action)
      const follows = change.type === "edit" && this.pending.filter(isEarlier).some(({ saved }) => isAsk(saved.change))
      if (hasEnded || (isAsk(change) && !follows && isStored(change, answerId, stored))) this.#remove(action, true)
    }
    for (const action of this.pending) {
      const { change } = action.saved
      const isBusy = stored.answerId || this.pending.some(({ state, saved }) => state !== "held" && isAsk(saved.change))
      if (action.state !== "held" || change.type !== "results" || isBusy) continue
      const fate = fateOf(change, stored)
      if (fate === "obsolete") this.#fail(action, new Error(obsoleteText))
      if (fate === "due") this.#enqueue(action, true)
    }
  }

  #push(saved: SavedAction): Action {
    const action: Action = { saved, state: "held", end: new AbortController(), callers: [] }
    this.actions.push(action)
    return action
  }

  // After a refusal, the stream of the earlier ID exists, and a request with this ID would only read it.
  #beginAgain(action: Action): Promise<boolean> {
    Object.assign(action.saved, { seen: this.#seen(), answerId: newId(), isStopped: false, errorText: undefined })
    this.actions.push(...this.actions.splice(this.actions.indexOf(action), 1))
    return this.#begin(action)
  }

  #begin(action: Action): Promise<boolean> {
    const isStored = new Promise<boolean>((resolve) => action.callers.push(resolve))
    Object.assign(action, { state: "held", error: undefined, end: new AbortController() })
    this.failure = undefined
    if (action.saved.change.type === "results") this.#saved.write(action.saved.id, action.saved)
    else this.#enqueue(action, true)
    this.#onChange()
    return isStored
  }

  #enqueue(action: Action, isNew = false): void {
    const { saved } = action
    if (isNew) saved.end = Date.now() + (this.#options.retrySeconds ?? outageMs / 1000) * 1000
    action.state = "sending"
    this.#saved.write(saved.id, saved)
    const { signal } = action.end
    const onError = (error: Error | undefined) => {
      Object.assign(action, { error, wasRepeated: true })
      this.#onChange()
    }
    const request = async () => {
      signal.throwIfAborted()
      await repeat(() => this.#request(action), { end: saved.end, signal, onError })
    }
    const accepted = (saved.change.type === "stop" ? Promise.resolve() : this.#queue).then(request)
    // The chat can show an action long before its response arrives.
    this.#queue = Promise.all([this.#queue, unlessAborted(accepted, signal).catch(noop)]).then(noop)
    accepted
      .then(() => (signal.aborted ? undefined : this.#confirm(action, signal)))
      .catch((error: unknown) => (signal.aborted ? undefined : this.#fail(action, errorForUser(error))))
      .finally(this.#onChange)
  }

  async #request(action: Action): Promise<void> {
    const { change } = action.saved
    if (isAsk(change)) return this.#ask(action, change)
    if (change.type === "stop") await Promise.all(change.answerIds.map((answer) => this.#stop(answer)))
    else if (change.type === "version") await sendChange(this.#send, {}, "PATCH", { branch: change.branch })
    else await sendChange(this.#send, {}, "PATCH", { metadata: change.values, messageId: change.messageId })
    this.#saved.write(action.saved.id)
  }

  async #ask(action: Action, change: Ask): Promise<void> {
    const [{ saved }, options] = [action, this.#options]
    const message = change.type === "results" ? this.#withResults(change) : await this.#upload(change)
    const body = {
      ...(typeof options.body === "function" ? await (options.body as () => object | Promise<object>)() : options.body),
      ...saved.body,
      id: options.id,
      messages: [message],
      trigger: change.type === "regenerate" ? "regenerate-message" : "submit-message",
      messageId: change.type === "send" ? undefined : change.messageId,
      seen: saved.seen,
      mainstem: { answerId: saved.answerId },
    }
    this.answerIds.add(saved.answerId)
    if (saved.isStopped) await this.#stop(saved.answerId)
    const response = await routeOf(urlOf(options), options)({}, { method: "POST", body: JSON.stringify(body) })
    // A backend that does not pass the field on chooses another ID.
    const answerId = response.headers.get(answerHeader) ?? saved.answerId
    if (saved.isStopped && answerId !== saved.answerId) void this.add({ type: "stop", answerIds: [answerId] })
    this.answerIds.add((saved.answerId = answerId))
    action.answer = this.#follower.receive(answerId, response, change.type === "results" ? message : undefined)
  }

  #stop(answer: string): Promise<void> {
    return sendChange(this.#send, { answer }, "DELETE")
  }

  #withResults({ messageId, results }: Extract<Change, { type: "results" }>): UIMessage {
    const message = this.#follower.stored?.messages.find(({ id }) => id === messageId)
    if (!message) throw new Error(obsoleteText)
    return withResults(message, results)
  }

  async #upload(change: Extract<Change, { message: UIMessage }>): Promise<UIMessage> {
    // A regeneration must repeat its question as it is stored, also with a data URL.
    for (const part of change.type === "regenerate" ? [] : filesOf(change)) {
      const { url } = await uploadFile(this.#files.get(part.url) ?? part, this.#send)
      const isSame = (other: UIMessage["parts"][number]) => other.type === "file" && other.url === part.url
      // An edit of a pending question has the same file.
      for (const { saved } of this.actions) {
        if (url === part.url || !("message" in saved.change) || !filesOf(saved.change).some(isSame)) continue
        const parts = saved.change.message.parts.map((other) => (isSame(other) ? { ...other, url } : other))
        saved.change.message = { ...saved.change.message, parts }
        this.#saved.write(saved.id, saved)
      }
      this.#releaseFiles()
    }
    return change.message
  }

  #releaseFiles(): void {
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
    if (!action.wasRepeated || answer.message || Date.now() >= saved.end) throw answer.error ?? new Error(notStoredText)
    // An earlier attempt has taken the ID of the run, and has then failed.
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
    this.#releaseFiles()
    for (const resolve of action.callers.splice(0)) resolve(isStored)
  }

  // An answer without a message so far will have the ID of its run, unless its model chooses one.
  #seen(): string[] {
    const shown = this.show(this.#follower.messages).slice(-2)
    const runs = this.pending.filter(({ saved }) => isAsk(saved.change)).map(({ saved }) => saved.answerId)
    return [shown.map(({ id }) => id), this.#follower.stored?.answerId ?? [], runs].flat()
  }
}

// `crypto.randomUUID` is missing in a page without HTTPS.
export function newId(): string {
  return toBase64Url(crypto.getRandomValues(new Uint8Array(16)))
}

function filesOf(change: Change): FileUIPart[] {
  return "message" in change ? change.message.parts.filter((part) => part.type === "file") : []
}

// The URL of a blob does not outlast its page. It reports whether the message had one.
function dropFiles(change: Change): boolean {
  if (!("message" in change)) return false
  const { parts } = change.message
  change.message.parts = parts.filter((part) => part.type !== "file" || !part.url.startsWith("blob:"))
  return change.message.parts.length < parts.length
}

// The body of a refusal is a text for the user, unless a proxy or a framework has written it.
function errorForUser(error: unknown): Error {
  if (!(error instanceof Error)) return new Error(String(error))
  const { status, text } = error as Partial<StatusError>
  return text && !/^\s*[<{]/.test(text) ? Object.assign(new Error(text), { status }) : error
}
