// Routes each request of a browser: `handle` by its path, and `serveChat` and `serveList` by its method and query.
// docs/chat-routes.md describes them.
import type { UIMessage } from "ai"
import { guarded } from "../../adapters/shared.ts"
import { ConflictError, InvalidRequestError } from "../../errors.ts"
import { textWithin } from "../../streams.ts"
import { isFields } from "../format/fields.ts"
import { defaults, type Overlap } from "../format/options.ts"
import { accountParameter } from "../format/refusals.ts"
import type { ChatBody } from "../format/request.ts"
import { checkContainers, checkMessageSize } from "../format/sizes.ts"
import { parseObject } from "../log/metadata.ts"
import type { Chat } from "../store/chat.ts"
import { claim } from "../store/claims.ts"
import { describe, openBranch } from "../store/history.ts"
import { waitMsOf } from "../store/listing.ts"
import { refusalOfAccount, withAccount } from "./accounts.ts"
import { answer, type Answerer } from "./answering.ts"
import { refuse, responseOfError, responseOfMistake, wrongMethod } from "./errors.ts"
import { asksForFile, serveFile } from "./file-routes.ts"
import { isRepeated, refusalIfDown, unlessDown } from "./outages.ts"
import { requestOf } from "./request.ts"
import { responseOfView } from "./responses.ts"
import { responseOfChanges, responseOfEvents, responseOfOlder } from "./resume.ts"
import type { ChatScope } from "./scope.ts"

/** The options of `chats.handle`. */
export interface HandleOptions<M extends UIMessage = UIMessage, D = unknown> {
  /**
   * Gets the body of each valid request that would start an answer, before the chat changes. Return a
   * response to refuse the request, and the hook shows its text as the error. `check` also gets edits,
   * approvals and repeated requests, so [deduct a credit where the model starts](guides/database.md#deduct-a-credit).
   *
   * @defaultValue none.
   */
  check?: (body: ChatBody<M>) => Response | undefined | void | Promise<Response | undefined | void>
  /**
   * Gets each uploaded file before it is stored. Return a response to
   * [refuse the file](guides/attachments.md#refuse-a-file). A browser uploads its files before it sends
   * their message, so this function runs before `check`.
   *
   * @defaultValue none.
   */
  checkFile?: (file: Blob, chatId: string) => Response | undefined | void | Promise<Response | undefined | void>
  /**
   * Replaces the option of the chats for this request. With a function, the user can choose.
   *
   * ```ts
   * await chats.handle(request, generate, {
   *   overlap: (body) => (body.isUrgent ? "replace" : "wait"),
   * })
   * ```
   *
   * @defaultValue the [`overlap`](#createchats) of the chats.
   */
  overlap?: Overlap | ((body: ChatBody<M>) => Overlap | undefined) | undefined
  /**
   * A value of your server that `generate` gets as `run.data`, such as the user. You need it for
   * [runs that continue](#runs-that-continue), because the next server does not have the request.
   *
   * For such runs, the value is stored as JSON of at most 16 KiB in the folder of the chat. If users can
   * read this folder with a token, put no secret into it.
   *
   * @defaultValue `undefined`.
   */
  data?: D | ((body: ChatBody<M>) => D | Promise<D>)
  /**
   * The path of your route. With it, requests for other paths get status 404. You must set it if the path
   * itself ends with `/stream`, because `handle` would take it for the route of one chat.
   *
   * @defaultValue any path.
   */
  api?: string
  /**
   * The size of the largest JSON body. A plain `useChat` sends all messages with their
   * files in each request, so it can need more.
   *
   * @defaultValue 8 MiB.
   */
  maxBodyBytes?: number
}

/** The result of `createChats`. The routes call its methods, so they see those that an application has wrapped. */
interface Served {
  scope: ChatScope
  methods: {
    serve: (chatId: string, request: Request) => Promise<Response>
    serveList: (request: Request) => Promise<Response>
    resume: (chatId: string, options: { ended: boolean; request: Request }) => Promise<Response>
    stop: (chatId: string, options: { answerId: string | null }) => Promise<Response>
    delete: (chatId: string) => Promise<Response>
  }
}

export const missingText = "The chat does not exist."

const patchBytesMax = 64 * 1024

/**
 * Responds to each mistake of a browser and each failure of the store. It throws only the errors of the application.
 */
