// Provides the token of each request, and asks for a new one.
import { AuthenticationError, UnavailableError } from "./errors.ts"
import { childOf, sleep, unlessAborted } from "./streams.ts"
import { backoffMs, times } from "./times.ts"

export type TokenSource = string | (() => string | Promise<string>)

export interface Token {
  text: string
  /** When the token function has returned it. */
  end: number
}

const oneWord = /^\s*[!-~]+\s*$/
const keyOrJwt = /^\s*(ms_|eyJ)/

/**
 * Provides the token of each request. It follows these rules:
 *
 * 1. A result of the function is used for `tokenSeconds`, or until the nodes reject it.
 * 2. A result is a token if it is one word. After an API key or a JWT, it must be one of these too.
 * 3. An `AuthenticationError` ends the session. After each other failure, the last token stays in use.
 * 4. After two new tokens that were also forbidden, status 403 causes a call at most every 5 s.
 * 5. Without a valid token, the client tries for `retrySeconds` after a `TypeError` or an `UnavailableError`. After
 *    other errors, it gives up within five seconds.
 */
export class Credentials {
  /** The last token, unless the session has ended. */
  last: Token | undefined
  readonly #source: TokenSource
  readonly #ageMsMax: number
  // The start of the last call of the function that has returned a token or has ended the session.
  #decidedAt = 0
  // The start of the running call of the function, or 0.
  #askedAt = 0
  // Advances with each new token that has not helped a forbidden request.
  #owedUntil = 0

  constructor(source: TokenSource, tokenSeconds = 1) {
    this.#source = source
    this.#ageMsMax = tokenSeconds * 1000
  }

  /** Returns a token. With `rejected`, it calls the function unless another operation has done so since. */
  async get(signal: AbortSignal | null | undefined, rejected?: Token): Promise<Token> {
    for (; ; await sleep(backoffMs(0))) {
      signal?.throwIfAborted()
      const last = this.last === rejected ? undefined : this.last
      if (last && Date.now() - last.end < this.#ageMsMax) return last
      // In Cloudflare Workers, the incoming request of a running call can have ended.
      if (Date.now() - this.#askedAt >= times.tokenMs) return this.#call(signal, last)
    }
  }

  /** Reports whether a request that was forbidden with `token` is sent again. `isNew` means that it already was. */
  mayHelp(token: Token | undefined, isNew: boolean): boolean {
    const now = Date.now()
    const owedMs = Math.max(0, this.#owedUntil - now)
    if (isNew) this.#owedUntil = now + Math.min(owedMs, times.tokenMs) + times.tokenMs
    return !isNew && (token !== this.last || owedMs <= times.tokenMs)
  }

  async #call(signal: AbortSignal | null | undefined, last?: Token): Promise<Token> {
    const source = this.#source
    const end = childOf(signal)
    const start = Date.now()
    this.#askedAt = start
    void sleep(times.silenceMs, end.signal).then(() => end.abort(new UnavailableError("The token function hangs.")))
    let text: string
    try {
      text = await unlessAborted(typeof source === "function" ? source() : source, end.signal)
      // The error of Headers for an invalid value would contain the token.
      if (
        typeof text !== "string" ||
        !oneWord.test(text) ||
        (last && keyOrJwt.test(last.text) && !keyOrJwt.test(text))
      ) {
        // A function can return the text of an error response, but a constant cannot change.
        const Type = typeof source === "function" && (last || text) ? UnavailableError : AuthenticationError
        throw new Type('The token is not one word. Pass it without "Bearer".')
      }
    } catch (error) {
      if (error instanceof AuthenticationError) {
        this.last = undefined
        last = undefined
        this.#decidedAt = start
      }
      if (!last) throw error
      text = last.text
    } finally {
      this.#askedAt = 0
      end.abort()
    }
    // A late result can belong to the previous user.
    if (this.#decidedAt > start) return this.last ?? this.#call(signal)
    this.#decidedAt = start
    this.last = { text: text.trim(), end: Date.now() }
    return this.last
  }
}
