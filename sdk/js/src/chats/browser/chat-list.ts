// The list of chats in a tab. This file needs no framework.
import type { ListedChat } from "../format/views.ts"
import { change, Outage, routeOf, type Send, urlOf } from "./backend.ts"
import { Poller } from "./polling.ts"
import { abandon, accountOf, setUser, userOf } from "./tab.ts"

/** The options of `useChatList` and `ChatList`. */
export interface ChatListOptions {
  /**
   * The route that calls `chats.handle` or `chats.serveList`.
   *
   * @defaultValue `"/api/chat"`.
   */
  api?: string | undefined
  /**
   * The ID of the signed-in [user](#usesharedchat). If it changes, the hook starts with an empty list. Pass `null`
   * only if your application has no login.
   */
  user: string | null
  /**
   * The number of chats at first, and the number that each `loadMore` adds.
   *
   * @defaultValue `50`.
   */
  limit?: number | undefined
  /**
   * Headers for each request. A function is called for each request.
   *
   * @defaultValue none.
   */
  headers?: HeadersInit | (() => HeadersInit | Promise<HeadersInit>) | undefined
  /**
   * The same as [`credentials`](#usesharedchat) of `useSharedChat`.
   *
   * @defaultValue that of `fetch`.
   */
  credentials?: RequestCredentials | undefined
  /**
   * The function that sends the requests.
   *
   * @defaultValue the global `fetch`.
   */
  fetch?: typeof fetch | undefined
}

/** The state that `useChatList` returns. */
export interface ChatListState {
  /** The chats, or `undefined` until the first response. */
  chats: ListedChat[] | undefined
  /** Whether `loadMore` has more chats. */
  hasMore: boolean
  /** Why the tab is not following the list at the moment. It keeps trying, and hides the first ten seconds of an outage. */
  error: Error | undefined
}

/** A number in `chats` is the index of an unchanged chat in the response before this one. */
interface ListResponse {
  chats: (ListedChat | number)[]
  before?: string | undefined
  position: string
}

/**
 * Follows the chats of a user with one open request, for a web page without React. The class has the
 * options and the four functions of `useChatList`.
 *
 * ```ts
 * const list = new ChatList({ user })
 * const unfollow = list.follow(({ chats }) => show(chats))
 * ```
 */
export class ChatList {
  readonly #api: string | undefined
  readonly #user: string | undefined
  readonly #send: Send
  readonly #poller: Poller<ListResponse>
  readonly #listeners = new Set<(state: ChatListState) => void>()
  readonly #outage = new Outage()
  #pages = 1
  #state: ChatListState = { chats: undefined, hasMore: false, error: undefined }

  constructor(options: ChatListOptions) {
    this.#user = userOf(options)
    // The function of the application gets an object of the class Headers.
    const send: typeof fetch = (url, init) =>
      (options.fetch ?? fetch)(url, { ...init, headers: new Headers(init?.headers) })
    this.#api = options.api
    const account = accountOf(this.#user, urlOf(options))
    this.#send = routeOf(urlOf(options), { ...options, fetch: send }, account)
    this.#poller = new Poller({
      account,
      // One request covers all pages that are shown, so a chat that moves is neither missing nor doubled.
      request: (query, signal) => this.#send({ ...query, limit: `${this.#pages * (options.limit ?? 50)}` }, { signal }),
      onResponse: (response) => this.#apply(response),
      onError: (error) => this.#update({ error: this.#outage.note(error) }),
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

  /** Adds older chats to the list. `hasMore` says whether there are any. */
  readonly loadMore = (): void => {
    this.#pages++
    this.#poller.reset()
  }

  /**
   * Sets the title of a chat, with at most 256 bytes. Unlike the actions of a chat, `rename`, `setMetadata`
   * and `remove` reject if their request fails.
   */
  readonly rename = (id: string, title: string): Promise<void> => change(this.#send, { id }, "PATCH", { title })

  /** Merges values into the metadata of a chat. `null` removes a key. */
  readonly setMetadata = (id: string, metadata: Record<string, unknown>): Promise<void> =>
    change(this.#send, { id }, "PATCH", { metadata })

  /** Stops the running answer of a chat, and deletes the chat. */
  readonly remove = async (id: string): Promise<void> => {
    await change(this.#send, { id }, "DELETE")
    abandon(urlOf({ api: this.#api }, id), this.#user)
  }

  #apply(response: ListResponse | undefined): boolean {
    const chats = response?.chats.map((chat) => (typeof chat === "number" ? this.#state.chats?.[chat] : chat))
    if (chats?.includes(undefined)) return false
    this.#outage.note(undefined)
    if (response) this.#update({ chats: chats as ListedChat[], hasMore: !!response.before, error: undefined })
    else if (this.#state.error) this.#update({ error: undefined })
    return true
  }

  #update(values: Partial<ChatListState>): void {
    this.#state = { ...this.#state, ...values }
    for (const listener of [...this.#listeners]) listener(this.#state)
  }
}
