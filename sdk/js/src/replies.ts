// A response whose whole body has arrived.

/** What the package uses of a response. Only events are read from `body`. */
export interface Reply extends Pick<Response, "status" | "ok" | "headers" | "url" | "body" | "text" | "arrayBuffer"> {
  json(): Promise<unknown>
  clone(): Reply
}

/** Holds the bytes of a response, which fill their buffer. A new `Response` would copy the headers, and pass the bytes through a stream. */
export class WholeReply implements Reply {
  readonly status: number
  readonly statusText: string
  readonly ok: boolean
  readonly headers: Headers
  readonly url: string
  readonly body = null
  readonly #bytes: Uint8Array<ArrayBuffer> | null

  constructor(bytes: Uint8Array<ArrayBuffer> | null, { status, statusText, headers }: Response, url: string) {
    this.status = status
    this.statusText = statusText
    this.ok = status >= 200 && status < 300
    this.headers = headers
    this.url = url
    this.#bytes = bytes
  }

  arrayBuffer(): Promise<ArrayBuffer> {
    return Promise.resolve(this.#bytes?.buffer ?? new ArrayBuffer(0))
  }

  text(): Promise<string> {
    return Promise.resolve(this.#bytes ? new TextDecoder().decode(this.#bytes) : "")
  }

  async json(): Promise<unknown> {
    return JSON.parse(await this.text())
  }

  clone(): Reply {
    return this
  }

  toResponse(): Response {
    return responseWith(this.#bytes, this, this.url)
  }
}

/** Returns a response with another body. */
export function responseWith(body: BodyInit | null, init: ResponseInit, url: string): Response {
  return Object.defineProperty(new Response(body, init), "url", { value: url })
}
