import { AuthenticationError, errorOf, UnavailableError, urlRemedy, WrongUrlError } from "./errors.ts"
import { escapeName } from "./names.ts"
import { childOf, readableOf, sleep, valuesOf } from "./streams.ts"

export interface ConnectionOptions {
  /** The address of a node or load balancer, or those of several nodes: `http://127.0.0.1:4437`. */
  url: string | URL | readonly (string | URL)[]
  /** An API key or token, or a function that returns one. The function is called again after status 401. */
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
}

// A node responds to a write within 10 s, sends a comment in SSE every 15 s, and ends a long-poll after 30 s.
const requestSilenceMs = 15_000
const liveSilenceMs = 45_000
// Without any response so far, a wrong URL is more probable than an outage.
const firstContactMs = 2000

/** Sends requests to the node that responded last, and repeats failed requests at the next one. */
export class Connection {
  readonly nodes: string[]
  readonly basePath: string
  readonly #options: ConnectionOptions
  #current = 0
  #contacted = false
  #token: Promise<string> | undefined

  constructor(options: ConnectionOptions) {
    this.#options = options
    this.basePath = `/${options.basePath ?? "v1/stream"}/`.replace(/\/+/g, "/")
    this.nodes = [options.url].flat().map((url) => addressOf(url, this.basePath))
    if (!this.nodes.length) throw new WrongUrlError(`The list of URLs is empty. ${urlRemedy}`)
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
      throw this.#foreign(path)
    })) as T
  }

  /** Throws unless the request succeeds. An unexpected response comes from another kind of server. */
  async request(
    path: string,
    init: RequestOptions = {},
    isExpected?: (response: Response) => boolean,
  ): Promise<Response> {
    const response = await this.send(path, { cache: "no-store", ...init })
    if (!response.ok) throw await errorOf(response, `${init.method ?? "GET"} ${this.#describe(path)}`)
    if (isExpected?.(response) === false) throw this.#foreign(path)
    return response
  }

  /** Returns the first response that a repetition would not change, or the last one. */
  async send(path: string, init: RequestOptions = {}): Promise<Response> {
    const headers = new Headers(this.#options.headers)
    new Headers(init.headers).forEach((value, name) => headers.set(name, value))
    // The server recognises a repeated append only by its producer headers or by the closed stream.
    const repeatable = init.method !== "POST" || headers.has("Producer-Id") || headers.has("Stream-Closed")
    const retryMs = repeatable ? (this.#options.retrySeconds ?? 60) * 1000 : 0
    for (let failures = 0, firstFailure = 0, refreshed = false; ;) {
      init.signal?.throwIfAborted()
      const token = await this.#authorize(headers)
      const node = this.#current
      let response: Response | undefined, cause: unknown
      try {
        response = await this.#attempt(`${this.nodes[node]}${path}`, { ...init, headers })
        this.#contacted = true
      } catch (error) {
        init.signal?.throwIfAborted()
        cause = error
      }
      if (response?.status === 401 && typeof this.#options.token === "function") {
        if (this.#token === token?.source) this.#token = undefined
        if (refreshed) return response
        refreshed = true
        continue
      }
      if (response && !isTemporary(response.status)) return response

      refreshed = false
      firstFailure ||= Date.now()
      const limited = response?.status === 429
      if (this.#current === node && !limited) this.#current = (node + 1) % this.nodes.length
      const triedAll = ++failures >= this.nodes.length || !repeatable
      if (triedAll && Date.now() - firstFailure >= (this.#contacted ? retryMs : Math.min(retryMs, firstContactMs))) {
        if (response) return response
        throw this.#unreachable(cause)
      }
      if (!triedAll && !limited) continue
      const retryAfterMs = Math.min(Number(response?.headers.get("Retry-After")) || 0, 10) * 1000
      await sleep(retryAfterMs + Math.min(25 * 2 ** failures, 1000) * Math.random(), init.signal)
    }
  }

  async #authorize(headers: Headers): Promise<{ source: Promise<string> } | undefined> {
    const { token } = this.#options
    if (!token) return
    const source = (this.#token ??= (async () => (typeof token === "function" ? token() : token))())
    try {
      const text: unknown = await source
      // The error of Headers for an invalid value would contain the token.
      if (typeof text !== "string" || !/^\s*[!-~]+\s*$/.test(text)) {
        throw new AuthenticationError('The token is not one word. Pass only the key or the token, without "Bearer".')
      }
      headers.set("Authorization", `Bearer ${text.trim()}`)
    } catch (error) {
      if (this.#token === source) this.#token = undefined
      throw error
    }
    return { source }
  }

  // Returns a response whose body cannot break: either the whole body has arrived, or it consists of whole events.
  async #attempt(url: string, init: RequestOptions): Promise<Response> {
    const attempt = childOf(init.signal)
    const uploadMs = typeof init.body === "string" ? init.body.length / 50 : 0
    const silenceMs = init.silenceMs ?? (/[?&]live=/.test(url) ? liveSilenceMs : requestSilenceMs + uploadMs)
    const watch = () => setTimeout(() => attempt.abort(new Error("the node does not respond")), silenceMs)
    const timer = watch()
    const response = await (this.#options.fetch ?? fetch)(url, { ...init, signal: attempt.signal })
      .catch((error: unknown) => {
        attempt.abort()
        throw error
      })
      .finally(() => clearTimeout(timer))

    async function* chunks() {
      let timer = watch()
      try {
        for await (const chunk of response.body ? valuesOf(response.body, attempt.signal) : []) {
          clearTimeout(timer)
          yield chunk
          timer = watch()
        }
      } finally {
        clearTimeout(timer)
        attempt.abort()
      }
    }

    let body: BodyInit | null
    if (isEventStream(response)) {
      body = readableOf((cancelled) => {
        cancelled.onabort = () => attempt.abort()
        return wholeEvents(chunks(), init.signal)
      })
    } else {
      const parts = []
      for await (const chunk of chunks()) parts.push(chunk)
      body = parts.length ? await new Blob(parts).arrayBuffer() : null
    }
    return Object.defineProperty(new Response(body, response), "url", { value: response.url })
  }

  #describe(path: string): string {
    return `${this.nodes[this.#current]}${path.split("?")[0]}`
  }

  #foreign(path: string): WrongUrlError {
    return new WrongUrlError(`The response of ${this.#describe(path)} is not from Mainstem. ${urlRemedy}`)
  }

  #unreachable(cause: unknown): Error {
    const text = `No node responds at ${this.nodes.join(", ")}.`
    return this.#contacted
      ? new UnavailableError(`${text} Check the network, and run mainstem doctor.`, { cause })
      : new WrongUrlError(`${text} Check url, start the node, and for a page check http.cors_origins.`, { cause })
  }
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
  const url = URL.canParse(text) ? new URL(text) : undefined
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
