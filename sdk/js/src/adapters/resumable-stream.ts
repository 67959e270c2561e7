// The entry point for programs that use the interface of resumable-stream.
//
// The adapter replaces the whole context, and not only its publisher and subscriber, because that package keeps the
// text only in the memory of the writer.
import { ConflictError, MainstemError } from "../errors.ts"
import type { Mainstem } from "../mainstem.ts"
import { path } from "../names.ts"
import { readableOf, within } from "../streams.ts"
import { answerTimes, times } from "../times.ts"
import { pullerOf, type Writer } from "../writer.ts"
import { Delivery } from "./delivery.ts"
import { confirmNew, findStream, stopStream, takeNew } from "./new-ids.ts"
import { settleHere, stopAnswer } from "./recording.ts"
import type { AnswerOptions, BackgroundOptions, DeliveryOptions } from "./options.ts"
import { elect, guarded, inBackground, prefixOf, readForUser, throwToHandler, ttlOf } from "./shared.ts"
import { incompleteText } from "./texts.ts"

export { Mainstem } from "../mainstem.ts"
export { newId } from "./new-ids.ts"

/** The options of `createResumableStreamContext`. */
export type ResumableStreamOptions = AnswerOptions & BackgroundOptions & DeliveryOptions

/** Starts the source. The signal is aborted when a client stops the stream. */
export type MakeStream = (abortSignal: AbortSignal) => ReadableStream<string>

/** The options of `context.resumableStream` and `context.createNewResumableStream`. */
export interface StartOptions {
  /**
   * Omits the beginning of a resumed stream, which the browser already has. You can also pass the number in
   * place of the options.
   *
   * @defaultValue `0`.
   */
  skipCharacters?: number
  /**
   * The adapter aborts this controller when a client stops the stream. You need it if your model has started
   * before the adapter calls your function, as in [this sample](#resumable-stream).
   *
   * @defaultValue none.
   */
  abortController?: AbortController
}

type Start = (
  id: string,
  makeStream: MakeStream,
  options?: number | StartOptions,
) => Promise<ReadableStream<string> | null>

/** The interface of the package `resumable-stream`, and `stopStream`. */
export interface ResumableStreamContext {
  /**
   * Starts a stream, or resumes it if it exists. The result is `null` if the stream has ended. This method
   * and `createNewResumableStream` have the options `skipCharacters` and `abortController`.
   */
  resumableStream: Start
  /**
   * Starts a stream, and returns its text. If a stream with this ID exists, the new one replaces it. Your
   * function gets a signal that is aborted by a stop, and returns a `ReadableStream` of strings.
   */
  createNewResumableStream: Start
  /**
   * Returns the text of a running stream. The optional second argument is the number of characters to skip.
   * The result is `null` if the stream has ended, and `undefined` if it does not exist.
   */
  resumeExistingStream: (id: string, skipCharacters?: number) => Promise<ReadableStream<string> | null | undefined>
  /** Returns `true` for a running stream, `"DONE"` for one that has ended, and `null` for a missing one. */
  hasExistingStream: (id: string) => Promise<null | true | "DONE">
  /** Ends a stream and cancels its source, on whichever server it is running. */
  stopStream: (id: string) => Promise<void>
}

// The first message is empty, and elects the writer.
type Message = string | { error: string }

const will = { error: incompleteText }
// Concurrent callers delete the streams of each other.
const replaceAttemptsMax = 16
// The source can be the response of the AI SDK, which calls onFinish after this event.
const isAbort = (message: Message) => typeof message === "string" && message.startsWith('data: {"type":"abort"')

/**
 * Returns a context with the four `resumable-stream` methods, plus `stopStream`. It takes the
 * [common adapter options](#options-of-all-adapters).
 */
