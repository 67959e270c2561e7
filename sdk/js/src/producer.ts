// Appends messages to one stream in their order, each exactly once.
import type { Connection } from "./connection.ts"
import { InvalidRequestError, MainstemError, NotFoundError, shareWithCopies } from "./errors.ts"
import { labelHeaders, type LabelOptions } from "./labels.ts"
import { checkConfirmed, IdList } from "./message-ids.ts"
import { bodyOf, bytesOf, type Encoded, isJson, jsonType } from "./payload.ts"
import { isWorker } from "./runtime.ts"
import type { Sharing, Stored } from "./sharing.ts"
import { within } from "./streams.ts"
import { times } from "./times.ts"

/** The options of `writer.write`. */
export interface WriteOptions extends LabelOptions {
  /**
   * Names this message's position, so that a reader can start there with `from: { checkpoint: "snapshot" }`. Reusing
   * a name moves the checkpoint.
   *
   * @defaultValue none.
   */
  checkpoint?: string
  /**
   * Deduplicates the message, like the [`id` of an append](#mainstemappend). A writer's own retries need no ID. Use
   * one if another writer may send the same message, for example after a restart.
   *
   * @defaultValue none.
   */
  id?: string | undefined
  /**
   * @internal No user waits for the message, so it is sent at the next tick. A later message without this option, a
   * close and `flush` take it along at once.
   */
  collect?: boolean
}

export interface ProducerOptions {
  id: string
  /** Returns the first epoch, and a higher one after each refused condition of a caller. */
  nextEpoch: () => number
  sharing: Sharing
  /** Headers of all appends. */
  headers?: Record<string, string>
  /** Other clients append to the stream too, and the callers can belong to different incoming requests. */
  isShared?: boolean
  /** Returns the error that the callers get for a failed append. */
  explain?: (error: Error) => Promise<Error>
  /** Is called when all appends are stored, or with the error after which the producer rejects all messages. */
  onIdle: (error?: Error) => void
}

/** A message that is already encoded. */
export class Json {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}
shareWithCopies({ Json })

export interface AddOptions {
  headers: Record<string, string>
  /** The headers of the caller, from `checkedHeaders`. They never apply to the messages of a call without them. */
  callerHeaders?: Record<string, string>
  /** Creates a missing stream: with `header` as `Stream-Create`, or with `put` if the append does not find it. */
  create?: { header: string | undefined; put: () => Promise<unknown> } | undefined
  collect?: boolean | undefined
  /** The message ID of the call, from `escapeId`. */
  id?: string | undefined
}

/** `nextIndex` is the number of the message after the append. */
type Outcome = Partial<Stored> & { error?: Error }

interface Append {
  messages: Encoded[]
  /** Either all its calls have an ID, or none. IDs replace the producer, whose record would outlive the messages. */
  ids?: IdList
  length: number
  headers: Record<string, string>
  /** The `callerHeaders` of all its calls, as JSON. */
  callerKey: string
  /** A header of the caller is part of the protocol, such as a condition. No other call can share the append. */
  isAlone: boolean
  create?: AddOptions["create"]
  wasQueued: boolean
  /** It has only collected messages, and waits for the tick. Only the last append can be held. */
  isHeld?: boolean
  wasCollected?: boolean
  isSent?: boolean
  outcome?: Outcome
  /** The wait that its callers share. */
  settled?: Promise<Outcome>
  /** Wakes the callers. */
  waiters: Set<() => void>
}

// An append grows up to this number of characters. A larger message is sent alone.
const appendLengthMax = 128 * 1024
// The result for a new ID in a stream without indexes, because `undefined` would report a duplicate.
const noIndex = -1
// The reasons with which the server refuses a condition.
const conditionReasons = ["TAIL_MOVED", "CONDITION_FAILED", "STREAM_REPLACED", "SEQUENCE_CONFLICT"]

