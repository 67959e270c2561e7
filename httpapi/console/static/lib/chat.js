// @ts-check
// Reads a chat or a single answer, and changes nothing. docs/design/chat-format.md describes the streams.
import { ChatMessage, listOf } from "./answer.js"
import { getStreams, request, streamPath } from "./api.js"
import { parse, split } from "./messages.js"

const ANSWER_BYTES_MAX = 8 << 20, LOG_BYTES_MAX = 32 << 20, STEPS_MAX = 5000, PAGE_ENTRIES = 128

/** findStream also returns nothing for too long a name. @type {(name: string, signal: AbortSignal) => Promise<Entry | undefined>} */
export const findStream = (name, signal) =>
  getStreams({ name }, signal).catch((error) => [404, 414].includes(error.status) ? undefined : Promise.reject(error))

/** runName returns the name of the stream of a run. @type {(streamOfChat: string, id: unknown) => string} */
export const runName = (streamOfChat, id) =>
  `${streamOfChat.replace(/[^/]*$/, "")}answers/${encodeURIComponent(typeof id === "string" ? id.toWellFormed() : "")}`

/** @param {string} name @param {Record<string, any>} query @param {AbortSignal} signal */
async function read(name, query, signal) {
  const { headers, bytes } = await request(`${streamPath(name)}?${new URLSearchParams(query)}`, { signal })
  return { texts: [...split(new TextDecoder().decode(bytes))], size: bytes.length, index: Number(headers.get("Stream-Index")),
    offset: headers.get("Stream-Next-Offset"), isEnd: headers.has("Stream-Up-To-Date") }
}

/** Run adds the new events of a stream to an answer. Only a stream that has changed is read, because a read renews its TTL. */
class Run {
  /** @type {string | undefined} */ offset
  size = 0
  hasEnded = false

  /** @param {string} name @param {ChatMessage} message */
  constructor(name, message) {
    this.name = message.stream = name
    this.message = message
  }

  /** update returns the stream, unless it is missing or has ended before. @param {AbortSignal} signal */
  async update(signal) {
    if (this.hasEnded) return
    const { name, message } = this, stream = await findStream(name, signal)
    for (let isEnd = !stream || stream.next_offset === this.offset; !isEnd;) {
      const skips = this.size > ANSWER_BYTES_MAX // The last messages have the end.
      const page = await read(name, skips ? { before: "now", limit: 10 } : { offset: this.offset ?? "-1" }, signal)
      for (const text of page.texts) message.add(parse(text))
      message.isCut ||= skips
      this.size += page.size
      this.offset = page.offset
      isEnd = skips || page.isEnd
    }
    message.attempt = stream?.labels?.attempt
    if (stream?.closed) message.close(stream)
    if (!stream) message.outcome ??= "missing"
    this.hasEnded = !stream || Boolean(stream.closed)
    message.isRunning = !this.hasEnded
    return stream
  }
}

/** Log finds the entries of a log by their numbers. */
class Log {
  /** @type {Map<number, string>} */ texts = new Map()
  size = 0

  /** @param {string} name @param {AbortSignal} signal */
  constructor(name, signal) {
    this.name = name
    this.signal = signal
  }

  /** get returns undefined for an entry that the log lacks. @param {any} number @returns {Promise<any>} */
  async get(number) {
    const entry = await this.#stored(number)
    if (entry?.type !== "large") return entry
    let text = ""
    for (const piece of listOf(entry.pieces)) {
      const part = (await this.#stored(piece))?.text
      if (typeof part !== "string" || (this.size += part.length) > LOG_BYTES_MAX) return
      text += part
    }
    return parse(text)
  }

  /** @param {any} number */
  async #stored(number) {
    if (!Number.isSafeInteger(number) || number < 0) return
    for (const from of [Math.max(0, number - PAGE_ENTRIES), number]) {
      if (this.texts.has(number) || this.size > LOG_BYTES_MAX) break
      const { texts, index, size } = await this.#readFrom(from)
      texts.forEach((text, i) => this.texts.set(index + i, text))
      this.size += size
    }
    return parse(this.texts.get(number) ?? "")
  }

  /** #readFrom begins with the first entry that a retention has left. @param {number} number */
  async #readFrom(number) {
    try {
      return await read(this.name, { offset: `index:${number}` }, this.signal)
    } catch (/** @type {any} */ error) {
      if (error.status === 400) return { texts: [], index: 0, size: 0 } // beyond the tail
      if (error.status !== 410) throw error
      return read(this.name, { offset: "-1" }, this.signal)
    }
  }
}

/** Conversation has the last questions of a stream with their answers, or the answer that the stream is. */
export class Conversation {
  /** @type {ChatMessage[]} */ messages = []
  /** @type {Run[]} */ runs = []
  hasOlder = false
  hasBranches = false
  isDamaged = false
  isChat = true

  /** @param {string} name @param {AbortSignal} signal */
  constructor(name, signal) {
    this.name = name
    this.signal = signal
  }

