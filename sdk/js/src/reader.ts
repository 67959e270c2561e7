// The client that reads and lists streams.
import { Connection, type ConnectionOptions, isEventStream, type RequestOptions } from "./connection.ts"
import { ClosedError, ignore, InvalidRequestError, NotFoundError, WriterFailedError, WrongUrlError } from "./errors.ts"
import type { Labels } from "./labels.ts"
import { type LiveRead, LiveReads, whenCreated, whileHidden } from "./live-reads.ts"
import { canonicalName, escapeName } from "./names.ts"
import { canPass, isLost, isOvertaken, persistentPauseMs, survivingEnd } from "./persistence.ts"
import { type Reply, responseWith, WholeReply } from "./replies.ts"
import type { Control } from "./shared-reads.ts"
import { eventsOf, type ServerEvent, wholeEventsOf } from "./sse.ts"
import { childOf, noop, readableOf, sleep } from "./streams.ts"
import { backoffMs, times } from "./times.ts"

/** Where a read begins. The option [`from`](#from) explains each value. */
export type Position =
  | "start"
  | "now"
  | { offset: string }
  | { index: number }
  | { key: string }
  | { tail: number }
  | { time: Date }
  | { checkpoint: string }

export interface Abortable {
  /**
   * Cancels the call, which then throws the signal's reason, so that a partial result never looks complete. Only
   * `follow` and live reads end without an error, because an abort is the usual way to leave them. If you need the
   * whole stream from a live read, call `signal.throwIfAborted()` after the loop.
   *
   * @defaultValue none.
   */
  signal?: AbortSignal | undefined
}

/** The options of `reader.messages`, `reader.read` and `reader.text`. */
export interface ReadOptions extends Abortable {
  /**
   * Where the read begins.
   *
   * | value | the read begins |
   * |---|---|
   * | `"start"` | at the start of the stream |
   * | `"now"` | at its current end |
   * | `{ offset: string }` | after the batch that returned this offset |
   * | `{ index: number }` | at the message with this index |
   * | `{ key: string }` | at the message with a consumer's `key`; the read throws if that message no longer exists |
   * | `{ tail: number }` | this many messages before the end |
   * | `{ time: Date }` | at this time |
   * | `{ checkpoint: string }` | at this [checkpoint](#writer) |
   *
   * With `tail`, `time` and `checkpoint`, the read starts on an append boundary. For example, if the last append had
   * 30 messages, `{ tail: 20 }` yields all 30.
   *
   * @defaultValue `"start"`.
   */
  from?: Position
  /**
   * With `true`, the read waits for new messages until the stream is closed. With `false`, it ends at the
   * current end of the stream.
   *
   * @defaultValue `true`.
   */
  live?: boolean
  /**
   * Keeps the read going until the stream is closed. Use it for a feed that is open all day, such as a
   * [user's notifications](guides/notifications.md).
   *
   * - The read keeps delivering while the tab is hidden.
   * - It waits for a missing stream, and then reads it from its start. It does the same if the stream
   *   expires or is deleted later.
   * - It survives outages of any length, even if the `token` function fails or returns an expired token in the
   *   meantime. As a result, it never reports an unreachable `url`.
   * - If retention has removed unread messages, it skips to the oldest remaining one.
   * - After a cluster restore, it continues with the first message that was appended since.
   *
   * The read still throws if the token is invalid or lacks permission, or if the `token` function throws an
   * `AuthenticationError`.
   *
   * @defaultValue `false`.
   */
  persistent?: boolean
}

/** The messages that `reader.read` yields at a time, with their position. */
export interface Batch<T> {
  /** The messages, oldest first. */
  messages: T[]
  /** The index of the first message, if the stream has indexes. */
  index: number | undefined
  /** The offset after the batch. */
  offset: string
  /** Whether the batch reaches the current end of the stream. */
  upToDate: boolean
  /** Whether this is the last batch of a closed stream. */
  closed: boolean
  /** Set on the last batch if the writer failed or died, which means that the stream is incomplete. */
  closeReason?: "lease_expired"
}