export async function handle<M extends UIMessage>(
  { scope, methods }: Served,
  request: Request,
  answerer: Answerer,
  options: HandleOptions<M>,
): Promise<Response> {
  const { serve, serveList } = methods
  const { maxBodyBytes = defaults.maxBodyBytes, api } = options
  if (!(maxBodyBytes >= 1)) throw new InvalidRequestError("maxBodyBytes is invalid. Pass a number of at least 1.")
  if (request.bodyUsed) throw new InvalidRequestError("The body of the request has been read. Use the option check.")
  const { method, url, headers, signal } = request
  const path = new URL(url).pathname.replace(/\/$/, "")
  const base = api?.replace(/\/$/, "")
  const [, parent = path, segment] = (path !== base && /^(.*)\/([^/]+)\/stream$/.exec(path)) || []
  if (base !== undefined && parent !== base) return refuse("NO_ROUTE", `The chats at ${api} have no such route.`)
  if (!segment && !["GET", "POST", "PATCH", "DELETE"].includes(method)) return wrongMethod("GET, POST, PATCH, DELETE")
  try {
    if (segment && asksForFile(request)) {
      const id = idOf(segment)
      const check = (file: Blob) => options.checkFile?.(file, id)
      const serveIt = () => guarded(scope.options, serveFile)(scope.chat(id), request, check)
      return await promptly(scope, id, request, serveIt)
    }
    if (method === "POST" || method === "PATCH") {
      const body = await readBody(request, maxBodyBytes)
      if (body instanceof Response) return body
      checkContainers(body, maxBodyBytes)
      if (method === "POST" && !segment) return await ask(scope, body, answerer, options)
      request = new Request(url, { method, headers, body, signal })
    }
    return await (segment ? serve(idOf(segment), request) : serveList(request))
  } catch (error) {
    return responseOfError(error)
  }
}

/** Responds to a request at the path of one chat. */
export function serveChat(served: Served, chatId: string, request: Request): Promise<Response> {
  return promptly(served.scope, chatId, request, () => routeChat(served, chatId, request))
}

/** Responds to a request at the path of the list. */
export function serveList(served: Served, request: Request): Promise<Response> {
  return promptly(served.scope, undefined, request, () => routeList(served, request))
}

// Refuses the page of another user. During an outage, it gives a request that its sender repeats a quick 503. Each other
// request waits for the nodes.
async function promptly(scope: ChatScope, id: string | undefined, request: Request, route: () => Promise<Response>) {
  const { mainstem, options, prefix } = scope
  const query = new URL(request.url).searchParams
  const account = query.get(accountParameter)
  const ofAccount = account && (await refusalOfAccount(prefix, account))
  if (ofAccount) return ofAccount
  const isPoll = request.method === "GET" && query.has("after")
  if (!isPoll && !isRepeated(request)) return route()
  let store, waitMs
  try {
    store = id === undefined ? { mainstem, options, logName: `${prefix}log` } : scope.chat(id)
    waitMs = isPoll && query.get("after") ? waitMsOf(query, options) : 0
  } catch (error) {
    return responseOfMistake(error)
  }
  // A change that went on after its 503 could undo a later one.
  const refusal = request.method === "PATCH" ? await refusalIfDown(store) : undefined
  return refusal ?? unlessDown(store, route(), waitMs)
}

async function routeChat({ scope, methods }: Served, chatId: string, request: Request): Promise<Response> {
  const { options } = scope
  const { method } = request
  const query = new URL(request.url).searchParams
  if (asksForFile(request)) return guarded(options, serveFile)(scope.chat(chatId), request)
  if (method === "DELETE") return methods.stop(chatId, { answerId: query.get("answer") }).catch(responseOfMistake)
  if (method === "PATCH") return scope.withHistory(patchChat)(chatId, request).catch(responseOfMistake)
  if (method !== "GET") return wrongMethod("GET, PATCH, DELETE")
  const read = readOf(query, request)
  if (!read) return methods.resume(chatId, { ended: true, request })
  return scope
    .withHistory(async (chat) => read(chat))(chatId)
    .catch(responseOfMistake)
}

async function routeList({ scope, methods }: Served, request: Request): Promise<Response> {
  const { method, signal } = request
  const query = new URL(request.url).searchParams
  const id = query.get("id") ?? ""
  try {
    if (method === "DELETE") return await methods.delete(id)
    if (method === "PATCH") return await scope.withHistory(patchListed)(id, request)
    if (method !== "GET") return wrongMethod("GET, PATCH, DELETE")
    const more = { before: query.get("before"), limit: query.has("limit") ? Number(query.get("limit")) : undefined }
    const view = await guarded(scope.options, () => scope.listing(more).poll(query, signal))()
    return responseOfView(await withAccount(view, scope.prefix, query))
  } catch (error) {
    return responseOfMistake(error)
  }
}

