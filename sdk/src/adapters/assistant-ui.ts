import { ResumableStreamError, type ResumableStreamLease, type ResumableStreamStore } from "assistant-stream/resumable"
import { fromBase64, toBase64 } from "../base64.ts"
import { ClosedError, ConflictError, ignore, InvalidRequestError, MainstemError, NotFoundError } from "../errors.ts"
import type { Mainstem } from "../mainstem.ts"
import { path } from "../names.ts"
import type { Writer } from "../writer.ts"
import { type AnswerOptions, elect, incompleteText, numbered, ttlOf } from "./shared.ts"

export { Mainstem } from "../mainstem.ts"

export interface MainstemStreamStore extends Required<ResumableStreamStore> {
  /** Returns the signal that is aborted when a client stops the stream. Call it in the producer, for the model. */
  signal: (streamId: string) => AbortSignal
  /** Ends a stream and its producer, on whichever server it runs. */
  stop: (streamId: string) => Promise<void>
}

// The first message elects the producer. The chunks follow in Base64, and the last message can be an error.
type Message = string | { error?: string }

/** Returns the store for assistant-ui. The cursor of a chunk is the number of its message. */
export function createResumableStreamStore(mainstem: Mainstem, options: AnswerOptions = {}): MainstemStreamStore {
  const nameOf = (streamId: string) => (options.prefix ?? "assistant-ui/") + path`${streamId}`
  const producers = new Producers()

  const acquireLease: MainstemStreamStore["acquireLease"] = async (streamId, { ttlMs } = {}) => {
    const ttl = ttlMs === undefined ? ttlOf(options) : { ttlSeconds: Math.ceil(ttlMs / 1000) }
    const lease = { leaseSeconds: options.leaseSeconds, will: { error: incompleteText } }
    const writer = await elect<Message>(mainstem, nameOf(streamId), {}, { ...ttl, ...lease })
    return writer ? { role: "producer", lease: producers.add(streamId, writer) } : { role: "consumer" }
  }

  return {
    acquireLease,
    acquire: async (streamId, settings) => (await acquireLease(streamId, settings)).role,
    async append(streamId, chunk, lease) {
      const writer = producers.get(streamId, lease)
      if (lease && !writer) throw superseded(streamId)
      const message = toBase64(chunk)
      try {
        await (writer ? writer.write(message) : mainstem.append(nameOf(streamId), message))
      } catch (error) {
        throw translate(error, streamId)
      }
    },
    async finalize(streamId, status, error = "Stream errored", lease) {
      const writer = producers.get(streamId, lease)
      const last = status === "error" ? { error } : undefined
      try {
        if (writer) return await writer.close(last).then(() => true)
        if (!lease) return await mainstem.stop(nameOf(streamId), last)
        if (await mainstem.info(nameOf(streamId))) return false
        throw notFound(streamId)
      } catch (error) {
        if (error instanceof ClosedError || error instanceof ConflictError) return false
        throw translate(error, streamId)
      } finally {
        producers.remove(streamId, writer)
      }
    },
    read: (streamId, cursor, signal) => read(mainstem, nameOf(streamId), streamId, cursor, signal),
    status: (streamId) => statusOf(mainstem, nameOf(streamId)),
    delete: (streamId) => mainstem.delete(nameOf(streamId)),
    signal: (streamId) => producers.get(streamId)?.signal ?? AbortSignal.abort(),
    stop: async (streamId) => void (await mainstem.stop(nameOf(streamId)).catch(ignore(NotFoundError))),
  }
}

// The running producers of this process.
class Producers {
  readonly #byId = new Map<string, { token: string; writer: Writer<Message> }>()

  add(streamId: string, writer: Writer<Message>): ResumableStreamLease {
    // The writer of a deleted stream with this ID has no producer state in the new stream. This append ends it.
    void this.get(streamId)?.write({})
    const token = crypto.randomUUID()
    this.#byId.set(streamId, { token, writer })
    writer.signal.addEventListener("abort", () => this.remove(streamId, writer))
    return { token }
  }

  get(streamId: string, lease?: ResumableStreamLease): Writer<Message> | undefined {
    const producer = this.#byId.get(streamId)
    return !lease || lease.token === producer?.token ? producer?.writer : undefined
  }

  remove(streamId: string, writer: Writer<Message> | undefined): void {
    if (this.get(streamId) === writer) this.#byId.delete(streamId)
  }
}

async function* read(mainstem: Mainstem, name: string, streamId: string, cursor: string, signal: AbortSignal) {
  if (!/^\d*$/.test(cursor)) throw new InvalidRequestError("The cursor is invalid. Pass that of an entry, or none.")
  const from = cursor ? { index: Number(cursor) + 1 } : "start"
  let hasExisted = false
  try {
    for await (const { messages, index } of mainstem.read<Message>(name, { from, signal })) {
      hasExisted = true
      for (const [i, message] of messages.entries()) {
        if (signal.aborted) return
        if (typeof message === "string") yield { cursor: `${numbered(index) + i}`, chunk: fromBase64(message) }
        else if (message.error !== undefined) throw new MainstemError(message.error)
      }
    }
  } catch (error) {
    // A deletion ends the readers without an error.
    if (!hasExisted || !(error instanceof NotFoundError)) throw translate(error, streamId)
  }
}

async function statusOf(mainstem: Mainstem, name: string) {
  const info = await mainstem.info(name)
  if (!info?.closed) return info ? "streaming" : "missing"
  const page = await mainstem.page<Message>(name, { limit: 1 }).catch(ignore(NotFoundError))
  if (!page) return "missing"
  const last = page.messages.at(-1)
  return typeof last === "object" && last.error !== undefined ? "error" : "done"
}

// The errors have the codes and the words of the stores of assistant-ui.
function translate(error: unknown, streamId: string): unknown {
  if (error instanceof ClosedError)
    return new ResumableStreamError("finalized", `Stream already finalized: ${streamId}`)
  if (error instanceof ConflictError) return superseded(streamId)
  return error instanceof NotFoundError ? notFound(streamId) : error
}

function notFound(streamId: string): Error {
  return new ResumableStreamError("missing", `Stream not found: ${streamId}`)
}

function superseded(streamId: string): Error {
  return new ResumableStreamError("missing", `Stream has ended or is superseded by a new acquisition: ${streamId}`)
}
