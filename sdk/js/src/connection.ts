// Sends a request, and repeats it at other nodes.
import { Credentials, type Token, type TokenSource } from "./credentials.ts"
import {
  AuthenticationError,
  describeError,
  errorOf,
  InvalidRequestError,
  MainstemError,
  UnavailableError,
  urlRemedy,
  WrongUrlError,
} from "./errors.ts"
import { Failover } from "./failover.ts"
import { Gate } from "./gate.ts"
import { escapeName } from "./names.ts"
import { type Reply, responseWith, WholeReply } from "./replies.ts"
import { defaultRetryMs, isRepeatable, isTemporary, lacksReaders, pauseMs, uploadMs } from "./retries.ts"
import { isServer } from "./runtime.ts"
import { childOf, readableOf, sleep, unlessAborted, valuesOf } from "./streams.ts"
import type { Doubt } from "./temporary.ts"
import { times } from "./times.ts"

/** The options of a client. */
export interface ConnectionOptions {
  /**
   * A node or load balancer URL, or a list of node URLs. For writers and adapters, use an address that has no cache
   * in front of it.
   *
   * The client sends all requests to one node. It fails over to the next if a request fails, or if the node is silent
   * for 15 seconds (45 seconds during a live read). A large request gets more time.
   *
   * On a server, a burst of calls runs 64 reads and 64 writes at a time. Live reads and writers never wait for them.
   */
  url: string | URL | readonly (string | URL)[]
  /**
   * An API key or a token, without the `Bearer` prefix. If your tokens expire, pass a function that returns the
   * current one. [Renew a token](#renew-a-token) explains when the client calls it.
   *
   * @defaultValue no token.
   */
  token?: TokenSource | undefined
  /**
   * How long the client caches the `token` function's result. Raise it if the function is slow or expensive. A
   * rejected token is refreshed immediately.
   *
   * @defaultValue `1`.
   */
  tokenSeconds?: number
  /**
   * Extra headers for every request, for example for an authorisation service.
   *
   * @defaultValue none.
   */
  headers?: Record<string, string>
  /**
   * The URL path prefix for streams. Set it only if you have changed the server's `http.stream_base_path`.
   *
   * @defaultValue `"/v1/stream"`.
   */
  basePath?: string
  /**
   * How long the client retries after a network error or a 408, 429 or 5xx response. It never retries 501, or 507
   * (disk full). The initial default is short, so that a wrong `url` fails fast. Use `Infinity` in a browser that can
   * be offline.
   *
   * An append without an `id` is retried for at most five minutes after an attempt that may have been stored, because
   * the nodes then [forget it](http-api.md#temporary-producers).
   *
   * @defaultValue `60`, but `2` until a node has responded for the first time.
   */
  retrySeconds?: number
  /**
   * A custom `fetch`, for example to send cookies. In React Native, pass the one from `expo/fetch`.
   *
   * ```ts
   * new Reader({
   *   url,
   *   fetch: (input, init) => fetch(input, { ...init, credentials: "include" }),
   * })
   * ```
   *
   * @defaultValue the global `fetch`.
   */
  fetch?: typeof fetch
  /**
   * Lets the client use one request for several streams. It does so in two cases:
   *
   * - **Batched appends.** Concurrent appends to different streams travel
   *   [in one request](http-api.md#append-to-many-streams), which saves CPU time. A call of `append` never waits
   *   for others. A writer's message waits up to 12 ms, unless you await each write.
   * - **Multiplexed reads.** A client's live reads [share one request](http-api.md#multiplexed-reads).
   *
   * If your custom `fetch` adds per-user credentials, such as a cookie, do not enable this option: a batch would send
   * several users' messages with one user's cookie.
   *
   * @defaultValue `true`. For appends, the default is `false` if you have set `fetch`.
   */
  sharedRequests?: boolean
}

