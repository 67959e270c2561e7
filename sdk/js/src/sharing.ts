// Lets the appends of several writers share one request. Appends go alone with an authorisation
// service, in browsers, in Cloudflare Workers, and behind a proxy that refuses /v1/appends.
import type { Connection, ConnectionOptions } from "./connection.ts"
import { escapeName } from "./names.ts"
import { infoOf } from "./reader.ts"
import type { Reply } from "./replies.ts"
import { isServer, isWorker } from "./runtime.ts"
import { noop, within } from "./streams.ts"
import { times, writeTimes } from "./times.ts"

/** An append of a producer. */
export interface Post {
  name: string
  headers: Record<string, string>
  body: string | Uint8Array | null
  keepsToken: boolean
  /** The append has waited for the previous one of its producer, so the caller does not await each write. */
  wasQueued: boolean
  /** The append has waited for a tick, together with those of the other streams. */
  wasCollected: boolean
  /** The append needs a request of its own. */
  isAlone: boolean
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

/** What is known about one producer of one stream. The times are those of `performance.now`. */
interface Lane {
  ticket: string | null
  /** Until this time, appends use the ticket, or go alone if there is none. Then one asks for a new ticket. */
  renewAt: number
  respondedAt: number
  /** The number of appends in a row that have directly followed a response. */
  streak: number
}

interface PartResult {
  status: number
  next_index?: number
  duplicate?: string
  problem?: { reason?: string }
}

interface Part {
  post: Post
  ticket: string
  /** Gets no result if the whole request has failed. */
  resolve: (result: PartResult | undefined) => void
}

const path = "/v1/appends"
// With fewer streams in a second, a wait would save little. Collected appends need no further wait, so two suffice.
const streamsMin = 8
// A node accepts 256 parts and 1 MiB. A character needs up to six bytes.
const partsMax = 256
const lengthMax = 128 * 1024
const bodyLengthMax = 16 * 1024

// With more calls in flight, a wait for the direct ticket is faster than a request for each.
const callsAloneMax = 8

const runtime = globalThis as Partial<Pick<typeof globalThis, "setImmediate">>

/**
 * Sends the appends of many streams in shared requests. An append needs a ticket for that, which a node returns for a
 * single append. It is for one stream, unless the node also returns a direct ticket.
 *
 * A shared request is sent once. Each append that it does not store is sent again alone, which its producer headers
 * or IDs make safe. Errors and repetitions thus remain with the single requests.
 */
export class Sharing {
  /** The appends of different callers may travel in one request. */
  readonly isAllowed: boolean
  /** An append can create its stream in place of a PUT. */
  readonly canCreate: boolean
  readonly #connection: Connection
  readonly #isPossible: boolean
  // Without its own token, a client can have that of a proxy.
  readonly #hasToken: boolean
  readonly #lanes = new Map<string, Lane>()
  // The direct ticket of the last response that could have one. It is `undefined` before the first response.
  #direct: { ticket: string; renewAt: number } | null | undefined
  // Ends with a request for a direct ticket.
  #asking: Promise<unknown> | undefined
  #calls = 0
  // The last flush had several parts. Their callers can come back together, and the first one must wait for the others.
  #hadCompany = false
  #activeLanes = 0
  #countedAt = 0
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
  store(post: Post, alone: Alone): Promise<Stored> {
    if (!this.#isPossible || post.isAlone || !fitsPart(post)) return alone(post.headers).then(storedOf)
    return post.keepsToken || this.#direct === null ? this.#storeInLane(post, alone) : this.#storeDirectly(post, alone)
  }

  // The calls of one turn of the event loop share a request. A call that expects no company goes alone at once.
  async #storeDirectly(post: Post, alone: Alone): Promise<Stored> {
    const isCrowded = this.#calls++ >= callsAloneMax
    try {
      if (isCrowded && this.#asking) await this.#asking
      const direct = this.#direct
      const now = performance.now()
      if (!direct || now >= direct.renewAt) {
        const asked = this.#ask(post, alone)
        this.#asking ??= within(times.beatMs, asked).then(() => (this.#asking = undefined))
        return storedOf(await asked)
      }
      const shares = (this.#calls > 1 || this.#hadCompany) && now >= this.#pausedUntil
      const result = shares ? await this.#add(post, direct.ticket, true) : undefined
      if (result?.problem?.reason?.startsWith("TICKET_")) direct.renewAt = 0
      return storedPartOf(result) ?? storedOf(await alone(post.headers))
    } finally {
      this.#calls--
    }
  }

  // Sends a single append that asks for tickets.
  async #ask(post: Post, alone: Alone): Promise<Reply> {
    const response = await alone({ ...post.headers, "Stream-Ticket": "new" })
    const ticket = this.#hasToken && directTicketOf(response)
    this.#direct = ticket ? { ticket, renewAt: performance.now() + writeTimes.ticketMs } : null
    return response
  }

  async #storeInLane(post: Post, alone: Alone): Promise<Stored> {
    const now = performance.now()
    const lane = this.#laneOf(post, now)
    lane.streak = !post.wasQueued && now - lane.respondedAt < writeTimes.followMs ? lane.streak + 1 : 0
    const shares = this.#activeLanes >= (post.wasCollected ? 2 : streamsMin) && now >= this.#pausedUntil
    try {
      if (shares && lane.ticket && now < lane.renewAt) {
        const result = await this.#add(post, lane.ticket, post.wasCollected || lane.streak >= 2)
        const stored = storedPartOf(result)
        if (stored) return stored
        if (result) {
          lane.ticket = null
          // A proxy sends this stream to another cluster, changes its name, or adds another credential for its path.
          const reason = result.problem?.reason
          lane.renewAt = reason === "TICKET_INVALID" || reason === "NOT_ALLOWED" ? now + times.outageMs : 0
        }
      }
      if (!shares || now < lane.renewAt) return storedOf(await alone(post.headers))
      const response = await this.#ask(post, alone)
      lane.ticket = response.headers.get("Stream-Ticket")
      lane.renewAt = now + writeTimes.ticketMs
      return storedOf(response)
    } finally {
      lane.respondedAt = performance.now()
    }
  }

