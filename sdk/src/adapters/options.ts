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

export interface BackgroundOptions {
  /** Keeps a serverless function alive until the answer is stored: `after` of Next.js, or `waitUntil`. */
  waitUntil?: ((promise: Promise<unknown>) => void) | null
  /** Receives the errors of an answer that runs in the background. Default: `console.error`. */
  onError?: (error: unknown) => void
}

export const incompleteText = "The answer is incomplete, because its writer has failed. Ask again."

export function ttlOf({ ttlSeconds = 86_400 }: StorageOptions): { ttlSeconds: number | undefined } {
  return { ttlSeconds: ttlSeconds ?? undefined }
}

export function inBackground(work: Promise<unknown>, { waitUntil, onError = console.error }: BackgroundOptions): void {
  const handled = work.catch(onError)
  waitUntil?.(handled)
}
