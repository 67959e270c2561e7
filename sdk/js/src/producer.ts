// Appends messages to one stream in their order, each exactly once.
import type { Connection } from "./connection.ts"
import { InvalidRequestError, MainstemError, NotFoundError, shareWithCopies } from "./errors.ts"
import { labelHeaders, type LabelOptions } from "./labels.ts"
import { checkConfirmed, IdList } from "./message-ids.ts"
import { bodyOf, bytesOf, type Encoded, isJson, jsonType } from "./payload.ts"
import { isWorker } from "./runtime.ts"
import { isTooLarge, type Sharing, type Stored } from "./sharing.ts"
import { noop, within } from "./streams.ts"
import { Doubt, type Identity } from "./temporary.ts"
import { times, writeTimes } from "./times.ts"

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
  /** A writer's producer, whose sequence numbers reveal a gap after a restore. Other appends have temporary ones. */
  identity?: Identity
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

interface Call {
  messages: Encoded[]
  options: AddOptions
  /** Its append, which changes if the server finds that one too large. */
  append: Append
  /** The position of its first message in the append. */
  position: number
  /** The position of its ID in the append. */
  idPosition: number
}

interface Append {
  calls: Call[]
  /** The number of messages. */
  count: number
  /** Either all its calls have an ID, or none. IDs replace the producer. */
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
  /** It is set once the append is sent. */
  doubt?: Doubt
  temporary?: Identity
  outcome?: Outcome
  /** The wait that its callers share. */
  settled?: Promise<Outcome>
  /** Wakes the callers. */
  waiters: Set<() => void>
}

// The result for a new ID in a stream without indexes, because `undefined` would report a duplicate.
const noIndex = -1
// The reasons with which the server refuses a condition.
const conditionReasons = ["TAIL_MOVED", "CONDITION_FAILED", "STREAM_REPLACED", "SEQUENCE_CONFLICT"]