  #laneOf({ name, headers }: Post, now: number): Lane {
    if (now - this.#countedAt >= times.beatMs) this.#countLanes(now)
    const key = `${headers["Producer-Id"]} ${name}`
    let lane = this.#lanes.get(key)
    if (!lane) {
      lane = { ticket: null, renewAt: 0, respondedAt: now, streak: 0 }
      this.#lanes.set(key, lane)
      this.#activeLanes++
    }
    return lane
  }

  #countLanes(now: number): void {
    this.#countedAt = now
    this.#activeLanes = 0
    for (const [key, { respondedAt }] of this.#lanes) {
      if (now - respondedAt < times.beatMs) this.#activeLanes++
      else if (now - respondedAt > writeTimes.ticketMs) this.#lanes.delete(key)
    }
  }

  #add(post: Post, ticket: string, isUrgent: boolean): Promise<PartResult | undefined> {
    return new Promise((resolve) => {
      this.#parts.push({ post, ticket, resolve })
      this.#length += post.body!.length + post.name.length
      const waitMs = isUrgent ? 0 : this.#sentAt + writeTimes.gapMs - performance.now()
      if (this.#parts.length === partsMax || this.#length >= lengthMax) this.#flush()
      else if (waitMs > 0) this.#timer ??= setTimeout(() => this.#flush(), Math.ceil(waitMs))
      else if (!this.#isHurried) {
        this.#isHurried = true
        const afterThisTask = runtime.setImmediate ?? setTimeout
        afterThisTask(() => this.#isHurried && this.#flush())
      }
    })
  }

  #flush(): void {
    const parts = this.#parts
    clearTimeout(this.#timer)
    this.#parts = []
    this.#length = 0
    this.#timer = undefined
    this.#isHurried = false
    this.#hadCompany = parts.length > 1
    this.#sentAt = performance.now()
    if (parts.length === 1) parts[0]!.resolve(undefined)
    else void this.#send(parts)
  }

  async #send(parts: Part[]): Promise<void> {
    const leaveNode = this.#connection.leaver()
    const response = await this.#connection
      .json<{ results?: PartResult[] } | null>(path, {
        method: "POST",
        headers: { "Content-Type": "application/json" },
        body: JSON.stringify(parts.map(fieldsOf)),
        keepsToken: parts.every(({ post }) => post.keepsToken),
        isUrgent: parts.some(({ post }) => post.keepsToken),
        redirect: "manual",
      })
      .catch(noop)
    const results = response?.results?.length === parts.length ? response.results : undefined
    // A node without a leader would make the single requests wait for the same time again.
    if (results?.some((result) => result?.status === 503)) leaveNode()
    const now = performance.now()
    if (results) this.#pauseMs = 0
    else if (now >= this.#pausedUntil) {
      this.#pauseMs = Math.min(2 * this.#pauseMs || times.beatMs, times.outageMs) // the time without shared requests
      this.#pausedUntil = now + this.#pauseMs
    }
    parts.forEach(({ resolve }, i) => resolve(results?.[i]))
  }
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
    ticket,
    ...(headers["Producer-Id"] && {
      producer_id: headers["Producer-Id"],
      producer_epoch: Number(headers["Producer-Epoch"]),
      producer_seq: Number(headers["Producer-Seq"]),
    }),
    message_ids: headers["Stream-Message-Ids"],
    incarnation: headers["Stream-Incarnation"],
    // Only with a direct ticket can a part create its stream. Release 0.7.0 refuses these fields.
    ...(ticket.startsWith("*") && { create: headers["Stream-Create"], rules: headers["Stream-Rules"] }),
    body,
  }
}

function storedPartOf(result: PartResult | undefined): Stored | undefined {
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
