// The list of chats is the listing of their folders, with the labels of log/summary.ts. A chat whose labels are missing
// or out of date is read instead, which also corrects them.
import { report } from "../../adapters/shared.ts"
import { InvalidRequestError } from "../../errors.ts"
import type { Mainstem } from "../../mainstem.ts"
import type { StreamEntry } from "../../reader.ts"
import { type ChatsOptions, pollSecondsMax } from "../format/options.ts"
import type { ChatListPage, ListedChat } from "../format/views.ts"
import { isDamage } from "../log/log.ts"
import { labelsOf, summaryOf, timeOf } from "../log/summary.ts"
import { Chat } from "./chat.ts"
import { isImported } from "./stored/old-format.ts"
import { timeOfOldChat } from "./stored/old-times.ts"
import { fileLabel } from "./files.ts"
import { Polls } from "./polls.ts"

/** The options of `chats.list`. */
export interface ListChatsOptions {
  /**
   * For pagination, pass the `before` of the previous result. It is `undefined` after the last chat.
   *
   * @defaultValue the beginning of the list.
   */
  before?: string | null | undefined
  /**
   * The number of chats.
   *
   * @defaultValue `50`.
   */
  limit?: number | undefined
}

/** The streams of one chat in a listing. */
interface Folder {
  id: string
  log?: StreamEntry
  /** The history of the release 0ad1fcd. */
  messages?: StreamEntry
  /** The IDs of the runs whose streams are open. */
  open: (string | undefined)[]
  /** Their labels `attempt`. */
  attempts: Map<string | undefined, number>
}

type Row = Folder & { time: string }
type Summary = ReturnType<typeof summaryOf>

const concurrentReads = 8
// A position has a mark for each of the first chats. With this number, a URL stays below the 2,048 characters of some
// servers.
const markedChatsMax = 300
const markLength = 6

/** The list for one request. */
export class Listing {
  readonly #mainstem: Mainstem
  readonly #prefix: string
  readonly #options: ChatsOptions
  readonly #limit: number
  readonly #before: { time: string; id: string } | undefined
  // The chats that this request has read, by their ID, and the version of their streams at that time.
  readonly #read = new Map<string, { version: string; summary: Summary }>()

  constructor(mainstem: Mainstem, prefix: string, options: ChatsOptions, { before, limit = 50 }: ListChatsOptions) {
    const [, time, id] = /^(\d{4}-[\d\-T:.]+Z)~(.+)$/s.exec(before ?? "") ?? []
    if (before && !id) throw new InvalidRequestError("before is invalid. Pass a value that list has returned.")
    if (!(limit >= 1)) throw new InvalidRequestError("limit is invalid. Pass a number of at least 1.")
    this.#mainstem = mainstem
    this.#prefix = prefix
    this.#options = options
    this.#limit = Math.ceil(limit)
    this.#before = time && id ? { time, id } : undefined
  }

