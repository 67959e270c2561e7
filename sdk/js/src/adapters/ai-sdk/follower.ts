import { readUIMessageStream, type UIMessage, type UIMessageChunk } from "ai"
import { childOf, noop, readableOf, sleep, valuesOf } from "../../streams.ts"
import { momentMs } from "../../times.ts"
import type { Backend } from "./backend.ts"
import { controlOf } from "./events.ts"
import type { HistoryPage } from "./history.ts"
import { resultsOf, withResults } from "./messages.ts"
import { nextView, pause, whileVisible } from "./polling.ts"
import type { View } from "./resume.ts"

export interface SharedState<M extends UIMessage = UIMessage> {
  /** An answer is running, for this page or for another one. */
  isAnswering: boolean
  /** The messages of other pages that follow when the running answer has ended. */
  waiting: M[]
  /** The answers that have not finished, as in the result of `history`. */
  outcomes: NonNullable<HistoryPage["outcomes"]>
  /** The time of each stored message by its ID, as in the result of `history`. */
  times?: HistoryPage["times"]
  /** `loadOlder` has more messages. */
  hasOlder: boolean
  /** Why the page is not following the chat at the moment. The transport keeps trying. */
  error: Error | undefined
}

export interface FollowOptions<M extends UIMessage = UIMessage> {
  /** The ID of the chat. */
  id: string
  /** The function of `useChat`. */
  setMessages: (update: (messages: M[]) => M[]) => void
  onChange?: ((state: SharedState<M>) => void) | undefined
}

/** A request of this page. */
export interface OwnRequest {
  message: UIMessage | undefined
  /** From its first chunk on, `useChat` builds the answer. */
  isStreaming: boolean
}

/** The answer of another page. */
interface Live {
  id: string
  end: AbortController
  message?: UIMessage
}

/** Keeps the messages of a page equal to its chat, while no request of the page is changing them. */
export class Follower<M extends UIMessage> {
  readonly id: string
  /** The IDs of the last messages that the page has shown. */
  seen: string[] | undefined
  /** The last answer that the page has got to its end as the response to its own request. */
  receivedId: string | undefined
  /** The IDs of the questions whose request has failed. The page keeps them, so that `regenerate` sends them again. */
  readonly unsentIds = new Set<string>()
  readonly #options: FollowOptions<M>
  readonly #backend: Backend<M>
  readonly #own: ReadonlySet<OwnRequest>
  #round = new AbortController()
  #view: View | undefined
  // The position of the last view that the page has shown.
  #position = ""
  #before: string | undefined
  #outcomes = new Map<string, SharedState["outcomes"][string]>()
  #times: HistoryPage["times"]
  #error: Error | undefined

  constructor(options: FollowOptions<M>, backend: Backend<M>, own: ReadonlySet<OwnRequest>) {
    this.id = options.id
    this.#options = options
    this.#backend = backend
    this.#own = own
  }

  /** The ID of the running answer, as far as the page has learnt. */
  get answerId(): string | undefined {
    return this.#view?.answerId === this.receivedId ? undefined : this.#view?.answerId
  }