/** The result of `reader.page`. */
export interface Page<T> extends Pick<Batch<T>, "messages" | "index" | "offset"> {
  /** The cursor for the next older page, or `undefined` on the oldest page. */
  before: string | undefined
}

/** The result of `mainstem.create`. */
export interface StreamInfo {
  /** The offset at the end of the stream. */
  offset: string
  /** The index of the next message, if the stream has indexes. */
  nextIndex: number | undefined
  /** Whether the stream is closed. */
  closed: boolean
}

/** `lease_expired` means that the writer has died or failed, and `request` that it has finished or was stopped. */
export type CloseReason = "request" | "lease_expired"

/** The result of `reader.info`. */
export interface StreamMetadata extends StreamInfo {
  /** The [labels](http-api.md#labels) of the stream. */
  labels: Labels
  /**
   * [Why the stream was closed](http-api.md#why-a-stream-was-closed). It is `undefined` if the stream is
   * open, or has recorded no reason.
   */
  closeReason: CloseReason | undefined
  /** Set with `lease_expired`: `failure` if a client reported one, or `expiry` if the lease timed out. */
  closeCause?: "failure" | "expiry" | "unknown"
}

/** An entry in a [stream listing](http-api.md#list-streams). */
export interface StreamEntry {
  /** The name of the stream. */
  name: string
  /** The content type of the stream. */
  content_type: string
  /** The offset at the end of the stream. */
  next_offset: string
  /** Whether the stream is closed. */
  closed: boolean
  /** See `closeReason` in `reader.info`. */
  close_reason?: CloseReason
  /** See `closeCause` in `reader.info`. */
  close_cause?: "failure" | "expiry" | "unknown"
  /** The labels. */
  labels?: Labels
  /** When the stream was created. */
  created_at: string
  /** The size of the stream. */
  size_bytes: number
  /** When the stream was last written. */
  last_write_at?: string
  /** The TTL, if the stream has one. */
  ttl_seconds?: number
  /** The source, if the stream is a fork. */
  forked_from?: string
}

/** The list that `reader.follow` yields. */
export interface Folder {
  /**
   * The streams, sorted by name. Unchanged entries keep their identity, so React can skip their rows.
   */
  streams: StreamEntry[]
  /** The immediate subfolders, if `shallow` is set. */
  folders: string[]
}

/** An event of a folder. A listing has all its pages. */
export type FolderChange =
  | { type: "listing"; data: Listing }
  | { type: "stream"; data: StreamEntry }
  | { type: "folder" | "deleted"; data: { name: string } }

/** The options of `reader.list` and `reader.follow`. */
export interface ListOptions extends Abortable {
  /**
   * Omits the streams in subfolders.
   *
   * In this example, the list has `notes/1`, but not `notes/old/2`.
   *
   * ```ts
   * reader.list("notes/", { shallow: true })
   * ```
   *
   * @defaultValue `false`.
   */
  shallow?: boolean
  /**
   * Selects the streams that have all these labels. `true` matches any value of a label.
   *
   * ```ts
   * reader.list("jobs/", { labels: { state: "running", owner: true } })
   * ```
   *
   * @defaultValue no filter.
   */
  labels?: Record<string, string | true>
  /**
   * Omits the streams that have a label with this key.
   *
   * @defaultValue no filter.
   */
  withoutLabel?: string | undefined
}

/** The options of `reader.follow`. */
export interface FollowOptions extends ListOptions {
  /**
   * Lets the loop survive outages of any length, like a [persistent read](#persistent). Pass `true` if your page can
   * start during an outage. With `false`, the loop throws after `retrySeconds`.
   *
   * @defaultValue `true` once the first listing has arrived, so that a wrong `url` fails fast.
   */
  persistent?: boolean
}

