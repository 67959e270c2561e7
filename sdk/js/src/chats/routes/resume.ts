// The responses for tabs that have not asked.
import type { UIMessageChunk } from "ai"
import { awaitStream, entriesFrom, entriesOf } from "../../adapters/shared.ts"
import { InvalidRequestError } from "../../errors.ts"
import type { StreamMetadata } from "../../reader.ts"
import { Abridger } from "../format/known.ts"
import { controlOf, isAttempt, type Job } from "../format/records.ts"
import { pageBytesOf } from "../format/sizes.ts"
import type { HistoryPage } from "../format/views.ts"
import { settleRuns } from "../run/local-runs.ts"
import { offsetOf, readChanges } from "../store/changes.ts"
import type { Chat } from "../store/chat.ts"
import { continuedBy, readPage } from "../store/history.ts"
import { waitMsOf } from "../store/listing.ts"
import { Polls } from "../store/polls.ts"
import { withAccount } from "./accounts.ts"
import { refuse } from "./errors.ts"
import { streamUrlOf, withFileUrl, withFileUrls } from "./file-routes.ts"
import { chunksOf, withOutcome } from "./joining.ts"
import { responseOf, responseOfRun, responseOfView } from "./responses.ts"

/** The response to a request with `after`. Its last message can be the one that the running answer continues. */
export interface View extends HistoryPage {
  /** The next value of `after`. */
  position: string
}

/** The parameter `has`: the last attempt of which the tab has a record, or 0, and its number of records from there on. */
interface TabProgress {
  attempt: number
  count: number
}

/** Where a response begins. `isExact`: the tab has the records before it, and no others. */
interface Start {
  index: number
  isExact: boolean
}

export async function resume(chat: Chat, ended: boolean, request?: Request): Promise<Response> {
  await settleRuns(chat)
  const id = await chat.lastRunId()
  const info = id ? await chat.mainstem.info(chat.runs.nameOf(id)) : undefined
  return id && info && (ended || !info.closed) ? replay(chat, id, request) : new Response(null, { status: 204 })
}

/** Returns the records of a run from a number on. */
export async function responseOfEvents(chat: Chat, id: string, from: string, request: Request): Promise<Response> {
  const { mainstem, runs, options } = chat
  if (!/^\d{1,15}$/.test(from)) throw new InvalidRequestError("from is invalid. Pass the number of received events.")
  const name = runs.nameOf(id)
  const info = await awaitStream(mainstem, name)
  if (!info) return refuse("ANSWER_NOT_FOUND", "The answer does not exist.")
  const has = progressOf(request)
  const isInterruption = ({ type }: UIMessageChunk) => type === "abort" || type === "error"
  // The tab counts the records, so it gets those that are no events too.
  async function* records(signal: AbortSignal) {
    let start: Start = { index: +from, isExact: true }
    const firstOf = async ({ labels }: StreamMetadata) => {
      if (labels.attempt && +from) start = await startOf(chat, name, +from, has, signal)
      return start.index
    }
    let isExact: boolean | undefined
    let abridger: Abridger | undefined
    const reader = Polls.readerOf(mainstem, chat.prefix, options)
    const entries = entriesFrom(reader, name, +from, { signal, isInterruption, info, firstOf, isRestart: isAttempt })
    // The field job has the data of the application.
    const shown = (record: unknown) =>
      controlOf(record)
        ? { ...(record as UIMessageChunk), job: undefined }
        : withFileUrl(record as UIMessageChunk, request)
    for await (const [index, record] of entries) {
      isExact ??= start.isExact && index === start.index
      if (has && isAttempt(record)) abridger ??= await abridgerAt(chat, name, isExact ? index : 0, signal)
      for (const one of abridger?.add(record) ?? [record]) yield shown(one)
    }
    yield* abridger?.end().map(shown) ?? []
  }
  return responseOf((signal) => withOutcome(mainstem, name, records(signal), signal), options, { hasReasons: true })
}

/** Returns the page of the history before a cursor. */
export async function responseOfOlder(chat: Chat, before: string, request: Request): Promise<Response> {
  return responseOfView(withFileUrls((await readPage(chat, { before }, pageBytesOf(chat.options))).page, request))
}

