// The responses for pages that have not asked.
import type { UIMessageChunk } from "ai"
import { InvalidRequestError } from "../../errors.ts"
import { entriesFrom } from "../shared.ts"
import { offsetOf, readChanges } from "./changes.ts"
import type { Chat, ChatsOptions } from "./chat.ts"
import { streamUrlOf, withFileUrl, withFileUrls } from "./file-routes.ts"
import { continuedBy, type HistoryPage, readPage } from "./history.ts"
import { chunksOf, withOutcome } from "./replay.ts"
import { responseOf, responseOfRun, responseOfView } from "./responses.ts"
import { settleRuns } from "./run.ts"

/** The response to a request with `after`. Its last message can be the one that the running answer continues. */
export interface View extends HistoryPage {
  /** The next value of `after`. */
  position: string
}

/** Proxies and serverless platforms commonly end a silent request after 30 s. */
export const pollSecondsMax = 25

export async function resume(chat: Chat, ended: boolean, request?: Request): Promise<Response> {
  await settleRuns(chat)
  const id = await chat.lastRunId()
  const info = id ? await chat.mainstem.info(chat.runs.nameOf(id)) : undefined
  return id && info && (ended || !info.closed) ? replay(chat, id, request) : new Response(null, { status: 204 })
}

/** Responds to a GET of `SharedChatTransport`. */
export async function follow(chat: Chat, request: Request): Promise<Response> {
  const [query, { signal }] = [new URL(request.url).searchParams, request]
  const [answer, after, before] = [query.get("answer"), query.get("after"), query.get("before")]
  if (answer !== null) return eventsOf(chat, answer, query.get("from") ?? "0", request)
  if (before !== null) return responseOfView(withFileUrls((await readPage(chat, { before })).page, request))
  const waitMs = waitMsOf(query, chat.options)
  if (after && waitMs) await chat.waitForChange(offsetOf(after), waitMs, signal)
  if (query.get("changes") === "1") return responseOfView(await readChanges(chat, after ?? "", waitMs > 0))
  const { page, offset: position = "none" } = await readPage(chat, {})
  return responseOfView(position === after ? undefined : ({ ...withFileUrls(page, request), position } satisfies View))
}

/** Returns for how long a request with `after` waits for a change. */
export function waitMsOf(query: URLSearchParams, { pollSeconds = pollSecondsMax }: ChatsOptions): number {
  const wait = query.get("wait")
  if (wait !== null && !/^\d{1,9}$/.test(wait)) throw new InvalidRequestError("wait is invalid. Pass a whole number of seconds.")
  return Math.min(pollSeconds, Number(wait ?? Infinity)) * 1000
}

async function replay(chat: Chat, id: string, request: Request | undefined): Promise<Response> {
  const continued = chat.options.history ? await chat.read((log) => continuedBy(chat, log, id)) : undefined
  const earlier = continued ? await chunksOf(continued) : []
  return responseOfRun(chat.mainstem, { stream: chat.runs.nameOf(id), earlier }, chat.options, request && streamUrlOf(request))
}

function eventsOf({ mainstem, runs, options }: Chat, id: string, from: string, request: Request): Response {
  if (!/^\d{1,15}$/.test(from)) throw new InvalidRequestError("from is invalid. Pass the number of received events.")
  const name = runs.nameOf(id)
  const isInterruption = ({ type }: UIMessageChunk) => type === "abort" || type === "error"
  // The page counts the records, so it gets those that are no events too.
  async function* records(signal: AbortSignal) {
    for await (const [, record] of entriesFrom(mainstem, name, +from, { signal, isInterruption })) {
      yield withFileUrl(record, request)
    }
  }
  return responseOf((signal) => withOutcome(mainstem, name, records(signal), signal), options)
}