  async read(signal?: AbortSignal): Promise<ChatListPage> {
    const streams = []
    const options = { withoutLabel: fileLabel, signal }
    for await (const entry of this.#mainstem.list(this.#prefix, options)) streams.push(entry)
    return this.#pageOf(streams)
  }

  /** Returns the page when its position differs from `after`, or `undefined` if it does not change in time. */
  async poll(query: URLSearchParams, signal: AbortSignal): Promise<object | undefined> {
    const waitMs = waitMsOf(query, this.#options)
    const [after = "", marks = ""] = query.get("after")?.split(".") ?? []
    const viewOf = async (page: ChatListPage) => {
      const position = await hashOf(page)
      if (position === after) return undefined
      return query.get("changes") === "1" ? changesOf(page, position, marks) : { ...page, position }
    }
    if (!after || !waitMs) return viewOf(await this.read())
    const prefix = this.#prefix
    const ifChanged = async (page: ChatListPage) => ((await hashOf(page)) === after ? undefined : page)
    const follow = async (signal: AbortSignal) => {
      for await (const { streams } of this.#mainstem.follow(prefix, {
        withoutLabel: fileLabel,
        persistent: false,
        signal,
      })) {
        const page = await ifChanged(await this.#pageOf(streams))
        if (page) return page
      }
    }
    const check = async (signal: AbortSignal) => ifChanged(await this.read(signal))
    const key = JSON.stringify(["list", prefix, after, this.#limit, this.#before])
    const page = await Polls.of(this.#mainstem).wait({ prefix, key, follow, check }, this.#options, waitMs, signal)
    return page && viewOf(page)
  }

  async #pageOf(streams: StreamEntry[]): Promise<ChatListPage> {
    const rows = rowsOf(streams, this.#prefix).filter((row) => !this.#before || newestFirst(this.#before, row) < 0)
    const chats: ListedChat[] = []
    while (rows.length && chats.length < this.#limit) {
      const next = rows.splice(0, Math.min(concurrentReads, this.#limit - chats.length))
      const summaries = await Promise.all(next.map((row) => this.#summaryOf(row)))
      for (const [i, { id, time, log, attempts }] of next.entries()) {
        const attempt = attempts.get(log?.labels?.run) ?? 1
        if (summaries[i]) chats.push({ id, time, ...summaries[i], ...(attempt > 1 && { attempt }) })
      }
    }
    const last = chats.at(-1)
    return { chats, before: rows.length ? `${last!.time}~${last!.id}` : undefined }
  }

  async #summaryOf({ id, log, messages, open }: Row): Promise<Summary> {
    const { state, run } = log?.labels ?? {}
    const hasEnded = state === "running" && !open.includes(run)
    if (state && !hasEnded && (!messages || isImported(log, messages))) return summaryOf(log!.labels!)
    const version = JSON.stringify([log?.next_offset, messages?.next_offset, open])
    if (this.#read.get(id)?.version !== version) this.#read.set(id, { version, summary: await this.#readChat(id) })
    return this.#read.get(id)!.summary
  }

  async #readChat(id: string): Promise<Summary> {
    const chat = new Chat(this.#mainstem, this.#prefix, id, this.#options)
    try {
      return await chat.read(async (log) => {
        await chat.runs.end(log)
        return summaryOf(await labelsOf(log))
      })
    } catch (error) {
      // One damaged log must not hide the other chats.
      if (!isDamage(error)) throw error
      report(error, this.#options)
      return { title: "", state: "failed" }
    }
  }
}

/** Returns for how long a request with `after` waits for a change. */
export function waitMsOf(query: URLSearchParams, { pollSeconds = pollSecondsMax }: ChatsOptions): number {
  const wait = query.get("wait")
  if (wait !== null && !/^\d{1,9}$/.test(wait))
    throw new InvalidRequestError("wait is invalid. Pass a whole number of seconds.")
  return Math.min(pollSeconds, Number(wait ?? Infinity)) * 1000
}

function rowsOf(streams: StreamEntry[], prefix: string): Row[] {
  // The nodes return names with their own escapes, so only the slashes show where the prefix ends.
  const parents = prefix.split("/")
  const start = decoded(parents.pop()!)?.length
  const folders = new Map<string, Folder>()
  for (const entry of streams) {
    const rest = entry.name.split("/").slice(parents.length).join("/")
    const [, segment, kind, run] = /^([^/]+)\/(?:(log|messages)|answers\/([^/]+))$/.exec(rest) ?? []
    const id = segment && decoded(segment)?.slice(start)
    if (!id) continue
    const folder: Folder = folders.get(id) ?? { id, open: [], attempts: new Map() }
    folders.set(id, folder)
    if (kind && entry.content_type.startsWith("application/json")) folder[kind as "log" | "messages"] = entry
    if (run && !entry.closed) folder.open.push(decoded(run))
    if (run && !entry.closed) folder.attempts.set(decoded(run), Number(entry.labels?.attempt))
  }
  return [...folders.values()]
    .filter(({ log, messages }) => log ?? messages)
    .map((folder) => ({ ...folder, time: timeOfFolder(folder) }))
    .sort(newestFirst)
}

function timeOfFolder({ log, messages }: Folder): string {
  return (!messages && timeOf(log?.labels)) || timeOfOldChat(log, messages)
}

function newestFirst(a: { time: string; id: string }, b: { time: string; id: string }): number {
  if (a.time !== b.time) return a.time > b.time ? -1 : 1
  return a.id === b.id ? 0 : a.id < b.id ? -1 : 1
}

// Another program can have written any name below the prefix.
function decoded(segment: string): string | undefined {
  try {
    return decodeURIComponent(segment)
  } catch {
    return undefined
  }
}

// The position has a mark for each chat, so the server needs no memory of what a tab has. A chat that the tab has
// becomes its index in the list of that tab.
async function changesOf({ chats, before }: ChatListPage, hash: string, known: string) {
  const marks = await Promise.all(chats.map(markOf))
  const indexes = new Map((known.match(new RegExp(`.{${markLength}}`, "g")) ?? []).map((mark, i) => [mark, i]))
  const position = `${hash}.${marks.slice(0, markedChatsMax).join("")}`
  return { chats: chats.map((chat, i) => indexes.get(marks[i]!) ?? chat), before, position, changes: true }
}

async function markOf({ id, title, time, state, needsResult, metadata = {}, attempt }: ListedChat): Promise<string> {
  const bytes = new Uint8Array(
    await digestOf([id, title, time, state, !!needsResult, metadata, ...(attempt ? [attempt] : [])]),
    0,
    markLength,
  )
  return btoa(String.fromCharCode(...bytes))
    .replaceAll("+", "-")
    .replaceAll("/", "_")
    .slice(0, markLength)
}

async function hashOf(page: ChatListPage): Promise<string> {
  return new DataView(await digestOf(page)).getBigUint64(0).toString(36)
}

function digestOf(value: unknown): Promise<ArrayBuffer> {
  return crypto.subtle.digest("SHA-256", new TextEncoder().encode(JSON.stringify(value)))
}
