// The client that reads and lists streams.
import { Connection, type ConnectionOptions, isEventStream, type RequestOptions } from "./connection.ts"
import { ClosedError, ignore, InvalidRequestError, NotFoundError, WrongUrlError } from "./errors.ts"
import type { Labels } from "./labels.ts"
import { type LiveRead, LiveReads, whenCreated, whileHidden } from "./live-reads.ts"
import { escapeName } from "./names.ts"
import { type Control, eventsOf, type ServerEvent } from "./shared-reads.ts"
import { childOf, noop, sleep } from "./streams.ts"
import { backoffMs, times } from "./times.ts"

/**
 * Where a read begins. `index` begins exactly at this message, and `offset` after the batch that returned it. `tail`
 * and `time` begin at the start of an append, so `tail` can return more messages.
 */
export type Position =
  "start" | "now" | { offset: string } | { index: number } | { tail: number } | { time: Date } | { checkpoint: string }

export interface Abortable {
  signal?: AbortSignal | undefined
}

export interface ReadOptions extends Abortable {
  /** Default: `"start"`. */
  from?: Position
  /** With `false`, the read ends at the current end of the stream. By default, it ends when the stream is closed. */
  live?: boolean
}

export interface Batch<T> {
  messages: T[]
  /** The number of the first message, unless the stream has no numbers. */
  index: number | undefined
  /** The offset after the batch. */
  offset: string
  /** The batch reaches the current end of the stream. */
  upToDate: boolean
  /** The stream is closed, and this is its last batch. */
  closed: boolean
}

export interface Page<T> extends Pick<Batch<T>, "messages" | "index" | "offset"> {
  /** The option `before` for the older page, or `undefined` if there is none. */
  before: string | undefined
}

export interface StreamInfo {
  /** The offset at the end of the stream. */
  offset: string
  /** The number of the next message, unless the stream has no numbers. */
  nextIndex: number | undefined
  closed: boolean
}

/** `lease_expired` means that the writer has died or failed, and `request` that it has finished or was stopped. */
export type CloseReason = "request" | "lease_expired"

export interface StreamMetadata extends StreamInfo {
  labels: Labels
  /** `undefined` if the stream is open, or was closed before feature level 8. */
  closeReason: CloseReason | undefined
  /** Only with `lease_expired`: a request has reported a `failure`, or the lease has reached its `expiry`. */
  closeCause?: "failure" | "expiry" | "unknown"
}

/** An entry of the list of streams, with the fields of docs/http-api.md. */
export interface StreamEntry {
  name: string
  content_type: string
  next_offset: string
  closed: boolean
  close_reason?: CloseReason
  close_cause?: "failure" | "expiry" | "unknown"
  /** Missing only on nodes before feature level 8. */
  labels?: Labels
  created_at: string
  size_bytes: number
  last_write_at?: string
  ttl_seconds?: number
  forked_from?: string
}

export interface Folder {
  /** Sorted by name. An entry that has not changed remains the same object. */
  streams: StreamEntry[]
  /** The names of the folders directly below the prefix, with the option `shallow`. */
  folders: string[]
}

export interface ListOptions extends Abortable {
  /** Omits the streams whose name has a slash after the prefix. */
  shallow?: boolean
  /** Selects the streams that have all these labels. `true` stands for each value. */
  labels?: Record<string, string | true>
  /** Omits the streams that have a label with this key. */
  withoutLabel?: string | undefined
}

interface Listing {
  streams: StreamEntry[]
  prefixes?: string[]
  next?: string
}

/** With this header, a rule of the server neither creates a missing stream nor waits for it. */
export const noRules = { "Stream-Rules": "none" }

/** Reads JSON streams. It is the client for browsers. */
export class Reader {
  protected readonly connection: Connection
  readonly #liveReads: LiveReads

  constructor(options: ConnectionOptions) {
    this.connection = new Connection(options)
    this.#liveReads = new LiveReads(this.connection, options.sharedRequests)
  }

