// The list of chats in a page. This file needs no framework.
import { liveSilenceMs } from "../../retries.ts"
import { childOf, sleep } from "../../streams.ts"
import { nextView, pause, whileVisible } from "./polling.ts"

/** `"needs-approval"`: the answer waits for its user. `"failed"` also means that the server of the answer has died. */
export type ChatState = "idle" | "running" | "needs-approval" | "failed"

export interface ListedChat {
  id: string
  /** The beginning of the first question, until the chat is renamed. It is empty if no question has a text. */
  title: string
  /** The time of the last message, by the clock of its server, in the format of `Date.toISOString`. */
  time: string
  state: ChatState
  /** The state is `"needs-approval"` because the answer waits for the result of a tool of the page. */
  needsResult?: true
  /** What `setMetadata` has stored with the chat. */
  metadata?: Record<string, unknown>
}

export interface ChatListPage {
  /** The chat with the last change first. */
  chats: ListedChat[]
  /** The option `before` for the next page, or `undefined` if there is none. */
  before: string | undefined
}

export interface ChatListOptions {
  /** The route that calls `serveList`. Default: `/api/chat`. */
  api?: string | undefined
  /** The number of chats at first, and that each `loadMore` adds. Default: 50. */
  limit?: number | undefined
  /** A function is called for each request. */
  headers?: HeadersInit | (() => HeadersInit | Promise<HeadersInit>) | undefined
  credentials?: RequestCredentials | undefined
  fetch?: typeof fetch | undefined
}

export interface ChatListState {
  /** `undefined` until the first response. */
  chats: ListedChat[] | undefined
  /** `loadMore` has more chats. */
  hasMore: boolean
  /** Why the page is not following the list at the moment. It keeps trying. */
  error: Error | undefined
}

/** Follows the chats of a user with one open request. */
export class ChatList {
  readonly #options: ChatListOptions
  #pages = 1
  #round = new AbortController()
  #state: ChatListState = { chats: undefined, hasMore: false, error: undefined }

  constructor(options: ChatListOptions = {}) {
    this.#options = options
  }

  /** Calls `onChange` with the list and after each change, until the returned function is called. */
  follow(onChange: (state: ChatListState) => void): () => void {
    const end = new AbortController()
    const update = (change: Partial<ChatListState>) => onChange((this.#state = { ...this.#state, ...change }))
    void whileVisible(end.signal, (round) => this.#poll((this.#round = round).signal, update))
    return () => end.abort()
  }

  readonly loadMore = (): void => {
    this.#pages++
    this.#round.abort()
  }

  readonly rename = async (id: string, title: string): Promise<void> => {
    await this.#request({ id }, { method: "PATCH", body: JSON.stringify({ title }) })
  }

  /** Stops the answer of a chat, and deletes the chat. */
  readonly remove = async (id: string): Promise<void> => {
    await this.#request({ id }, { method: "DELETE" })
  }

  // One request covers all pages that are shown, so a chat that moves is neither missing nor doubled.
  async #poll(signal: AbortSignal, update: (change: Partial<ChatListState>) => void): Promise<void> {
    const limit = `${this.#pages * (this.#options.limit ?? 50)}`
    for (let after = "", failures = 0; !signal.aborted;) {
      try {
        const text = await nextView(after, signal, (after, signal) => this.#request({ after, limit }, { signal }))
        if (signal.aborted || !text) continue
        const view = JSON.parse(text) as ChatListPage & { position: string }
        if (typeof view?.position !== "string") throw new Error("The response is no list of chats. Call serveList.")
        if (view.position === after) continue
        after = view.position
        failures = 0
        update({ chats: view.chats, hasMore: !!view.before, error: undefined })
      } catch (error) {
        if (signal.aborted) return
        after = "" // A request that waits would not show that the connection is back.
        update({ error: error as Error })
        await pause(failures++, signal)
      }
    }
  }

  async #request(query: Record<string, string>, init: RequestInit): Promise<string> {
    const { api = "/api/chat", credentials, headers: given, fetch: send = fetch } = this.#options
    const headers = new Headers(typeof given === "function" ? await given() : given)
    if (init.body) headers.set("Content-Type", "application/json")
    const url = `${api}${api.includes("?") ? "&" : "?"}${new URLSearchParams(query)}`
    const end = childOf(init.signal)
    void sleep(liveSilenceMs, end.signal).then(() => end.abort(new TypeError("The server does not respond.")))
    try {
      const response = await send(url, { ...init, headers, credentials, signal: end.signal })
      const [{ status }, text] = [response, await response.text()]
      if (!response.ok) throw Object.assign(new Error(`The server has responded with ${status}. ${text}`), { status })
      if (!init.method && status !== 204 && !text) throw new Error("The response is empty. Call serveList.")
      return text
    } finally {
      end.abort()
    }
  }
}
