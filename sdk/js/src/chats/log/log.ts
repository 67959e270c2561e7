// The log of a chat. docs/design/chat-format.md is its specification.
import type { UIMessage } from "ai"
import {
  ConflictError,
  errorOf,
  GoneError,
  ignore,
  isBlocked,
  MainstemError,
  NotFoundError,
  UnavailableError,
} from "../../errors.ts"
import { labelHeaders } from "../../labels.ts"
import type { Mainstem } from "../../mainstem.ts"
import { infoOf, noRules, type Page } from "../../reader.ts"
import type { Step } from "../format/entries.ts"
import { sizeOf, sizeOfJson } from "../format/sizes.ts"
import { EntryCache } from "./cache.ts"

/** The whole metadata of a message. `at` is the length of the log before its last change. */
export interface MetadataRow {
  id: string
  at: number
  values: Record<string, unknown>
}

export type Entry =
  | (Step & { parent?: number | undefined })
  | { type: "waiting"; message: UIMessage; time?: string | undefined }
  | { type: "branch"; leaf: number; opens?: number | undefined; previous?: number | undefined }
  | { type: "deleted"; ids: string[]; previous?: number | undefined }
  | { type: "metadata"; rows: MetadataRow[]; previous?: number | undefined }

type StoredEntry =
  | Entry
  | { type: "piece"; text: string }
  | { type: "large"; pieces: number[] }
  | { type: "state"; write: string; partial?: true; state: State }

/** All that a reader needs to find the rest. The numbers are those of entries. */
export interface State {
  /** The last entry of the current branch. */
  head?: number | undefined
  /**
   * The last run. `entry` is its start, as long as the log lacks its end. An `unrecorded` run has no entries, because
   * its server keeps no history.
   */
  run?: { id: string; entry?: number | undefined; unrecorded?: true } | undefined
  /**
   * The messages that follow the run. `asks` is a user message whose request waits to answer it. `run` has attempts.
   */
  waiting?: { id: string; entry: number; asks?: "wait" | "steer"; run?: string }[] | undefined
  branches?: number | undefined
  deleted?: number | undefined
  messageMetadata?: number | undefined
  /** The metadata of the chat. */
  metadata?: Record<string, unknown> | undefined
  /** `message` is the ID of the user message whose beginning the text is. */
  title?: { text: string; message?: string } | undefined
  /** The time of the last message. It is out of date unless `timeRun` is the ID of `run`, because 0.2.0 keeps both. */
  time?: string | undefined
  timeRun?: string | undefined
  /** The ID of the first user message (`question` in the format), and the entries of the system messages before it. */
  opening?: { question?: string | undefined; notes?: number[] | undefined } | undefined
  /** An entry refers to a file, so each use of the log has to renew the files too. */
  files?: true | undefined
  /** The log has the TTL of an answer, because a server without a history has created it. */
  temporary?: true | undefined
  imported?: { offset?: string | undefined; answer?: string | undefined }
}

/** The limit for the ID of a message. Each append repeats that of the first user message. */
export const idLengthMax = 1024
// A position of the nodes rounds down to the start of an append. With this limit, a reader can name a later append.
const appendEntriesMax = 64
// A character needs up to three bytes, so an append stays below 1 MiB.
const appendLengthMax = 256 * 1024
const entryLengthMax = 64 * 1024
// The numbers of entries that a read takes after a jump, and if it continues the previous read.
const jumpEntries = 32
const walkEntries = 128
// The entries between two steps are states, metadata, and the pieces of a large step.
const gapEntriesMax = 512

/**
 * The log at one moment, and the entries that its user has added since. `commit` stores them only if no other client
 * has written in between, so each decision is made with the latest state.
 */
export class Log {
  state: State
  /** The end of the stored log, or `undefined` if it does not exist. */
  offset: string | undefined
  /** Another client is in the middle of a change that takes several appends, or has died there. */
  isPartial: boolean
  readonly #mainstem: Mainstem
  readonly #name: string
  // The entries of the first read, and the added ones.
  readonly #entries = new Map<number, StoredEntry>()
  readonly #cache = new EntryCache<StoredEntry>()
  #storedLength: number
  #storedState: string
  #write = crypto.randomUUID()
  #appends: string[][] = [[]]
  #appendLength = 0
  #length: number
  #lastRead: Pick<Page<unknown>, "index" | "before"> | undefined

