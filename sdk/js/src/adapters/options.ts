// The options that several adapters share.

export interface StorageOptions {
  /**
   * The folder in which the adapter stores its streams. It must end with a slash, so that the prefix
   * of one user cannot reach the streams of another.
   *
   * ```ts
   * createChats(mainstem, { prefix: path`users/${user}/chats/` })
   * ```
   *
   * @defaultValue [depends on the adapter](#adapters).
   */
  prefix?: string
  /**
   * An answer's stream expires after this long without a read or write. With `null`, the adapter sets no TTL. The
   * [chat history](javascript-chats.md#createchats) has its own TTL.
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
   * reload would lose. The trade-off is availability: if the cluster fails, the adapter aborts the model.
   *
   * @defaultValue `false`.
   */
  storedOnly?: boolean
}

export interface BackgroundOptions {
  /**
   * A serverless platform ends your function when its response has ended, for example because the user has
   * closed the tab. With this option, the function stays alive until the whole answer is stored. Pass Next.js's
   * `after`, or Vercel's or Cloudflare's `waitUntil`.
   *
   * ```ts
   * createChats(mainstem, { prefix, waitUntil: after })
   * ```
   *
   * @defaultValue none.
   */
  waitUntil?: ((promise: Promise<unknown>) => void) | null
  /**
   * Receives cluster errors, and errors from answers running in the background. Your handlers and the browser get a
   * sanitised error without node or stream names, which is safe to show to users. On the server, its `cause` is the
   * original error.
   *
   * @defaultValue `console.error`.
   */
  onError?: (error: unknown) => void
}
