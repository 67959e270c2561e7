// The responses that store and serve the files of a chat.
import type { UIMessage } from "ai"
import { isBlocked, MainstemError } from "../../errors.ts"
import { valuesOf } from "../../streams.ts"
import { blockedText, lacksRoom, report } from "../shared.ts"
import type { Chat } from "./chat.ts"
import { showFiles } from "./file-parts.ts"
import { binaryType, type Files } from "./files.ts"

const noStore = { "Cache-Control": "no-store" }
// A browser shows these types without running anything of their content.
const shownType = /^(image\/(png|jpeg|gif|webp|avif|bmp|heic|heif)|(audio|video)\/[\w.-]+|text\/plain)$/
// These can have scripts, so a link downloads them. An `img` still shows an SVG, and runs none of its scripts.
const namedTypes = ["image/svg+xml", "application/pdf"]

/** Responds to a request with the parameter `file`. */
export async function serveFile(chat: Chat, request: Request): Promise<Response> {
  if (request.method === "PUT") return upload(chat, request)
  if (request.method !== "GET" && request.method !== "HEAD") {
    return new Response(null, { status: 405, headers: { Allow: "GET, HEAD, PUT" } })
  }
  const hash = new URL(request.url).searchParams.get("file")!
  const mediaType = /^[\da-f]{64}$/.test(hash) ? await chat.files.typeOf(hash) : undefined
  const headers = mediaType && headersOf(hash, mediaType)
  if (headers && request.headers.get("If-None-Match")?.includes(hash)) return new Response(null, { status: 304, headers })
  if (headers && request.method === "HEAD") return new Response(null, { headers })
  const bytes = headers && (await chat.files.bytesOf(hash, request.signal))
  if (!headers || !bytes) return new Response("The chat has no such file.", { status: 404, headers: noStore })
  const range = rangeOf(request.headers.get("Range"), bytes.length)
  if (!range) return new Response(bytes, { headers })
  const contentRange = `bytes ${range.first}-${range.last}/${bytes.length}`
  return new Response(bytes.subarray(range.first, range.last + 1), { status: 206, headers: { ...headers, "Content-Range": contentRange } })
}

/** Gives URLs to the files in a page of the history, for a client that does not know references. */
export function withFileUrls<P extends { messages: UIMessage[]; waiting?: UIMessage[] }>(page: P, request: Request): P {
  const url = new URL(request.url)
  if (url.searchParams.has("changes")) return page
  for (const name of ["after", "before", "wait"]) url.searchParams.delete(name)
  // Behind a proxy, the host can be an inner one. Only a page of another origin needs it, and sends Origin.
  const streamUrl = (request.headers.has("Origin") ? url.origin : "") + url.pathname + url.search
  const show = (messages: UIMessage[]) => messages.map((message) => showFiles(message, streamUrl))
  return { ...page, messages: show(page.messages), ...(page.waiting && { waiting: show(page.waiting) }) }
}

async function upload({ files, options }: Chat, request: Request): Promise<Response> {
  const refuse = (status: number, text: string) => new Response(text, { status, headers: noStore })
  try {
    const url = await files.add(await bodyOf(request, files), request.headers.get("Content-Type"))
    return Response.json({ url }, { headers: noStore })
  } catch (error) {
    if (isBlocked(error)) return refuse(409, blockedText)
    if (!(error instanceof MainstemError)) throw error
    if (error.reason === "FILE_TOO_LARGE") return refuse(413, error.message)
    if (!lacksRoom(error)) throw error
    report(error, options)
    const isFull = error.reason === "QUOTA_EXCEEDED"
    return refuse(413, `The store has no room for the file. ${isFull ? "Delete a chat, or choose" : "Choose"} a smaller one.`)
  }
}

async function bodyOf({ headers, body }: Request, files: Files): Promise<Uint8Array> {
  files.checkSize(Number(headers.get("Content-Length")) || 0)
  const chunks = []
  let size = 0
  for await (const chunk of body ? valuesOf(body) : []) {
    size += chunk.length
    files.checkSize(size)
    chunks.push(chunk)
  }
  return new Uint8Array(await new Blob(chunks).arrayBuffer())
}

function headersOf(hash: string, mediaType: string): Record<string, string> {
  const isShown = shownType.test(mediaType)
  const type = isShown || namedTypes.includes(mediaType) ? mediaType : binaryType
  return {
    "Content-Type": type === "text/plain" ? "text/plain; charset=utf-8" : type,
    "Content-Disposition": isShown ? "inline" : "attachment",
    "Content-Security-Policy": "sandbox; default-src 'none'; media-src 'self'; style-src 'unsafe-inline'",
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "private, max-age=31536000, immutable",
    // After another login in the same browser, the application checks the rights again.
    Vary: "Authorization, Cookie",
    ETag: `"${hash}"`,
    "Accept-Ranges": "bytes",
  }
}

// Safari plays audio and video only with ranges. A server may respond to each other form with the whole file.
function rangeOf(header: string | null, length: number): { first: number; last: number } | undefined {
  const [, from, to] = /^bytes=(\d{1,15})-(\d{0,15})$/.exec(header ?? "") ?? []
  const [first, last] = [Number(from), Math.min(length - 1, to ? +to : Infinity)]
  return first <= last ? { first, last } : undefined
}
