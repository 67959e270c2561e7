// The list of chats is the listing of their folders, with the labels of summary.ts. A chat whose labels are missing or
// out of date is read instead, which also corrects them.
import { InvalidRequestError } from "../../errors.ts"
import type { Mainstem } from "../../mainstem.ts"
import type { StreamEntry } from "../../reader.ts"
import { childOf, sleep } from "../../streams.ts"
import { report } from "../shared.ts"
import type { ChatListPage, ChatState, ListedChat } from "./chat-list.ts"
import { Chat, type ChatsOptions } from "./chat.ts"
import { isDamage } from "./log.ts"
import { pollMs } from "./resume.ts"
import { stateOf, timeOf } from "./summary.ts"

export interface ListChatsOptions {
  before?: string | null | undefined
  /** The number of chats. Default: 50. */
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
}

type Row = Folder & { time: string }
type Summary = Pick<ListedChat, "title" | "state"> | undefined

const concurrentReads = 8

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

  async read(): Promise<ChatListPage> {
    const streams = []
    for await (const entry of this.#mainstem.list(this.#prefix)) streams.push(entry)
    return this.#pageOf(streams)
  }

  /** Returns the page when its position differs from `after`, or `undefined` if it does not change in time. */
  async poll(after: string | null, signal: AbortSignal): Promise<(ChatListPage & { position: string }) | undefined> {
    if (!after) return withPosition(await this.read())
    const end = childOf(signal)
    void sleep(pollMs, end.signal).then(() => end.abort())
    try {
      for await (const { streams } of this.#mainstem.follow(this.#prefix, { signal: end.signal })) {
        const view = await withPosition(await this.#pageOf(streams))
        if (view.position !== after) return view
      }
    } finally {
      end.abort()
    }
  }

  async #pageOf(streams: StreamEntry[]): Promise<ChatListPage> {
    const rows = rowsOf(streams, this.#prefix).filter((row) => !this.#before || newestFirst(this.#before, row) < 0)
    const chats: ListedChat[] = []
    while (rows.length && chats.length < this.#limit) {
      const next = rows.splice(0, Math.min(concurrentReads, this.#limit - chats.length))
      const summaries = await Promise.all(next.map((row) => this.#summaryOf(row)))
      for (const [i, { id, time }] of next.entries()) if (summaries[i]) chats.push({ id, time, ...summaries[i] })
    }
    const last = chats.at(-1)
    return { chats, before: rows.length ? `${last!.time}~${last!.id}` : undefined }
  }

  async #summaryOf({ id, log, messages, open }: Row): Promise<Summary> {
    const { title = "", state, run, imported } = log?.labels ?? {}
    const hasEnded = state === "running" && !open.includes(run)
    if (state && !hasEnded && (!messages || messages.next_offset === imported)) return { title, state: state as ChatState }
    const version = JSON.stringify([log?.next_offset, messages?.next_offset, open])
    if (this.#read.get(id)?.version !== version) this.#read.set(id, { version, summary: await this.#readChat(id) })
    return this.#read.get(id)!.summary
  }

  async #readChat(id: string): Promise<Summary> {
    const chat = new Chat(this.#mainstem, this.#prefix, id, this.#options)
    try {
      return await chat.read(async (log) => {
        await chat.runs.end(log)
        const state = await stateOf(log)
        return state && { title: log.state.title?.text ?? "", state }
      }, { expectsOld: true })
    } catch (error) {
      // One damaged log must not hide the other chats.
      if (!isDamage(error)) throw error
      report(error, this.#options)
      return { title: "", state: "failed" }
    }
  }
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
    const folder = folders.get(id) ?? { id, open: [] }
    folders.set(id, folder)
    if (kind && entry.content_type.startsWith("application/json")) folder[kind as "log" | "messages"] = entry
    if (run && !entry.closed) folder.open.push(decoded(run))
  }
  return [...folders.values()]
    .filter(({ log, messages }) => log ?? messages)
    .map((folder) => ({ ...folder, time: timeOf(folder.log, folder.messages) }))
    .sort(newestFirst)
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

async function withPosition(page: ChatListPage) {
  const hash = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(JSON.stringify(page)))
  return { ...page, position: new DataView(hash).getBigUint64(0).toString(36) }
}