  /** load returns false if the stream has other data. @param {Entry} stream @param {number} questions */
  async load(stream, questions) {
    const { name, signal } = this, kind = /\/(log|messages|answers)$/.exec(name)?.[1]
    const page = kind && await read(name, { before: "now", limit: kind === "log" ? 1 : 2 * questions }, signal)
    const entries = page ? page.texts.slice(-2 * questions).map(parse) : [], last = entries.at(-1)
    this.hasOlder = Boolean(page && kind !== "log" && page.index + page.texts.length > entries.length)
    if (kind === "log" && last?.type === "state") await this.#loadLog(last.state ?? {}, questions)
    else if (kind === "messages" && last?.message && (last.turn || last.replyTo)) await this.#loadOldMessages(entries)
    else if (kind === "answers" && typeof last === "string") for (const id of entries) this.messages.push(this.#follow(id))
    else if (!await this.#loadAnswer(stream)) return false
    await this.update()
    return true
  }

  async update() {
    for (const run of this.runs) await run.update(this.signal)
  }

  /** @param {unknown} id */
  #follow(id, message = new ChatMessage()) {
    this.runs.push(new Run(runName(this.name, id), message))
    return message
  }

  /** #loadAnswer looks at the last messages first, so that it does not read other streams whole. @param {Entry} stream */
  async #loadAnswer(stream) {
    const probe = new ChatMessage(), { texts } = await read(this.name, { before: "now", limit: 20 }, this.signal)
    for (const text of texts.slice(-100)) probe.add(parse(text))
    const isLikely = stream.lease_seconds || stream.close_reason === "lease_expired" || /(^|\/)answers\//.test(this.name)
    if (!probe.isRecognised && !(isLikely && (probe.parts.length || probe.outcome))) return false
    const message = new ChatMessage()
    Object.assign(this, { isChat: false, hasOlder: false, messages: [message], runs: [new Run(this.name, message)] })
    return true
  }

  /** @param {any} state @param {number} questions */
  async #loadLog(state, questions) {
    const log = new Log(this.name, this.signal), steps = []
    let number = state.head
    while (number !== undefined && questions > 0 && steps.length < STEPS_MAX && !this.isDamaged) {
      const step = await log.get(number)
      if (!step) this.isDamaged = true
      else steps.push(step)
      if (step?.type === "message" && !step.replaces) questions -= step.message?.role === "user" ? 1 : 0.1
      if (step?.parent !== undefined && !(typeof step.parent === "number" && step.parent < number)) this.isDamaged = true
      number = step?.parent
    }
    this.hasOlder = number !== undefined && !this.isDamaged
    this.hasBranches = state.branches !== undefined
    this.messages = build(steps.reverse())
    const last = this.messages.at(-1)
    if (state.run?.entry !== undefined && last) this.#follow(state.run.id, last)
    else if (state.run?.unrecorded) this.messages.push(this.#follow(state.run.id))
    for (const waiting of listOf(state.waiting).slice(0, 100)) {
      this.messages.push(Object.assign(new ChatMessage((await log.get(waiting?.entry))?.message ?? null), { outcome: "waiting" }))
    }
    const deleted = new Set(listOf((await log.get(state.deleted))?.ids))
    this.messages = this.messages.filter((message) => !deleted.has(message.id))
  }

  /** The history of 0ad1fcd lacks the ends of the answers. Their streams have them for a day. @param {any[]} entries */
  async #loadOldMessages(entries) {
    const replies = new Map(entries.map((entry) => [entry?.replyTo, entry?.message]))
    /** @type {any[]} */
    const starts = []
    for (const entry of entries.filter((e) => typeof e?.turn === "string")) {
      let at = starts.length // The ID of a turn begins with its time.
      while (entry.isLate && at > 0 && parseInt(starts[at - 1].turn, 36) > parseInt(entry.turn, 36)) at--
      starts.splice(at, 0, entry)
    }
    for (const { turn: id, message, replaces } of starts) {
      const replaced = replaces ? this.messages.findIndex((one) => one.id === message?.id) : -1
      if (replaced >= 0) this.messages.length = replaced
      const continues = message?.role === "assistant", reply = replies.get(id)
      if (!continues) this.messages.push(new ChatMessage(message ?? null))
      const answer = new ChatMessage(reply ?? (continues ? message : undefined))
      const run = new Run(runName(this.name, id), new ChatMessage())
      answer.startRun()
      this.messages.push(reply ? answer : this.#follow(id, answer))
      if (!reply || !await run.update(this.signal)) continue
      Object.assign(answer, { outcome: run.message.outcome, reason: run.message.reason, stream: run.name })
    }
  }
}

/** build returns the messages of the entries of a branch. @param {any[]} steps */
function build(steps) {
  /** @type {ChatMessage[]} */
  const messages = []
  for (const [i, step] of steps.entries()) {
    let last = messages.at(-1)
    if (step.type === "message") {
      const replaced = (step.replaces || steps[i - 1]?.type === "run") && messages.pop()
      const ending = replaced && { outcome: replaced.outcome, reason: replaced.reason, attempt: replaced.attempt }
      messages.push(Object.assign(new ChatMessage(step.message ?? null), ending))
    }
    if (step.type === "run") {
      if (!step.continues || !last) messages.push((last = new ChatMessage({ id: step.id, role: "assistant" })))
      last.startRun(step.format)
    }
    if (step.type === "results") for (const result of listOf(step.results)) last?.addResult(result)
    if (step.type !== "end" || !last) continue
    for (const event of listOf(step.events)) last.add(event)
    Object.assign(last, { id: step.messageId, attempt: step.attempts, outcome: typeof step.outcome === "string" ? step.outcome : undefined })
  }
  return messages
}
