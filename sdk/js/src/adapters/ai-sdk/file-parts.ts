// The file parts that refer to a file of their chat. The log has a reference, and a page a URL of its application.
// Pages and servers use these functions; files.ts stores the bytes.
import type { FileUIPart } from "ai"

/** A message, or a part or chunk with the type `steering-message`. */
interface WithParts {
  parts: readonly unknown[]
}

const scheme = "mainstem-file:"
// The fragment tells this URL from those of the application, and no browser sends it.
const fileUrl = /^mainstem-file:([\da-f]{64})$|^(?!data:)[^#]*[?&]file=([\da-f]{64})#mainstem-file$/

export function referenceOf(hash: string): string {
  return scheme + hash
}

/** Returns the hash in a reference or in a URL of `showFiles`, and `undefined` for all other URLs. */
export function hashOf(url: unknown): string | undefined {
  const match = typeof url === "string" ? fileUrl.exec(url) : null
  return match?.[1] ?? match?.[2]
}

/** Returns the message with URLs that a page can load. `streamUrl` is `API/ID/stream`, and can have a query. */
export function showFiles<M extends WithParts>(message: M, streamUrl: string): M {
  const start = `${streamUrl}${streamUrl.includes("?") ? "&" : "?"}file=`
  return replaceFiles(message, (part, hash) => withUrl(part, `${start}${hash}#mainstem-file`))
}

/** Returns the message with the references that the log has. */
export function referToFiles<M extends WithParts>(message: M): M {
  return replaceFiles(message, (part, hash) => withUrl(part, referenceOf(hash)))
}

/** Returns the parts that refer to a file of the chat, in their order. */
export function filesOf(message: WithParts): { part: FileUIPart; hash: string }[] {
  const files: { part: FileUIPart; hash: string }[] = []
  replaceFiles(message, (part, hash) => (files.push({ part, hash }), part))
  return files
}

/** Replaces the parts that refer to a file, also in steering messages. Without a change, it returns the same object. */
export function replaceFiles<M extends WithParts>(message: M, replace: (part: FileUIPart, hash: string) => unknown): M {
  const replaceIn = <T extends WithParts>(owner: T, isNested: boolean): T => {
    const parts = owner.parts.map((part) => {
      const { type, url, parts } = (part ?? {}) as { type?: unknown; url?: unknown; parts?: unknown }
      if (type === "steering-message" && !isNested && Array.isArray(parts)) return replaceIn(part as WithParts, true)
      const hash = type === "file" && hashOf(url)
      return hash ? replace(part as FileUIPart, hash) : part
    })
    return parts.every((part, i) => part === owner.parts[i]) ? owner : { ...owner, parts }
  }
  return replaceIn(message, false)
}

function withUrl(part: FileUIPart, url: string): FileUIPart {
  return part.url === url ? part : { ...part, url }
}
