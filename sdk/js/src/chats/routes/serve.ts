// One handler for all routes of chats. docs/chat-routes.md describes them.
import type { UIMessage } from "ai"
import { forUser, lacksRoom } from "../../adapters/shared.ts"
import { ConflictError, InvalidRequestError, MainstemError } from "../../errors.ts"
import { textWithin } from "../../streams.ts"
import { isFields } from "../format/fields.ts"
import type { Overlap } from "../format/options.ts"
import type { ChatBody } from "../format/request.ts"
import { asksForFile, type CheckFile } from "./file-routes.ts"

export interface HandleOptions<M extends UIMessage = UIMessage, D = unknown> {
  /**
   * Gets the body of each valid question, edit or approval before anything changes. Return a response to refuse it. The
   * page shows the text of this response.
   */
  check?: (body: ChatBody<M>) => Response | undefined | void | Promise<Response | undefined | void>
  /** The same for each upload, with the ID of its chat. It precedes the question, and thus `check`. */
  checkFile?: (file: Blob, chatId: string) => Response | undefined | void | Promise<Response | undefined | void>
  /** Replaces the option `overlap` of the chats. */
  overlap?: Overlap | ((body: ChatBody<M>) => Overlap | undefined) | undefined
  /** The value of `run.data`, such as the user. With `createRuns`, it is stored as JSON of at most 16 KiB. */
  data?: D | ((body: ChatBody<M>) => D | Promise<D>)
  /** The path of the routes, such as "/api/chat". It is needed only if it ends with "/stream". */
  api?: string
  /** The limit for a JSON body. Default: 32 MiB, because a page of `useChat` sends all messages with their files. */
  maxBodyBytes?: number
}

/** The methods of `Chats` behind the routes. */
export interface Routes<M extends UIMessage> {
  /** Throws if the body is no valid request. */
  validate: (body: ChatBody<M>) => void
  answer: (body: ChatBody<M>, overlap: Overlap | undefined) => Promise<Response>
  serve: (chatId: string, request: Request) => Promise<Response>
  serveFile: (chatId: string, request: Request, check: CheckFile) => Promise<Response>
  serveList: (request: Request) => Promise<Response>
}

const defaultBodyBytes = 32 * 1024 * 1024

/** Responds to each mistake of a page and each failure of the store. It throws only the errors of the application. */
export async function handle<M extends UIMessage>(request: Request, routes: Routes<M>, options: HandleOptions<M>) {
  const { maxBodyBytes = defaultBodyBytes, api } = options
  if (!(maxBodyBytes >= 1)) throw new InvalidRequestError("maxBodyBytes is invalid. Pass a number of at least 1.")
  if (request.bodyUsed) throw new InvalidRequestError("The body of the request has been read. Use the option check.")
  const { method, url, headers, signal } = request
  const path = new URL(url).pathname.replace(/\/$/, "")
  const base = api?.replace(/\/$/, "")
  const [, parent = path, segment] = (path !== base && /^(.*)\/([^/]+)\/stream$/.exec(path)) || []
  if (base !== undefined && parent !== base) return refusal(404, `The chats at ${api} have no such route.`)
  if (!segment && !["GET", "POST", "PATCH", "DELETE"].includes(method)) {
    return new Response(null, { status: 405, headers: { Allow: "GET, POST, PATCH, DELETE" } })
  }
  try {
    if (segment && asksForFile(request)) {
      const id = idOf(segment)
      return await routes.serveFile(id, request, (file) => options.checkFile?.(file, id))
    }
    if (method === "POST" || method === "PATCH") {
      const body = await readBody(request, maxBodyBytes)
      if (body instanceof Response) return body
      if (method === "POST" && !segment) return await ask(body, routes, options)
      request = new Request(url, { method, headers, body, signal })
    }
    return await (segment ? routes.serve(idOf(segment), request) : routes.serveList(request))
  } catch (error) {
    return responseOfError(error)
  }
}

async function ask<M extends UIMessage>(text: string, routes: Routes<M>, { check, overlap }: HandleOptions<M>) {
  const body = parse(text) as ChatBody<M>
  if (!isFields(body) || typeof body.id !== "string" || !body.id) {
    return refusal(400, "The body is invalid. Send a JSON object with the id of the chat and its messages.")
  }
  routes.validate(body)
  return (await check?.(body)) ?? routes.answer(body, typeof overlap === "function" ? overlap(body) : overlap)
}

async function readBody({ method, headers, body }: Request, bytesMax: number): Promise<string | Response> {
  // A page of another site can post a form or a text with the cookies of the user, but no JSON.
  const isJson = /^application\/([\w.-]+\+)?json\b/i.test(headers.get("Content-Type") ?? "")
  if (method === "POST" && headers.has("Origin") && !isJson) {
    return refusal(415, "The body is no JSON. Send it with the Content-Type application/json.")
  }
  const tooLarge = () => refusal(413, `The request has more than ${bytesMax} bytes. Send less text or smaller files.`)
  if (Number(headers.get("Content-Length")) > bytesMax) return tooLarge()
  try {
    return (await textWithin(body, bytesMax)) ?? tooLarge()
  } catch {
    return refusal(408, "The body of the request is incomplete. Send it again.")
  }
}

// The statuses of the nodes concern the key and the requests of the application, so the page does not get them.
function responseOfError(error: unknown): Response {
  if (!(error instanceof MainstemError)) throw error
  if (lacksRoom(error)) return refusal(507, "There is no room to store this. Delete chats that you no longer need.")
  if (error instanceof InvalidRequestError && (!error.status || error.status === 414))
    return refusal(400, error.message)
  return refusal(error instanceof ConflictError ? 409 : 503, forUser(error).message)
}

function refusal(status: number, text: string): Response {
  return new Response(text, { status, headers: { "Cache-Control": "no-store" } })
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