/** The state of one read. */
interface Reading {
  readonly name: string
  /** The messages of each batch are the bytes of its response. */
  readonly isText: boolean
  readonly persistent: boolean
  /** The offset or position of the next request. */
  offset: string
}

interface Listing {
  streams: StreamEntry[]
  prefixes?: string[]
  next?: string
}

// The last batches of failed streams whose last message is the will.
const endsWithWill = /* @__PURE__ */ new WeakSet<object>()

/** With this header, a rule of the server neither creates a missing stream nor waits for it. */
export const noRules = { "Stream-Rules": "none" }

/** The client for browsers. It only reads and stops streams, which keeps your bundle small. */
export class Reader {
  protected readonly connection: Connection
  readonly #liveReads: LiveReads
  readonly #renewsToken: boolean

  constructor(options: ConnectionOptions) {
    this.connection = new Connection(options)
    this.#liveReads = new LiveReads(this.connection, options.sharedRequests)
    this.#renewsToken = typeof options.token === "function"
  }

  /**
   * Yields each message of a stream once, in order. It resumes where it left off after a network error or a node
   * failure. The loop ends when the stream is closed. Use `break` or `signal` to exit early.
   *
   * ```ts
   * for await (const message of reader.messages<{ text: string }>(streamName)) {
   *   console.log(message.text)
   * }
   * ```
   *
   * If the writer has failed or died, the last message is its [will](concepts.md#leases). Without a will, the loop
   * throws a `WriterFailedError` after the last message. `text` and `readBytes` do the same.
   */
  async *messages<T = unknown>(name: string, options: ReadOptions = {}): AsyncGenerator<T, void> {
    for await (const batch of this.#wholeStream<T>(name, options, false)) {
      for (const message of batch.messages) {
        if (endsQuietly(options)) return
        yield message
      }
    }
  }

  /**
   * Like `messages`, with the same options, but yields batches with their position. Save a batch's `offset` to resume
   * from it later. A batch can be empty. If the writer has failed, the loop does not throw, but the last batch has a
   * `closeReason`.
   *
   * ```ts
   * for await (const { messages, offset } of reader.read(streamName)) {
   *   console.log(messages, offset)
   * }
   * ```
   */
  read<T = unknown>(name: string, options: ReadOptions = {}): AsyncGenerator<Batch<T>, void> {
    return this.#batches(name, options, false)
  }

  /**
   * Reads a non-JSON stream, such as a log, and yields chunks of text. It takes the same options as `messages`, but
   * `index` and `tail` count appends.
   *
   * ```ts
   * for await (const text of reader.text(streamName)) process.stdout.write(text)
   * ```
   *
   * Chunks can split a line, but never a character. `\r` and `\r\n` are preserved, and invalid UTF-8 becomes U+FFFD.
   */
  async *text(name: string, options: ReadOptions = {}): AsyncGenerator<string, void> {
    const decoder = new TextDecoder("utf-8", { ignoreBOM: true })
    for await (const { messages, closed } of this.#wholeStream<ArrayBuffer>(name, options, true)) {
      const text = decoder.decode(messages[0], { stream: !closed })
      if (text) yield text
    }
  }

  /**
   * Like `text`, but yields raw bytes. A chunk can span several appends.
   *
   * ```ts
   * for await (const bytes of reader.readBytes(streamName)) process.stdout.write(bytes)
   * ```
   */
  async *readBytes(name: string, options: ReadOptions = {}): AsyncGenerator<Uint8Array, void> {
    for await (const { messages } of this.#wholeStream<ArrayBuffer>(name, options, true)) {
      if (messages[0]) yield new Uint8Array(messages[0])
    }
  }

