// The functions that several adapters share.
import {
  ignore,
  ignoreExisting,
  InvalidRequestError,
  isBlocked,
  MainstemError,
  NotFoundError,
  PermissionError,
  UnavailableError,
  WrongUrlError,
} from "../errors.ts"
import type { Mainstem } from "../mainstem.ts"
import { escapeName } from "../names.ts"
import type { Reader, StreamMetadata } from "../reader.ts"
import { sleep } from "../streams.ts"
import { answerTimes, backoffMs } from "../times.ts"
import type { CreateOptions, LeaseOptions, Writer } from "../writer.ts"
import type { BackgroundOptions, StorageOptions } from "./options.ts"
import { blockedText } from "./texts.ts"

export function ttlOf({ ttlSeconds = 86_400 }: StorageOptions): { ttlSeconds: number | undefined } {
  return { ttlSeconds: ttlSeconds ?? undefined }
}

/** Calls `onError`. Its own failure must not end the answer or the process. */
export function report(error: unknown, { onError = console.error }: BackgroundOptions): void {
  new Promise((resolve) => resolve(onError(error))).catch(console.error)
}

export function inBackground(work: Promise<unknown>, options: BackgroundOptions): void {
  const handled = work.catch((error: unknown) => report(error, options))
  try {
    options.waitUntil?.(handled)
  } catch (error) {
    report(error, options) // The work is already running.
  }
}

/** Returns a writer to the one caller whose `first` becomes the first message of the stream. */
export async function elect<T>(
  mainstem: Mainstem,
  name: string,
  first: T,
  options: CreateOptions & LeaseOptions,
): Promise<Writer<T> | undefined> {
  const writer = await mainstem.writer<T>(name, options).catch(ignoreExisting)
  return (await writer?.claim(first)) ? writer : undefined
}

/** Closes a stream. An answer can start before its stream exists, so a missing stream is created and closed. */
export async function stopOrPrevent(mainstem: Mainstem, name: string, options: CreateOptions, last?: unknown) {
  if ((await mainstem.stop(name, last).catch(ignore(NotFoundError))) !== undefined) return
  try {
    await mainstem.create(name, options).catch(ignoreExisting)
    await mainstem.stop(name, last)
  } catch (error) {
    if (!isBlocked(error)) throw error // No answer can start in a blocked folder.
  }
}

/**
 * Repeats a check until it has a result, because a request for an answer can reach another server before the answer has
 * reached the store. It waits longer for a result that is expected.
 */
export async function recheck<T>(check: () => Promise<T | undefined>, isExpected = false): Promise<T | undefined> {
  for (
    let attempt = 1, restMs = isExpected ? answerTimes.expectedMs : answerTimes.arrivalMs;
    restMs > 0;
    restMs -= backoffMs(attempt++)
  ) {
    await sleep(Math.min(backoffMs(attempt), restMs))
    const result = await check()
    if (result !== undefined) return result
  }
}

/** Reports whether a quota or a disk is full. */
export function lacksRoom(error: unknown): boolean {
  const status = (error as MainstemError | undefined)?.status
  return status === 413 || status === 507
}

/** Reports whether the nodes were away. A `WrongUrlError` has a cause only if no response has come. */
export function isOutage(error: unknown): boolean {
  return (error instanceof UnavailableError && !lacksRoom(error)) || (error instanceof WrongUrlError && !!error.cause)
}

/** A handler for `catch` after a write that its caller does not need. The token can be one that only reads. */
export function unlessRefused(error: unknown): undefined {
  if (!(error instanceof PermissionError) && !lacksRoom(error) && !isBlocked(error)) throw error
}

/** Throws for a prefix that is no folder. With "users/1", the ID "2x" would select a stream of "users/12". */
export function checkPrefix(prefix: unknown): string {
  if (typeof prefix === "string" && prefix.endsWith("/") && escapeName(prefix)) return prefix
  throw new InvalidRequestError(
    "The option prefix is missing or invalid. Pass a folder with a slash at its end, such as " +
      "path`users/${user}/chats/`.",
  )
}

export function prefixOf({ prefix }: StorageOptions, fallback: string): string {
  return prefix === "" ? prefix : checkPrefix(prefix ?? fallback)
}

/**
 * Returns an error of the same type whose text suits the user of a chat. Frameworks send the text and the status of an
 * error to the tab, and those of the original name nodes and streams. The original becomes the `cause`.
 */
