// Keeps the stored messages and the running answer of one chat up to date.
import type { UIMessage, UIMessageChunk } from "ai"
import { childOf, noop, sleep } from "../../streams.ts"
import { times } from "../../times.ts"
import { beginsAttempt, controlOf, Copies, isAttempt } from "../format/records.ts"
import { recordsOf, recordsOfRun, type Send } from "./backend.ts"
import { LiveMessage } from "./live-message.ts"
import { type Need, Poller } from "./polling.ts"
import { nothingStored, type PageResponse, type Stored, withChanges, withMessage, withOlder } from "./snapshot.ts"
import type { Account } from "./tab.ts"

// A tab needs time for each part to show a change. A longer message therefore shows the events of one read together.
const shortMessageParts = 64

/** An answer whose events the tab reads. */
export interface LiveAnswer {
  readonly id: string
  readonly end: AbortController
  /** It resolves after the last event. */
  ended: Promise<void>
  hasEvents?: boolean
  message?: UIMessage
  /** The number of its last attempt, if it has several. */
  attempt?: number | undefined
  /** Its last record is a pause. */
  isPaused?: boolean
  /** The first error among its events. */
  error?: Error
}

interface Owner {
  /** Is called after each change. `isToken`: only the message of a running answer has changed. */
  onChange: (isToken: boolean) => void
  onEvent?: (answerId: string, event: UIMessageChunk) => void
}

export class Follower {
  /** `undefined` until the first response. */
  stored: Stored | undefined
  /** Why the tab is not following the chat at the moment. */
  error: Error | undefined
  readonly #send: Send
  readonly #owner: Owner
  readonly #poller: Poller<PageResponse>
  // The answer that was running at the last response.
  #running: LiveAnswer | undefined
  // The answers to the requests of this tab that the stored chat has not shown yet. Those of waiting user messages stay
  // long.
  readonly #requested = new Map<string, LiveAnswer>()
  #last: LiveAnswer | undefined