export function createResumableStreamContext(
  mainstem: Mainstem,
  options: ResumableStreamOptions = {},
): ResumableStreamContext {
  const { leaseSeconds } = options
  const prefix = prefixOf(options, "resumable-stream/")
  const nameOf = (id: string) => prefix + path`${id}`
  const isNew = (id: string) => takeNew(id) && !options.storedOnly
  const claim = (id: string) => elect(mainstem, nameOf(id), "", { ...ttlOf(options), leaseSeconds, will })

  const textOf = (read: (signal: AbortSignal) => AsyncIterable<Message>, skip = 0) =>
    readableOf(async function* (signal) {
      for await (const message of readForUser(read(signal), options)) {
        if (typeof message !== "string") throw new MainstemError(message.error)
        if (message.length > skip) yield message.slice(skip)
        skip = Math.max(0, skip - message.length)
      }
    })

  async function replace(id: string): Promise<Writer> {
    for (let attempt = 0; attempt < replaceAttemptsMax; attempt++) {
      const writer = await claim(id)
      if (writer) return writer
      await mainstem.delete(nameOf(id))
    }
    throw new ConflictError(`${nameOf(id)} cannot be replaced. It may have forks. Use a new ID.`)
  }

  // Without `open`, the ID is new, and nothing waits for the stream.
  async function produce(id: string, makeStream: MakeStream, start?: StartOptions, open?: () => Promise<Writer>) {
    const name = nameOf(id)
    const isInterruption = (message: Message) => typeof message !== "string"
    const delivery = new Delivery<Message>(mainstem, {
      ...options,
      name,
      key: name,
      firstIndex: 1,
      open: open ?? (() => confirmNew(mainstem, name, claim(id))),
      stopsWithoutWriter: true,
      isInterruption,
    })
    const { signal, opened } = delivery.recording
    signal.addEventListener("abort", () => start?.abortController?.abort())
    try {
      const settings = {
        will,
        isAbort,
        convert: decoder(),
        patienceMs: start?.abortController ? answerTimes.cancelMs : 0,
      }
      inBackground(delivery.pipe(pullerOf<Message>(makeStream(signal)), settings), options)
    } catch (error) {
      const ended = delivery.end(will, { failed: true })
      inBackground(ended, options)
      await within(answerTimes.storeWaitMs, ended)
      throw error
    }
    // As with the original, the caller can then tell other servers of the stream. The source is already running.
    if (open) await (options.storedOnly ? opened.catch(throwToHandler) : within(times.patienceMs, opened))
    return textOf(async function* (cancelled) {
      for await (const [, message] of delivery.entries(cancelled)) yield message
    })
  }

  const hasExistingStream = guarded(options, async (id: string) => {
    await settleHere(mainstem, nameOf(id))
    const info = await findStream(mainstem, nameOf(id))
    return info ? !info.closed || "DONE" : null
  })

  async function resumeExistingStream(id: string, skip?: number) {
    const state = await hasExistingStream(id)
    if (state === null) return undefined
    return state === "DONE" ? null : textOf((signal) => mainstem.messages(nameOf(id), { signal }), skip)
  }

  return {
    hasExistingStream,
    resumeExistingStream,
    async resumableStream(id, makeStream, given) {
      const start = startOptionsOf(given)
      if (isNew(id)) return produce(id, makeStream, start)
      const writer = await guarded(options, claim)(id)
      if (writer) return produce(id, makeStream, start, () => Promise.resolve(writer))
      return (await resumeExistingStream(id, start?.skipCharacters)) ?? null
    },
    async createNewResumableStream(id, makeStream, given) {
      if (isNew(id)) return produce(id, makeStream, startOptionsOf(given))
      const previous = settleHere(mainstem, nameOf(id))
      return produce(id, makeStream, startOptionsOf(given), () => previous.then(() => replace(id)))
    },
    stopStream: guarded(options, (id) =>
      stopAnswer(mainstem, nameOf(id), options, () => stopStream(mainstem, nameOf(id), ttlOf(options))),
    ),
  }
}

function startOptionsOf(given: number | StartOptions | undefined): StartOptions | undefined {
  return typeof given === "number" ? { skipCharacters: given } : given
}

// The body of a response is text in bytes, and a character can span two chunks.
function decoder(): (value: Message | Uint8Array) => Message {
  const utf8 = new TextDecoder()
  return (value) => (ArrayBuffer.isView(value) ? utf8.decode(value, { stream: true }) : value)
}
