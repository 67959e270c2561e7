// The batcher: appends to different streams share one request. Appends go alone with an authorisation
// service, in browsers, in Cloudflare Workers, and behind a proxy that refuses /v1/appends.
import type { Connection, ConnectionOptions } from "./connection.ts"
import type { MainstemError } from "./errors.ts"
import { escapeName } from "./names.ts"
import { infoOf } from "./reader.ts"
import type { Reply } from "./replies.ts"
import { isServer, isWorker } from "./runtime.ts"
import { within } from "./streams.ts"
import { type Doubt, temporaryPrefix, TemporaryProducers } from "./temporary.ts"
import { times, writeTimes } from "./times.ts"

/** An append of a producer. */
export interface Post {
  name: string
  headers: Record<string, string>
  body: string | Uint8Array | null
  keepsToken: boolean
  /** No caller is known to wait for the append, so it can wait for those of other streams. */
  canWait: boolean
  /** The append needs a request of its own. */
  isAlone: boolean
  doubt: Doubt
}

/** The result of a successful append. Without IDs, status 204 is a duplicate, or an append without messages. */
export interface Stored {
  status: number
  nextIndex: number | undefined
  /** For each message ID, whether it was a duplicate. */
  duplicates: boolean[] | undefined
}

/** Sends an append as a single request with these headers. */
type Alone = (headers: Record<string, string>) => Promise<Reply>

interface Ticket {
  /** Without a text, appends go alone. */
  text: string | null
  /** After this `performance.now()`, an append asks for a new ticket. */
  renewAt: number
}

interface PartResult {
  status: number
  next_index?: number
  duplicate?: string
  problem?: { reason?: string }
}

interface Part {
  post: Post
  ticket: Ticket
  /** Gets no result unless the append is known to be stored. */
  resolve: (stored: Stored | undefined) => void
}

const path = "/v1/appends"
// A node accepts 256 parts and 1 MiB. A character needs up to six bytes, and a part has further fields.
const partsMax = 256
const usualLengthMax = 128 * 1024
const fieldsLength = 200
// A larger append gains nothing from a shared request.
const bodyLengthMax = 16 * 1024
// With more calls in flight, a wait for the direct ticket is faster than a request for each.
const callsAloneMax = 8

const runtime = globalThis as Partial<Pick<typeof globalThis, "setImmediate">>

/**
 * Sends the appends of many streams in shared requests. An append needs a ticket for that, which a node returns for a
 * single append. It is for one stream, unless the node also returns a direct ticket.
 *
 * Appends go alone until two are in flight at once. From then on they join the next request, until one stays alone in
 * it. A request leaves after this turn of the event loop, or `gapMs` after the previous one if all its parts can wait.
 *
 * A shared request is sent once. Each append that it does not store is sent again alone, which its producer headers
 * or IDs make safe. Errors and repetitions thus remain with the single requests.
 */
export class Sharing {
  /** The appends of different callers may travel in one request. */
  readonly isAllowed: boolean
  /** An append can create its stream in place of a PUT. */
  readonly canCreate: boolean
  readonly producers = new TemporaryProducers()
  readonly #connection: Connection
  readonly #isPossible: boolean
  // Without its own token, a client can have that of a proxy.
  readonly #hasToken: boolean
  // The tickets for single streams, by `keyOf`. They take precedence over the direct ticket.
  readonly #tickets = new Map<string, Ticket>()
  #sweptAt = 0
  // The direct ticket of the last response that could have one. It is `undefined` before the first response.
  #direct: Ticket | null | undefined
  // Ends with a request for a direct ticket.
  #asking: Promise<unknown> | undefined
  #calls = 0
  #isBusy = false
  #lowered: { lengthMax: number; until: number } | undefined
  #parts: Part[] = []
  #length = 0
  #timer: ReturnType<typeof setTimeout> | undefined
  #isHurried = false
  #sentAt = -Infinity
  #pauseMs = 0
  #pausedUntil = 0
  #tick: Promise<void> | undefined
  #tickedAt = -Infinity

  constructor(connection: Connection, options: ConnectionOptions) {
    this.#connection = connection
    this.isAllowed = options.sharedRequests ?? !options.fetch
    // In Cloudflare Workers, an incoming request cannot send for another. In a browser, CORS can refuse Stream-Ticket.
    const affectsAppends = Object.keys(options.headers ?? {}).some((name) => /^(stream|if)-/i.test(name))
    this.#isPossible = this.isAllowed && isServer() && !affectsAppends && !path.startsWith(connection.basePath)
    this.canCreate = (isServer() || isWorker()) && !affectsAppends
    if (!options.token) this.#direct = null
    this.#hasToken = !!options.token
  }

