// One visit of a stream: reads its messages, and calls the handler for each.
//
// A cursor can stand only between two appends, and a read returns only the offset at its end. For a fast handler, this
// is enough. The visit asks for the offsets within a batch only if the handler is slow or fails, or if it must yield.
import { GoneError, InvalidRequestError, NotFoundError } from "../../errors.ts"
import { escapeName } from "../../names.ts"
import type { Batch } from "../../reader.ts"
import { times } from "../../times.ts"
import { type Consumer, messageInfo, report } from "../handler.ts"

export interface WakeConsumer extends Consumer {
  /** The streams whose last visit has failed, oldest first. They outlast a wake that ends at its time limit. */
  failed: Map<string, Cursor>
}

/** The progress in one stream. */
export interface Cursor {
  path: string
  /** All appends before this offset are done. */
  offset: string
  /** The last offset that the nodes have confirmed. */
  acked: string
  /** Whether the offset is the end of a closed stream. */
  closed: boolean
  /** The index of the next message, which can lie within the append after the offset. 0 before the first one. */
  next: number
  /** The failures since the last message that has succeeded. */
  failures: number
  /** The end of the pause after a failure, or 0. */
  retryAt: number
}

/** What a visit needs from its wake. All times are those of `performance.now`. */
export interface Schedule {
  /** A handler may be called until this time. */
  validUntil: number
  /** Waits until a handler may be called again. The result is `false` if the lease is lost. */
  renewed(): Promise<boolean>
  /** Reports whether a visit of this age must end before its next append. */
  mustYield(visitMs: number, now: number): boolean
  acknowledge(cursor: Cursor): void
}

/** The offset before the message with this index. */
interface Boundary {
  index: number
  offset: string
}

// The largest `limit` of a request with view=appends.
const describedMax = 1000

/** Works on a stream up to its end, or until it must yield. The result is `false` after an error of the handler. */
export async function visitStream(consumer: Consumer, wake: Schedule, cursor: Cursor, signal: AbortSignal) {
  const visit = new Visit(consumer, wake, cursor, signal)
  try {
    const from = { offset: cursor.offset }
    for await (const batch of consumer.reader.read(cursor.path, { from, live: false, signal })) {
      if (!(await visit.handle(batch))) break
    }
  } catch (error) {
    // The stream was deleted, replaced or trimmed. The wake lists it again if it still has data.
    if (!(error instanceof NotFoundError || error instanceof GoneError)) throw error
  }
  return !visit.hasFailed
}

class Visit {
  hasFailed = false
  readonly #consumer: Consumer
  readonly #wake: Schedule
  readonly #cursor: Cursor
  readonly #signal: AbortSignal
  // The start of the first call of the handler. A slow read must not use up the visit.
  #beganAt = Infinity

  constructor(consumer: Consumer, wake: Schedule, cursor: Cursor, signal: AbortSignal) {
    this.#consumer = consumer
    this.#wake = wake
    this.#cursor = cursor
    this.#signal = signal
  }

  /** Calls the handler for the messages of a batch, and reports whether the visit goes on. */
  async handle({ messages, index: first, offset, upToDate, closed }: Batch<unknown>): Promise<boolean> {
    const cursor = this.#cursor
    const wake = this.#wake
    if (first === undefined) {
      throw new InvalidRequestError(`${cursor.path} is compacted, so it has no indexes. Exclude it from the pattern.`)
    }
    const end = { index: first + messages.length, offset }
    // A fork or a restore can put the appends of several incarnations into one batch.
    const isMixed = incarnationOf(cursor.offset) !== incarnationOf(offset)
    let prefix = `${cursor.path}:${incarnationOf(offset)}:`
    let ahead: Boundary[] = []
    let reached = first
    let movedAt = performance.now()
    for (let index = Math.max(first, cursor.next); index < end.index;) {
      const now = performance.now()
      const mustYield = wake.mustYield(now - this.#beganAt, now)
      const isDue = index > reached && (mustYield || this.hasFailed || now - movedAt > times.momentMs)
      if ((isMixed || isDue) && (ahead.at(-1)?.index ?? 0) <= index) ahead = await this.#boundaries(index, end)
      for (; ahead[0] && ahead[0].index <= index; movedAt = now) {
        reached = ahead[0].index
        this.#move(ahead.shift()!.offset, false)
      }
      if (this.hasFailed || (mustYield && reached === index)) return false
      if (performance.now() >= wake.validUntil && !(await wake.renewed())) return false

      if (isMixed) prefix = `${cursor.path}:${incarnationOf(ahead[0]!.offset)}:`
      const info = messageInfo(cursor.path, index, prefix, upToDate && index === end.index - 1, cursor.failures + 1)
      if (this.#beganAt === Infinity) this.#beganAt = now
      try {
        await this.#consumer.handler(messages[index - first], info)
        cursor.next = ++index
        cursor.failures = 0
      } catch (error) {
        this.hasFailed = true
        report(this.#consumer, error, info)
      }
    }
    this.#move(offset, closed)
    return true
  }

  #move(offset: string, closed: boolean): void {
    this.#cursor.offset = offset
    this.#cursor.closed = closed
    this.#wake.acknowledge(this.#cursor)
  }

  /** Returns the boundaries from the start of the append with this message to at least its end. */
  async #boundaries(index: number, end: Boundary): Promise<Boundary[]> {
    const { connection } = this.#consumer
    const found: Boundary[] = []
    for (let from = index; from < end.index && (found.at(-1)?.index ?? 0) <= index; from += describedMax) {
      const limit = Math.min(end.index - from, describedMax)
      const before = from + limit === end.index ? end.offset : `index:${from + limit}`
      const path = `${connection.basePath}${escapeName(this.#cursor.path)}?before=${before}&limit=${limit}&view=appends`
      type Append = Boundary & { messages: number; nextOffset: string }
      for (const append of await connection.json<Append[]>(path, { signal: this.#signal })) {
        found.push(append, { index: append.index + append.messages, offset: append.nextOffset })
      }
    }
    // An index can select a new stream with this name. Offsets sort as text, also across incarnations.
    const valid = found.filter(({ offset }) => offset >= this.#cursor.offset && offset <= end.offset)
    if ((valid.at(-1)?.index ?? 0) <= index) throw new GoneError(`${this.#cursor.path} was replaced.`)
    return valid
  }
}

function incarnationOf(offset: string): number {
  return parseInt(offset)
}