  /** Returns each message once and in order. An abort ends the iteration without an error. */
  async *messages<T = unknown>(name: string, options?: ReadOptions): AsyncGenerator<T, void> {
    for await (const batch of this.read<T>(name, options)) {
      for (const message of batch.messages) {
        if (options?.signal?.aborted) return
        yield message
      }
    }
  }

  /** Returns the messages in batches, which can be empty. An abort ends the iteration without an error. */
  async *read<T = unknown>(name: string, options: ReadOptions = {}): AsyncGenerator<Batch<T>, void> {
    const { from = "start", live = true } = options
    const first = (from as { index?: number } | null)?.index ?? 0
    const end = childOf(options.signal)
    try {
      const offset = offsetOf(from)
      const batches = live ? this.#live<T>(name, offset, end.signal) : this.#stored<T>(name, offset, end.signal)
      for await (const batch of batches) {
        if (end.signal.aborted) return
        if (batch.index !== undefined && batch.index < first) {
          batch.index += batch.messages.splice(0, first - batch.index).length
        }
        yield batch
        if (live ? batch.closed : batch.upToDate) return
        // A node without a leader would repeat this batch for ever. It refuses this request, which then waits for a
        // leader or moves to another node.
        if (!batch.upToDate && !batch.messages.length) await this.info(name, end)
      }
    } catch (error) {
      if (!end.signal.aborted) throw error
    } finally {
      end.abort()
    }
  }

  /** Returns the whole appends with the last `limit` (50) messages before `before` (the end), oldest first. */
  async page<T = unknown>(
    name: string,
    { before = "now", limit = 50, signal }: Abortable & { before?: string | undefined; limit?: number } = {},
  ): Promise<Page<T>> {
    // Unlike an offset, a position also fits a deleted stream of this name, whose page a cache can still have.
    const cursor = before.includes(":") ? `&cursor=${Math.random()}` : ""
    const query = `?before=${encodeURIComponent(before)}&limit=${limit}${cursor}`
    const response = await this.connection.stream(name, { signal }, query)
    const { messages, index, offset } = await batchOf<T>(response, name)
    const start = response.headers.get("Stream-Start-Offset") ?? undefined
    const isOldest = !messages.length || index === 0 || start === response.headers.get("Stream-Earliest-Offset")
    return { messages, index, offset, before: isOldest ? undefined : start }
  }

  /**
   * Returns the end and the labels of a stream, or `undefined` if it does not exist. Like each read, it renews the TTL.
   */
  async info(name: string, { signal }: Abortable = {}): Promise<StreamMetadata | undefined> {
    // The response to HEAD would not contain the reason of an error.
    const request = this.connection.stream(name, { signal, headers: noRules }, "?offset=now")
    const response = await request.catch(ignore(NotFoundError))
    if (!response) return undefined
    const labels = Object.fromEntries(new URLSearchParams(response.headers.get("Stream-Labels") ?? ""))
    const closeReason = (response.headers.get("Stream-Close-Reason") ?? undefined) as CloseReason | undefined
    const closeCause = response.headers.get("Stream-Close-Cause") as StreamMetadata["closeCause"] | null
    return { ...infoOf(response), labels, closeReason, ...(closeCause && { closeCause }) }
  }

