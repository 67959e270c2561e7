import type { Connection } from "./connection.ts"
import { InvalidRequestError, NotFoundError } from "./errors.ts"
import { infoOf } from "./reader.ts"
import { noop } from "./streams.ts"

export interface WriteOptions {
  /** Gives this name to the position of the message, for reads from `{ checkpoint }`. */
  checkpoint?: string
}

export interface ProducerOptions {
  id: string
  epoch: number
  /** Other clients append to the stream too. */
  isShared?: boolean
  /** Creates the stream if the first append does not find it. */
  create?: (() => Promise<unknown>) | undefined
  /** Is called when all appends are stored, or with the error after which the producer rejects all messages. */
  onIdle: (error?: Error) => void
}

interface Append {
  messages: string[]
  length: number
  headers: Record<string, string>
  /** Has the number of the message after this append. */
  stored: Promise<number | undefined>
  resolve: (nextIndex: number | undefined) => void
  reject: (error: Error) => void
}

// An append grows up to this number of characters. A larger message is sent alone.
const appendLengthMax = 128 * 1024

/**
 * Stores messages exactly once and in order. One append is in flight at a time, and the messages that arrive meanwhile
 * form the next one. The IdempotentProducer of the official client waits before the first append, does not repeat a
 * failed one, and cannot add headers to one append.
 */
export class Producer {
  /** The characters that are not yet stored. */
  backlog = 0
  readonly #connection: Connection
  readonly #name: string
  readonly #options: ProducerOptions
  readonly #waiting: Append[] = []
  #seq = 0
  #sending = false
  #idle = Promise.resolve()
  #error: Error | undefined

  constructor(connection: Connection, name: string, options: ProducerOptions) {
    this.#connection = connection
    this.#name = name
    this.#options = options
  }

  get headers(): Record<string, string> {
    const { id, epoch } = this.#options
    return { "Producer-Id": id, "Producer-Epoch": `${epoch}`, "Producer-Seq": `${this.#seq}` }
  }

  /** Queues messages for one append, and returns the number of the first one when they are stored. */
  async add(messages: string[], headers: Record<string, string> = {}): Promise<number | undefined> {
    if (this.#error) throw this.#error
    const length = messages.reduce((sum, message) => sum + message.length, 0)
    let append = this.#waiting.at(-1)
    // A checkpoint names the start of an append.
    if (!append || append.length + length > appendLengthMax || "Stream-Checkpoint" in headers) {
      this.#waiting.push((append = newAppend()))
    }
    const position = append.messages.length
    for (const message of messages) append.messages.push(message)
    append.length += length
    this.backlog += length
    Object.assign(append.headers, headers)
    if (!this.#sending) this.#idle = this.#sendAll()
    const nextIndex = await append.stored
    return nextIndex === undefined ? undefined : nextIndex - append.messages.length + position
  }

  /** Waits until all messages are stored. */
  async stored(): Promise<void> {
    await this.#idle
    if (this.#error) throw this.#error
  }

  /** Rejects the waiting messages and all later ones. */
  fail(error: Error): void {
    this.#error ??= error
    for (const append of this.#waiting.splice(0)) append.reject(this.#error)
  }

  async #sendAll(): Promise<void> {
    this.#sending = true
    for (let append; (append = this.#waiting.shift());) {
      try {
        const response = await this.#send(append)
        // The response to a duplicate (204) has the current end of the stream, which other clients can have moved.
        append.resolve(this.#options.isShared && response.status === 204 ? undefined : infoOf(response).nextIndex)
        this.#seq++
      } catch (error) {
        append.reject(error as Error)
        this.fail(error as Error)
      }
      this.backlog -= append.length
    }
    this.#sending = false
    this.#options.onIdle(this.#error)
  }

  async #send(append: Append): Promise<Response> {
    const create = this.#seq === 0 && this.#options.create
    const headers = { "Content-Type": "application/json", ...append.headers, ...this.headers }
    // The server splits the outer array, so a message that is an array remains one message.
    const body = append.messages.length ? `[${append.messages.join()}]` : null
    const post = () => this.#connection.stream(this.#name, { method: "POST", headers, body })
    return post().catch(async (error: unknown) => {
      if (!create || !(error instanceof NotFoundError)) throw error
      await create()
      return post()
    })
  }
}

export function encode(message: unknown): string {
  const text = JSON.stringify(message) as string | undefined
  if (text === undefined) throw new InvalidRequestError("A message is undefined or a function. Pass a JSON value.")
  return text
}

export function headersOf({ checkpoint }: WriteOptions): Record<string, string> {
  if (checkpoint === undefined) return {}
  if (/^[\w.-]{1,64}$/.test(checkpoint)) return { "Stream-Checkpoint": checkpoint }
  throw new InvalidRequestError("The checkpoint is invalid. Use 1 to 64 letters, digits, dots, hyphens or underscores.")
}

function newAppend(): Append {
  const append = { messages: [], length: 0, headers: {}, resolve: noop, reject: noop }
  const stored = new Promise<number | undefined>((resolve, reject) => Object.assign(append, { resolve, reject }))
  return { ...append, stored }
}
