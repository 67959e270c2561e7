import {
  AuthenticationError,
  errorOf,
  InvalidRequestError,
  MainstemError,
  UnavailableError,
  urlRemedy,
  WrongUrlError,
} from "./errors.ts"
import { escapeName } from "./names.ts"
import { childOf, readableOf, sleep, unlessAborted, valuesOf } from "./streams.ts"

export interface ConnectionOptions {
  /** The address of a node or load balancer, or those of several nodes: `http://127.0.0.1:4437`. */
  url: string | URL | readonly (string | URL)[]
  /**
   * An API key or token, or a function that returns one. A result is used for a second, or for a minute after a slow
   * call. The function is also called after status 401 and 403. An `AuthenticationError` of it ends the operation.
   */
  token?: string | (() => string | Promise<string>) | undefined
  /** Further headers of all requests, for example for an authorisation service. */
  headers?: Record<string, string>
  /** The setting `http.stream_base_path` of the nodes. Default: `/v1/stream`. */
  basePath?: string
  /** For how long a failed request is repeated. `Infinity` suits pages that can be offline. Default: 60. */
  retrySeconds?: number
  /** Replaces the global `fetch` for these requests, for example to send cookies. */
  fetch?: typeof fetch
}

export interface RequestOptions extends RequestInit {
  /** How long one attempt can receive nothing. */
  silenceMs?: number
  /** The request continues an operation, so the last result of the token function is sufficient. */
  keepsToken?: boolean
}

interface Token {
  text: string
  /** When the token function has returned it. */
  end: number
}

// A node responds to a write within 10 s, sends a comment in SSE every 15 s, and ends a long-poll after 30 s.
export const requestSilenceMs = 15_000
const liveSilenceMs = 45_000
// Without any response so far, a wrong URL is more probable than an outage.
const firstContactSeconds = 2
// If the token function throws an error of its own, the session has more probably ended than the network.
const tokenRetrySeconds = 5
// A new user must take effect soon, but a slow token function must not delay each operation or flood its server.
const tokenAgeMsMax = 1000
const slowTokenAgeMsMax = 60_000
const slowTokenMs = 50
// The other operations wait this long for a running call, whose incoming request can have ended in Cloudflare Workers.
const tokenWaitMs = 3000
const keyOrJwt = /^\s*(ms_|eyJ)/

/**
 * Sends requests to the node that responded last, and repeats failed requests at the next one.
 *
 * Its state consists of plain values. In Cloudflare Workers, a promise, timer or signal works only for the incoming
 * request that has created it.
 */
export class Connection {
  readonly nodes: string[]
  readonly basePath: string
  readonly #options: ConnectionOptions
  // For each node, the time at which a request has last found it silent.
  readonly #silentAt: number[] = []
  #current = 0
  #contacted = false
  #cannotStream = false
  #token: Token | undefined
  // The start of the last call of the token function that has returned a token or has ended the session.
  #decidedAt = 0
  // The start of the running call of the token function, or 0.
  #askedAt = 0

  constructor(options: ConnectionOptions) {
    this.#options = options
    this.basePath = `/${options.basePath ?? "v1/stream"}/`.replace(/\/+/g, "/")
    // An empty list gets the error of a missing URL.
    const [first, ...others] = [options.url].flat()
    this.nodes = [first!, ...others].map((url) => addressOf(url, this.basePath))
  }