  constructor(send: Send, account: Account | undefined, owner: Owner) {
    this.#send = send
    this.#owner = owner
    this.#poller = new Poller({
      account,
      request: (query, signal) => send(query, { signal }),
      onResponse: (response) => this.#apply(response),
      onError: this.setError,
      mistake: "The response is no chat. Pass the request to handle or serve.",
    })
  }

  /** The stored messages with the running answer. */
  get messages(): UIMessage[] {
    return withMessage(this.stored?.messages ?? [], this.runningMessage)
  }

  get runningMessage(): UIMessage | undefined {
    return this.#running?.message
  }

  /** The attempts of the stored messages, and of the running answer. */
  get attempts(): Stored["attempts"] {
    const { attempts } = this.stored ?? nothingStored
    const { message, attempt = 1 } = this.#running ?? this.#last ?? {}
    return message && attempt > 1 ? { ...attempts, [message.id]: attempt } : attempts
  }

  get isPaused(): boolean {
    return !!this.#running?.isPaused
  }

  /** The error among the events of the last answer, if the tab has read them. */
  get answerError(): Error | undefined {
    return this.#last?.error
  }

  setNeed(need: Need): void {
    this.#poller.setNeed(need)
  }

  /** Waits until `stored` is at least as new as this call. */
  refresh(): Promise<void> {
    return this.#poller.refresh()
  }

  /** Returns the chat as it is now, with a request of its own. Unlike `refresh`, it fails if the server is away. */
  async peek(): Promise<Stored | undefined> {
    const known = this.stored ?? nothingStored
    const response = await this.#send({ after: known.position, wait: "0", changes: "1" })
    return response.status === 204 ? known : withChanges(known, (await response.json()) as PageResponse)
  }

  readonly setError = (error: Error | undefined): void => {
    if (!error && !this.error) return
    this.error = error
    this.#owner.onChange(false)
  }

  /** Adds the messages before the first one. */
  async loadOlder(): Promise<void> {
    const before = this.stored?.before
    if (!before) return
    const response = (await (await this.#send({ before, changes: "1" })).json()) as PageResponse
    if (this.stored?.before === before) this.stored = withOlder(this.stored, response)
  }

  /** Reads an answer from the response to its request, which has each token before the store does. */
  receive(id: string, response: Response, continued: UIMessage | undefined): LiveAnswer {
    const known = this.#running?.id === id ? this.#running : this.#requested.get(id)
    if (known?.hasEvents && !known.end.signal.aborted) {
      response.body?.cancel().catch(noop)
      return known
    }
    known?.end.abort()
    const answer = this.#read(id, continued, response)
    if (this.#poller.signal.aborted) answer.end.abort()
    return this.#expect(answer)
  }

  /** Returns the stored message that the answer with this ID continues, while it is running. */
  continuedBy(id: string): UIMessage | undefined {
    const last = this.stored?.answerId === id ? this.stored.messages.at(-1) : undefined
    return last?.role === "assistant" ? last : undefined
  }

  #expect(answer: LiveAnswer): LiveAnswer {
    if (this.stored?.answerId === answer.id) this.#setRunning(answer)
    else {
      this.#last = answer
      this.#requested.set(answer.id, answer)
    }
    // A response that is newer than the end of an answer shows it as running only if its writer has died.
    void answer.ended.then(async () => {
      await sleep(times.momentMs, this.#poller.signal)
      if (this.#requested.get(answer.id) === answer) await this.refresh()
      if (this.#requested.get(answer.id) === answer) this.#requested.delete(answer.id)
    })
    return answer
  }

  #apply(response: PageResponse | undefined): boolean {
    const stored = response ? withChanges(this.stored ?? nothingStored, response) : this.stored
    if (!stored) return false
    const hasChanged = stored !== this.stored || !!this.error
    this.stored = stored
    this.error = undefined
    const { answerId, messages, outcomes } = stored
    if (this.#running && (this.#running.id !== answerId || this.#running.end.signal.aborted)) {
      // The events of a failed answer are read to their end, which has the error.
      if (outcomes[messages.at(-1)?.id ?? ""] !== "failed") this.#running.end.abort()
      this.#running = undefined
    }
    if (hasChanged && answerId) this.#adopt(answerId)
    if (hasChanged) this.#owner.onChange(false)
    // The owner can have paused the requests.
    if (answerId && !this.#running && !this.#poller.signal.aborted) {
      this.#setRunning(this.#read(answerId, this.continuedBy(answerId)))
    }
    return true
  }

  #adopt(id: string): void {
    const answer = this.#requested.get(id)
    this.#requested.delete(id)
    if (answer && !answer.end.signal.aborted) this.#setRunning(answer)
  }

  #setRunning(answer: LiveAnswer): void {
    this.#running = answer
    this.#last = answer
    // The log changes after the end of an answer, unless the writer has died. A read then derives the end.
    void answer.ended.then(async () => {
      await sleep(times.momentMs, answer.end.signal)
      if (this.#running === answer) void this.refresh()
    })
  }

  #read(id: string, continued: UIMessage | undefined, response?: Response): LiveAnswer {
    const answer: LiveAnswer = { id, end: childOf(this.#poller.signal), ended: Promise.resolve() }
    const { signal } = answer.end
    const cancelBody = () => void response?.body?.cancel().catch(noop)
    const first = response && recordsOf(response, signal)
    const records = recordsOfRun(this.#send, id, { signal, onError: this.setError }, first)
    answer.ended = this.#build(answer, records, continued)
      .catch((error: unknown) => {
        answer.end.abort() // The next response begins it again.
        this.setError(error as Error)
      })
      .finally(cancelBody)
    return answer
  }

  async #build(answer: LiveAnswer, records: AsyncGenerator<UIMessageChunk, void>, continued: UIMessage | undefined) {
    const owner = this.#owner
    const copies = new Copies()
    const first: UIMessage = continued ?? { id: answer.id, role: "assistant", parts: [] }
    let live = new LiveMessage(first)
    let timer: ReturnType<typeof setTimeout> | undefined
    const show = (isToken: boolean) => {
      clearTimeout(timer)
      timer = undefined
      answer.message = live.message ?? answer.message
      if (!answer.end.signal.aborted) owner.onChange(isToken)
    }
    try {
      for await (const record of records) {
        // The timer hides the earlier pauses from a tab that catches up.
        if ((controlOf(record) === "pause") !== !!answer.isPaused) {
          answer.isPaused = !answer.isPaused
          timer ??= setTimeout(show, 0, true)
        }
        const [event, ...kept] = copies.add<UIMessageChunk & { mainstem?: string }>(record)
        if (beginsAttempt(event)) answer.attempt = event.number
        if (isAttempt(event)) {
          if (timer) show(true)
          answer.error = undefined
          live = new LiveMessage(first)
          for (const one of kept) live.add(one)
          if (!kept.length) continue
          answer.hasEvents = true
          answer.message = first
          show(false)
          continue
        }
        if (typeof event?.type !== "string" || event.mainstem !== undefined || event.type === "data-mainstem") continue
        answer.hasEvents = true
        owner.onEvent?.(answer.id, event)
        const hasChanged = live.add(event)
        // A run can go on after an error.
        if (event.type === "error" && !answer.error) {
          answer.error = new Error(event.errorText)
          show(false)
        } else if (hasChanged && live.length <= shortMessageParts) show(true)
        else if (hasChanged) timer ??= setTimeout(show, 0, true)
      }
    } finally {
      if (timer) show(true)
    }
  }
}
