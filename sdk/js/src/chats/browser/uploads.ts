// The requests of a page for the files of its chat.
import type { FileUIPart } from "ai"
import { toBase64 } from "../../base64.ts"
import { InvalidRequestError } from "../../errors.ts"
import { bytesOf, fileParameter, hashOf } from "../format/file-parts.ts"

/** Sends a request to `API/ID/stream`. Unless it succeeds, it throws an error that has the `status`, if there is one. */
type Send = (query: Record<string, string>, init: RequestInit) => Promise<Response>

/**
 * Stores a file, or the data URL of a part, and returns the part that refers to it. Other parts stay as they are. A
 * repetition stores nothing again. A backend without the route for files gets a data URL.
 */
export async function uploadFile(file: Blob | FileUIPart, send: Send, signal?: AbortSignal): Promise<FileUIPart> {
  const part = "url" in file ? file : partOf(file)
  const body = "url" in file ? bytesOf(file.url) : file
  if (!body) return part
  try {
    const response = await send(
      { [fileParameter]: "" },
      { method: "PUT", headers: { "Content-Type": part.mediaType }, body, signal },
    )
    return { ...part, url: ((await response.json()) as { url: string }).url }
  } catch (error) {
    if (![404, 405, 501].includes((error as { status?: number }).status ?? 0)) throw error
    if ("url" in file) return file
    return { ...part, url: `data:${part.mediaType};base64,${toBase64(new Uint8Array(await file.arrayBuffer()))}` }
  }
}

/** Loads a file with the headers of the page, which an element such as `img` cannot send. */
export async function downloadFile(url: string, send: Send, signal?: AbortSignal): Promise<Blob> {
  const hash = hashOf(url)
  if (!hash) throw new InvalidRequestError("The URL is not that of a file of the chat. Use it as it is.")
  const blob = await (await send({ [fileParameter]: hash }, { signal })).blob()
  // The URL of a blob has the origin of the page, and none of the headers that keep the scripts of an SVG from running.
  return blob.type.includes("svg") ? blob.slice(0, blob.size, "application/octet-stream") : blob
}

/** Returns the part for a file, without its URL. */
export function partOf(file: Blob): FileUIPart {
  const filename = (file as Partial<File>).name
  return { type: "file", mediaType: file.type || "application/octet-stream", ...(filename && { filename }), url: "" }
}