  /** Returns the streams that begin with `prefix` and that the token can read, sorted by name. */
  async *list(prefix: string, options: ListOptions = {}): AsyncGenerator<StreamEntry, void> {
    for await (const page of this.#listings(listPath(prefix, options), "", options.signal))
      yield* selected(page.streams, options)
  }

  /** Returns the whole list at first and after each change, until the abort. */
  async *follow(prefix: string, options: ListOptions = {}): AsyncGenerator<Folder, void> {
    const { signal } = options
    const path = listPath(prefix, options)
    let streams = new Map<string, StreamEntry>()
    const folders = new Set<string>()
    let last: Folder | undefined
    try {
      for await (const events of this.#liveReads.follow(this.#folderRead(prefix, options), signal)) {
        for (const event of events) {
          const data = JSON.parse(event.data) as Listing & StreamEntry
          if (event.type === "stream") streams.set(data.name, data)
          if (event.type === "folder") folders.add(data.name)
          if (event.type === "deleted" && !streams.delete(data.name)) folders.delete(data.name)
          if (event.type !== "listing") continue
          const known = streams
          const add = (page: Listing) => {
            for (const entry of page.streams) streams.set(entry.name, reuse(known.get(entry.name), entry))
            for (const name of page.prefixes ?? []) folders.add(name)
          }
          streams = new Map()
          folders.clear()
          add(data)
          for await (const page of this.#listings(path, data.next, signal)) add(page)
        }
        // Each new connection and each poll has a listing, also without a change.
        const sorted = selected(
          [...streams.keys()].sort().map((name) => streams.get(name)!),
          options,
        )
        const folder = { streams: sorted, folders: [...folders].sort() }
        if (last && isSame(last.streams, folder.streams) && isSame(last.folders, folder.folders)) continue
        last = { streams: [...sorted], folders: [...folder.folders] } // The caller may change its arrays.
        yield folder
      }
    } catch (error) {
      if (!signal?.aborted) throw error
    }
  }

  /**
   * Closes a stream with the message `last`, which aborts the signal of its writer. It returns `false` if the stream
   * was already closed. The token needs the scope `append`.
   */
  async stop(name: string, last?: unknown): Promise<boolean> {
    // With producer headers, a repetition gets the same result. Web pages without HTTPS have no crypto.randomUUID.
    const headers = {
      "Content-Type": "application/json",
      "Stream-Closed": "true",
      "Producer-Id": `${Math.random()}`,
      "Producer-Epoch": "0",
      "Producer-Seq": "0",
      ...noRules,
    }
    const body = last === undefined ? null : JSON.stringify([last])
    return !!(await this.connection.stream(name, { method: "POST", headers, body }).catch(ignore(ClosedError)))
  }

  /** Returns the URL of a stream at the first node. */
  url(name: string): string {
    return `${this.connection.nodes[0]}${this.connection.basePath}${escapeName(name)}`
  }

  /**
   * A `fetch` for the official client and the packages that use it. It adds the token, changes the node after a
   * failure, and repairs broken responses. It repeats an append only if the append has producer headers.
   */
  readonly fetch: typeof fetch = async (input, init) => {
    const request = new Request(input, init)
    const node = this.connection.nodes.find((address) => request.url.startsWith(`${address}/`))
    if (!node) throw new WrongUrlError("The URL is not from a node. Use url(name).")
    const { method, headers } = request
    const bytes = await request.arrayBuffer()
    const body = bytes.byteLength ? bytes : null
    const signal = init?.signal ?? (input as Request).signal
    const { part }: RequestOptions = init ?? {} // Only this package passes it.
    return this.connection.send(request.url.slice(node.length), { method, headers, signal, body, part })
  }

  async *#listings(path: string, after: string | undefined, signal?: AbortSignal): AsyncGenerator<Listing> {
    while (after !== undefined) {
      const page: Listing = await this.connection.json(
        `${path}&limit=1000${after && `&after=${encodeURIComponent(after)}`}`,
        { signal },
      )
      yield page
      after = page.next
    }
  }

  #folderRead(prefix: string, options: ListOptions): LiveRead<ServerEvent[]> {
    const { connection } = this
    const path = listPath(prefix, options)
    return {
      async *alone(signal, keepsToken) {
        yield* eventsOf(await connection.request(`${path}&live=sse`, { signal, keepsToken }, isEventStream))
        await sleep(2 * times.momentMs * Math.random(), signal)
      },
      async poll(init) {
        const isJson = ({ headers }: Response) => !!headers.get("Content-Type")?.startsWith("application/json")
        // A shared request has no such filter, so only `selected` applies it.
        const path = listPath(prefix, { ...options, withoutLabel: undefined })
        const response = await connection.request(`${path}&limit=1000&ticket=new`, init, isJson)
        const query = new URLSearchParams(path.split("?")[1])
        const part = {
          prefix: query.get("prefix")!,
          delimiter: query.get("delimiter") ?? undefined,
          label: query.getAll("label"),
          ticket: response.headers.get("Stream-Ticket"),
        }
        return { value: [{ type: "listing", data: await response.text() }], part }
      },
      valuesOf: (events) => [events],
    }
  }