/**
 * Stores messages exactly once and in order. One append is in flight at a time, and the messages that arrive meanwhile
 * form the next one. The IdempotentProducer of the official client waits before the first append, does not repeat a
 * failed one, and cannot add headers to one append.
 *
 * A failed append fails all later ones, so the stream has no gap. A refused condition of a caller fails only its call.
 *
 * An append that has only collected messages is held until the next tick of its client.
 *
 * The callers of `add` send the appends themselves, because Cloudflare Workers end all work of an incoming request with
 * its response. If a sender disappears, a waiting caller repeats its append, which the server stores only once.
 */
export class Producer {
  /** The characters that are not yet stored. */
  backlog = 0
  readonly #connection: Connection
  readonly #name: string
  readonly #options: ProducerOptions
  // The appends without an outcome. Only the first one can be in flight.
  readonly #appends: Append[] = []
  #epoch: number
  #seq = 0
  #pulses = 0
  #error: Error | undefined

  constructor(connection: Connection, name: string, options: ProducerOptions) {
    this.#connection = connection
    this.#name = name
    this.#options = options
    this.#epoch = options.nextEpoch()
  }

  get headers(): Record<string, string> {
    const { id, headers } = this.#options
    return { ...headers, "Producer-Id": id, "Producer-Epoch": `${this.#epoch}`, "Producer-Seq": `${this.#seq}` }
  }

  /** The number of stored appends in this epoch. */
  get seq(): number {
    return this.#seq
  }

  /** No append waits or is in flight. */
  get isIdle(): boolean {
    return !this.#appends.length
  }

