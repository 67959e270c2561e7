// The requests of a tab to its application. docs/chat-routes.md has the routes.
import type { FileUIPart, UIMessageChunk } from "ai"
import { toBase64Url } from "../../base64.ts"
import { InvalidRequestError } from "../../errors.ts"
import { uploadMs } from "../../retries.ts"
import { eventsOf } from "../../sse.ts"
import { childOf, readableOf, sleep, valuesOf } from "../../streams.ts"
import { backoffMs, times } from "../../times.ts"
import { bytesOf, fileParameter, hashOf, partOf } from "../format/file-parts.ts"
import { Expander } from "../format/known.ts"
import { isAttempt } from "../format/records.ts"
import { accountParameter, reasonHeader } from "../format/refusals.ts"
import type { SharedChatOptions } from "./interface.ts"
import type { Account } from "./tab.ts"

/** Sends a request to one route, with the headers and credentials of the tab. */
export type Send = (query: Record<string, string>, init?: RequestInit) => Promise<Response>

/** The error for a response without success. */
export interface StatusError extends Error {
  status: number
  /** The header `Mainstem-Reason`. The refusals of an application and of a proxy have none. */
  reason?: string | undefined
  /** The body of the response, unless it is a web page. */
  text: string
}

// The reasons after which a request can succeed as it is.
const temporaryReasons = ["UNAVAILABLE", "BODY_INCOMPLETE"]

type Options = Pick<SharedChatOptions, "api" | "headers" | "credentials" | "fetch">

/** Returns the URL of the list, or with an ID that of the chat. */
export function urlOf({ api = "/api/chat" }: Options, chatId?: string): string {
  if (chatId === undefined) return api
  return api.replace(/\/?(?=\?|$)/, () => `/${encodeURIComponent(chatId)}/stream`)
}

// `crypto.randomUUID` is missing in a web page without HTTPS.
export function newId(): string {
  return toBase64Url(crypto.getRandomValues(new Uint8Array(16)))
}

function withQuery(url: string, query: Record<string, string>): string {
  const text = `${new URLSearchParams(query)}`
  return text ? `${url}${url.includes("?") ? "&" : "?"}${text}` : url
}

/** Returns the requests to a URL. They throw unless they succeed. */
export function routeOf(url: string, options: Options, account: Account | undefined): Send {
  return checked(async (query, init = {}) => {
    const { credentials, headers: given, fetch: send = fetch } = options
    const headers = new Headers(typeof given === "function" ? await given() : given)
    if (typeof init.body === "string") headers.set("Content-Type", "application/json")
    new Headers(init.headers).forEach((value, name) => headers.set(name, value))
    const named = account?.id ? { ...query, [accountParameter]: account.id } : query
    return send(withQuery(url, named), { ...init, headers: Object.fromEntries(headers), credentials })
  })
}

/** Lets requests throw if they do not succeed, or if the network falls silent. */
function checked(send: Send): Send {
  return async (query, init = {}) => {
    const end = childOf(init.signal)
    const body = init.body instanceof Blob ? ({ length: init.body.size } as string) : init.body
    const limitMs = times.liveSilenceMs + uploadMs(body, 1)
    const timer = setTimeout(() => end.abort(new TypeError("The server does not respond.")), limitMs)
    let response
    try {
      response = withSilenceLimit(await send(query, { ...init, signal: end.signal }), () => end.abort())
    } catch (error) {
      end.abort()
      throw error
    } finally {
      clearTimeout(timer)
    }
    if (response.ok) return response
    const { status } = response
    const text = await textOfRefusal(response)
    const reason = response.headers.get(reasonHeader) ?? undefined
    throw Object.assign(new Error(`${statusText(status)} ${text}`.trim()), { status, reason, text })
  }
}

/** Returns the body of a response without success. It is empty for a web page, such as that of a proxy. */
async function textOfRefusal(response: Response): Promise<string> {
  const text = await response.text()
  return /^\s*<|<\/(html|body)>/i.test(text) ? "" : text
}

function statusText(status: number): string {
  return `The server has responded with ${status}.`
}

