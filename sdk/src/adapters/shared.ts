import { ConflictError, ignore, UnavailableError } from "../errors.ts"
import type { CreateOptions, Mainstem } from "../mainstem.ts"
import type { LeaseOptions, Writer } from "../writer.ts"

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

/** Returns a writer to the one caller whose `first` becomes the first message of the stream. */
export async function elect<T>(
  mainstem: Mainstem,
  name: string,
  first: T,
  options: CreateOptions & LeaseOptions,
): Promise<Writer<T> | undefined> {
  const writer = await mainstem.writer<T>(name, options).catch(ignore(ConflictError))
  return (await writer?.claim(first)) ? writer : undefined
}

export function numbered(index: number | undefined): number {
  if (index !== undefined) return index
  throw new UnavailableError("The stream has no numbers of messages yet. Upgrade all nodes, and try again.")
}

/** Returns the messages of a read with their numbers. */
export async function* entriesOf<T>(
  batches: AsyncIterable<{ messages: T[]; index: number | undefined }>,
): AsyncGenerator<[number, T], void> {
  for await (const { messages, index } of batches) {
    for (const [i, message] of messages.entries()) yield [numbered(index) + i, message]
  }
}