  /** Returns the last messages of a stream, oldest first. Throws a `NotFoundError` if the stream does not exist. */
  async page<T = unknown>(
    name: string,
    {
      before = "now",
      limit = 50,
      signal,
    }: Abortable & {
      /**
       * Where the page ends. For pagination, pass the `before` of the previous result.
       *
       * ```ts
       * const { before } = await reader.page(streamName)
       * if (before) show(await reader.page(streamName, { before }))
       * ```
       *
       * @defaultValue the end of the stream.
       */
      before?: string | undefined
      /**
       * The page size in messages. Pages never split an append, so they can be larger.
       *
       * @defaultValue `50`.
       */
      limit?: number
    } = {},
  ): Promise<Page<T>> {
    // Unlike an offset, a position also fits a deleted stream of this name, whose page a cache can still have.
    const cursor = before.includes(":") ? `&cursor=${Math.random()}` : ""
    const query = `?before=${encodeURIComponent(before)}&limit=${limit}${cursor}`
    const response = await this.connection.stream(name, { signal }, query)
    const { messages, index, offset } = await batchOf<T>(response, { name })
    const start = response.headers.get("Stream-Start-Offset") ?? undefined
    const isOldest = !messages.length || index === 0 || start === response.headers.get("Stream-Earliest-Offset")
    return { messages, index, offset, before: isOldest ? undefined : start }
  }