export interface RequestOptions extends RequestInit {
  /** The caller needs only these bytes of a response with status 200, so no later ones are received. */
  part?: Part | undefined
  /** How long one attempt can receive nothing. */
  silenceMs?: number
  /** The request continues an operation, so the last result of the token function is sufficient. */
  keepsToken?: boolean
  /** The request never waits behind a burst of calls. Live reads, `silenceMs` and `keepsToken` imply this. */
  isUrgent?: boolean
  /** Records the failed attempts of an append, and ends its retries when they are no longer safe. */
  doubt?: Doubt
}

/** The bytes from `start` to before `end`. */
export interface Part {
  start: number
  end: number
}

// Without a reason, the abort at the end of each request would create an error with a stack trace.
const finished = new Error("The request has ended.")

/**
 * Sends requests. `Failover` chooses their node, `Credentials` their token, and retries.ts decides about repetitions.
 *
 * Its state consists of plain values. In Cloudflare Workers, a promise, timer or signal works only for the incoming
 * request that has created it.
 */
export class Connection {
  readonly nodes: string[]
  readonly basePath: string
  /** Gets the bodies of a response with status 413 and of its request. If it returns `true`, the request is repeated. */
  makeRoom?: (refusal: string, body: RequestInit["body"]) => Promise<boolean>
  /** When a node has last had no room for a live read. */
  fullAt = -Infinity
  readonly #options: ConnectionOptions
  readonly #failover: Failover
  readonly #credentials: Credentials | undefined
  // For each node. Reads have their own gate, because they can wait for a write. A browser has its own limit.
  readonly #gates: { read: Gate; write: Gate }[]
  #contacted = false
  #cannotStream = false

  constructor(options: ConnectionOptions) {
    this.#options = options
    this.basePath = `/${options.basePath ?? "v1/stream"}/`.replace(/\/+/g, "/")
    this.#failover = new Failover(options.url, this.basePath)
    this.nodes = this.#failover.nodes
    this.#gates = isServer() ? this.nodes.map(() => ({ read: new Gate(), write: new Gate() })) : []
    if (options.token) this.#credentials = new Credentials(options.token, options.tokenSeconds)
  }

  /** Sends a request for a stream, and throws unless it succeeds. */
  stream(name: string, init?: RequestOptions, query = ""): Promise<Reply> {
    const isStream = (response: Reply) => {
      // After the status 301, 302 or 303, `fetch` sends a GET, whose success says nothing about the write.
      const isRead = response.headers.has("Stream-Up-To-Date") || response.headers.has("Stream-Index")
      if (isRead && init?.method && init.method !== "GET" && init.method !== "HEAD") throw redirected(response)
      return response.headers.has("Stream-Next-Offset") || isEventStream(response)
    }
    return this.request(this.basePath + escapeName(name) + query, init, isStream)
  }

  /** Returns the JSON of a successful response. */
  async json<T>(path: string, init?: RequestOptions): Promise<T> {
    const response = await this.request(path, init)
    return (await response.json().catch(() => {
      throw foreign(response)
    })) as T
  }

  /** Throws unless the request succeeds. An unexpected response comes from another kind of server. */
  async request(path: string, init: RequestOptions = {}, isExpected?: (response: Reply) => boolean): Promise<Reply> {
    // No cache answers a POST, and with "no-store" Chromium would send a preflight request before each one.
    const response = await this.send(path, { ...(init.method !== "POST" && { cache: "no-store" }), ...init })
    if (!response.ok) throw await errorOf(response, `${init.method ?? "GET"} ${urlOf(response)}`)
    if (isExpected?.(response) === false) throw foreign(response)
    return response
  }

