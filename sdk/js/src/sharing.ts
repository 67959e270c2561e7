// Lets the appends of several writers share one request. Appends go alone with an authorisation
// service, in browsers, in Cloudflare Workers, and behind a proxy that refuses /v1/appends.
import type { Connection, ConnectionOptions } from "./connection.ts"
import { escapeName } from "./names.ts"
import { infoOf } from "./reader.ts"
import type { Reply } from "./replies.ts"
import { noop } from "./streams.ts"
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

const runtime = globalThis as Partial<Pick<typeof globalThis, "process" | "navigator" | "setImmediate">>

/** Cloudflare Workers end all work of an incoming request with its response. */
export const isWorker = (): boolean => runtime.navigator?.userAgent === "Cloudflare-Workers"

/**
 * Sends the appends of many streams in shared requests. An append needs a ticket for that, which a node returns for a
 * single append.
 *
 * A shared request is sent once. Each append that it does not store is sent again alone, which its producer headers
 * or IDs make safe. Errors and repetitions thus remain with the single requests.
 */
export class Sharing {
  /** The appends of different callers may travel in one request. */
  readonly isAllowed: boolean
  readonly #connection: Connection
  readonly #isPossible: boolean
  readonly #lanes = new Map<string, Lane>()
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
    const isServer = !!runtime.process?.versions?.node && !isWorker()
    const affectsAppends = Object.keys(options.headers ?? {}).some((name) => /^(stream|if)-/i.test(name))
    this.#isPossible = this.isAllowed && isServer && !affectsAppends && !path.startsWith(connection.basePath)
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

  /** Stores an append. `alone` sends it as a single request with the given headers. */
  async store(post: Post, alone: (headers: Record<string, string>) => Promise<Reply>): Promise<Stored> {
    if (!this.#isPossible || post.isAlone || !fitsPart(post)) return storedOf(await alone(post.headers))
    const now = performance.now()
    const lane = this.#laneOf(post, now)
    lane.streak = !post.wasQueued && now - lane.respondedAt < writeTimes.followMs ? lane.streak + 1 : 0
    const shares = this.#activeLanes >= (post.wasCollected ? 2 : streamsMin) && now >= this.#pausedUntil
    try {
      if (shares && lane.ticket && now < lane.renewAt) {
        const result = await this.#add(post, lane.ticket, post.wasCollected || lane.streak >= 2)
        if (result?.status === 200 || result?.status === 204) {
          return { status: result.status, nextIndex: result.next_index, duplicates: duplicatesOf(result.duplicate) }
        }
        if (result) {
          lane.ticket = null
          // A proxy sends this stream to another cluster, changes its name, or adds another credential for its path.
          const reason = result.problem?.reason
          lane.renewAt = reason === "TICKET_INVALID" || reason === "NOT_ALLOWED" ? now + times.outageMs : 0
        }
      }
      if (!shares || now < lane.renewAt) return storedOf(await alone(post.headers))
      const response = await alone({ ...post.headers, "Stream-Ticket": "new" })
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

// Rules never apply to a part.
function fitsPart({ headers, body }: Post): boolean {
  if (!body || body.length > bodyLengthMax || headers["Content-Type"] !== "application/json") return false
  return Object.keys(headers).every((name) =>
    /^(Content-Type|Producer-\w+|Stream-(Incarnation|Rules|Message-Ids))$/.test(name),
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
    body,
  }
}

function storedOf(response: Reply): Stored {
  const duplicates = duplicatesOf(response.headers.get("Stream-Duplicate"))
  return { status: response.status, nextIndex: infoOf(response).nextIndex, duplicates }
}

function duplicatesOf(list: string | null | undefined): boolean[] | undefined {
  return list?.split(",").map((value) => value.trim() === "true")
}