  run(signal: AbortSignal): Promise<void> {
    return whileVisible(signal, (round) => {
      this.#round = round
      return [...this.#own].some(({ isStreaming }) => isStreaming) || this.#poll(round.signal)
    })
  }

  /** Ends all reads, and begins them again if the page needs them. */
  restart(): void {
    this.#round.abort()
    this.notify()
  }

  isWaiting({ message }: OwnRequest): boolean {
    return !!this.#view?.waiting?.some(({ id }) => id === message?.id)
  }

  setError(error: Error | undefined): void {
    if (!error && !this.#error) return
    this.#error = error
    this.notify()
  }

  notify(): void {
    const own = new Set([...this.#own].map(({ message }) => message?.id))
    this.#options.onChange?.({
      isAnswering: own.size > 0 || !!this.answerId,
      waiting: (this.#view?.waiting ?? []).filter(({ id }) => !own.has(id)) as M[],
      outcomes: Object.fromEntries(this.#outcomes),
      times: this.#times,
      hasOlder: !!this.#before,
      error: this.#error,
    })
  }

  async loadOlder(): Promise<void> {
    const before = this.#before
    if (!before) return
    const page = (await (await this.#backend.request(this.id, { before })).json()) as HistoryPage<M>
    if (this.#before !== before) return
    this.#before = page.before
    this.#addDetails(page)
    this.#options.setMessages((messages) => [...page.messages, ...messages])
    this.notify()
  }

  async #poll(signal: AbortSignal): Promise<void> {
    let live: Live | undefined
    // The log does not change while an answer runs, so only a new view leads back to this answer.
    for (let after = this.#view?.answerId ? "" : this.#position, failures = 0; !signal.aborted;) {
      try {
        // After a failure, a request that waits for a change would not show that the connection is back.
        const view = await nextView(failures ? "" : after, signal, async (after, signal) => {
          const response = await this.#backend.request(this.id, { after }, { signal })
          return response.status === 204 ? undefined : ((await response.json()) as View)
        })
        if (signal.aborted) return
        failures = 0
        this.setError(undefined)
        if (!view || view.position === after) continue
        after = view.position
        this.#view = view
        if (live?.id !== this.answerId) {
          live?.end.abort()
          live = this.answerId === undefined ? undefined : { id: this.answerId, end: childOf(signal) }
          if (live) void this.#watch(live, view.messages.at(-1))
        }
        this.#show(live?.message)
      } catch (error) {
        if (signal.aborted) return
        this.setError(error as Error)
        await pause(failures++, signal)
      }
    }
  }

  // The chunks do not pass through `useChat`, which would run the tools of the page a second time.
  async #watch(live: Live, last: UIMessage | undefined): Promise<void> {
    const { signal } = live.end
    const records = this.#backend.records(this.id, live.id, signal)
    let hasRestarted = true
    async function* attempt(): AsyncGenerator<UIMessageChunk, void> {
      for (let next; !(next = await records.next()).done && next.value.type !== "error";) {
        hasRestarted = controlOf(next.value) === "attempt"
        if (hasRestarted) return
        if (controlOf(next.value) === undefined) yield next.value
      }
    }
    while (hasRestarted) {
      hasRestarted = false
      const message: UIMessage =
        last?.role === "assistant" ? structuredClone(last) : { id: live.id, role: "assistant", parts: [] }
      for await (live.message of valuesOf(
        readUIMessageStream({ message, stream: readableOf(attempt), onError: noop }),
      )) {
        if (!signal.aborted) this.#show(live.message)
      }
    }
    // A run can go on after an error.
    while ((await records.next().catch(noop))?.done === false);
    // The log changes after the end of an answer, unless the writer has died.
    await sleep(momentMs, signal)
    if (!signal.aborted) this.restart()
  }

  #show(live: UIMessage | undefined): void {
    const [view, own] = [this.#view!, [...this.#own]]
    // A view is older than the page if it lacks a request of the page, or the end of an answer that the page has got.
    if (own.every((request) => this.isWaiting(request)) && view.answerId === this.answerId) {
      const stored = [...view.messages.filter(({ id }) => id !== live?.id), ...(live ? [live] : [])]
      const hasOlderPages = !!this.#position && !!view.before
      this.#position = view.position
      this.seen = stored.slice(-2).map(({ id }) => id)
      this.#addDetails(view)
      for (const { id } of [...stored, ...(view.waiting ?? [])]) this.unsentIds.delete(id)
      this.#options.setMessages((shown) => {
        const older = hasOlderPages
          ? Math.max(
              0,
              shown.findIndex(({ id }) => id === stored[0]?.id),
            )
          : 0
        if (!older) this.#before = view.before
        const unsent = shown.filter(({ id }) => this.unsentIds.has(id))
        const newer = [...withUnsentResults(stored, shown), ...unsent, ...own.map(({ message }) => message!)]
        return [...shown.slice(0, older), ...(newer as M[])]
      })
    }
    this.notify()
  }

  #addDetails({ messages, outcomes = {}, times }: HistoryPage): void {
    this.#times = { ...this.#times, ...times }
    for (const { id } of messages) this.#outcomes.delete(id)
    for (const [id, outcome] of Object.entries(outcomes)) this.#outcomes.set(id, outcome)
  }
}

function withUnsentResults(stored: UIMessage[], shown: UIMessage[]): UIMessage[] {
  const last = stored.at(-1)
  const ofPage = shown.find(({ id }) => id === last?.id)
  const results = last && ofPage ? resultsOf(last, ofPage) : []
  return results.length ? [...stored.slice(0, -1), withResults(last!, results)] : stored
}
