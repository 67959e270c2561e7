// The files of one chat. Each is a stream whose name is the hash of its media type and bytes.
//
// An upload is an open stream with a short TTL. The change of the log that first refers to it closes the stream, and
// the nodes then replace its TTL with a long one. So an upload without a user message expires, and no key needs the
// scope `delete` for this.
import type { FileUIPart, UIMessage, UIMessageChunk } from "ai"
import { report, ttlOf, unlessRefused } from "../../adapters/shared.ts"
import { toBase64 } from "../../base64.ts"
import type { Part, RequestOptions } from "../../connection.ts"
import { errorOf, ignore, ignoreExisting, InvalidRequestError, NotFoundError, PermissionError } from "../../errors.ts"
import { labelHeaders } from "../../labels.ts"
import type { Mainstem } from "../../mainstem.ts"
import { noRules, type StreamEntry } from "../../reader.ts"
import { within } from "../../streams.ts"
import { times } from "../../times.ts"
import { inUtf8 } from "../format/input/charsets.ts"
import { bytesOf, filesOf, hashOf, isFile, referenceOf, replaceFiles } from "../format/file-parts.ts"
import type { ChatsOptions } from "../format/options.ts"
import { pageBytesOf, sizeInPrompt } from "../format/sizes.ts"
import type { Entry } from "../log/log.ts"

/** The chat that has the files. */
interface Owner {
  readonly mainstem: Mainstem
  readonly options: ChatsOptions
  readonly folder: string
  readonly logName: string
  readonly ttlSeconds: number | undefined
}

/** What the labels of a file say about it. */
export interface FileInfo {
  mediaType: string
  charset: string | undefined
  /** The name from the first message that refers to the file. */
  name: string | undefined
}

/** What a model can still take. */
export class Room {
  bytes: number
  count = filesMax

  constructor(bytes: number) {
    this.bytes = bytes
  }

  get isExceeded(): boolean {
    return this.bytes < 0 || this.count < 0
  }

  fits(size: number): boolean {
    return this.count > 0 && size <= this.bytes
  }

  /** After one file that does not fit, no further one does. */
  take(size: number): boolean {
    this.bytes -= size
    this.count--
    return !this.isExceeded
  }
}

/** The label with the media type. The list of chats omits the streams that have it. */
export const fileLabel = "file"
export const defaultFileBytes = 10 * 2 ** 20
export const binaryType = "application/octet-stream"
/**
 * The time in which a tab must send the user message for an upload. Until then, no user can free its part of a quota.
 */
export const uploadSeconds = 900

const filesMax = 100
// The labels of a stream have at most 1 KiB. A longer name keeps its start, and its end with the extension.
const nameStartLength = 100
const nameEndLength = 20
const daySeconds = 86_400
// A close can replace a TTL, but cannot remove it.
const foreverSeconds = 100 * 365 * 86_400
// Each use of the log renews only the log. Its files live a quarter longer, and are renewed after an eighth of its TTL.
const lifetimeFactor = 1.25
const renewalFactor = 0.125
const renewalSecondsMax = 3600
const rememberedChatsMax = 10_000

// When each client has to renew the files of a chat again, by the folder of the chat.
const renewals = new WeakMap<Mainstem, Map<string, number>>()

export class Files {
  readonly #chat: Owner

  constructor(chat: Owner) {
    this.#chat = chat
  }

  get bytesMax(): number {
    return this.#chat.options.maxFileBytes ?? defaultFileBytes
  }

  room(): Room {
    const { options } = this.#chat
    return new Room(
      options.maxContextFileBytes ?? Math.max(Math.min(32 * 2 ** 20, 2 * pageBytesOf(options)), this.bytesMax),
    )
  }

  /** Throws if a file with this size is too large. */
  checkSize(bytes: number): void {
    if (bytes <= this.bytesMax) return
    const text = `The file is larger than ${sizeText(this.bytesMax)}. Choose a smaller one.`
    throw new InvalidRequestError(text, { reason: "FILE_TOO_LARGE" })
  }

