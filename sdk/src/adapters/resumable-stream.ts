import { ignore, MainstemError, NotFoundError } from "../errors.ts"
import type { Mainstem } from "../mainstem.ts"
import { path } from "../names.ts"
import { readableOf } from "../streams.ts"
import { type AnswerOptions, type BackgroundOptions, elect, inBackground, incompleteText, ttlOf } from "./shared.ts"

export { Mainstem } from "../mainstem.ts"

export type ResumableStreamOptions = AnswerOptions & BackgroundOptions

/** Starts the source. The signal is aborted when a client stops the stream. */
export type MakeStream = (abortSignal: AbortSignal) => ReadableStream<string>

type Start = (id: string, makeStream: MakeStream, skipCharacters?: number) => Promise<ReadableStream<string> | null>

/** The interface of the package `resumable-stream`, and `stopStream`. */
export interface ResumableStreamContext {
  /** Starts a stream, or resumes it if it exists. The result is `null` if the stream has ended. */
  resumableStream: Start
  /** Starts a stream, and replaces one with the same ID. */
  createNewResumableStream: Start
  /** The result is `null` if the stream has ended, and `undefined` if it does not exist. */
  resumeExistingStream: (id: string, skipCharacters?: number) => Promise<ReadableStream<string> | null | undefined>
  hasExistingStream: (id: string) => Promise<null | true | "DONE">
  /** Ends a stream and cancels its source, on whichever server it runs. */
  stopStream: (id: string) => Promise<void>
}

type Message = string | { error: string }

/**
 * Replaces the function of the package `resumable-stream`. The publisher and subscriber of that package are no suitable
 * interface, because it keeps the text only in the memory of the writer.
 */
export function createResumableStreamContext(
  mainstem: Mainstem,
  options: ResumableStreamOptions = {},
): ResumableStreamContext {
  const { prefix = "resumable-stream/", leaseSeconds } = options
  const nameOf = (id: string) => prefix + path`${id}`

  const follow = (id: string, skip = 0) =>
    readableOf(async function* (signal) {
      for await (const message of mainstem.messages<Message>(nameOf(id), { signal })) {
        if (typeof message !== "string") throw new MainstemError(message.error)
        if (message.length > skip) yield message.slice(skip)
        skip = Math.max(0, skip - message.length)
      }
    })

  async function start(id: string, makeStream: MakeStream) {
    const will = { error: incompleteText }
    const writer = await elect<Message>(mainstem, nameOf(id), "", { ...ttlOf(options), leaseSeconds, will })
    if (!writer) return false
    try {
      inBackground(writer.pipe(makeStream(writer.signal)), options)
    } catch (error) {
      inBackground(writer.fail(), options)
      throw error
    }
    return true
  }

  async function hasExistingStream(id: string) {
    const info = await mainstem.info(nameOf(id))
    return info ? !info.closed || "DONE" : null
  }

  async function resumeExistingStream(id: string, skip?: number) {
    const state = await hasExistingStream(id)
    if (state === null) return undefined
    return state === "DONE" ? null : follow(id, skip)
  }

  const resumableStream: Start = async (id, makeStream, skip) =>
    (await start(id, makeStream)) ? follow(id) : ((await resumeExistingStream(id, skip)) ?? null)

  return {
    hasExistingStream,
    resumeExistingStream,
    resumableStream,
    async createNewResumableStream(id, makeStream, skip) {
      if (await start(id, makeStream)) return follow(id)
      await mainstem.delete(nameOf(id))
      return resumableStream(id, makeStream, skip)
    },
    async stopStream(id) {
      await mainstem.stop(nameOf(id)).catch(ignore(NotFoundError))
    },
  }
}
