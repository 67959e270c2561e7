import { BackoffDefaults, stream } from "@durable-streams/client"
import { Connection, type ConnectionOptions } from "./connection.ts"
import { ClosedError, ignore, InvalidRequestError, NotFoundError, WrongUrlError } from "./errors.ts"
import { escapeName } from "./names.ts"
import { childOf, noop, valuesOf } from "./streams.ts"

/**
 * Where a read begins. `index` begins exactly at this message, and `offset` after the batch that returned it. `tail`
 * and `time` begin at the start of an append, so `tail` can return more messages.
 */
export type Position =
  | "start"
  | "now"
  | { offset: string }
  | { index: number }
  | { tail: number }
  | { time: Date }
  | { checkpoint: string }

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

/** An entry of the list of streams, with the fields of docs/http-api.md. */
export interface StreamEntry {
  name: string
  content_type: string
  next_offset: string
  closed: boolean
  created_at: string
  size_bytes: number
  last_write_at?: string
  ttl_seconds?: number
  forked_from?: string
}

/** Reads JSON streams. It is the client for browsers. */
export class Reader {
  protected readonly connection: Connection

  constructor(options: ConnectionOptions) {
    this.connection = new Connection(options)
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
    const first = typeof from === "object" && "index" in from ? from.index : 0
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
    const query = `?before=${encodeURIComponent(before)}&limit=${limit}`
    const response = await this.connection.stream(name, { signal: signal ?? null }, query)
    const { messages, index, offset } = await batchOf<T>(response, name)
    const start = response.headers.get("Stream-Start-Offset") ?? undefined
    const isOldest = !messages.length || index === 0 || start === response.headers.get("Stream-Earliest-Offset")
    return { messages, index, offset, before: isOldest ? undefined : start }
  }

  /** Returns the end of a stream, or `undefined` if it does not exist. Like each read, it renews the TTL. */
  async info(name: string, { signal }: Abortable = {}): Promise<StreamInfo | undefined> {
    // The response to HEAD would not contain the reason of an error.
    const request = this.connection.stream(name, { signal: signal ?? null }, "?offset=now")
    const response = await request.catch(ignore(NotFoundError))
    return response && infoOf(response)
  }

  /** Returns the streams that begin with `prefix` and that the token can read, sorted by name. */
  async *list(prefix: string, { signal }: Abortable = {}): AsyncGenerator<StreamEntry, void> {
    let after: string | undefined = ""
    while (after !== undefined) {
      const path: string = `${listPath(prefix)}&limit=1000${after && `&after=${encodeURIComponent(after)}`}`
      const page = await this.connection.json<{ streams: StreamEntry[]; next?: string }>(path, { signal: signal ?? null })
      yield* page.streams
      after = page.next
    }
  }

  /**
   * Closes a stream, which aborts the signal of its writer. `last` becomes the last message, unless the stream is
   * already closed. The token needs the scope `append`.
   */
  async stop(name: string, last?: unknown): Promise<void> {
    const headers = { "Content-Type": "application/json", "Stream-Closed": "true" }
    const body = last === undefined ? null : JSON.stringify([last])
    await this.connection.stream(name, { method: "POST", headers, body }).catch(ignore(ClosedError))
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
    if (!node) throw new WrongUrlError("This fetch accepts only URLs of its nodes. Use url(name).")
    const { method, headers } = request
    const body = await request.arrayBuffer()
    const signal = init?.signal ?? request.signal
    return this.connection.send(request.url.slice(node.length), { method, headers, signal, body: body.byteLength ? body : null })
  }

  async *#stored<T>(name: string, offset: string, signal: AbortSignal): AsyncGenerator<Batch<T>> {
    for (;;) {
      const response = await this.connection.stream(name, { signal }, `?offset=${encodeURIComponent(offset)}`)
      const batch = await batchOf<T>(response, name)
      offset = batch.offset
      yield batch
    }
  }

  async *#live<T>(name: string, offset: string, signal: AbortSignal): AsyncGenerator<Batch<T>> {
    let index: number | undefined
    let isFirst = true
    const session = await stream<T>({
      url: this.url(name),
      offset,
      live: "sse",
      signal,
      fetch: async (url, init) => {
        signal.throwIfAborted() // The client can reconnect after an abort.
        const response = await this.connection.stream(name, init, new URL(url as string).search)
        if (isFirst) index = firstIndexOf(response, name)
        isFirst = false
        return response
      },
      // The connection repeats requests. By default, the client would end silently after three short responses.
      backoffOptions: { ...BackoffDefaults, maxRetries: 0 },
      sseResilience: { maxShortConnections: Infinity, backoffMaxDelay: 1000 },
      warnOnHttp: false,
    })
    const { readable, writable } = new TransformStream<Batch<T>, Batch<T>>()
    const queue = writable.getWriter()
    const fail = (error: unknown) => void queue.abort(error).catch(noop)
    signal.addEventListener("abort", fail)
    session.closed.catch(fail)
    signal.throwIfAborted()
    session.subscribeJson(({ items, offset, upToDate, streamClosed }) => {
      const batch = { messages: [...items], index, offset, upToDate, closed: streamClosed }
      if (index !== undefined) index += items.length
      return queue.write(batch)
    })
    yield* valuesOf(readable)
  }
}

export function infoOf({ headers }: Response): StreamInfo {
  const nextIndex = headers.get("Stream-Next-Index")
  return {
    offset: headers.get("Stream-Next-Offset") ?? "",
    nextIndex: nextIndex ? Number(nextIndex) : undefined,
    closed: headers.has("Stream-Closed"),
  }
}

export function listPath(prefix: string): string {
  return `/v1/streams?prefix=${prefix && encodeURIComponent(escapeName(prefix))}`
}

async function batchOf<T>(response: Response, name: string): Promise<Batch<T>> {
  const index = firstIndexOf(response, name)
  const { offset, closed } = infoOf(response)
  const messages = (await response.json()) as T[]
  return { messages, index, offset, closed, upToDate: response.headers.has("Stream-Up-To-Date") }
}

function firstIndexOf(response: Response, name: string): number | undefined {
  if (!/^application\/json/i.test(response.headers.get("Content-Type") ?? "")) {
    throw new InvalidRequestError(`${name} is not a JSON stream. Read it with the official client and reader.fetch.`)
  }
  const index = response.headers.get("Stream-Index")
  return index ? Number(index) : infoOf(response).nextIndex
}

function offsetOf(from: Position): string {
  if (from === "start") return "-1"
  if (typeof from === "string") return from
  if ("offset" in from) return from.offset
  if ("index" in from) return `index:${from.index}`
  if ("tail" in from) return `tail:${from.tail}`
  return "time" in from ? `time:${from.time.toISOString()}` : `checkpoint:${from.checkpoint}`
}