export function forUser<E>(error: E): E | MainstemError {
  if (!(error instanceof MainstemError)) return error
  const Type = error.constructor as typeof MainstemError
  let text = error instanceof NotFoundError ? "The answer does not exist." : "The answer is not available. Try again."
  if (error.status === 414) text = "The ID is too long. Use a shorter one."
  if (isBlocked(error)) text = blockedText
  return new Type(text, { reason: error.reason, cause: error })
}

/** Returns a handler for `catch` that reports an error of the store, and throws that of `forUser`. */
export function failForUser(options: BackgroundOptions): (error: unknown) => never {
  return (error) => {
    throw reportedForUser(error, options)
  }
}

/** Reports an error of the store, and returns that of `forUser`. */
export function reportedForUser(error: unknown, options: BackgroundOptions): unknown {
  if (error instanceof MainstemError && !(error instanceof NotFoundError)) report(error, options)
  return forUser(error)
}

/** Throws the error of `forUser` with its status, for a handler of the application. A wrong argument keeps its text. */
export function throwToHandler(error: unknown): never {
  throw isOfStore(error) ? Object.assign(forUser(error), { status: error.status }) : error
}

/** Returns a method whose errors of the store go to `onError`, and through `throwToHandler` to its caller. */
export function guarded<A extends unknown[], R>(options: BackgroundOptions, method: (...args: A) => Promise<R>) {
  return (...args: A): Promise<R> =>
    method(...args).catch((error: unknown) => {
      if (isOfStore(error) && !isBlocked(error)) report(error, options)
      return throwToHandler(error)
    })
}

function isOfStore(error: unknown): error is MainstemError {
  return error instanceof InvalidRequestError ? !!error.status : error instanceof MainstemError
}

/** Returns the values of a read. After a failure, `onError` gets the error, and the caller that of `forUser`. */
export async function* readForUser<T>(values: AsyncIterable<T>, options: BackgroundOptions): AsyncGenerator<T, void> {
  try {
    yield* values
  } catch (error) {
    failForUser(options)(error)
  }
}

export function numbered(index: number | undefined): number {
  if (index !== undefined) return index
  throw new UnavailableError("The stream has no numbers of messages yet. Try again.")
}

/** Returns the messages of a read with their numbers. */
export async function* entriesOf<T>(
  batches: AsyncIterable<{ messages: T[]; index: number | undefined }>,
): AsyncGenerator<[number, T], void> {
  for await (const { messages, index } of batches) {
    for (const [i, message] of messages.entries()) yield [numbered(index) + i, message]
  }
}

/** Returns the state of a stream that is expected, and may still be on its way to the store. */
export async function awaitStream(reader: Pick<Reader, "info">, name: string, signal?: AbortSignal) {
  // Unlike a read, info does not wait for a missing stream if a rule has wait_for_creation.
  const find = () => reader.info(name, { signal })
  return (await find()) ?? recheck(find, true)
}

/**
 * Returns the messages from a number on. The user who asks is ahead of the store, so the message need not exist yet.
 * If the stream ends before it, the result is the last message, provided that `isInterruption` accepts it.
 */
export async function* entriesFrom<T>(
  reader: Pick<Reader, "info" | "read">,
  name: string,
  first: number,
  options: {
    signal: AbortSignal | undefined
    isInterruption: (message: T) => boolean
    /** The result of `awaitStream`, if the caller has it. */
    info?: StreamMetadata
    /** Can return another number for `first`. */
    firstOf?: (info: StreamMetadata) => Promise<number | undefined>
    /** Reports whether the result begins at this message, if it arrives during the wait for `first`. */
    isRestart?: (message: T) => boolean
  },
): AsyncGenerator<[number, T], void> {
  const { signal, isInterruption, firstOf, isRestart } = options
  const unlessAborted = (error: unknown) => {
    if (!signal?.aborted) throw error
  }
  const info = options.info ?? (await awaitStream(reader, name, signal).catch(unlessAborted))
  if (signal?.aborted) return
  if (!info) throw new NotFoundError(`${name} does not exist.`, { reason: "STREAM_NOT_FOUND" })
  first = (await firstOf?.(info)) ?? first
  const index = first && Math.min(first, numbered(info.nextIndex) - 1)
  let skipped: T | undefined
  for await (const entry of entriesOf(reader.read<T>(name, { from: index > 0 ? { index } : "start", signal }))) {
    if (signal?.aborted) return
    if (entry[0] < first && entry[0] >= info.nextIndex! && isRestart?.(entry[1])) first = entry[0]
    skipped = entry[0] < first ? entry[1] : undefined
    if (entry[0] >= first) yield entry
  }
  if (skipped !== undefined && !signal?.aborted && isInterruption(skipped)) yield [first, skipped]
}
