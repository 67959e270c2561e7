// The responses that store and serve the files of a chat.
//
// A file whose first message was stored by version 0.3.0 has no name.
import type { UIMessage } from "ai"
import { lacksRoom, report } from "../../adapters/shared.ts"
import { InvalidRequestError, isBlocked, MainstemError } from "../../errors.ts"
import { valuesOf } from "../../streams.ts"
import { fileParameter, filesOf, showFiles } from "../format/file-parts.ts"
import { checkText } from "../format/input/charsets.ts"
import { defaults } from "../format/options.ts"
import { accountParameter } from "../format/refusals.ts"
import type { Chat } from "../store/chat.ts"
import { binaryType, charsetOf, type FileInfo, type Files, mediaTypeOf, uploadSeconds } from "../store/files.ts"
import { refuse, responseOfError, wrongMethod } from "./errors.ts"

/** Gets an upload before it is stored, and can return the response that refuses it. */
export type CheckFile = (file: Blob) => Response | undefined | void | Promise<Response | undefined | void>

const noStore = { "Cache-Control": "no-store" }
const quotaRemedy =
  "Delete a chat, or choose a smaller one. " + `Files of unsent messages count for ${uploadSeconds / 60} minutes.`
// A browser shows these types without running anything of their content.
const shownType = /^(image\/(png|jpeg|gif|webp|avif|bmp|heic|heif)|(audio|video)\/[\w.-]+|text\/plain)$/
// These can have scripts, so a link downloads them. An `img` still shows an SVG, and runs none of its scripts.
const namedTypes = ["image/svg+xml", "application/pdf"]

export function asksForFile({ url }: Request): boolean {
  return new URL(url).searchParams.has(fileParameter)
}

export async function serveFile(chat: Chat, request: Request, check?: CheckFile): Promise<Response> {
  if (request.method === "PUT") return upload(chat, request, check)
  if (request.method !== "GET" && request.method !== "HEAD") return wrongMethod("GET, HEAD, PUT")
  const { url, signal } = request
  const hash = new URL(url).searchParams.get(fileParameter)!
  const info = /^[\da-f]{64}$/.test(hash) ? await chat.files.infoOf(hash) : undefined
  const headers = info && headersOf(hash, info)
  if (headers && request.headers.get("If-None-Match")?.includes(hash))
    return new Response(null, { status: 304, headers })
  if (headers && request.method === "HEAD") return new Response(null, { headers })
  const range = headers ? await rangeOf(request.headers.get("Range"), chat.files, hash) : undefined
  const bytes = headers && (await chat.files.bytesOf(hash, signal, range))
  if (!headers || !bytes) return refuse("FILE_NOT_FOUND", "The chat has no such file.")
  if (!range) return new Response(bytes, { headers })
  const contentRange = `bytes ${range.start}-${range.end - 1}/${range.size}`
  return new Response(bytes, { status: 206, headers: { ...headers, "Content-Range": contentRange } })
}

/** Gives URLs to the files in a page of the history, for a client that does not know references. */
export function withFileUrls<P extends { messages: UIMessage[]; waiting?: UIMessage[] }>(page: P, request: Request): P {
  if (new URL(request.url).searchParams.has("changes")) return page
  const streamUrl = streamUrlOf(request)
  const show = (messages: UIMessage[]) => messages.map((message) => showFiles(message, streamUrl))
  return { ...page, messages: show(page.messages), ...(page.waiting && { waiting: show(page.waiting) }) }
}

/** The same for a record of a run. */
export function withFileUrl<R>(record: R, request: Request): R {
  return filesOf({ parts: [record] }).length ? showFiles({ parts: [record] }, streamUrlOf(request)).parts[0]! : record
}

/** Returns the URL `API/ID/stream` of a request, as its tab needs it. */
export function streamUrlOf(request: Request): string {
  const url = new URL(request.url)
  for (const name of ["after", "before", "wait", "answer", "from", accountParameter]) url.searchParams.delete(name)
  // Behind a proxy, the host can be an inner one. Only a web page of another origin needs it, and sends Origin.
  return (request.headers.has("Origin") ? url.origin : "") + url.pathname + url.search
}

async function upload(chat: Chat, request: Request, check?: CheckFile): Promise<Response> {
  const { files, options } = chat
  try {
    const file = await bodyOf(request, files)
    if (!file) return refuse("BODY_INCOMPLETE", "The file is incomplete. Send it again.")
    const refusal = await check?.(file)
    if (refusal) return refusal
    const bytes = new Uint8Array(await file.arrayBuffer())
    const contentType = request.headers.get("Content-Type")
    if (options.commonFiles ?? defaults.commonFiles) checkText(bytes, file.type, charsetOf(contentType))
    const url = await files.add(bytes, contentType, uploadSeconds)
    return Response.json({ url }, { headers: noStore })
  } catch (error) {
    if (!(error instanceof MainstemError)) throw error
    if (isBlocked(error) || (error instanceof InvalidRequestError && !error.status)) return responseOfError(error)
    if (!lacksRoom(error)) throw error
    report(error, options)
    const remedy = error.reason === "QUOTA_EXCEEDED" ? quotaRemedy : "Choose a smaller one."
    return refuse("NO_ROOM_FOR_FILE", `The store has no room for the file. ${remedy}`)
  }
}

// Returns `undefined` if the connection has ended early.
async function bodyOf({ headers, body }: Request, files: Files): Promise<Blob | undefined> {
  const declared = Number(headers.get("Content-Length")) || 0
  files.checkSize(declared)
  const chunks = []
  let size = 0
  try {
    for await (const chunk of body ? valuesOf(body) : []) {
      size += chunk.length
      if (size > files.bytesMax) break
      chunks.push(chunk)
    }
  } catch {
    return undefined
  }
  files.checkSize(size)
  return size < declared ? undefined : new Blob(chunks, { type: mediaTypeOf(headers.get("Content-Type")) })
}

function headersOf(hash: string, { mediaType, charset = "utf-8", name }: FileInfo): Record<string, string> {
  const isShown = shownType.test(mediaType)
  const type = isShown || namedTypes.includes(mediaType) ? mediaType : binaryType
  return {
    "Content-Type": type === "text/plain" ? `text/plain; charset=${charset}` : type,
    "Content-Disposition": (isShown ? "inline" : "attachment") + (name ? parametersOf(name) : ""),
    "Content-Security-Policy": "sandbox; default-src 'none'; media-src 'self'; style-src 'unsafe-inline'",
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "private, max-age=31536000, immutable",
    // After another login in the same browser, the application checks the rights again.
    Vary: "Authorization, Cookie",
    ETag: `"${hash}"`,
    "Accept-Ranges": "bytes",
  }
}

// RFC 6266: `filename` is for clients that do not know `filename*`.
function parametersOf(name: string): string {
  const encoded = encodeURIComponent(name).replace(
    /[!'()*]/g,
    (one) => `%${one.charCodeAt(0).toString(16).toUpperCase()}`,
  )
  return `; filename="${name.replace(/[^\w .()-]/gu, "_")}"; filename*=UTF-8''${encoded}`
}

// Safari plays audio and video only with ranges. A server may respond to each other form with the whole file.
async function rangeOf(header: string | null, files: Files, hash: string) {
  const [, from, to] = /^bytes=(\d{1,15})-(\d{0,15})$/.exec(header ?? "") ?? []
  const size = (from && (await files.sizeOf(hash))) || 0
  const start = Number(from)
  const end = Math.min(size, to ? +to + 1 : Infinity)
  return start < end ? { start, end, size } : undefined
}