  // Each caller sends its own messages, because its `fetch` can add its own credentials.
  get #isPrivate(): boolean {
    return !!this.#options.isShared && !this.#options.sharing.isAllowed
  }

  get #mayLoseSender(): boolean {
    return !!this.#options.isShared && isWorker()
  }

  /** Queues messages for one append, and returns the number of the first one when they are stored. */
  add(messages: Encoded[], options: AddOptions): Promise<number | undefined> {
    if (this.#error) return Promise.reject(this.#error)
    const { headers, callerHeaders = {}, create, collect, id } = options
    const callerKey = JSON.stringify(callerHeaders)
    const isAlone = Object.keys(callerHeaders).some((name) => /^(If|Stream|Producer)-/.test(name))
    const length = messages.reduce((sum, message) => sum + message.length, 0)
    let append = this.#appends.at(-1)
    // A checkpoint and a condition refer to the start of an append. A second change of labels would replace the first.
    const isFirst =
      "Stream-Checkpoint" in headers || "If-Match" in headers || ("Stream-Labels" in headers && !append?.isHeld)
    const mayShare = !isFirst && !isAlone && !this.#isPrivate && append?.callerKey === callerKey && fitsIds(append, id)
    if (!append || append.isSent || append.length + length > appendLengthMax || !mayShare) {
      this.#endCollecting(append)
      append = { messages: [], length: 0, headers: {}, callerKey, isAlone, wasQueued: !!append, waiters: new Set() }
      this.#appends.push(append)
      if (collect && !this.#isPrivate) this.#hold(append)
    }
    if (!collect || "Stream-Labels" in headers) this.#endCollecting(append)
    const position = append.messages.length
    const isBytes = typeof messages[0] === "object"
    let call = 0
    if (id) {
      append.ids ??= new IdList()
      call = append.ids.add(id, isBytes ? length : messages.length)
    }
    for (const message of messages) append.messages.push(message)
    append.length += length
    append.create ??= create
    this.backlog += length
    Object.assign(append.headers, callerHeaders, headers)
    const settled = this.#mayLoseSender ? this.#outcomeOf(append) : (append.settled ??= this.#outcomeOf(append))
    return resultOf(settled, append, isBytes ? undefined : position, call)
  }

  /** Sends the collected messages, and waits until all messages are stored. */
  async stored(): Promise<void> {
    const last = this.#appends.at(-1)
    this.#endCollecting(last)
    if (last) await this.#outcomeOf(last)
    if (this.#error) throw this.#error
  }

  /** Rejects the waiting messages and all later ones. */
  fail(error: Error): void {
    this.#error ??= error
    for (const append of this.#appends.splice(this.#appends[0]?.isSent ? 1 : 0)) {
      this.#settle(append, { error: this.#error })
    }
  }

  #hold(append: Append): void {
    append.isHeld = true
    void this.#options.sharing.nextTick(this.#seq === 0).then(() => {
      append.wasCollected = append.isHeld
      this.#endCollecting(append)
    })
  }

  #endCollecting(append: Append | undefined): void {
    if (!append?.isHeld) return
    append.isHeld = false
    append.waiters.forEach((wake) => wake())
  }

  async #outcomeOf(append: Append): Promise<Outcome> {
    for (let isAbandoned = false; !append.outcome;) {
      const first = this.#appends[0]!
      const pulses = this.#pulses
      const isDue = !first.isSent && !first.isHeld && (first === append || !this.#isPrivate)
      if (isDue || isAbandoned) await this.#send(first)
      else await this.#wait(append)
      isAbandoned = this.#mayLoseSender && pulses === this.#pulses
    }
    return append.outcome
  }

  async #wait(append: Append): Promise<void> {
    let wake!: () => void
    const woken = new Promise<void>((resolve) => {
      wake = resolve
      append.waiters.add(resolve)
    })
    await (this.#mayLoseSender ? within(times.beatMs, woken) : woken)
    append.waiters.delete(wake)
  }

  async #send(append: Append): Promise<void> {
    append.isSent = true
    append.isHeld = false
    this.#pulses++
    // It shows the other callers that this one is alive.
    const pulse = this.#mayLoseSender ? setInterval(() => this.#pulses++, times.momentMs) : undefined
    const outcome: Outcome = await this.#post(append).then(
      // The response to a duplicate (204) has the current end of the stream, which other clients can have moved.
      (stored) => (this.#options.isShared && stored.status === 204 && !append.ids ? {} : stored),
      async (error: Error) => ({ error: (await this.#options.explain?.(error)) ?? error }),
    )
    clearInterval(pulse)
    this.#pulses++
    if (append.outcome) return
    this.#settle(this.#appends.shift()!, outcome)
    this.#advance(append, outcome.error)
    const [next] = this.#appends
    if (next) next.waiters.forEach((wake) => wake())
    else this.#options.onIdle(this.#error)
  }

  #advance(append: Append, error: Error | undefined): void {
    if (error && !isRefusal(append, error)) return this.fail(error)
    if (append.ids || hasOwnProducer(append)) return
    if (!error) return void this.#seq++
    // A delayed try of the refused append can still be stored. The next one with its number would be a duplicate.
    this.#beginEpoch()
  }

  #beginEpoch(): void {
    this.#epoch = this.#options.nextEpoch()
    this.#seq = 0
  }

  #settle(append: Append, outcome: Outcome): void {
    append.outcome = outcome
    this.backlog -= append.length
    append.waiters.forEach((wake) => wake())
  }

  async #post(append: Append): Promise<Stored> {
    const epoch = this.#epoch
    const create = this.#seq === 0 ? append.create : undefined
    const headers = {
      "Content-Type": jsonType,
      ...(create?.header && { "Stream-Create": create.header }),
      ...append.headers,
      ...this.#options.headers,
      ...(append.ids ? { "Stream-Message-Ids": append.ids.header } : !hasOwnProducer(append) && this.headers),
    }
    const body = bodyOf(append.messages)
    const keepsToken = !this.#options.isShared
    const name = this.#name
    const { wasQueued, wasCollected = false, isAlone } = append
    const store = () =>
      this.#options.sharing.store({ name, headers, body, keepsToken, wasQueued, wasCollected, isAlone }, (headers) =>
        this.#connection.stream(name, { method: "POST", headers, body, keepsToken }),
      )
    const post = append.ids ? () => store().then(checkConfirmed) : store
    return post().catch(async (error: unknown) => {
      if (append.create && !create && !append.outcome && wasDeleted(append, error)) {
        if (epoch === this.#epoch) this.#beginEpoch() // A second sender of the append must use the same one.
        return this.#post(append)
      }
      if (!create || !(error instanceof NotFoundError)) throw error
      await create.put()
      return post()
    })
  }
}