/** Keeps a short outage of the server from the user, because each deploy breaks the requests of a tab. */
export class Outage {
  /** The error to show. */
  error: Error | undefined
  #since: number | undefined

  /** Takes the reason for which the tab is repeating a request. Each repetition that fails must call it again. */
  note(error: Error | undefined): Error | undefined {
    this.#since = error && (this.#since ?? Date.now())
    const isShort = isUnreachable(error) && Date.now() - this.#since! < times.deployMs
    this.error = isShort ? undefined : error
    return this.error
  }
}

/** Sends a request whose response has no content. */
export async function change(send: Send, query: Record<string, string>, method: string, body?: object): Promise<void> {
  await (await send(query, { method, ...(body && { body: JSON.stringify(body) }) })).text()
}

/** Repeats a request until it reaches the application, but not after the time `end` or after `signal` is aborted. */
export async function repeat<T>(
  request: () => Promise<T>,
  {
    end,
    signal,
    onError,
  }: { end: number; signal?: AbortSignal | undefined; onError: (error: Error | undefined) => void },
): Promise<T> {
  for (let failures = 0; ; failures++) {
    try {
      const result = await request()
      if (failures) onError(undefined)
      return result
    } catch (error) {
      if (!isUnreachable(error) || Date.now() >= end || signal?.aborted) throw error
      onError(error as Error)
      await pause(failures, signal)
      signal?.throwIfAborted()
    }
  }
}

/**
 * Stores a file, or the data URL of a part, and returns the part that refers to it. Other parts stay as they are. A
 * repetition stores nothing again.
 */
export async function uploadFile(file: Blob | FileUIPart, send: Send, signal?: AbortSignal): Promise<FileUIPart> {
  const part = "url" in file ? file : partOf(file)
  const body = "url" in file ? bytesOf(file.url) : file
  if (!body) return part
  const response = await send(
    { [fileParameter]: "" },
    { method: "PUT", headers: { "Content-Type": part.mediaType }, body, signal },
  )
  return { ...part, url: ((await response.json()) as { url: string }).url }
}

/** Loads a file with the headers of the tab, which an element such as `img` cannot send. */
export async function downloadFile(url: string, send: Send, signal?: AbortSignal): Promise<Blob> {
  const hash = hashOf(url)
  if (!hash) throw new InvalidRequestError("The URL is not that of a file of the chat. Use it as it is.")
  const blob = await (await send({ [fileParameter]: hash }, { signal })).blob()
  // The URL of a blob has the origin of the web page, and none of the headers that keep the scripts of an SVG from
  // running.
  return blob.type.includes("svg") ? blob.slice(0, blob.size, "application/octet-stream") : blob
}

/** Waits before the next try. */
export function pause(failures: number, signal: AbortSignal | undefined): Promise<void> {
  return sleep(backoffMs(failures + 1) * (1 + Math.random()), signal)
}

/**
 * Returns each record of a run once, beginning with those of `first`. After a break, it asks for the rest. `onError`
 * gets the reason of each break, and `undefined` after a success.
 */
