// The entry point for assistant-ui.
import { ResumableStreamError, type ResumableStreamLease, type ResumableStreamStore } from "assistant-stream/resumable"
import { fromBase64, toBase64 } from "../base64.ts"
import { ClosedError, ConflictError, ignore, InvalidRequestError, MainstemError, NotFoundError } from "../errors.ts"
import type { Mainstem } from "../mainstem.ts"
import { path } from "../names.ts"
import { noop, sleep } from "../streams.ts"
import { times } from "../times.ts"
import type { Writer } from "../writer.ts"
import { Delivery } from "./delivery.ts"
import { hasEffect } from "./effects.ts"
import { confirmNew, findStream, stopStream, takeNew } from "./new-ids.ts"
import { settleHere, stopAnswer } from "./recording.ts"
import type { AnswerOptions, BackgroundOptions, DeliveryOptions } from "./options.ts"
import { elect, entriesFrom, failForUser, forUser, guarded, prefixOf, ttlOf } from "./shared.ts"
import { incompleteText } from "./texts.ts"
import { warnIfUntested } from "./versions.ts"

export { Mainstem } from "../mainstem.ts"
export { newId } from "./new-ids.ts"

/** The options of `createResumableStreamStore`. */
export type StoreOptions = AnswerOptions & DeliveryOptions & Pick<BackgroundOptions, "onError">

/** The result of `createResumableStreamStore`. */
export interface MainstemStreamStore extends Required<ResumableStreamStore> {
  /**
   * Returns a signal that is aborted when a client stops the stream. Call it in the function that produces
   * the stream, and pass the signal to the model.
   *
   * ```ts
   * await callModel({ signal: store.signal(id) })
   * ```
   */
  signal: (streamId: string) => AbortSignal
  /** Ends a stream and the function that produces it, on whichever server it is running. */
  stop: (streamId: string) => Promise<void>
}

// The first message elects the producer. The chunks follow in Base64, and the last message can be an error.
type Message = string | { error?: string }

// A running producer of this store.
interface Producer {
  lease: ResumableStreamLease
  delivery: Delivery<Message>
  /** With a new ID, the producer starts without it. */
  writer: Writer | undefined
  /** The user who asks reads the delivery, so `append` need not wait for the store. */
  hasUser: boolean
  hasChunks: boolean
}

const isError = (message: Message): message is { error: string } =>
  typeof message !== "string" && message.error !== undefined

/**
 * Returns an assistant-ui `ResumableStreamStore` with two extra methods, `signal` and `stop`. A chunk's cursor is its
 * message index. It takes the [common adapter options](#options-of-all-adapters), except `waitUntil`.
 */