  /** Returns the first response that a repetition would not change, or the last one. */
  async send(path: string, init: RequestOptions = {}): Promise<Response | WholeReply> {
    const common = this.#options.headers
    const headers = new Headers(common ?? init.headers)
    if (common) new Headers(init.headers).forEach((value, name) => headers.set(name, value))
    const credentials = this.#credentials
    const { token, retrySeconds } = this.#options
    let bearer = init.keepsToken || typeof token === "string" ? credentials?.last : undefined
    let rejected: Token | undefined
    // `fetch` hides progress. Repeated uploads that break count as moving, together for the time of a very slow link.
    // A request gets one more second for each 50 KB, and its repetition five seconds for each 50 KB.
    let movingMsMax = uploadMs(init.body, 1)
    for (let failures = 0, firstFailure = 0, refreshed = false; ;) {
      init.signal?.throwIfAborted()
      init.doubt?.checkRetry()
      const node = this.#failover.current
      let retryMsMax = Infinity
      let sentAt = 0
      let response: Response | WholeReply | undefined, error: unknown
      try {
        if (credentials) {
          bearer ??= await credentials.get(init.signal, rejected)
          headers.set("Authorization", `Bearer ${bearer.text}`)
        }
        sentAt = Date.now()
        response = await this.#attempt(node, path, { ...init, headers }, failures)
      } catch (cause) {
        init.signal?.throwIfAborted()
        if (cause instanceof AuthenticationError || cause instanceof InvalidRequestError) throw cause
        // A TypeError is a failure of fetch in the token function.
        if (!(cause instanceof TypeError || cause instanceof MainstemError)) {
          if (!credentials?.last && retrySeconds === undefined) throw cause
          retryMsMax = times.tokenMs // Its own error says nothing about the network.
        }
        error = cause
      }
      const status = response?.status
      const renews = status === 403 ? credentials?.mayHelp(bearer, refreshed) : status === 401 && !refreshed
      if (renews && typeof token === "function") {
        refreshed = true
        rejected = bearer
        bearer = undefined
        continue
      }
      if (status === 413 && (await this.makeRoom?.(await response!.clone().text(), init.body))) continue
      if (response && !isTemporary(response.status)) return response
      if (response && path.includes("live=") && (await lacksReaders(response))) this.fullAt = performance.now()

      if (sentAt) init.doubt?.note(sentAt, response ? await errorOf(response.clone(), "") : (error as Error))
      refreshed = false
      const tookMs = Date.now() - sentAt
      if (failures && sentAt && !response && tookMs < movingMsMax) {
        movingMsMax -= tookMs
        firstFailure += tookMs
      }
      firstFailure ||= Date.now()
      const limited = status === 429
      if (!limited) this.#failover.leave(node)
      const triedAll = ++failures >= this.nodes.length
      const retryMs = retrySeconds === undefined ? defaultRetryMs(this.#contacted) : retrySeconds * 1000
      const isFinal = (!token || bearer) && !isRepeatable(init.method, headers)
      if (isFinal || (triedAll && Date.now() - firstFailure >= Math.min(retryMs, retryMsMax))) {
        if (response) return response
        throw error
      }
      if (triedAll || limited) await sleep(pauseMs(failures, response), init.signal)
    }
  }

  // Returns a response whose body cannot break: either the whole body has arrived, or it has events and just ends.
  async #attempt(node: number, path: string, init: RequestOptions, failures: number): Promise<Response | WholeReply> {
    const url = this.nodes[node] + path
    const live = /[?&]live=(\w+)/.exec(path)?.[1]
    const silenceMs = init.silenceMs ?? (live ? times.liveSilenceMs : times.silenceMs) + uploadMs(init.body, failures)
    const attempt = childOf(init.signal)
    const { signal } = attempt
    const isUrgent = live || init.isUrgent || init.keepsToken || init.silenceMs
    const isRead = (init.method ?? "GET") === "GET"
    const gate = isUrgent ? undefined : this.#gates[node]?.[isRead ? "read" : "write"]
    let timer: ReturnType<typeof setTimeout>
    const watch = (heardAt = Date.now()) => {
      clearTimeout(timer)
      if (signal.aborted) return
      const restMs = heardAt + silenceMs - Date.now()
      if (restMs <= 0) this.#failover.leaveSilent(node)
      if (restMs <= 0 || this.#failover.isAbandoned(node, heardAt, !!live)) {
        const timeout = new Error("timeout")
        gate?.reject(timeout)
        attempt.abort(timeout)
      } else timer = setTimeout(() => watch(heardAt), Math.min(times.beatMs, restMs))
    }
    signal.addEventListener("abort", () => clearTimeout(timer))

    async function* chunks(body: ReadableStream<Uint8Array<ArrayBuffer>>) {
      try {
        watch()
        for await (const chunk of valuesOf(body, signal)) {
          clearTimeout(timer) // A slow caller is no silent node.
          yield chunk
          watch()
        }
      } finally {
        attempt.abort(finished)
      }
    }

    let response: Response | undefined
    try {
      if (this.#cannotStream && live === "sse") throw cannotStream()
      // A read can wait for the creation of its stream, and must not hold up the others for so long.
      if (gate) await unlessAborted(gate.enter(signal, isRead ? times.patienceMs : times.outageMs), signal)
      watch()
      response = await unlessAborted((this.#options.fetch ?? fetch)(url, { ...init, signal }), signal)
      this.#contacted = true
      const stream = response.body?.getReader && response.body
      this.#cannotStream = !stream && response.body !== null
      const lastUrl = response.url || url
      if (isEventStream(response)) {
        if (!stream) throw cannotStream()
        clearTimeout(timer!)
        const events = readableOf((cancelled) => {
          cancelled.onabort = () => attempt.abort()
          return untilBreak(chunks(stream), init.signal)
        })
        return responseWith(events, response, lastUrl)
      }
      const whole = stream ? chunks(stream) : [new Uint8Array(await response.arrayBuffer())]
      const bytes = await join(init.part && response.status === 200 ? cut(whole, init.part) : whole)
      attempt.abort(finished)
      // A runtime without streams can also lack TextDecoder.
      return stream ? new WholeReply(bytes, response, lastUrl) : responseWith(bytes, response, lastUrl)
    } catch (cause) {
      attempt.abort()
      if (cause instanceof InvalidRequestError) throw cause
      const detail = describeError(cause)
      if (response) {
        const text = `The body of the response from ${this.nodes[node]} cannot be read (${detail}).`
        throw new UnavailableError(`${text} Check the network and each proxy.`, { cause })
      }
      const text = `No node responds at ${this.nodes.join(", ")} (${detail}).`
      throw this.#contacted
        ? new UnavailableError(`${text} Run mainstem doctor.`, { cause })
        : new WrongUrlError(`${text} Check url and http.cors_origins, and start the node.`, { cause })
    }
  }

  /** Returns a function that gives up the node that gets the next request. */
  leaver(): () => void {
    const node = this.#failover.current
    return () => this.#failover.leave(node)
  }
}

function cannotStream(): Error {
  return new InvalidRequestError("This fetch cannot stream. Use another, or live: false.")
}

function foreign(response: Reply): Error {
  return new WrongUrlError(`The response of ${urlOf(response)} is not from Mainstem, or lacks headers. ${urlRemedy}`)
}

function redirected(response: Reply): Error {
  return new WrongUrlError(`A redirect to ${urlOf(response)} has turned a write into a read. ${urlRemedy}`)
}

function urlOf({ url }: Reply): string {
  return url.split("?")[0]!
}

async function* cut(chunks: AsyncIterable<Uint8Array> | Uint8Array[], { start, end }: Part) {
  let position = 0
  for await (const chunk of chunks) {
    if (position + chunk.length > start) yield chunk.subarray(Math.max(0, start - position), end - position)
    position += chunk.length
    if (position >= end) return
  }
}

// Returns the bytes of a body, or null if it is empty. A Blob would copy them twice.
async function join(chunks: AsyncIterable<Uint8Array> | Uint8Array[]): Promise<Uint8Array<ArrayBuffer> | null> {
  const parts = []
  for await (const chunk of chunks) parts.push(chunk)
  const whole = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0))
  let position = 0
  for (const part of parts) {
    whole.set(part, position)
    position += part.length
  }
  return whole.length ? whole : null
}

// A broken response becomes a normal end, after which the client reconnects.
async function* untilBreak(chunks: AsyncIterable<Uint8Array>, signal: AbortSignal | null | undefined) {
  try {
    yield* chunks
  } catch {
    signal?.throwIfAborted()
  }
}

export function isEventStream(response: Reply): boolean {
  return response.ok && !!response.headers.get("Content-Type")?.startsWith("text/event-stream")
}