  /** Sends a request for a stream, and throws unless it succeeds. */
  stream(name: string, init?: RequestOptions, query = ""): Promise<Response> {
    const isStream = (response: Response) => response.headers.has("Stream-Next-Offset") || isEventStream(response)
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
  async request(
    path: string,
    init: RequestOptions = {},
    isExpected?: (response: Response) => boolean,
  ): Promise<Response> {
    // No cache answers a POST, and with "no-store" Chromium would send a preflight request before each one.
    const response = await this.send(path, { ...(init.method !== "POST" && { cache: "no-store" }), ...init })
    if (!response.ok) throw await errorOf(response, `${init.method ?? "GET"} ${urlOf(response)}`)
    if (isExpected?.(response) === false) throw foreign(response)
    return response
  }

  /** Returns the first response that a repetition would not change, or the last one. */
  async send(path: string, init: RequestOptions = {}): Promise<Response> {
    const headers = new Headers(this.#options.headers)
    new Headers(init.headers).forEach((value, name) => headers.set(name, value))
    // The server recognises a repeated append only by its producer headers or by the closed stream.
    const repeatable = init.method !== "POST" || headers.has("Producer-Id") || headers.has("Stream-Closed")
    const { token, retrySeconds } = this.#options
    let bearer = init.keepsToken || typeof token === "string" ? this.#token : undefined
    let rejected: Token | undefined
    for (let failures = 0, firstFailure = 0, refreshed = false; ;) {
      init.signal?.throwIfAborted()
      const node = this.#current
      let secondsMax = Infinity
      let response: Response | undefined, error: unknown
      try {
        if (token) {
          bearer ??= await this.#tokenFor(path, init.signal, rejected)
          headers.set("Authorization", `Bearer ${bearer.text}`)
        }
        response = await this.#attempt(node, path, { ...init, headers })
      } catch (cause) {
        init.signal?.throwIfAborted()
        if (cause instanceof AuthenticationError || cause instanceof InvalidRequestError) throw cause
        // A TypeError is a failure of fetch in the token function.
        if (!(cause instanceof TypeError || cause instanceof MainstemError)) {
          if (!this.#token && retrySeconds === undefined) throw cause
          secondsMax = tokenRetrySeconds
        }
        error = cause
      }
      if ((response?.status === 401 || response?.status === 403) && typeof token === "function" && !refreshed) {
        refreshed = true
        rejected = bearer
        bearer = undefined
        continue
      }
      if (response && !isTemporary(response.status)) return response

      refreshed = false
      firstFailure ||= Date.now()
      const limited = response?.status === 429
      if (!limited) this.#leave(node)
      const triedAll = ++failures >= this.nodes.length
      const seconds = Math.min(secondsMax, retrySeconds ?? (this.#contacted ? 60 : firstContactSeconds))
      const wasSent = !token || bearer
      if ((wasSent && !repeatable) || (triedAll && Date.now() - firstFailure >= seconds * 1000)) {
        if (response) return response
        throw error
      }
      if (!triedAll && !limited) continue
      const retryAfterMs = Math.min(Number(response?.headers.get("Retry-After")) || 0, 10) * 1000
      await sleep(retryAfterMs + Math.min(25 * 2 ** failures, 1000) * Math.random(), init.signal)
    }
  }

  async #tokenFor(path: string, signal: AbortSignal | null | undefined, rejected: Token | undefined): Promise<Token> {
    for (; ; await sleep(10)) {
      signal?.throwIfAborted()
      const last = this.#token === rejected ? undefined : this.#token
      // With the token of another user, a listing gets no 403, but omits streams.
      const keeps = last && last.end - this.#decidedAt > slowTokenMs && path.startsWith(this.basePath)
      if (last && Date.now() - last.end < (keeps ? slowTokenAgeMsMax : tokenAgeMsMax)) return last
      if (Date.now() - this.#askedAt >= tokenWaitMs) return this.#newToken(signal, last)
    }
  }

  async #newToken(signal: AbortSignal | null | undefined, last?: Token): Promise<Token> {
    const { token } = this.#options
    const end = childOf(signal)
    const start = (this.#askedAt = Date.now())
    void sleep(requestSilenceMs, end.signal).then(() => end.abort(new UnavailableError("The token function hangs.")))
    let text: string | undefined
    try {
      text = await unlessAborted(typeof token === "function" ? token() : token, end.signal)
      // The error of Headers for an invalid value would contain the token.
      if (typeof text !== "string" || !/^\s*[!-~]+\s*$/.test(text)) {
        // A function can return the text of an error response.
        const isOutage = typeof token === "function" && (last || /<|^(?!Bearer)\w+ /.test(text!))
        const Type = isOutage ? UnavailableError : AuthenticationError
        throw new Type('The token is not one word. Pass it without "Bearer".')
      }
      // Such a text can also be one word.
      if (last && keyOrJwt.test(last.text) && !keyOrJwt.test(text)) text = last.text
    } catch (error) {
      // An outage of the application does not end a token that the nodes still accept. The end of the session does.
      if (error instanceof AuthenticationError) {
        this.#token = last = undefined
        this.#decidedAt = start
      }
      if (!last) throw error
      text = last.text
    } finally {
      this.#askedAt = 0
      end.abort()
    }
    // A late result can belong to the previous user.
    if (this.#decidedAt > start) return this.#token ?? this.#newToken(signal)
    this.#decidedAt = start
    return (this.#token = { text: text.trim(), end: Date.now() })
  }

  // Returns a response whose body cannot break: either the whole body has arrived, or it consists of whole events.
  async #attempt(node: number, path: string, init: RequestOptions): Promise<Response> {
    const url = this.nodes[node] + path
    const live = /[?&]live=(\w+)/.exec(path)?.[1]
    const silenceMs = init.silenceMs ?? (live ? liveSilenceMs : requestSilenceMs)
    const attempt = childOf(init.signal)
    const { signal } = attempt
    let timer: ReturnType<typeof setTimeout>
    const watch = (heardAt = Date.now()) => {
      clearTimeout(timer)
      if (signal.aborted) return
      const restMs = heardAt + silenceMs - Date.now()
      if (restMs <= 0) {
        this.#silentAt[node] = Date.now()
        this.#leave(node)
      }
      // With one address, a new connection can reach another node behind a load balancer.
      const follows = this.#silentAt[node]! > heardAt && (live || this.#current !== node)
      if (restMs <= 0 || follows) attempt.abort(new Error("timeout"))
      else timer = setTimeout(() => watch(heardAt), Math.min(1000, restMs))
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
        attempt.abort()
      }
    }

    try {
      if (this.#cannotStream && live === "sse") throw cannotStream()
      watch()
      const response = await unlessAborted((this.#options.fetch ?? fetch)(url, { ...init, signal }), signal)
      this.#contacted = true
      const stream = response.body?.getReader && response.body
      this.#cannotStream = !stream && response.body !== null
      let body: BodyInit | null
      if (isEventStream(response)) {
        if (!stream) throw cannotStream()
        clearTimeout(timer!)
        body = readableOf((cancelled) => {
          cancelled.onabort = () => attempt.abort()
          return wholeEvents(chunks(stream), init.signal)
        })
      } else {
        const parts = []
        for await (const chunk of stream ? chunks(stream) : [await response.arrayBuffer()]) parts.push(chunk)
        attempt.abort()
        body = await new Blob(parts).arrayBuffer()
        if (!body.byteLength) body = null
      }
      return Object.defineProperty(new Response(body, response), "url", { value: response.url || url })
    } catch (cause) {
      attempt.abort()
      if (cause instanceof InvalidRequestError) throw cause
      const text = `No node responds at ${this.nodes.join(", ")} (${(cause as Error | undefined)?.message}).`
      throw this.#contacted
        ? new UnavailableError(`${text} Run mainstem doctor.`, { cause })
        : new WrongUrlError(`${text} Check url and http.cors_origins, and start the node.`, { cause })
    }
  }

  /** Returns a function that gives up the node that gets the next request. */
  leaver(): () => void {
    const node = this.#current
    return () => this.#leave(node)
  }

  #leave(node: number): void {
    if (this.#current === node) this.#current = (node + 1) % this.nodes.length
  }
}

function cannotStream(): Error {
  return new InvalidRequestError("This fetch cannot stream. Use another, or live: false.")
}

function foreign(response: Response): Error {
  return new WrongUrlError(`The response of ${urlOf(response)} is not from Mainstem, or lacks headers. ${urlRemedy}`)
}

function urlOf({ url }: Response): string {
  return url.split("?")[0]!
}

// Passes on whole events, and a data event only together with the control event that has its offset. A broken
// response becomes a normal end, after which the official client reconnects. Mainstem ends lines with LF.
async function* wholeEvents(chunks: AsyncIterable<Uint8Array>, signal: AbortSignal | null | undefined) {
  const decoder = new TextDecoder()
  let incomplete = ""
  let data = ""
  try {
    for await (const chunk of chunks) {
      const events = (incomplete + decoder.decode(chunk, { stream: true })).split("\n\n")
      incomplete = events.pop() ?? ""
      let whole = ""
      for (const event of events) {
        data += `${event}\n\n`
        if (/(^|\n)event: data\n/.test(event)) continue
        whole += data
        data = ""
      }
      if (whole) yield new TextEncoder().encode(whole)
    }
  } catch {
    signal?.throwIfAborted()
  }
}

function addressOf(text: string | URL, basePath: string): string {
  const url = URL.canParse(text) && new URL(text)
  if (!url || !/^https?:$/.test(url.protocol) || url.username || url.password || url.search) {
    throw new WrongUrlError(`url is not an HTTP URL, or has a password or a query. ${urlRemedy}`)
  }
  const folder = url.pathname.replace(/\/*$/, "/")
  return url.origin + folder.slice(0, folder.endsWith(basePath) ? -basePath.length : -1)
}

export function isEventStream(response: Response): boolean {
  return response.ok && !!response.headers.get("Content-Type")?.startsWith("text/event-stream")
}

// A full disk (507) needs an operator, so the caller learns of it at once.
function isTemporary(status: number): boolean {
  return status === 408 || status === 429 || (status >= 500 && status !== 501 && status !== 507)
}
