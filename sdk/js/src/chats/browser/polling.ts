// The requests with which a tab follows a chat or the list. Each gets what has changed since the last response.
import { childOf, sleep } from "../../streams.ts"
import { times } from "../../times.ts"
import { accountParameter, userChangedText } from "../format/refusals.ts"
import { pause } from "./backend.ts"
import type { Account } from "./tab.ts"

/** A browser has few connections to a host, so a hidden tab uses none unless it has work to finish. */
export type Need = "never" | "visible" | "always"

interface Positioned {
  position: string
  account?: string
}

interface Subject<V> {
  account: Account | undefined
  request: (query: Record<string, string>, signal: AbortSignal) => Promise<Response>
  /** Gets each response, which is `undefined` if nothing has changed. It returns `false` to request the whole. */
  onResponse: (view: V | undefined) => boolean
  /** Gets each error after which the requests go on. */
  onError: (error: Error) => void
  /** The text of the error for a response that has no position. */
  mistake: string
}

export class Poller<V extends Positioned> {
  readonly #subject: Subject<V>
  #need: Need = "never"
  #round = AbortSignal.abort()
  #endRound: AbortController | undefined
  // Ends a request that waits for a change.
  #wait: AbortController | undefined
  #position = ""
  #hasResponse = false
  // The callers of `refresh`.
  readonly #callers: (() => void)[] = []

  constructor(subject: Subject<V>) {
    this.#subject = subject
  }

  /** It is aborted as soon as the requests pause. */
  get signal(): AbortSignal {
    return this.#round
  }

  /** Begins or ends the requests. */
  setNeed(need: Need): void {
    if (need === this.#need) return
    this.#need = need
    documentOf()?.[need === "never" ? "removeEventListener" : "addEventListener"]?.("visibilitychange", this.#update)
    this.#update()
  }

  /** Waits for the response to a request that begins after this call, and does not wait for a change. */
  refresh(): Promise<void> {
    this.#wait?.abort()
    return new Promise((resolve) => this.#callers.push(resolve))
  }

  /** Forgets the position, so that the next response is whole. */
  reset(): void {
    this.#position = ""
    this.#endRound?.abort()
    this.#update()
  }

  readonly #update = (): void => {
    // A tab that opens in the background must learn its account before another user signs in.
    const mayRest = this.#hasResponse || !this.#lacksAccount()
    if (this.#need === "never" || (this.#need === "visible" && isHidden() && mayRest)) return this.#endRound?.abort()
    if (!this.#round.aborted) return
    this.#endRound = new AbortController()
    this.#round = this.#endRound.signal
    void this.#poll(this.#round)
  }

  async #poll(signal: AbortSignal): Promise<void> {
    // After a pause or a failure, a request that waits would not show that the tab is up to date.
    for (let isBehind = true, failures = 0; !signal.aborted;) {
      const callers = this.#callers.length
      const isUrgent = isBehind || callers > 0
      try {
        const response = isUrgent ? await this.#request(signal, false) : await this.#waitForChange(signal)
        if (!response) continue
        const view = await this.#viewOf(response)
        if (signal.aborted) return
        this.#noteAccount(view?.account)
        if (view) this.#position = view.position
        isBehind = false
        failures = 0
        if (!this.#subject.onResponse(view)) return this.reset()
        for (const resolve of this.#callers.splice(0, callers)) resolve()
        this.#update()
      } catch (error) {
        if (signal.aborted) return
        isBehind = true
        this.#subject.onError(error as Error)
        await pause(failures++, signal)
      }
    }
  }

  // Over HTTP/1.1, all windows share six connections, so only the one with the focus lets its request wait.
  async #waitForChange(signal: AbortSignal): Promise<Response | undefined> {
    const wait = childOf(signal)
    this.#wait = wait
    const interrupt = () => wait.abort()
    const isShared = usesHttp1()
    try {
      if (isShared && !document.hasFocus()) {
        await sleep(times.beatMs, wait.signal)
        return wait.signal.aborted ? undefined : await this.#request(signal, false)
      }
      if (isShared) addEventListener("blur", interrupt)
      const response = await this.#request(wait.signal, true)
      return response.status === 204 ? response : new Response(await response.text())
    } catch (error) {
      if (!wait.signal.aborted) throw error
    } finally {
      if (isShared) removeEventListener("blur", interrupt)
      wait.abort()
    }
  }

  #request(signal: AbortSignal, waits: boolean): Promise<Response> {
    const query = { after: this.#position, ...(!waits && { wait: "0" }), changes: "1" }
    return this.#subject.request(this.#lacksAccount() ? { ...query, [accountParameter]: "" } : query, signal)
  }

  #lacksAccount(): boolean {
    const { account } = this.#subject
    return !!account && !account.id
  }

  // The first requests of a tab are on their way together, so their responses can be those of different users.
  #noteAccount(id: string | undefined): void {
    const { account } = this.#subject
    this.#hasResponse = true
    if (!account || !id) return
    account.id ??= id
    if (account.id !== id) throw new Error(userChangedText)
  }

  async #viewOf(response: Response): Promise<V | undefined> {
    if (response.status === 204 && this.#position) return undefined
    const text = await response.text()
    const view = /^\s*\{/.test(text) ? (JSON.parse(text) as V) : undefined
    if (typeof view?.position !== "string") throw new Error(this.#subject.mistake)
    return view
  }
}

export function isHidden(): boolean {
  return !!documentOf()?.hidden
}

function documentOf() {
  return (globalThis as { document?: Partial<EventTarget> & { hidden?: boolean } }).document
}

function usesHttp1(): boolean {
  if (typeof document === "undefined") return false
  const [navigation] = performance.getEntriesByType("navigation") as PerformanceNavigationTiming[]
  return !!navigation?.nextHopProtocol?.startsWith("http/1")
}