  async *#stored<T>(name: string, offset: string, signal: AbortSignal): AsyncGenerator<Batch<T>> {
    for (;;) {
      const batch = await batchOf<T>(await this.connection.stream(name, { signal }, uncachedQuery(offset)), name)
      offset = batch.offset
      yield batch
    }
  }

  async *#live<T>(name: string, offset: string, signal: AbortSignal): AsyncGenerator<Batch<T>> {
    // A rule can let a read wait for the stream. Its repetition from "now" would skip the first messages.
    if (offset === "now") offset = (await this.info(name, { signal }))?.offset ?? "-1"
    const read: LiveRead<Batch<T>> = {
      alone: (end) => this.#session(name, offset, end),
      poll: async (init) => {
        const query = `${uncachedQuery(offset)}&ticket=new`
        const send = (signal: AbortSignal) => this.connection.stream(name, { ...init, signal }, query)
        // A read without an offset begins at the start and never waits. It needs no header that a proxy could refuse.
        const probe = () =>
          offset === "-1"
            ? this.connection.stream(name, init, query.replace("offset=-1&", ""))
            : this.connection.stream(name, { ...init, headers: noRules }, query)
        const mayBeMissing = offset === "-1" || offset.includes(":")
        const response = await (mayBeMissing ? whenCreated(probe, send, init.signal) : send(init.signal))
        const value = await batchOf<T>(response, name)
        const part = { stream: escapeName(name), offset: value.offset, ticket: response.headers.get("Stream-Ticket") }
        return { value, part: value.upToDate ? part : undefined }
      },
      valuesOf: batchesOf,
      pausesWhenHidden: true,
    }
    for await (const batch of this.#liveReads.follow(read, signal)) {
      offset = batch.offset
      yield batch
    }
  }

  // The stored data comes without SSE, because these responses are compressed and state the content type. The official
  // client would create a Response for each batch, and pass it through several more streams.
  async *#session<T>(name: string, offset: string, signal: AbortSignal): AsyncGenerator<Batch<T>> {
    const query = () => `?offset=${encodeURIComponent(offset)}`
    const connect = async (cursor?: string) => {
      await whileHidden(signal)
      const live = `${query()}&live=sse${cursor ? `&cursor=${encodeURIComponent(cursor)}` : ""}`
      return this.connection.stream(name, { signal, keepsToken: true }, live)
    }
    let connecting: Promise<Response> | undefined
    let index: number | undefined // The events of older nodes have no numbers.
    for (let keepsToken = false; !connecting; keepsToken = true) {
      const batch = await batchOf<T>(await this.connection.stream(name, { signal, keepsToken }, query()), name)
      offset = batch.offset
      index = batch.index === undefined ? undefined : batch.index + batch.messages.length
      // The connection opens while the caller works on the stored messages.
      if (batch.upToDate && !batch.closed) {
        connecting = connect()
        connecting.catch(noop)
      }
      yield batch
    }
    for (let shortResponses = 0, control = "{}"; ;) {
      const response = await connecting
      const start = performance.now()
      for await (const events of eventsOf(response)) {
        for (const { type, data } of events) if (type === "control") control = data
        for (const batch of batchesOf<T>(events)) {
          batch.index = index
          if (index !== undefined) index += batch.messages.length
          offset = batch.offset
          yield batch
        }
      }
      shortResponses = performance.now() - start < times.beatMs ? shortResponses + 1 : 0
      if (shortResponses) await sleep(backoffMs(shortResponses) * Math.random(), signal)
      connecting = connect((JSON.parse(control) as Control).streamCursor)
    }
  }
}