export function createResumableStreamStore(mainstem: Mainstem, options: StoreOptions = {}): MainstemStreamStore {
  warnIfUntested("assistant-stream")
  const nameOf = (streamId: string) => prefixOf(options, "assistant-ui/") + path`${streamId}`
  const producers = new Map<string, Producer>()
  const stopped = new WeakSet<ResumableStreamLease>()
  const failed = new WeakSet<ResumableStreamLease>()
  const producerOf = (streamId: string, lease?: ResumableStreamLease) => {
    const producer = producers.get(streamId)
    return !lease || lease.token === producer?.lease.token ? producer : undefined
  }
  // assistant-ui stores the text of an error for the readers.
  const fail = (streamId: string) => (error: unknown) => {
    throw translate(error, streamId) ?? failForUser(options)(error)
  }

  const acquireLease: MainstemStreamStore["acquireLease"] = async (streamId, { ttlMs } = {}) => {
    const name = nameOf(streamId)
    const ttl = ttlMs === undefined ? ttlOf(options) : { ttlSeconds: Math.ceil(ttlMs / 1000) }
    const lease = { leaseSeconds: options.leaseSeconds, will: { error: incompleteText } }
    const isNew = takeNew(streamId) && !options.storedOnly
    const elected = elect<unknown>(mainstem, name, {}, { ...ttl, ...lease })
    const writer = isNew ? undefined : await elected
    if (!writer && !isNew) return { role: "consumer" }
    // Without a binding, the writer of a deleted stream with this ID notices the new stream only at an append.
    void producers.get(streamId)?.writer?.write({})
    const delivery = new Delivery<Message>(mainstem, {
      hasEffect: (message) => typeof message === "string" && hasEffect(atob(message)),
      ...options,
      name,
      key: name,
      firstIndex: 1,
      open: () => confirmNew(mainstem, name, elected),
      stopsWithoutWriter: true,
      isInterruption: isError,
    })
    const producer = { lease: { token: crypto.randomUUID() }, delivery, writer, hasUser: false, hasChunks: false }
    producers.set(streamId, producer)
    delivery.recording.opened.then((opened) => (producer.writer = opened), noop)
    delivery.recording.signal.addEventListener("abort", () => void interrupt(streamId, producer))
    return { role: "producer", lease: producer.lease }
  }

  // A producer that follows its signal ends as it would without a store. One that goes on gets an error from append.
  async function interrupt(streamId: string, producer: Producer) {
    const reason: unknown = producer.writer?.signal.reason
    if (producer.hasUser && !producer.delivery.recording.failure && (!reason || reason instanceof ClosedError)) {
      stopped.add(producer.lease)
      await sleep(times.momentMs)
    }
    await end(streamId, producer)
  }

  async function end(streamId: string, producer: Producer, last?: Message) {
    if (producers.get(streamId) === producer) producers.delete(streamId)
    await producer.delivery.end(last, { failed: last !== undefined })
  }

  return {
    acquireLease,
    acquire: async (streamId, settings) => (await acquireLease(streamId, settings)).role,
    async append(streamId, chunk, lease) {
      const producer = producerOf(streamId, lease)
      if (lease && !producer) throw superseded(streamId)
      if (!producer)
        return void (await mainstem.append(nameOf(streamId), toBase64(chunk), { create: false }).catch(fail(streamId)))
      producer.hasChunks = true
      if (producer.hasUser) await producer.delivery.add(toBase64(chunk))
      else await write(producer, toBase64(chunk)).catch(fail(streamId))
    },
    async finalize(streamId, status, error = "Stream errored", lease) {
      const producer = producerOf(streamId, lease)
      const last = status === "error" ? { error } : undefined
      try {
        if (producer) await end(streamId, producer, last)
        if (lease && stopped.has(lease)) return status === "done"
        if (producer) {
          const { failure } = producer.delivery.recording
          if (failure) {
            failed.add(producer.lease)
            throw forUser(failure)
          }
          await producer.writer?.close()
          return !!producer.writer
        }
        if (!lease) return await mainstem.stop(nameOf(streamId), last)
        // After a failure, assistant-ui calls finalize again. That call must not wait for the nodes too.
        if (failed.has(lease) || (await mainstem.info(nameOf(streamId)))) return false
        throw notFound(streamId)
      } catch (error) {
        if (error instanceof ClosedError || error instanceof ConflictError) return false
        throw translate(error, streamId) ?? error
      }
    },
    read(streamId, cursor, signal) {
      // The context starts the producer, and then at once reads for the user who asks.
      const producer = producers.get(streamId)
      const isUser = producer && !cursor && !producer.hasUser && !producer.hasChunks
      if (isUser) producer.hasUser = true
      const stored = () => readStored(mainstem, nameOf(streamId), streamId, cursor, signal)
      return chunksOf(isUser ? producer.delivery.entries(signal) : stored(), cursor, options)
    },
    status: (streamId) => settleHere(mainstem, nameOf(streamId)).then(() => statusOf(mainstem, nameOf(streamId))),
    delete: (streamId) => mainstem.delete(nameOf(streamId)),
    signal: (streamId) => producers.get(streamId)?.delivery.recording.signal ?? AbortSignal.abort(),
    stop: guarded(options, (streamId) =>
      stopAnswer(mainstem, nameOf(streamId), options, () => stopStream(mainstem, nameOf(streamId), ttlOf(options))),
    ),
  }
}

async function write(producer: Producer, message: Message): Promise<void> {
  const writer = producer.writer ?? (await producer.delivery.recording.opened)
  if (!writer) throw new ClosedError("The stream was stopped.")
  await writer.write(message)
}

async function* readStored(mainstem: Mainstem, name: string, streamId: string, cursor: string, signal: AbortSignal) {
  if (!(await mainstem.info(name))) throw notFound(streamId)
  yield* entriesFrom<Message>(mainstem, name, cursor ? Number(cursor) + 1 : 0, { signal, isInterruption: isError })
}

async function* chunksOf(entries: AsyncIterable<[number, Message]>, cursor: string, options: StoreOptions) {
  if (!/^\d*$/.test(cursor)) throw new InvalidRequestError("The cursor is invalid. Pass that of an entry, or none.")
  let last: Message = {}
  try {
    for await (const [index, message] of entries) {
      if (typeof message === "string") yield { cursor: `${index}`, chunk: fromBase64(message) }
      else last = message
    }
  } catch (error) {
    if (error instanceof ResumableStreamError) throw error
    // A deletion ends the readers without an error.
    if (!(error instanceof NotFoundError)) failForUser(options)(error)
  }
  if (isError(last)) throw new MainstemError(last.error)
}

async function statusOf(mainstem: Mainstem, name: string) {
  const info = await findStream(mainstem, name)
  if (!info?.closed) return info ? "streaming" : "missing"
  const page = await mainstem.page<Message>(name, { limit: 1 }).catch(ignore(NotFoundError))
  if (!page) return "missing"
  const last = page.messages.at(-1)
  return last !== undefined && isError(last) ? "error" : "done"
}

// The errors have the codes and the words of the stores of assistant-ui.
function translate(error: unknown, streamId: string): Error | undefined {
  if (error instanceof ClosedError)
    return new ResumableStreamError("finalized", `Stream already finalized: ${streamId}`)
  if (error instanceof ConflictError) return superseded(streamId)
  return error instanceof NotFoundError ? notFound(streamId) : undefined
}

function notFound(streamId: string): Error {
  return new ResumableStreamError("missing", `Stream not found: ${streamId}`)
}

function superseded(streamId: string): Error {
  return new ResumableStreamError("missing", `Stream has ended or is superseded by a new acquisition: ${streamId}`)
}