// Returns the function that responds to a GET of a tab. A GET without these parameters is a resume.
function readOf(query: URLSearchParams, request: Request): ((chat: Chat) => Response | Promise<Response>) | undefined {
  const answerId = query.get("answer")
  if (answerId !== null) return (chat) => responseOfEvents(chat, answerId, query.get("from") ?? "0", request)
  const before = query.get("before")
  if (before !== null) return (chat) => responseOfOlder(chat, before, request)
  const after = query.get("after")
  if (after !== null) return (chat) => responseOfChanges(chat, after, request)
  return undefined
}

async function ask<M extends UIMessage>(scope: ChatScope, text: string, answerer: Answerer, options: HandleOptions<M>) {
  const { check, overlap: chosen } = options
  const body = parse(text) as ChatBody<M>
  if (!isFields(body) || typeof body.id !== "string" || !body.id) {
    return refuse(
      "INVALID_REQUEST",
      "The body is invalid. Send a JSON object with the id of the chat and its messages.",
    )
  }
  // `check` gets only valid requests.
  checkMessageSize(requestOf(body, scope.options).messages.at(-1)!, scope.options)
  const refused = (await refusalOfAccount(scope.prefix, body.mainstem?.account)) ?? (await check?.(body))
  if (refused != null) return refused
  const overlap = typeof chosen === "function" ? chosen(body) : chosen
  const data: unknown =
    typeof options.data === "function" ? await (options.data as (body: ChatBody) => unknown)(body) : options.data
  return answer(scope, body, answerer, { overlap, data, respondsEarly: true })
}

// Responds to a PATCH at the path of a chat.
async function patchChat(chat: Chat, request: Request): Promise<Response> {
  const body = await fieldsOf(request)
  if (["branch", "metadata", "claim"].filter((key) => key in body).length !== 1) {
    throw new InvalidRequestError("The body is invalid. Send a JSON object with one of branch, metadata and claim.")
  }
  if ("metadata" in body)
    return responseOfPatch(await describe(chat, { metadata: body.metadata, messageId: body.messageId }))
  try {
    if ("claim" in body) await claim(chat, body.claim, body.page)
    else await chat.change((log) => openBranch(chat, log, typeof body.branch === "string" ? body.branch : ""))
  } catch (error) {
    if (!(error instanceof ConflictError) || error.status) throw error
    return refuse("CONFLICT", error.message)
  }
  return responseOfView(undefined)
}

// Responds to a PATCH at the path of the list.
async function patchListed(chat: Chat, request: Request): Promise<Response> {
  const { title, metadata } = await fieldsOf(request)
  const changes = {
    ...(metadata !== undefined && { metadata }),
    ...((title !== undefined || metadata === undefined) && { title }),
  }
  return responseOfPatch(await describe(chat, changes))
}

function responseOfPatch(exists: boolean): Response {
  return exists ? responseOfView(undefined) : refuse("CHAT_NOT_FOUND", missingText)
}

// A body that is too large or no JSON object has no fields.
async function fieldsOf({ body }: Request): Promise<Record<string, unknown>> {
  const text = (await textWithin(body, patchBytesMax)) ?? ""
  return parseObject(() => text) ?? {}
}

async function readBody({ method, headers, body }: Request, bytesMax: number): Promise<string | Response> {
  // A web page of another site can post a form or a text with the cookies of the user, but no JSON.
  const isJson = /^application\/([\w.-]+\+)?json\b/i.test(headers.get("Content-Type") ?? "")
  if (method === "POST" && headers.has("Origin") && !isJson) {
    return refuse("NOT_JSON", "The body is no JSON. Send it with the Content-Type application/json.")
  }
  const remedy = "Send less text or smaller files. If the request has all messages of the chat, start a new chat."
  const tooLarge = () => refuse("BODY_TOO_LARGE", `The request has more than ${bytesMax} bytes. ${remedy}`)
  if (Number(headers.get("Content-Length")) > bytesMax) return tooLarge()
  try {
    return (await textWithin(body, bytesMax)) ?? tooLarge()
  } catch {
    return refuse("BODY_INCOMPLETE", "The body of the request is incomplete. Send it again.")
  }
}

function idOf(segment: string): string {
  try {
    return decodeURIComponent(segment)
  } catch {
    throw new InvalidRequestError("The ID of the chat in the path is invalid. Encode it with encodeURIComponent.")
  }
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}