export async function* recordsOfRun(
  send: Send,
  answer: string | undefined,
  { signal, onError }: { signal: AbortSignal; onError: (error: Error | undefined) => void },
  first?: AsyncIterable<UIMessageChunk>,
): AsyncGenerator<UIMessageChunk, void> {
  // The last attempt, and how many records the tab has from there on. After a break, a server can send these again.
  let attempt = { number: undefined as number | undefined, count: 0 }
  let expander: Expander | undefined = new Expander()
  async function* ask(count: number) {
    const has = expander && { has: `${attempt.number ?? 0}.${attempt.count}` }
    const response = await send({ answer: answer!, from: `${count}`, ...has }, { signal })
    onError(undefined)
    for await (const record of recordsOf(response, signal)) {
      const records = expander ? expander.expand(record) : [record]
      if (!records) {
        expander = undefined
        throw new TypeError("The server has referred to events that the tab lacks.")
      }
      for (const one of records) yield one
    }
  }
  for (let count = 0, failures = 0; !signal.aborted; first = undefined) {
    let last: UIMessageChunk | undefined
    let repeated = 0
    try {
      if (first) onError(undefined)
      for await (const record of first ?? ask(count)) {
        // A failure of the store after the start of a response is an event.
        const { mainstemReason: reason, errorText: text } = (record ?? {}) as Partial<Record<string, string>>
        if (reason === "UNAVAILABLE") throw Object.assign(new Error(text), { reason, text })
        const mainstem = (record as { mainstem?: string } | null)?.mainstem
        // What follows in the first response is meant for a tab that cannot resume.
        if (first && answer && (mainstem === "attempt" || mainstem === "moved")) break
        if (isAttempt(record)) {
          repeated = record.number !== undefined && record.number === attempt.number ? attempt.count : 0
          if (!repeated) attempt = { number: record.number, count: 0 }
        }
        if (repeated-- > 0) continue
        count++
        attempt.count++
        failures = 0
        last = record
        if (!(first && isPlaceholder(record))) expander?.note(record)
        yield record
        // A server can end its first response here, which is no failure.
        if (first && answer && mainstem === "pause") break
      }
      // The first response does not show whether a proxy has ended it early.
      if (!first || !answer || last?.type === "finish" || last?.type === "abort" || last?.type === "error") return
    } catch (error) {
      if (signal.aborted) return
      if (reasonOf(error) === "ANSWER_NOT_FOUND") {
        yield { type: "error", errorText: (error as StatusError).text }
        return
      }
      if (!answer || isPermanent(error)) throw error
      onError(error as Error)
      await pause(failures++, signal)
    }
  }
}

// The first response has this chunk in place of a record that is no event.
function isPlaceholder(record: UIMessageChunk): boolean {
  return record?.type === "message-metadata" && record.messageMetadata === null
}

/** Returns the records of a response with SSE. */
export async function* recordsOf(response: Response, signal: AbortSignal): AsyncGenerator<UIMessageChunk, void> {
  for await (const events of eventsOf(response, signal)) {
    for (const { data } of events) {
      if (data === "[DONE]") return
      yield JSON.parse(data) as UIMessageChunk
    }
  }
  throw new TypeError("The response has ended early.")
}

/** A network can lose a connection without an error. `onEnd` is called when the body needs its request no longer. */
function withSilenceLimit(response: Response, onEnd: () => void): Response {
  const { body } = response
  // In Chromium, status 204 has a body too. No response can be built with it, and it fails after the end of its
  // request. Node.js then also refuses to read a response without a body.
  if (!body || response.status === 204) {
    onEnd()
    return response.status === 204 ? new Response(null, response) : response
  }
  async function* chunks(cancelled: AbortSignal) {
    const end = childOf(cancelled)
    const watch = () => setTimeout(() => end.abort(new TypeError("The network is silent.")), times.liveSilenceMs)
    let timer = watch()
    try {
      for await (const chunk of valuesOf(body!, end.signal)) {
        clearTimeout(timer)
        yield chunk
        timer = watch()
      }
    } finally {
      clearTimeout(timer)
      onEnd()
    }
  }
  return new Response(readableOf(chunks), response)
}

// Each other status is a decision of the application, such as a limit of its user, and the user must see it.
function isUnreachable(error: unknown): boolean {
  const { status, statusCode = status } = (error ?? {}) as { status?: number; statusCode?: number }
  const reason = reasonOf(error)
  if (reason) return temporaryReasons.includes(reason)
  return statusCode === undefined ? error instanceof TypeError : [408, 502, 503, 504].includes(statusCode)
}

function isPermanent(error: unknown): boolean {
  const { status = 500, name } = error as Partial<StatusError>
  const reason = reasonOf(error)
  if (reason) return !temporaryReasons.includes(reason)
  return (status < 500 && status !== 408 && status !== 429) || !!name?.startsWith("AI_")
}

// The error of an application's `fetch` can have a field `reason` with another meaning.
function reasonOf(error: unknown): string | undefined {
  const { reason, text } = (error ?? {}) as Partial<StatusError>
  return text === undefined ? undefined : reason
}