/**
 * Stores messages exactly once and in order. One append is in flight at a time, and the messages that arrive meanwhile
 * form the next one. The IdempotentProducer of the official client waits before the first append, does not repeat a
 * failed one, and cannot add headers to one append.
 *
 * A failed append fails all later ones, so the stream has no gap. If the callers are independent, a refused condition or
 * an oversized message fails only its call. A merged append that is too large for the server is split.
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
  #seq = 0
  #respondedAt = -Infinity
  // The number of appends in a row that have directly followed a response, as those of a caller that awaits each one do.
  #streak = 0
  #pulses = 0
  #error: Error | undefined

  constructor(connection: Connection, name: string, options: ProducerOptions) {
    this.#connection = connection
    this.#name = name
    this.#options = options
  }

  /** The headers of a writer's heartbeat. */
  get headers(): Record<string, string> {
    const { identity, headers } = this.#options
    return { ...headers, ...producerHeaders(identity!, this.#seq) }
  }

  /** The number of stored appends without IDs. */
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
    return this.#resultOf(this.#enqueue({ messages, options }, options.collect))
  }

  /** Sends the collected messages, and waits until all messages are stored. */
  async stored(): Promise<void> {
    const last = this.#appends.at(-1)
    this.#endCollecting(last)
    if (last) await this.#resultOf(last.calls.at(-1)!).catch(noop)
    if (this.#error) throw this.#error
  }

  /** Rejects the waiting messages and all later ones. */
  fail(error: Error): void {
    this.#error ??= error
    for (const append of this.#appends.splice(this.#appends[0]?.doubt ? 1 : 0)) {
      this.#settle(append, { error: this.#error })
    }
  }

  #enqueue(given: Pick<Call, "messages" | "options">, collect = false): Call {
    const { messages, options } = given
    const { headers, callerHeaders = {}, create, id } = options
    const callerKey = JSON.stringify(callerHeaders)
    const isAlone = Object.keys(callerHeaders).some((name) => /^(If|Stream|Producer)-/.test(name))
    const length = messages.reduce((sum, message) => sum + message.length, 0)
    let append = this.#appends.at(-1)
    // A checkpoint and a condition refer to the start of an append. A second change of labels would replace the first.
    const isFirst =
      "Stream-Checkpoint" in headers || "If-Match" in headers || ("Stream-Labels" in headers && !append?.isHeld)
    const mayShare = !isFirst && !isAlone && !this.#isPrivate && append?.callerKey === callerKey && fitsIds(append, id)
    if (!append || append.doubt || !mayShare || append.length + length > this.#options.sharing.lengthMax) {
      this.#endCollecting(append)
      const wasQueued = !!append
      append = { calls: [], count: 0, length: 0, headers: {}, callerKey, isAlone, wasQueued, waiters: new Set() }
      this.#appends.push(append)
      if (collect && !this.#isPrivate) this.#hold(append)
    }
    if (!collect || "Stream-Labels" in headers) this.#endCollecting(append)
    const call = given as Call
    call.append = append
    call.position = append.count
    if (id) append.ids ??= new IdList()
    call.idPosition = id ? append.ids!.add(id, isBytes(messages) ? length : messages.length) : 0
    append.calls.push(call)
    append.count += messages.length
    append.length += length
    append.create ??= create
    this.backlog += length
    Object.assign(append.headers, callerHeaders, headers)
    return call
  }

  #resultOf(call: Call): Promise<number | undefined> {
    const { append } = call
    const settled = this.#mayLoseSender ? this.#outcomeOf(append) : (append.settled ??= this.#outcomeOf(append))
    return settled.then((outcome) => (call.append === append ? indexOf(call, outcome) : this.#resultOf(call)))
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
      const isDue = !first.doubt && !first.isHeld && (first === append || !this.#isPrivate)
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
    this.#respondedAt = performance.now()
    this.#finish(append, outcome)
    const [next] = this.#appends
    if (next) next.waiters.forEach((wake) => wake())
    else this.#options.onIdle(this.#error)
  }

  #finish(append: Append, outcome: Outcome): void {
    const { sharing, isShared } = this.#options
    const { error } = outcome
    if (append.temporary) sharing.producers.release(append.temporary, this.#name, error, append.doubt!)
    const isMerged = append.calls.length > 1
    if (isTooLarge(error)) {
      sharing.lowerLimit(append.length)
      // If an earlier attempt is stored, the pieces would be duplicates.
      if (isMerged && !this.#error && (append.ids || !append.doubt!.exists)) return this.#regroup()
    }
    this.#settle(this.#appends.shift()!, outcome)
    if (!error) this.#seq += append.ids ? 0 : 1
    else if (!isRefusal(append, error) && !(isShared && !isMerged && isTooLarge(error))) this.fail(error)
  }

  // Merges the calls again, within the new limit.
  #regroup(): void {
    for (const append of this.#appends.splice(0)) {
      for (const call of append.calls) this.#enqueue(call)
      this.#settle(append, {})
    }
  }

  #settle(append: Append, outcome: Outcome): void {
    append.outcome = outcome
    this.backlog -= append.length
    append.waiters.forEach((wake) => wake())
  }

  async #post(append: Append): Promise<Stored> {
    const { sharing, isShared } = this.#options
    const headers = {
      "Content-Type": jsonType,
      ...(append.create?.header && { "Stream-Create": append.create.header }),
      ...append.headers,
      ...this.#options.headers,
      ...this.#identify(append),
    }
    append.doubt?.note(Date.now(), {}) // Its first sender has disappeared.
    append.doubt ??= new Doubt(!!append.temporary)
    const { create, isAlone, doubt } = append
    const body = bodyOf(append.calls.flatMap(({ messages }) => messages))
    const name = this.#name
    const keepsToken = !isShared
    this.#streak =
      !append.wasQueued && performance.now() - this.#respondedAt < writeTimes.followMs ? this.#streak + 1 : 0
    const canWait = !isShared && this.#seq > 0 && !append.wasCollected && this.#streak < 2
    const store = () =>
      sharing.store({ name, headers, body, keepsToken, canWait, isAlone, doubt }, (headers) =>
        this.#connection.stream(name, { method: "POST", headers, body, keepsToken, doubt }),
      )
    const post = append.ids ? () => store().then(checkConfirmed) : store
    return post().catch(async (error: unknown) => {
      if (!create || !(error instanceof NotFoundError)) throw error
      await create.put()
      return post()
    })
  }

  // Returns the headers by which the server recognises a retry.
  #identify(append: Append): Record<string, string> {
    const { identity, sharing } = this.#options
    if (append.ids) return { "Stream-Message-Ids": append.ids.header }
    if (hasOwnProducer(append)) return {}
    if (identity) return producerHeaders(identity, this.#seq)
    append.temporary ??= sharing.producers.take(this.#name)
    return producerHeaders(append.temporary, 0)
  }
}

function producerHeaders({ id, epoch }: Identity, seq: number): Record<string, string> {
  return { "Producer-Id": id, "Producer-Epoch": `${epoch}`, "Producer-Seq": `${seq}` }
}

function isBytes(messages: Encoded[]): boolean {
  return typeof messages[0] === "object"
}

function indexOf({ messages, append, position, idPosition }: Call, { nextIndex, duplicates, error }: Outcome) {
  if (error) throw error
  if (duplicates?.[idPosition]) return undefined
  if (nextIndex === undefined) return append.ids ? noIndex : undefined
  if (isBytes(messages)) return nextIndex - 1 // Such a stream counts appends.
  return nextIndex - (append.ids?.storedFrom(idPosition, duplicates!) ?? append.count - position)
}

// The checkpoint and the labels of a duplicate must not take effect with the messages of another call.
function fitsIds({ ids, headers }: Append, id: string | undefined): boolean {
  if (!ids || !id) return !ids && !id
  return ids.hasRoom(id) && !("Stream-Checkpoint" in headers || "Stream-Labels" in headers)
}

function hasOwnProducer({ headers }: Append): boolean {
  return Object.keys(headers).some((name) => /^Producer-(Id|Epoch|Seq)$/.test(name))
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