  /** Merged calls and shared requests grow up to this number of characters. A larger message is sent alone. */
  get lengthMax(): number {
    return this.#lowered && performance.now() < this.#lowered.until ? this.#lowered.lengthMax : usualLengthMax
  }

  /** Lowers `lengthMax` for a while, because a node or a proxy has refused a request of this length. */
  lowerLimit(length: number): void {
    this.#lowered = { lengthMax: Math.min(this.lengthMax, length / 2), until: performance.now() + times.outageMs }
  }

  /**
   * Waits for the next moment at which this client sends its collected appends. After a pause, that is at once. But the
   * first append of a producer waits, so that a short answer can travel with its close.
   */
  nextTick(isFirst: boolean): Promise<void> {
    if (this.#tick) return this.#tick
    const restMs = this.#tickedAt + writeTimes.tickMs - performance.now()
    const waitMs = restMs > 0 ? restMs : isFirst ? writeTimes.tickMs : 0
    const tick = new Promise((resolve) => setTimeout(resolve, Math.ceil(waitMs))).then(() => {
      this.#tick = undefined
      this.#tickedAt = performance.now()
    })
    if (!isWorker()) this.#tick = tick
    return tick
  }

  /** Stores an append. */
  async store(post: Post, alone: Alone): Promise<Stored> {
    if (!this.#isPossible || post.isAlone || !fitsPart(post)) return storedOf(await alone(post.headers))
    if (this.#calls++) this.#isBusy = true
    try {
      if (this.#asking && this.#calls > callsAloneMax && !post.keepsToken) await this.#asking
      const now = performance.now()
      if (!this.#isBusy || now < this.#pausedUntil) return storedOf(await alone(post.headers))
      const own = this.#tickets.size ? this.#tickets.get(keyOf(post)) : undefined
      const ticket = own && now < own.renewAt ? own : this.#direct
      if (!ticket || now >= ticket.renewAt) return storedOf(await this.#ask(post, alone))
      return (ticket.text && (await this.#add(post, ticket))) || storedOf(await alone(post.headers))
    } finally {
      this.#calls--
    }
  }

  // Sends a single append that asks for tickets.
  #ask(post: Post, alone: Alone): Promise<Reply> {
    const renewAt = performance.now() + writeTimes.ticketMs
    const asked = alone({ ...post.headers, "Stream-Ticket": "new" }).then((response) => {
      const text = this.#hasToken && directTicketOf(response)
      this.#direct = text ? { text, renewAt } : null
      if (!text) this.#remember(post, { text: response.headers.get("Stream-Ticket"), renewAt })
      return response
    })
    if (this.#direct !== null) this.#asking ??= within(times.beatMs, asked).then(() => (this.#asking = undefined))
    return asked
  }

  #remember(post: Post, ticket: Ticket): void {
    const now = performance.now()
    if (now - this.#sweptAt > writeTimes.ticketMs) {
      this.#sweptAt = now
      for (const [key, { renewAt }] of this.#tickets) if (renewAt <= now) this.#tickets.delete(key)
    }
    this.#tickets.set(keyOf(post), ticket)
  }

  #add(post: Post, ticket: Ticket): Promise<Stored | undefined> {
    const length =
      post.body!.length + post.name.length + (post.headers["Stream-Message-Ids"]?.length ?? 0) + fieldsLength
    if (this.#parts.length === partsMax || this.#length + length > this.lengthMax) this.#flush()
    this.#length += length
    const waitMs = post.canWait ? this.#sentAt + writeTimes.gapMs - performance.now() : 0
    if (waitMs > 0) this.#timer ??= setTimeout(() => this.#flush(), Math.ceil(waitMs))
    else if (!this.#isHurried) {
      this.#isHurried = true
      const afterThisTask = runtime.setImmediate ?? setTimeout
      afterThisTask(() => this.#isHurried && this.#flush())
    }
    return new Promise((resolve) => this.#parts.push({ post, ticket, resolve }))
  }

  #flush(): void {
    const parts = this.#parts
    const length = this.#length
    clearTimeout(this.#timer)
    this.#parts = []
    this.#length = 0
    this.#timer = undefined
    this.#isHurried = false
    this.#isBusy = this.#calls > 1
    this.#sentAt = performance.now()
    if (parts.length > 1) void this.#send(parts, length)
    else parts[0]?.resolve(undefined)
  }

  async #send(parts: Part[], length: number): Promise<void> {
    const leaveNode = this.#connection.leaver()
    const sentAt = Date.now()
    let error: MainstemError | undefined
    const response = await this.#connection
      .json<{ results?: (PartResult | null)[] } | null>(path, {
        method: "POST",
        headers: { "Content-Type": "application/json" },
        body: JSON.stringify(parts.map(fieldsOf)),
        keepsToken: parts.every(({ post }) => post.keepsToken),
        isUrgent: parts.some(({ post }) => post.keepsToken),
        redirect: "manual",
      })
      .catch((cause: MainstemError) => void (error = cause))
    const results = response?.results?.length === parts.length ? response.results : undefined
    // A node without a leader would make the single requests wait for the same time again.
    if (results?.some((result) => result?.status === 503)) leaveNode()
    const now = performance.now()
    if (results) this.#pauseMs = 0
    else if (isTooLarge(error)) this.lowerLimit(length)
    else if (now >= this.#pausedUntil) {
      this.#pauseMs = Math.min(2 * this.#pauseMs || times.beatMs, times.outageMs) // the time without shared requests
      this.#pausedUntil = now + this.#pauseMs
    }
    parts.forEach((part, i) => {
      const result = results?.[i]
      const stored = storedPartOf(result)
      if (!stored) {
        part.post.doubt.note(sentAt, error ?? { status: result?.status, reason: result?.problem?.reason })
        this.#checkTicket(part, result?.problem?.reason, now)
      }
      part.resolve(stored)
    })
  }

  #checkTicket({ post, ticket }: Part, reason: string | undefined, now: number): void {
    // A proxy sends this stream to another cluster, changes its name, or adds another credential for its path.
    const isProxied = reason === "NOT_ALLOWED" || (reason === "TICKET_INVALID" && !isDirect(ticket))
    if (isProxied) this.#remember(post, { text: null, renewAt: now + times.outageMs })
    else if (reason?.startsWith("TICKET_")) ticket.renewAt = 0
  }
}

/** Reports whether a node or a proxy has refused a request for the size of its body. */
export function isTooLarge(error: Partial<MainstemError> | undefined): boolean {
  return error?.status === 413 && (error.reason ?? "BODY_TOO_LARGE") === "BODY_TOO_LARGE"
}

// A ticket for one stream is bound to a producer, to all temporary producers, or to appends with IDs.
function keyOf({ name, headers: { "Producer-Id": id } }: Post): string {
  return `${id?.startsWith(temporaryPrefix) ? temporaryPrefix : id} ${name}`
}

function isDirect({ text }: Ticket): boolean {
  return text!.startsWith("*")
}

// A proxy that adds no header has another port, or changes Connection, which is only for one hop.
function directTicketOf({ url, headers }: Reply): string | undefined {
  if (headers.get("Connection") !== "keep-alive, Stream-Direct") return undefined
  const [port, ticket] = headers.get("Stream-Direct")?.split(" ") ?? []
  return port === (new URL(url).port || (url.startsWith("https:") ? "443" : "80")) ? ticket : undefined
}

function fitsPart({ headers, body }: Post): boolean {
  if (!body || body.length > bodyLengthMax || headers["Content-Type"] !== "application/json") return false
  return Object.keys(headers).every((name) =>
    /^(Content-Type|Producer-\w+|Stream-(Incarnation|Rules|Create|Message-Ids))$/.test(name),
  )
}

function fieldsOf({ post: { name, headers, body }, ticket }: Part): object {
  return {
    stream: escapeName(name),
    ticket: ticket.text,
    ...(headers["Producer-Id"] && {
      producer_id: headers["Producer-Id"],
      producer_epoch: Number(headers["Producer-Epoch"]),
      producer_seq: Number(headers["Producer-Seq"]),
    }),
    message_ids: headers["Stream-Message-Ids"],
    incarnation: headers["Stream-Incarnation"],
    // Only with a direct ticket can a part create its stream.
    ...(isDirect(ticket) && { create: headers["Stream-Create"], rules: headers["Stream-Rules"] }),
    body,
  }
}

function storedPartOf(result: PartResult | null | undefined): Stored | undefined {
  if (result?.status !== 200 && result?.status !== 204) return undefined
  return { status: result.status, nextIndex: result.next_index, duplicates: duplicatesOf(result.duplicate) }
}

function storedOf(response: Reply): Stored {
  const duplicates = duplicatesOf(response.headers.get("Stream-Duplicate"))
  return { status: response.status, nextIndex: infoOf(response).nextIndex, duplicates }
}

function duplicatesOf(list: string | null | undefined): boolean[] | undefined {
  return list?.split(",").map((value) => value.trim() === "true")
}
