// The file parts that refer to a file of their chat. The log has a reference, and a browser a URL of its application.
// Browsers and servers use these functions; store/files.ts stores the bytes.
import type { FileUIPart } from "ai"
import { fromBase64 } from "../../base64.ts"

/** A message, or a part or chunk with the type `steering-message`. */
interface WithParts {
  parts: readonly unknown[]
}

/** The parameter of the routes for files. An application can have one of its own with the name `file`. */
export const fileParameter = "mainstem-file"
const scheme = "mainstem-file:"
const fileUrl = /^mainstem-file:([\da-f]{64})$|^(?!data:)[^#]*[?&]mainstem-file=([\da-f]{64})$/

export function referenceOf(hash: string): string {
  return scheme + hash
}

/** Returns the hash in a reference or in a URL of `showFiles`, and `undefined` for all other URLs. */
export function hashOf(url: unknown): string | undefined {
  const match = typeof url === "string" ? fileUrl.exec(url) : null
  return match?.[1] ?? match?.[2]
}

/** Returns the message with URLs that a browser can load. `streamUrl` is `API/ID/stream`, and can have a query. */
export function showFiles<M extends WithParts>(message: M, streamUrl: string): M {
  const start = `${streamUrl}${streamUrl.includes("?") ? "&" : "?"}${fileParameter}=`
  return replaceFiles(message, (part, hash) => withUrl(part, start + hash))
}

/** Returns the message with the references that the log has. */
export function referToFiles<M extends WithParts>(message: M): M {
  return replaceFiles(message, (part, hash) => withUrl(part, referenceOf(hash)))
}

/** Returns the parts that refer to a file of the chat, in their order. */
export function filesOf(message: WithParts): { part: FileUIPart; hash: string }[] {
  const files: { part: FileUIPart; hash: string }[] = []
  replaceFiles(message, (part, hash) => {
    files.push({ part, hash })
    return part
  })
  return files
}

/** Replaces the parts that refer to a file, also in steering messages. Without a change, it returns the same object. */
export function replaceFiles<M extends WithParts>(message: M, replace: (part: FileUIPart, hash: string) => unknown): M {
  const replaceIn = <T extends WithParts>(owner: T, isNested: boolean): T => {
    const parts = owner.parts.map((part) => {
      const { type, url, parts } = (part ?? {}) as { type?: unknown; url?: unknown; parts?: unknown }
      if (type === "steering-message" && !isNested && Array.isArray(parts)) return replaceIn(part as WithParts, true)
      const hash = isFile(type) && hashOf(url)
      return hash ? replace(part as FileUIPart, hash) : part
    })
    return parts.every((part, i) => part === owner.parts[i]) ? owner : { ...owner, parts }
  }
  return replaceIn(message, false)
}

/** Reports whether the parts or chunks of this type have the URL of a file. */
export function isFile(type: unknown): boolean {
  return type === "file" || type === "reasoning-file"
}

/** Returns the content of a data URL with Base64, and `undefined` for all other URLs. */
export function bytesOf(url: string): Uint8Array<ArrayBuffer> | undefined {
  const start = /^data:[^,]*;base64,/.exec(url)?.[0]
  return start ? fromBase64(url.slice(start.length)) : undefined
}

/** Returns the part for a file, without its URL. */
export function partOf(file: Blob): FileUIPart {
  const filename = (file as Partial<File>).name
  return { type: "file", mediaType: file.type || "application/octet-stream", ...(filename && { filename }), url: "" }
}

function withUrl(part: FileUIPart, url: string): FileUIPart {
  return part.url === url ? part : { ...part, url }
}