  /**
   * Stores a file unless the chat has it, and returns its reference. Without a message, it expires after `seconds`. The
   * default outlasts the stream of a run, whose end can enter the log that late.
   */
  async add(bytes: Uint8Array, contentType: string | null, seconds?: number): Promise<string> {
    this.checkSize(bytes.length)
    const { mainstem, options, logName, ttlSeconds } = this.#chat
    const mediaType = mediaTypeOf(contentType)
    const charset = charsetOf(contentType)
    const hash = await hashOfFile(mediaType, bytes)
    const name = this.#nameOf(hash)
    if (await mainstem.info(name)) return referenceOf(hash)
    const log = await this.#entryOf(logName)
    const lifetime = lifetimeOf(log ? log.ttl_seconds : ttlSeconds)
    const headers = {
      "Content-Type": binaryType,
      "Stream-TTL": `${Math.min(seconds ?? daySeconds + (ttlOf(options).ttlSeconds ?? 0), lifetime)}`,
      "Stream-TTL-After-Close": `${lifetime}`,
      ...labelHeaders({ [fileLabel]: mediaType, ...(charset && { charset }) }),
    }
    await this.#send(name, { method: "PUT", headers, body: bytes as Uint8Array<ArrayBuffer> }).catch(ignoreExisting)
    return referenceOf(hash)
  }