  /**
   * Returns the current state of a stream, or `undefined` if the stream does not exist. Like any read, it resets the
   * stream's TTL.
   *
   * ```ts
   * const info = await reader.info(streamName)
   * if (info?.closeReason === "lease_expired") console.log("The writer has failed.")
   * ```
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

  /**
   * Yields an [entry](http-api.md#list-streams) for each stream whose name begins with a prefix, sorted by
   * name. It omits the streams that the token cannot read.
   *
   * ```ts
   * for await (const entry of reader.list(path`users/${user}/`)) {
   *   console.log(entry.name, entry.size_bytes)
   * }
   * ```
   */
  async *list(prefix: string, options: ListOptions = {}): AsyncGenerator<StreamEntry, void> {
    for await (const page of this.#listings(listPath(prefix, options), "", options.signal)) yield* page.streams
  }

  /**
   * Yields a folder's full listing immediately, and again after each change. It also takes the options of `list`, and
   * runs until you leave the loop or abort `signal`.
   *
   * ```ts
   * for await (const { streams } of reader.follow("notes/", { signal })) show(streams)
   * ```
   */
  async *follow(prefix: string, options: FollowOptions = {}): AsyncGenerator<Folder, void> {
    const { signal } = options
    let streams = new Map<string, StreamEntry>()
    let folders = new Set<string>()
    let last: Folder | undefined
    try {
      for await (const changes of this.#lastingChanges(prefix, options)) {
        for (const { type, data } of changes) {
          if (type === "stream") streams.set(data.name, data)
          if (type === "folder") folders.add(data.name)
          if (type === "deleted" && !streams.delete(data.name)) folders.delete(data.name)
          if (type !== "listing") continue
          streams = new Map(data.streams.map((entry) => [entry.name, reuse(streams.get(entry.name), entry)]))
          folders = new Set(data.prefixes)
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
   * @internal Yields the events that arrive together. Unlike `follow`, it keeps no list. `filter` has further
   * parameters, which shared requests do not apply.
   */
  async *folderChanges(prefix: string, options: ListOptions, filter = ""): AsyncGenerator<FolderChange[], void> {
    const path = listPath(prefix, options) + filter
    for await (const events of this.#liveReads.follow(this.#folderRead(prefix, options, path), options.signal)) {
      const changes = events.map(({ type, data }) => ({ type, data: JSON.parse(data) as unknown }) as FolderChange)
      for (const { type, data } of changes) {
        if (type !== "listing") continue
        data.prefixes ??= []
        for await (const page of this.#listings(path, data.next, options.signal)) {
          data.streams.push(...page.streams)
          data.prefixes.push(...(page.prefixes ?? []))
        }
      }
      yield changes
    }
  }

  /**
   * Closes a stream, and aborts its [writer's signal](#writer). Use it for a stop button. The optional second
   * argument becomes the last message. The result is `false` if the stream was already closed. Requires the `append`
   * scope.
   *
   * ```ts
   * await reader.stop(streamName, { stopped: true })
   * ```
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

  /** Returns a stream's URL on the first configured node. */
  url(name: string): string {
    return `${this.connection.nodes[0]}${this.connection.basePath}${escapeName(name)}`
  }

  /**
   * A `fetch` for the official client. It adds the token, fails over between nodes, and repairs broken responses. To
   * avoid duplicates, it retries an append only if the request carries producer headers.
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
    const reply = await this.connection.send(request.url.slice(node.length), { method, headers, signal, body, part })
    if (reply instanceof WholeReply) return reply.toResponse()
    if (!isEventStream(reply)) return reply
    const events = readableOf((cancelled) => wholeEventsOf(reply, cancelled))
    return responseWith(events, reply, reply.url)
  }

  // Each connection begins with a listing, so an outage loses no change.
  async *#lastingChanges(prefix: string, options: FollowOptions): AsyncGenerator<FolderChange[], void> {
    for (let failures = 0, hasListing = false; !options.signal?.aborted;) {
      try {
        for await (const changes of this.folderChanges(prefix, options)) {
          failures = 0
          hasListing = true
          yield changes
        }
      } catch (error) {
        if (!(options.persistent ?? hasListing) || !canPass(error, hasListing, this.#renewsToken)) throw error
        await sleep(persistentPauseMs(failures++), options.signal)
      }
    }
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

  #folderRead(prefix: string, options: ListOptions, path: string): LiveRead<ServerEvent[]> {
    const { connection } = this
    return {
      async *alone(signal, keepsToken) {
        yield* eventsOf(await connection.request(`${path}&live=sse`, { signal, keepsToken }, isEventStream))
        await sleep(2 * times.momentMs * Math.random(), signal)
      },
      async poll(init) {
        const isJson = ({ headers }: Reply) => !!headers.get("Content-Type")?.startsWith("application/json")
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

  // For callers that do not see the batches, and would take the end of a failed stream for that of a finished one.
  async *#wholeStream<T>(name: string, options: ReadOptions, isText: boolean): AsyncGenerator<Batch<T>, void> {
    for await (const batch of this.#batches<T>(name, options, isText)) {
      yield batch
      if (batch.closeReason && !endsWithWill.has(batch) && !endsQuietly(options)) {
        throw new WriterFailedError(`The writer of ${name} has failed or died, so the stream is incomplete.`)
      }
    }
  }

  async *#batches<T>(name: string, options: ReadOptions, isText: boolean): AsyncGenerator<Batch<T>, void> {
    const { from = "start", live = true, persistent = false } = options
    if (endsQuietly(options)) return
    const reading = { name, isText, persistent, offset: offsetOf(from) }
    const { index, key } = from as { index?: number; key?: string }
    let first = index ?? Number(key?.split(":").at(-1) ?? 0)
    const end = childOf(options.signal)
    const { signal } = end
    try {
      for (let failures = 0, hasContact = false, lost: string | undefined; ;) {
        try {
          if (lost === reading.offset) {
            reading.offset = await survivingEnd(this.connection, name, lost, signal)
            first = 0
          }
          for await (const batch of live ? this.#live<T>(reading, signal) : this.#stored<T>(reading, { signal })) {
            signal.throwIfAborted()
            failures = 0
            hasContact = true
            if (batch.index !== undefined && batch.index < first) {
              batch.index += batch.messages.splice(0, first - batch.index).length
            }
            yield batch
            if (live ? batch.closed : batch.upToDate) return
            // A node without a leader would repeat this batch for ever. It refuses this request, which then waits for a
            // leader or moves to another node.
            if (!batch.upToDate && !batch.messages.length) await this.info(name, end)
          }
          return
        } catch (error) {
          if (endsQuietly(options)) return
          if (persistent && isLost(error, reading.offset)) lost = reading.offset
          else if (!persistent || !(isOvertaken(error) || canPass(error, hasContact, this.#renewsToken))) throw error
          const isMissing = error instanceof NotFoundError
          // An offset stays until a node refuses it, so a mistaken 404 repeats no message.
          if (isOvertaken(error) || (isMissing && /now|:/.test(reading.offset))) {
            reading.offset = "-1"
            first = 0
          }
          hasContact ||= isMissing
          await sleep(persistentPauseMs(failures++), signal)
          // If the token cannot list, the read polls.
          if (isMissing) await this.#created(name, signal).catch(noop)
        }
      }
    } finally {
      end.abort()
    }
  }

  // Waits until a stream exists. Unlike a read of the stream, a live listing can wait without a rule.
  async #created(name: string, signal: AbortSignal): Promise<void> {
    for await (const { streams } of this.follow(name, { shallow: true, persistent: false, signal })) {
      if (streams.some((entry) => canonicalName(entry.name) === canonicalName(name))) return
    }
  }

  async *#stored<T>(reading: Reading, init: RequestOptions): AsyncGenerator<Batch<T>, void> {
    for (;;) {
      const batch = await this.#next<T>(reading, init)
      yield batch
      if (batch.upToDate) return
    }
  }

  // SSE turns each line end into LF, so text comes from long-polls.
  async *#polled<T>(reading: Reading, signal: AbortSignal, keepsToken: boolean): AsyncGenerator<Batch<T>, void> {
    yield* this.#stored<T>(reading, { signal, keepsToken, isUrgent: true })
    if (!reading.persistent) await whileHidden(signal)
    for (;;) {
      const batch = await this.#next<T>(reading, { signal, keepsToken: true }, "&live=long-poll")
      yield batch
      // A node that is stopping responds at once.
      if (!batch.messages.length) await sleep(times.momentMs * Math.random(), signal)
    }
  }

  async #next<T>(reading: Reading, init: RequestOptions, mode = ""): Promise<Batch<T>> {
    const response = await this.connection.stream(reading.name, init, uncachedQuery(reading.offset) + mode)
    const batch = await batchOf<T>(response, reading)
    reading.offset = batch.offset
    return batch
  }

  async *#live<T>(reading: Reading, signal: AbortSignal): AsyncGenerator<Batch<T>> {
    const { name, isText } = reading
    // A rule can let a read wait for the stream. Its repetition from "now" would skip the first messages.
    if (reading.offset === "now") {
      const end = this.connection.stream(name, { signal, headers: noRules, isUrgent: true }, "?offset=now")
      reading.offset = (await end.then(infoOf, ignore(NotFoundError)))?.offset ?? "-1"
    }
    const read: LiveRead<Batch<T>> = {
      alone: (end, keepsToken) => (isText ? this.#polled(reading, end, keepsToken) : this.#session(reading, end)),
      poll: async (init) => {
        const { offset } = reading
        const query = `${uncachedQuery(offset)}&ticket=new`
        const send = (signal: AbortSignal) => this.connection.stream(name, { ...init, signal }, query)
        // A read without an offset begins at the start and never waits. It needs no header that a proxy could refuse.
        const probe = () =>
          offset === "-1"
            ? this.connection.stream(name, init, query.replace("offset=-1&", ""))
            : this.connection.stream(name, { ...init, headers: noRules }, query)
        const mayBeMissing = offset === "-1" || offset.includes(":")
        const response = await (mayBeMissing ? whenCreated(probe, send, init.signal) : send(init.signal))
        const value = await batchOf<T>(response, reading)
        const part = { stream: escapeName(name), offset: value.offset, ticket: response.headers.get("Stream-Ticket") }
        return { value, part: value.upToDate ? part : undefined }
      },
      // For text, the events of a shared request only announce that there is more to read.
      valuesOf: (events, end) =>
        isText ? this.#stored(reading, { signal: end, keepsToken: true }) : batchesOf(events),
      pausesWhenHidden: !reading.persistent,
    }
    for await (const batch of this.#liveReads.follow(read, signal)) {
      reading.offset = batch.offset
      yield batch
    }
  }

  // The stored data comes without SSE, because these responses are compressed and state the content type. The official
  // client would create a Response for each batch, and pass it through several more streams.
  async *#session<T>({ name, offset, persistent }: Reading, signal: AbortSignal): AsyncGenerator<Batch<T>> {
    const query = () => `?offset=${encodeURIComponent(offset)}`
    const connect = async (cursor?: string) => {
      if (!persistent) await whileHidden(signal)
      const live = `${query()}&live=sse${cursor ? `&cursor=${encodeURIComponent(cursor)}` : ""}`
      return this.connection.stream(name, { signal, keepsToken: true }, live)
    }
    let connecting: Promise<Reply> | undefined
    for (let keepsToken = false; !connecting; keepsToken = true) {
      const stored = await this.connection.stream(name, { signal, keepsToken, isUrgent: true }, query())
      const batch = await batchOf<T>(stored, { name })
      offset = batch.offset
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

// Reports whether a live read was aborted. Any other read throws the reason, because its end means "complete".
function endsQuietly({ live = true, signal }: ReadOptions): boolean {
  if (!live) signal?.throwIfAborted()
  return !!signal?.aborted
}

export function infoOf({ headers }: Reply): StreamInfo {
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

// A shared request lacks this filter.
function selected(entries: StreamEntry[], { withoutLabel }: ListOptions): StreamEntry[] {
  return withoutLabel ? entries.filter((entry) => !Object.keys(entry.labels ?? {}).includes(withoutLabel)) : entries
}

async function batchOf<T>(response: Reply, { name, isText }: { name: string; isText?: boolean }): Promise<Batch<T>> {
  const { headers } = response
  const type = headers.get("Content-Type") ?? ""
  if (isText && /^application\/json\s*(;|$)/i.test(type)) {
    throw new InvalidRequestError(`${name} is a JSON stream. Use messages.`)
  }
  if (!isText && !/^application\/json/i.test(type)) {
    throw new InvalidRequestError(`${name} is not a JSON stream. Use text.`)
  }
  const { offset, closed, nextIndex } = infoOf(response)
  const index = headers.get("Stream-Index")
  const messages = isText ? [await response.arrayBuffer()].filter((bytes) => bytes.byteLength) : await response.json()
  const upToDate = headers.has("Stream-Up-To-Date")
  const batch = { messages: messages as T[], index: index ? +index : nextIndex, offset, closed, upToDate }
  return withFailure(batch, headers.get("Stream-Close-Reason"), headers.has("Stream-Close-Will"))
}

function withFailure<T>(batch: Batch<T>, reason: string | null | undefined, hasWill: boolean | undefined): Batch<T> {
  if (reason === "lease_expired") batch.closeReason = reason
  if (hasWill) endsWithWill.add(batch)
  return batch
}

function* batchesOf<T>(events: ServerEvent[]): Generator<Batch<T>> {
  let messages: T[] = []
  for (const { type, data } of events) {
    if (type === "data") messages = JSON.parse(data) as T[]
    if (type !== "control") continue
    const control = JSON.parse(data) as Control
    const { streamNextOffset, streamNextIndex, upToDate, streamClosed } = control
    const index = streamNextIndex === undefined ? undefined : streamNextIndex - messages.length
    const batch = { messages, index, offset: streamNextOffset, upToDate: !!upToDate, closed: !!streamClosed }
    yield withFailure(batch, control.streamCloseReason, control.streamCloseWill)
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

function offsetOf(from: Position): string {
  if (from === "start") return "-1"
  if (typeof from === "string") return from
  // The server checks the value.
  for (const kind of ["offset", "index", "key", "tail", "time", "checkpoint"]) {
    const value = (from as Record<string, string | number | Date> | null)?.[kind]
    if (value === undefined) continue
    return (kind === "offset" ? "" : `${kind}:`) + (value instanceof Date ? value.toJSON() : value)
  }
  throw new InvalidRequestError('from is no position. Use "start" or { index: 0 }.')
}