/** Waits for a change since a position, and returns the change or the last page. */
export async function responseOfChanges(chat: Chat, after: string, request: Request): Promise<Response> {
  const query = new URL(request.url).searchParams
  const waitMs = waitMsOf(query, chat.options)
  const wantsChanges = query.get("changes") === "1"
  const bytes = pageBytesOf(chat.options)
  async function read(): Promise<Pick<View, "messages" | "position"> | undefined> {
    if (wantsChanges) return readChanges(chat, after, waitMs > 0)
    const { page, offset: position = "none" } = await readPage(chat, {}, bytes)
    return position === after ? undefined : { ...page, position }
  }
  const waits = after && waitMs
  if (waits) await waitForChange(chat, offsetOf(after), waitMs, request.signal)
  // A request that does not wait must see each earlier change, so it cannot join a read that has begun.
  const key = JSON.stringify(["read", chat.logName, after, wantsChanges, bytes])
  const view = await (waits ? Polls.of(chat.mainstem).share(key, request.signal, read) : read())
  return responseOfView(await withAccount(view && withFileUrls(view, request), chat.prefix, query))
}

async function waitForChange(chat: Chat, offset: string | undefined, ms: number, signal: AbortSignal): Promise<void> {
  const { mainstem, prefix, logName, options } = chat
  const follow = (signal: AbortSignal) => chat.waitForChange(offset, ms, signal).then(() => true)
  const check = async (signal: AbortSignal) =>
    (await mainstem.info(logName, { signal }))?.offset !== offset || undefined
  const key = JSON.stringify(["wait", logName, offset])
  await Polls.of(mainstem).wait({ prefix, key, follow, check }, options, ms, signal)
}

async function replay(chat: Chat, id: string, request: Request | undefined): Promise<Response> {
  const continued = await chat.read((log) => continuedBy(chat, log, id))
  const earlier = continued ? await chunksOf(continued) : []
  return responseOfRun(
    Polls.readerOf(chat.mainstem, chat.prefix, chat.options),
    { stream: chat.runs.nameOf(id), earlier },
    chat.options,
    request && streamUrlOf(request),
  )
}

// A value in another form is a parameter of the application.
function progressOf(request: Request): TabProgress | undefined {
  const match = /^(\d{1,15})\.(\d{1,15})$/.exec(new URL(request.url).searchParams.get("has") ?? "")
  return match ? { attempt: +match[1]!, count: +match[2]! } : undefined
}

// The tab that has asked is ahead of the store, so its count can lie beyond an attempt, and is wrong from then on. Once
// a run with a key has an attempt before `from`, the tab therefore gets the last attempt again, unless `has` fits.
async function startOf(
  { mainstem }: Chat,
  name: string,
  from: number,
  has: TabProgress | undefined,
  signal: AbortSignal,
): Promise<Start> {
  const attempts = []
  for await (const [index, record] of entriesOf(
    mainstem.read<{ job?: Partial<Job> } | null>(name, { live: false, signal }),
  )) {
    if (index === 0 && !record?.job?.key) return { index: from, isExact: true }
    if (isAttempt(record)) attempts.push({ index, number: record.number ?? 0 })
  }
  const own = has?.attempt === 0 ? { index: 0 } : attempts.findLast(({ number }) => number === has?.attempt)
  if (has && own) {
    const index = own.index + has.count
    if (!attempts.some((next) => next.number > has.attempt && next.index < index)) return { index, isExact: true }
  }
  return { index: attempts.some(({ index }) => index < from) ? attempts.at(-1)!.index : from, isExact: false }
}

// Returns the abridger for a tab that has this number of records.
async function abridgerAt({ mainstem }: Chat, name: string, count: number, signal: AbortSignal): Promise<Abridger> {
  const abridger = new Abridger()
  for await (const [index, record] of count ? entriesOf(mainstem.read(name, { live: false, signal })) : []) {
    if (index >= count) break
    abridger.note(record)
  }
  return abridger
}