  /**
   * Stores the file in a chunk of a model, and returns the chunk with its reference. After a failure, it keeps its data
   * URL.
   */
  async extract(chunk: UIMessageChunk): Promise<UIMessageChunk> {
    if (!isFile(chunk.type)) return chunk
    const { url, mediaType } = chunk as FileUIPart
    let extracted = chunk
    const store = async () => {
      const bytes = bytesOf(url)
      if (!bytes || bytes.length > this.bytesMax) return
      extracted = { ...chunk, url: await this.add(bytes, mediaType) } as UIMessageChunk
    }
    await within(
      times.silenceMs,
      store().catch((error: unknown) => report(error, this.#chat.options)),
    )
    return extracted
  }

  /** Returns `undefined` if the chat lacks the file. */
  async infoOf(hash: string): Promise<FileInfo | undefined> {
    const info = await this.#chat.mainstem.info(this.#nameOf(hash))
    if (!info) return undefined
    const { [fileLabel]: type, charset = "", name } = info.labels
    return { mediaType: mediaTypeOf(type), charset: charsetOf(`;charset=${charset}`), name }
  }

  /**
   * Returns the bytes of a file, or `undefined` if the chat lacks the file. They are one append. A read cannot begin
   * within it, but it can end with `part`.
   */
  async bytesOf(hash: string, signal?: AbortSignal, part?: Part): Promise<Uint8Array<ArrayBuffer> | undefined> {
    // With the cursor, no shared cache responds after an erase.
    const query = `?offset=-1&cursor=${Math.random()}`
    const response = await this.#send(this.#nameOf(hash), { signal, part }, query).catch(ignore(NotFoundError))
    return response && new Uint8Array(await response.arrayBuffer())
  }

  async sizeOf(hash: string): Promise<number | undefined> {
    return (await this.#entryOf(this.#nameOf(hash)))?.size_bytes
  }

  async read(url: string): Promise<Blob | undefined> {
    const hash = hashOf(url)
    if (!hash)
      throw new InvalidRequestError("The URL refers to no file of a chat. Pass one that begins with mainstem-file:.")
    const [info, bytes] = await Promise.all([this.infoOf(hash), this.bytesOf(hash)])
    return info && bytes ? new Blob([bytes], { type: info.mediaType }) : undefined
  }

  /** Throws unless the chat has all files of these messages, and a model can take those of each one. */
  async check(messages: UIMessage[]): Promise<void> {
    const wanted = messages.map(filesOf).filter((files) => files.length)
    if (!wanted.length) return
    const { files } = await this.#list()
    for (const ofMessage of wanted) {
      const room = this.room()
      const limit = `A message can have ${room.count} files with ${sizeText(room.bytes)} in all.`
      for (const { hash } of ofMessage) {
        const file = files.get(hash)
        if (!file) throw new InvalidRequestError("A file of the message is not stored in this chat. Attach it again.")
        if (!room.take(file.size_bytes)) throw new InvalidRequestError(`${limit} Attach fewer.`)
      }
    }
  }

  /** Returns the messages for a model: the newest files become data URLs, and all others become notes. */
  async inline<M extends UIMessage>(messages: M[], room = this.room(), signal?: AbortSignal): Promise<M[]> {
    const wanted = messages.flatMap(filesOf)
    if (!wanted.length) return messages
    const { files } = await this.#list(signal)
    const urls = new Map<string, string | undefined>()
    const sizes = new Map<string, number>()
    const parts: UIMessage["parts"] = []
    for (const { part, hash } of wanted.reverse()) {
      const file = files.get(hash)
      if (file && !urls.has(hash) && room.fits(file.size_bytes)) {
        // A server of 0.2.0 stores a reference, and does not keep its file.
        if (!file.closed) await this.#close(hash, part).catch(unlessRefused)
        const bytes = await this.bytesOf(hash, signal)
        const type = mediaTypeOf(file.labels?.[fileLabel])
        const content = bytes && inUtf8(bytes, type, file.labels?.charset)
        if (content) sizes.set(hash, sizeInPrompt(content, type))
        urls.set(hash, content && `data:${type};base64,${toBase64(content)}`)
      }
      if (file && !room.take(sizes.get(hash) ?? file.size_bytes)) {
        parts.push(noteOf(part, "is omitted, because the chat has too many files"))
        continue
      }
      const url = urls.get(hash)
      parts.push(url ? { ...part, url } : noteOf(part, "is no longer stored"))
    }
    return messages.map((message) => replaceFiles(message, () => parts.pop()))
  }

  /** Gives the files of new entries the lifetime of the history. It returns whether the entries refer to a file. */
  async keep(entries: Entry[]): Promise<boolean> {
    const owners = entries.flatMap((entry) =>
      "message" in entry ? [entry.message] : entry.type === "end" ? [{ parts: entry.events }] : [],
    )
    // The first part of each file remains.
    const parts = new Map(
      owners
        .flatMap(filesOf)
        .reverse()
        .map(({ hash, part }) => [hash, part]),
    )
    if (!parts.size) return false
    for (const [hash, { closed }] of (await this.#list()).files) {
      const part = parts.get(hash)
      if (!closed && part) await this.#close(hash, part)
    }
    return true
  }

  /** This client has not renewed the files for some time. */
  get isDue(): boolean {
    return Date.now() >= (renewals.get(this.#chat.mainstem)?.get(this.#chat.folder) ?? 0)
  }

  /** Lets the files outlive the log, whose TTL can come from a rule. */
  async renew(): Promise<void> {
    const { mainstem, folder } = this.#chat
    const { isDue } = this
    const { log, files } = await this.#list()
    if (!log) return
    const lifetime = lifetimeOf(log.ttl_seconds)
    const due = renewals.get(mainstem) ?? new Map<string, number>()
    const next = Date.now() + 1000 * Math.min(renewalSecondsMax, (log.ttl_seconds ?? Infinity) * renewalFactor)
    const earlier = isDue ? Infinity : (due.get(folder) ?? 0)
    due.delete(folder)
    renewals.set(mainstem, due.set(folder, Math.min(earlier, next)))
    if (due.size > rememberedChatsMax) due.delete(due.keys().next().value!)
    let mayChange = true
    for (const [hash, { closed, ttl_seconds }] of files) {
      // The Python package keeps the state of a graph and its hidden notes in open streams.
      if (!closed && hash !== "__ds-backend.state" && hash !== "__ds-backend.notes") continue
      if (ttl_seconds !== lifetime && mayChange) mayChange = await this.#setLifetime(hash, lifetime)
      if (isDue && ttl_seconds !== foreverSeconds) await mainstem.info(this.#nameOf(hash))
    }
  }

  async #close(hash: string, part: FileUIPart): Promise<void> {
    const name = filenameOf(part)
    const headers = { "Stream-Closed": "true", ...labelHeaders(name ? { name } : undefined) }
    await this.#send(this.#nameOf(hash), { method: "POST", headers }).catch(ignore(NotFoundError))
  }

  // Returns `false` if the token lacks the scopes for this.
  async #setLifetime(hash: string, seconds: number): Promise<boolean> {
    const sent = this.#send(this.#nameOf(hash), { method: "PATCH", headers: { "Stream-TTL": `${seconds}` } })
    return !!(await sent.catch(ignore(NotFoundError)).then(() => true, ignore(PermissionError)))
  }

  #nameOf(hash: string): string {
    return `${this.#chat.folder}files/${hash}`
  }

  // Unlike `info`, it has the size and the TTL.
  async #entryOf(name: string): Promise<StreamEntry | undefined> {
    for await (const entry of this.#chat.mainstem.list(name, { shallow: true })) return entry
    return undefined
  }

  // One request has the sizes and lifetimes of all files, so a message with many false references costs no more.
  async #list(signal?: AbortSignal): Promise<{ log: StreamEntry | undefined; files: Map<string, StreamEntry> }> {
    const { mainstem, folder } = this.#chat
    const depth = folder.split("/").length - 1
    const files = new Map<string, StreamEntry>()
    let log
    for await (const entry of mainstem.list(folder, { signal })) {
      const name = entry.name.split("/").slice(depth).join("/")
      if (name === "log") log = entry
      if (name.startsWith("files/")) files.set(name.slice("files/".length), entry)
    }
    return { log, files }
  }

  // Without rules, no retention removes the bytes of a file, and no read waits for a missing one.
  async #send(
    name: string,
    init: RequestOptions & { headers?: Record<string, string> },
    query = "",
  ): Promise<Response> {
    const { mainstem } = this.#chat
    const response = await mainstem.fetch(mainstem.url(name) + query, {
      ...init,
      headers: { ...init.headers, ...noRules },
    })
    if (!response.ok) throw await errorOf(response, `${init.method ?? "GET"} ${name}`)
    return response
  }
}

/** Returns a media type without parameters, which is safe in a header and in a data URL. */
export function mediaTypeOf(contentType: string | null | undefined): string {
  return /^\s*([\w.+-]{1,100}\/[\w.+-]{1,100})\s*(;|$)/.exec(contentType ?? "")?.[1]!.toLowerCase() ?? binaryType
}

export function charsetOf(contentType: string | null): string | undefined {
  return /;\s*charset="?([\w.+-]{1,40})"?\s*(;|$)/i.exec(contentType ?? "")?.[1]!.toLowerCase()
}

// Replaces the separators of paths, and the characters that can hide an extension or are no text.
function filenameOf({ filename }: FileUIPart): string {
  if (typeof filename !== "string") return ""
  const characters = [...filename.replace(/[/\\\p{Cc}\p{Cs}\u202a-\u202e\u2066-\u2069]/gu, "_")]
  characters.splice(nameStartLength, characters.length - nameStartLength - nameEndLength)
  return characters.join("")
}

// The hash covers the media type, so that a URL always has the same response.
async function hashOfFile(mediaType: string, bytes: Uint8Array): Promise<string> {
  const whole = new Uint8Array(mediaType.length + 1 + bytes.length)
  whole.set(new TextEncoder().encode(`${mediaType}\n`))
  whole.set(bytes, mediaType.length + 1)
  const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", whole))
  return Array.from(digest, (byte) => byte.toString(16).padStart(2, "0")).join("")
}

function lifetimeOf(logTtlSeconds: number | undefined): number {
  return Math.min(foreverSeconds, Math.ceil((logTtlSeconds ?? Infinity) * lifetimeFactor))
}

function noteOf({ filename }: FileUIPart, fact: string): UIMessage["parts"][number] {
  return { type: "text", text: `[${typeof filename === "string" ? `The file ${filename}` : "A file"} ${fact}.]` }
}

function sizeText(bytes: number): string {
  return bytes % 2 ** 20 === 0 ? `${bytes / 2 ** 20} MiB` : `${bytes} bytes`
}
