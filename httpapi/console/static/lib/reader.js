// @ts-check
// Reads the messages of a stream in both directions, with their numbers and times.
import { request, streamPath } from "./api.js"
import { liveSignal } from "./connection.js"
import { sleep, toast } from "./dom.js"
import { isJSON, isText, slices, split } from "./messages.js"

export const START_OFFSET = "-1"
const READ_TIMEOUT = 35_000 // longer than a long-poll of the server
const READ_PAUSE = 50 // lets a busy stream collect many appends for one response
const DESCRIBED_MAX = 1000 // the limit of view=appends

/** @type {(a: Message, b: Message) => boolean} */
export const isBefore = (a, b) => (a.number - b.number || a.bytesBefore - b.bytesBefore) < 0

export class Reader {
  utf8 = new TextDecoder()
  state = "Connecting"

  /** @param {{name: string, content_type: string}} stream @param {AbortSignal} signal @param {Function} report */
  constructor(stream, signal, report) {
    this.stream = stream
    this.signal = signal
    this.report = report
  }

  /**
   * get repeats a request after temporary errors. If the tab may not read live, a plain read follows a pause instead.
   * A hidden tab reads nothing. @param {any} query @returns {Promise<Chunk>}
   */
  async get(query) {
    for (; ; await sleep(1000)) {
      while (document.hidden && !this.signal.aborted) await sleep(250)
      const signal = query.live ? AbortSignal.any([this.signal, liveSignal()]) : this.signal
      try {
        const url = `${streamPath(this.stream.name)}?${new URLSearchParams(query)}`
        const chunk = await request(url, { signal, timeout: READ_TIMEOUT })
        this.report(this.state)
        return chunk
      } catch (error) {
        const { status = 500 } = /** @type {RequestError} */ (error)
        if (this.signal.aborted || (status < 500 && status !== 429)) throw error
        if (!signal.aborted) this.report("Reconnecting")
        delete query.live // The next response then comes at once.
      }
    }
  }

  /**
   * follow returns the chunks until the stream is closed. The offset changes only after a complete response,
   * so a failed node causes neither gaps nor duplicates.
   * @param {string} offset an offset or a position
   */
  async* follow(offset) {
    for (let longPoll = {}; ; await sleep(READ_PAUSE)) {
      const chunk = await this.get({ offset, ...longPoll }).catch((error) => {
        if (error.reason !== "TRIMMED") throw error
        toast("Data was removed. The tail continues at the earliest offset.")
        return this.get({ offset: START_OFFSET })
      })
      const { headers } = chunk, cursor = headers.get("Stream-Cursor")
      offset = headers.get("Stream-Next-Offset") ?? offset
      this.report((this.state = headers.has("Stream-Up-To-Date") ? "Live" : "Catching up"))
      yield chunk
      if (headers.has("Stream-Closed")) return this.report("Closed")
      longPoll = this.state === "Live" ? { live: "long-poll", ...(cursor && { cursor }) } : {}
    }
  }

  /** before returns up to limit messages before one with a number. @param {Message} m @param {number} limit */
  async before(m, limit) {
    const { index, messages, offset, nextOffset } = /** @type {Append} */ (m.append)
    const query = m.number > index || m.bytesBefore // A page consists of whole appends.
      ? { before: nextOffset, limit: limit + index + messages - m.number } : { before: offset, limit }
    const older = []
    for await (const batch of this.decode(await this.get(query))) {
      for (const message of batch) {
        if (!isBefore(message, m)) return older.slice(-limit)
        if (older.push(message) > 2 * limit) older.splice(0, limit)
      }
    }
    return older.slice(-limit)
  }

  /** decode returns the messages of each append. @param {Chunk} chunk @returns {AsyncGenerator<Iterable<Message>>} */
  async* decode({ headers, bytes }) {
    const type = this.stream.content_type, texts = isJSON(type) && split(new TextDecoder().decode(bytes))
    let number = Number(headers.get("Stream-Index") ?? NaN), at = 0
    const { utf8 } = this
    /** Without an append, take returns the rest of the chunk. @param {Append} [append] */
    function* take(append) {
      if (!texts) {
        const data = bytes.subarray(at, (at += append?.bytes ?? bytes.length))
        for (const slice of slices(data, utf8, isText(type))) yield { ...slice, append, number: append?.index ?? NaN }
      }
      for (let left = append?.messages ?? Infinity, text; texts && left-- && (text = texts.next().value);) {
        yield { text, append, number: number++, bytesBefore: 0 }
      }
    }
    try {
      for await (const append of this.appends(number, headers)) yield take(append)
    } catch (error) {
      if (this.signal.aborted) throw error // Otherwise, the data was removed meanwhile, and has no times.
    }
    yield take()
  }

  /** appends describes the appends of a response from a number on. @param {number} from @param {Headers} headers */
  async* appends(from, headers) {
    const to = Number(headers.get("Stream-Next-Index"))
    /** @type {(end: number) => Promise<Append[]>} */
    const describe = async (end) => {
      const before = end === to ? headers.get("Stream-Next-Offset") : `index:${end}`
      const { bytes } = await this.get({ before, limit: Math.min(DESCRIBED_MAX, end - from), view: "appends" })
      return JSON.parse(new TextDecoder().decode(bytes)).filter((/** @type {Append} */ a) => a.index >= from)
    }
    while (from < to) {
      let found = await describe(Math.min(to, from + DESCRIBED_MAX))
      // A position rounds down, so only a search from the end finds an append with more messages than the limit.
      while (found[0]?.index !== from) {
        const earlier = await describe(found[0]?.index ?? to)
        if (!earlier.length) return
        found = [...earlier, ...found]
      }
      yield* found
      for (const append of found) from += append.messages
    }
  }
}
