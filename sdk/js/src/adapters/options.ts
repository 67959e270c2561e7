// The options that several adapters share.

export interface StorageOptions {
  /**
   * The folder in which the adapter stores its streams. End it with a slash. Without the slash, the prefix
   * `users/1` would also reach the streams of `users/12`.
   *
   * ```ts
   * createChats(mainstem, { prefix: path`users/${user}/chats/` })
   * ```
   *
   * @defaultValue [depends on the adapter](#adapters).
   */
  prefix?: string
  /**
   * The nodes delete the stream of an answer when nobody has read or written it for this time. With `null`,
   * the adapter sets no TTL. The [history of a chat](javascript-chats.md#history) has its own TTL.
   *
   * @defaultValue [depends on the adapter](#adapters).
   */
  ttlSeconds?: number | null
}

export interface AnswerOptions extends StorageOptions {
  /**
   * If your server dies during an answer, its readers get an error after this time.
   *
   * @defaultValue `10`.
   */
  leaseSeconds?: number
}

export interface DeliveryOptions {
  /**
   * By default, [the sender gets each token at once](#what-the-sender-gets), before it is stored. With
   * `storedOnly`, the sender gets a token only when the nodes have stored it, so nobody sees text that a
   * reload would lose. In return, the answer depends on the nodes: if they fail, the adapter aborts the
   * model.
   *
   * @defaultValue `false`.
   */
  storedOnly?: boolean
}

export interface BackgroundOptions {
  /**
   * A serverless platform ends your function when its response has ended, for example because the user has
   * closed the tab. With this option, the function stays alive until the whole answer is stored. Pass
   * `after` of Next.js, or the `waitUntil` of Vercel or Cloudflare.
   *
   * ```ts
   * createChats(mainstem, { waitUntil: after })
   * ```
   *
   * @defaultValue none.
   */
  waitUntil?: ((promise: Promise<unknown>) => void) | null
  /**
   * Receives the errors of the nodes, and those of an answer that runs in the background. Your handlers and
   * the browser get a different error, whose message names no node and no stream, so you can show it to
   * users. On the server, this error has the original one as its `cause`.
   *
   * @defaultValue `console.error`.
   */
  onError?: (error: unknown) => void
}