// Returns the index for one call, whose first message has `position` in a JSON append. A waiting call keeps only these
// arguments in memory.
function resultOf(settled: Promise<Outcome>, append: Append, position: number | undefined, call: number) {
  return settled.then(({ nextIndex, duplicates, error }) => {
    if (error) throw error
    if (duplicates?.[call]) return undefined
    if (nextIndex === undefined) return append.ids ? noIndex : undefined
    if (position === undefined) return nextIndex - 1 // Such a stream counts appends.
    return nextIndex - (append.ids?.storedFrom(call, duplicates!) ?? append.messages.length - position)
  })
}

// The checkpoint and the labels of a duplicate must not take effect with the messages of another call.
function fitsIds({ ids, headers }: Append, id: string | undefined): boolean {
  if (!ids || !id) return !ids && !id
  return ids.hasRoom(id) && !("Stream-Checkpoint" in headers || "Stream-Labels" in headers)
}

function hasOwnProducer({ headers }: Append): boolean {
  return Object.keys(headers).some((name) => /^Producer-(Id|Epoch|Seq)$/.test(name))
}

// A stream that another client has created again does not know the producer.
function wasDeleted(append: Append, error: unknown): boolean {
  const isGap = error instanceof MainstemError && error.reason === "PRODUCER_GAP" && !hasOwnProducer(append)
  return isGap || error instanceof NotFoundError
}

/** Reports whether the server has refused a condition that the caller has set, or the headers of its own producer. */
function isRefusal(append: Append, error: Error): boolean {
  const reason = (error instanceof MainstemError && error.reason) || ""
  if (reason.includes("PRODUCER") || reason === "MALFORMED") return hasOwnProducer(append)
  return append.isAlone && conditionReasons.includes(reason)
}

/** Encodes messages for a content type. It omits empty text and bytes. */
export function encodeAll(messages: unknown[], contentType: string): Encoded[] {
  if (contentType === jsonType || isJson(contentType)) return messages.map(encode)
  return messages.map((message) => bytesOf(message, contentType)).filter((bytes) => bytes.length)
}

export function encode(message: unknown): string {
  if (message instanceof Json) return message.text
  const text = JSON.stringify(message) as string | undefined
  if (text === undefined) throw new InvalidRequestError("A message is undefined or a function. Pass a JSON value.")
  // Bytes become {"0":72} or {}. Only these texts need the slower check.
  if (/\{"0":\d|\{\}/.test(text)) JSON.stringify(message, rejectBytes)
  return text
}

function rejectBytes(_: string, value: unknown): unknown {
  if (!ArrayBuffer.isView(value) && !(value instanceof ArrayBuffer) && !(value instanceof Blob)) return value
  throw new InvalidRequestError(
    "A message has bytes, which JSON cannot hold. Decode them, for example with TextDecoderStream, or use Base64.",
  )
}

export function headersOf({ checkpoint, labels }: WriteOptions): Record<string, string> {
  if (checkpoint === undefined) return labelHeaders(labels)
  if (/^[\w.-]{1,64}$/.test(checkpoint)) return { "Stream-Checkpoint": checkpoint, ...labelHeaders(labels) }
  throw new InvalidRequestError("The checkpoint is invalid. Use 1 to 64 letters, digits, dots, hyphens or underscores.")
}
