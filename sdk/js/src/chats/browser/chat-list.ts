// The list of chats in a tab. This file needs no framework.
import type { ListedChat } from "../format/views.ts"
import { change, routeOf, type Send, urlOf } from "./backend.ts"
import { Poller } from "./polling.ts"
import { abandon, setUser } from "./tab.ts"

export interface ChatListOptions {
  /** The route that calls `serveList`. Default: `/api/chat`. */
  api?: string | undefined
  /** The ID of the signed-in user, as for `useSharedChat`. With another one, the hook starts from nothing. */
  user?: string | undefined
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
  /** Why the tab is not following the list at the moment. It keeps trying. */
  error: Error | undefined
}

/** A number in `chats` is the index of an unchanged chat in the response before this one. */
interface ListResponse {
  chats: (ListedChat | number)[]
  before?: string | undefined
  position: string
}

/** Follows the chats of a user with one open request. */
export class ChatList {
  readonly #api: string | undefined
  readonly #user: string | undefined
  readonly #send: Send
  readonly #poller: Poller<ListResponse>
  readonly #listeners = new Set<(state: ChatListState) => void>()
  #pages = 1
  #state: ChatListState = { chats: undefined, hasMore: false, error: undefined }

  constructor(options: ChatListOptions = {}) {
    // The function of a released program can rely on an object of the class Headers.
    const send: typeof fetch = (url, init) =>
      (options.fetch ?? fetch)(url, { ...init, headers: new Headers(init?.headers) })
    this.#api = options.api
    this.#user = options.user
    this.#send = routeOf(urlOf(options), { ...options, fetch: send })
    this.#poller = new Poller({
      // One request covers all pages that are shown, so a chat that moves is neither missing nor doubled.
      request: (query, signal) => this.#send({ ...query, limit: `${this.#pages * (options.limit ?? 50)}` }, { signal }),
      onResponse: (response) => this.#apply(response),
      onError: (error) => this.#update({ error }),
      mistake: "The response is no list of chats. Call serveList.",
    })
  }

  /** Calls `onChange` with the list and after each change, until the returned function is called. */
  follow(onChange: (state: ChatListState) => void): () => void {
    const listener = (state: ChatListState) => onChange(state)
    if (this.#user !== undefined) setUser(this.#user)
    this.#listeners.add(listener)
    // A later listener needs a first call too.
    this.#poller.reset()
    this.#poller.setNeed("visible")
    return () => {
      this.#listeners.delete(listener)
      if (!this.#listeners.size) this.#poller.setNeed("never")
    }
  }

  readonly loadMore = (): void => {
    this.#pages++
    this.#poller.reset()
  }

  readonly rename = (id: string, title: string): Promise<void> => change(this.#send, { id }, "PATCH", { title })

  /** Merges values into the metadata of a chat. `null` removes a key. */
  readonly setMetadata = (id: string, metadata: Record<string, unknown>): Promise<void> =>
    change(this.#send, { id }, "PATCH", { metadata })

  /** Stops the answer of a chat, and deletes the chat. */
  readonly remove = async (id: string): Promise<void> => {
    await change(this.#send, { id }, "DELETE")
    abandon(urlOf({ api: this.#api }, id), this.#user)
  }

  #apply(response: ListResponse | undefined): boolean {
    const chats = response?.chats.map((chat) => (typeof chat === "number" ? this.#state.chats?.[chat] : chat))
    if (chats?.includes(undefined)) return false
    if (response) this.#update({ chats: chats as ListedChat[], hasMore: !!response.before, error: undefined })
    else if (this.#state.error) this.#update({ error: undefined })
    return true
  }

  #update(values: Partial<ChatListState>): void {
    this.#state = { ...this.#state, ...values }
    for (const listener of [...this.#listeners]) listener(this.#state)
  }
}
