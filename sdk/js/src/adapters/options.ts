// The options that several adapters share.

export interface StorageOptions {
  /** The beginning of the names of the streams, such as path`users/${user}/chats/`. Each adapter has a default. */
  prefix?: string
  /** The server deletes a stream after this time without a read or write. Default: 86,400. `null` sets no TTL. */
  ttlSeconds?: number | null
}

export interface AnswerOptions extends StorageOptions {
  /** The time after the death of the writer at which its readers get an error. Default: 10. */
  leaseSeconds?: number
}

export interface DeliveryOptions {
  /**
   * The user who asks gets each token only when it is stored, and an error if the store fails. By default, this user
   * gets the tokens at once, and only the resuming depends on the store.
   */
  storedOnly?: boolean
}

export interface BackgroundOptions {
  /** Keeps a serverless function alive until the answer is stored: `after` of Next.js, or `waitUntil`. */
  waitUntil?: ((promise: Promise<unknown>) => void) | null
  /** Receives the errors of the store, and of an answer that runs in the background. Default: `console.error`. */
  onError?: (error: unknown) => void
}