export function infoOf({ headers }: Response): StreamInfo {
  const nextIndex = headers.get("Stream-Next-Index")
  return {
    offset: headers.get("Stream-Next-Offset") ?? "",
    nextIndex: nextIndex ? +nextIndex : undefined,
    closed: headers.has("Stream-Closed"),
  }
}

export function listPath(prefix: string, { shallow, labels = {}, withoutLabel }: ListOptions = {}): string {
  let path = `/v1/streams?prefix=${prefix && encodeURIComponent(escapeName(prefix))}${shallow ? "&delimiter=/" : ""}`
  for (const [key, value] of Object.entries(labels)) {
    path += `&${new URLSearchParams({ label: value === true ? key : `${key}=${value}` }).toString()}`
  }
  return withoutLabel ? `${path}&without_label=${encodeURIComponent(withoutLabel)}` : path
}

// An older node ignores the filters. If it ignores `labels`, none of its streams has labels.
function selected(entries: StreamEntry[], { labels = {}, withoutLabel }: ListOptions): StreamEntry[] {
  if (withoutLabel) entries = entries.filter((entry) => !Object.keys(entry.labels ?? {}).includes(withoutLabel))
  return Object.keys(labels).length ? entries.filter((entry) => entry.labels) : entries
}

async function batchOf<T>(response: Response, name: string): Promise<Batch<T>> {
  const index = firstIndexOf(response, name)
  const { offset, closed } = infoOf(response)
  const messages = (await response.json()) as T[]
  return { messages, index, offset, closed, upToDate: response.headers.has("Stream-Up-To-Date") }
}

function* batchesOf<T>(events: ServerEvent[]): Generator<Batch<T>> {
  let messages: T[] = []
  for (const { type, data } of events) {
    if (type === "data") messages = JSON.parse(data) as T[]
    if (type !== "control") continue
    const { streamNextOffset, streamNextIndex, upToDate, streamClosed } = JSON.parse(data) as Control
    const index = streamNextIndex === undefined ? undefined : streamNextIndex - messages.length
    yield { messages, index, offset: streamNextOffset, upToDate: !!upToDate, closed: !!streamClosed }
    messages = []
  }
}

// A shared cache would show an old end of the stream as the current one. Many ignore the Cache-Control of a request.
function uncachedQuery(offset: string): string {
  return `?offset=${encodeURIComponent(offset)}&cursor=${Math.random()}`
}

/** Returns the known entry if the new one equals it. */
function reuse(known: StreamEntry | undefined, entry: StreamEntry): StreamEntry {
  return JSON.stringify(known) === JSON.stringify(entry) ? known! : entry
}

function isSame(a: unknown[], b: unknown[]): boolean {
  return a.length === b.length && a.every((value, i) => value === b[i])
}

function firstIndexOf(response: Response, name: string): number | undefined {
  if (!/^application\/json/i.test(response.headers.get("Content-Type")!)) {
    throw new InvalidRequestError(`${name} is not a JSON stream. Use another client.`)
  }
  const index = response.headers.get("Stream-Index")
  return index ? +index : infoOf(response).nextIndex
}

function offsetOf(from: Position): string {
  if (from === "start") return "-1"
  if (typeof from === "string") return from
  // The server checks the value.
  for (const kind of ["offset", "index", "tail", "time", "checkpoint"]) {
    const value = (from as Record<string, string | number | Date> | null)?.[kind]
    if (value === undefined) continue
    return (kind === "offset" ? "" : `${kind}:`) + (value instanceof Date ? value.toJSON() : value)
  }
  throw new InvalidRequestError('from is no position. Use "start" or { index: 0 }.')
}