  private constructor(mainstem: Mainstem, name: string, page: Page<StoredEntry> | undefined) {
    this.#mainstem = mainstem
    this.#name = name
    this.offset = page?.offset
    if (page?.messages.length && page.index === undefined) throw notNumbered()
    this.#storedLength = (page?.index ?? 0) + (page?.messages.length ?? 0)
    this.#length = this.#storedLength
    page?.messages.forEach((entry, i) => this.#entries.set(page.index! + i, entry))
    this.#lastRead = page && { index: page.index ?? 0, before: page.before }
    const last = page?.messages.at(-1)
    if (last !== undefined && (last?.type !== "state" || !isWhole(last))) throw this.#damaged(this.#length - 1)
    this.isPartial = !!last?.partial
    this.#storedState = JSON.stringify(last?.state ?? {})
    this.state = JSON.parse(this.#storedState) as State
  }

  /** Reads the last `limit` entries. */
  static async read(mainstem: Mainstem, name: string, limit: number, signal?: AbortSignal): Promise<Log> {
    const page = await mainstem.page<StoredEntry>(name, { limit, signal }).catch(ignore(NotFoundError))
    return new Log(mainstem, name, page)
  }

  /** The number of the next entry. */
  get length(): number {
    return this.#length
  }

  /** The entries that are not yet stored, in their order. */
  get added(): Entry[] {
    const numbers = Array.from({ length: this.#length - this.#storedLength }, (_, i) => this.#storedLength + i)
    return numbers.flatMap((number) => (this.#entries.get(number) as Entry | undefined) ?? [])
  }

  /** The stored state has more than pending runs. Python deletes a log without more when they are refused. */
  get hasChat(): boolean {
    return Object.keys(JSON.parse(this.#storedState) as State).some((field) => field !== "next")
  }

  get isChanged(): boolean {
    return JSON.stringify(this.state) !== this.#storedState
  }

  async get(number: number): Promise<Entry> {
    const entry = await this.#get(number)
    if (entry.type !== "large") return entry as Entry
    const texts = []
    for (const piece of [...entry.pieces].reverse()) texts.push(((await this.#get(piece)) as { text: string }).text)
    const json = texts.reverse().join("")
    const whole = parse(json)
    if (!whole || !isWhole(whole)) throw this.#damaged(number)
    for (const piece of entry.pieces) this.#cache.delete(piece)
    this.#cache.trim()
    this.#cache.set(number, whole, sizeOfJson(json))
    return whole
  }

  /** Returns the first entries with their numbers. */
  async *first(count: number): AsyncGenerator<[number, Entry], void> {
    for (let number = 0; number < Math.min(count, this.#length); number++) {
      if (number < this.#storedLength || this.#entries.has(number)) yield [number, await this.get(number)]
    }
  }

  /** Returns an entry whose type follows from the field that has its number. */
  async expect<T extends Entry["type"]>(number: number, type: T): Promise<Extract<Entry, { type: T }>> {
    const entry = await this.get(number)
    if (entry.type !== type) throw this.#damaged(number)
    return entry as Extract<Entry, { type: T }>
  }

  /** Returns a stored state entry. A number from a client can name anything else, and then has no result. */
  async stateAt(number: number): Promise<{ write?: string; state: State } | undefined> {
    const entry =
      number >= 0 && number < this.#storedLength ? await this.#get(number).catch(ignore(GoneError)) : undefined
    return entry?.type === "state" ? entry : undefined
  }

  /** Returns the first entry with one of some types after an entry, unless it is far away. */
  async next(after: number, types: string[]): Promise<{ number: number; entry: Entry } | undefined> {
    for (let number = after + 1; number < Math.min(this.#length, after + gapEntriesMax); number++) {
      if (number >= this.#storedLength && !this.#entries.has(number)) continue // A piece that is not yet stored.
      const entry = await this.get(number).catch(ignore(GoneError))
      if (!entry) break
      if (types.includes(entry.type)) return { number, entry }
    }
    return undefined
  }

  /** Adds an entry, and returns its number. A message or a run without the field `time` happens now. */
  add(entry: Entry): number {
    if ((entry.type === "message" || entry.type === "waiting" || entry.type === "run") && !("time" in entry)) {
      this.state.time = new Date().toISOString()
      this.state.timeRun = entry.type === "run" ? entry.id : this.state.run?.id
      entry = { ...entry, time: this.state.time }
    }
    let text = JSON.stringify(entry)
    if (text.length > entryLengthMax) {
      const pieces = split(text).map((piece) => this.#push(JSON.stringify({ type: "piece", text: piece })))
      text = JSON.stringify({ type: "large", pieces })
    }
    const number = this.#push(text)
    this.#entries.set(number, entry)
    return number
  }

  /** Adds an entry to the current branch. */
  extend(step: Step): number {
    this.state.head = this.add({ ...step, parent: this.state.head })
    return this.state.head
  }

  /** Returns a function that removes all changes from now on. */
  mark(): () => void {
    const state = structuredClone(this.state)
    const appends = this.#appends.map((texts) => [...texts])
    const appendLength = this.#appendLength
    const length = this.#length
    return () => {
      for (let number = length; number < this.#length; number++) this.#entries.delete(number)
      this.state = state
      this.#appends = appends
      this.#appendLength = appendLength
      this.#length = length
    }
  }

  /**
   * Stores the changes, and returns `false` if another client has written first. After `true`, the log can take further
   * changes. `ttlSeconds` is for a new log.
   */
  async commit(ttlSeconds: number | undefined, labels?: Record<string, string>): Promise<boolean> {
    const state = JSON.stringify(this.state)
    let offset = this.offset
    let first = this.#storedLength
    for (const entries of this.#appends) {
      const isLast = entries === this.#appends.at(-1)
      const texts = isLast ? [...entries, `{"type":"state","write":"${this.#write}","state":${state}}`] : entries
      const body = `[${texts.join()}]`
      const headers = labelHeaders(isLast ? labels : undefined)
      const stored = await (offset
        ? this.#append(body, offset, first, headers)
        : this.#create(body, ttlSeconds, headers))
      first += texts.length
      offset = stored ?? (await this.#findOwn(first - 1))
      if (!offset) return false
    }
    this.offset = offset
    this.isPartial = false
    this.#storedLength = first
    this.#length = first
    this.#storedState = state
    this.#write = crypto.randomUUID()
    this.#appends = [[]]
    this.#appendLength = 0
    return true
  }

  #push(text: string): number {
    const last = this.#appends.at(-1)!
    if (last.length === appendEntriesMax - 1 || (last.length && this.#appendLength + text.length > appendLengthMax)) {
      last.push(`{"type":"state","write":"${this.#write}","partial":true,"state":${this.#storedState}}`)
      this.#length++
      this.#appends.push([])
      this.#appendLength = 0
    }
    this.#appends.at(-1)!.push(text)
    this.#appendLength += text.length
    return this.#length++
  }

  async #get(number: number): Promise<StoredEntry> {
    while (!this.#has(number)) {
      if (!(number >= 0 && number < this.#storedLength)) throw this.#damaged(number)
      const distance = (this.#lastRead?.index ?? 0) - number
      const continues = distance > 0 && distance <= appendEntriesMax + jumpEntries
      const after = number + appendEntriesMax
      const before = continues ? this.#lastRead!.before : after < this.#storedLength ? `index:${after}` : this.offset
      const limit = continues ? walkEntries : appendEntriesMax + jumpEntries
      const page = before && (await this.#mainstem.page<StoredEntry>(this.#name, { before, limit }))
      if (page && page.messages.length && page.index! + page.messages.length > number) this.#keep(page)
      else await this.#readAppendOf(number)
    }
    const entry = this.#cache.get(number) ?? this.#entries.get(number)!
    if (!isWhole(entry)) throw this.#damaged(number)
    return entry
  }

  // The import of an export joins appends, so the position after an entry can lie in the same append.
  async #readAppendOf(number: number): Promise<void> {
    const from = { offset: `index:${number}` }
    for await (const batch of this.#mainstem.read<StoredEntry>(this.#name, { from, live: false })) {
      this.#keep({ ...batch, before: undefined })
      if (batch.index! + batch.messages.length > number) break
    }
    if (!this.#has(number)) throw this.#damaged(number)
  }

  #has(number: number): boolean {
    return this.#entries.has(number) || this.#cache.has(number)
  }

  #keep({ messages, index = 0, before }: Page<StoredEntry>): void {
    this.#cache.trim()
    for (const [i, entry] of messages.entries()) {
      if (this.#has(index + i)) continue
      const isPiece = entry?.type === "piece" && typeof entry.text === "string"
      this.#cache.set(index + i, entry, isPiece ? entry.text.length : sizeOf(entry))
    }
    this.#lastRead = { index, before }
  }

  async #create(body: string, ttlSeconds: number | undefined, headers: Record<string, string>) {
    const ttl = ttlSeconds !== undefined && { "Stream-TTL": `${ttlSeconds}` }
    const response = await this.#send("PUT", body, { ...headers, ...ttl })
    if (response.status === 201) return infoOf(response).offset
    if (response.ok) return undefined
    const error = await errorOf(response, `PUT ${this.#name}`)
    if ((response.status !== 409 && response.status !== 410) || isBlocked(error)) throw error
    if (await this.#mainstem.info(this.#name)) return undefined
    throw new ConflictError(`${this.#name} is deleted and has forks. Use a new chat.`, { cause: error })
  }

  // The producer headers let the connection repeat the request. All clients use one ID, because a stream keeps each.
  async #append(body: string, offset: string, first: number, headers: Record<string, string>) {
    const producer = { "Producer-Id": "chat", "Producer-Epoch": `${first}`, "Producer-Seq": "0" }
    const response = await this.#send("POST", body, { ...headers, "If-Match": `"${offset}"`, ...producer, ...noRules })
    if (response.status === 200) return infoOf(response).offset
    if (response.ok) return undefined
    const error = await errorOf(response, `POST ${this.#name}`)
    const hasLost = response.status === 412 || error.reason === "PRODUCER_FENCED" || error.reason === "FOREIGN_OFFSET"
    if (!hasLost && !(error instanceof NotFoundError)) throw error
  }

  #send(method: string, body: string, headers: Record<string, string>): Promise<Response> {
    const init = { method, body, headers: { "Content-Type": "application/json", ...headers } }
    return this.#mainstem.fetch(this.#mainstem.url(this.#name), init)
  }

  // A repetition after a lost response is refused like the append of a rival. The state entry shows which it was.
  async #findOwn(number: number): Promise<string | undefined> {
    const log = await Log.read(this.#mainstem, this.#name, 1)
    const entry = number < log.length ? await log.#get(number).catch(ignore(GoneError)) : undefined
    return entry?.type === "state" && entry.write === this.#write ? log.#offsetAfter(number) : undefined
  }

  async #offsetAfter(number: number): Promise<string | undefined> {
    if (number === this.#storedLength - 1) return this.offset
    return (await this.#mainstem.page(this.#name, { before: `index:${number + 1}`, limit: 1 })).offset
  }

  #damaged(number: number): Error {
    const remedy = "Only an adapter may write this stream. Delete the chat."
    return new MainstemError(`Entry ${number} of ${this.#name} is missing or is not part of a chat. ${remedy}`)
  }
}

/** Reports whether a damaged log has caused an error. All other errors have a type of their own. */
export function isDamage(error: unknown): boolean {
  return (error as Error).constructor === MainstemError
}

// Checks the objects and lists into which a reader descends.
function isWhole(entry: StoredEntry): boolean {
  const isObject = (value: unknown) => typeof value === "object" && value !== null
  const areObjects = (values: unknown) => Array.isArray(values) && values.every(isObject)
  if (!isObject(entry)) return false
  if (entry.type === "message" || entry.type === "waiting") return areObjects(entry.message?.parts)
  if (entry.type === "state") return isObject(entry.state) && areObjects(entry.state.waiting ?? [])
  if (entry.type === "results") return areObjects(entry.results)
  if (entry.type === "end") return Array.isArray(entry.events)
  if (entry.type === "metadata") return areObjects(entry.rows) && entry.rows.every(({ values }) => isObject(values))
  if (entry.type === "deleted") return Array.isArray(entry.ids)
  return entry.type !== "large" || Array.isArray(entry.pieces)
}

function parse(text: string): Entry | undefined {
  try {
    return JSON.parse(text) as Entry
  } catch {
    return undefined
  }
}

function notNumbered(): Error {
  const text = "The log has no numbers of messages yet. Try again."
  return new UnavailableError(text, { status: 503, reason: "UPGRADE_UNFINISHED" })
}

// A piece does not end within a surrogate pair, so that it is Unicode text in each language.
function split(text: string): string[] {
  const pieces = []
  for (let start = 0, end; start < text.length; start = end) {
    end = start + entryLengthMax
    if (/[\udc00-\udfff]/.test(text.charAt(end))) end--
    pieces.push(text.slice(start, end))
  }
  return pieces
}
