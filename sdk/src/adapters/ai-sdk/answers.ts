import type { UIMessageChunk } from "ai"
import { ConflictError, ignore, NotFoundError, PermissionError } from "../../errors.ts"
import type { CreateOptions, Mainstem } from "../../mainstem.ts"
import { path } from "../../names.ts"

export const abortChunk: UIMessageChunk = { type: "abort" }

// A stop must outlive the repetitions of the requests that list an answer.
const stopsTtlSeconds = 300

let lastTime = 0

/** Returns the time in microseconds. It is later than all earlier results of this process. */
export function now(): number {
  return (lastTime = Math.max(Date.now() * 1000, lastTime + 1))
}

/** Returns an ID that begins with the time at which the answer has started. */
export function newAnswerId(): string {
  return `${now().toString(36)}_${crypto.randomUUID()}`
}

export function startOf(id: string): number {
  return id.includes("_") ? parseInt(id, 36) : 0
}

/**
 * The answers of one chat. Each is the stream `answers/ID`, because a lease and a stop close a whole stream. The stream
 * `answers` lists the IDs, so the servers need no state.
 *
 * A model starts before its answer is listed, so a stop can miss it. The stream `stops` therefore has the times of the
 * stops. A stop writes there and then reads the list, and an answer does the reverse, so one of them finds the other.
 */
export class Answers {
  /** The prefix of all streams of the chat. */
  readonly folder: string
  readonly list: string
  readonly #stops: string
  readonly #mainstem: Mainstem

  constructor(mainstem: Mainstem, prefix: string, chatId: string) {
    this.folder = prefix + path`${chatId}/`
    this.list = `${this.folder}answers`
    this.#stops = `${this.folder}stops`
    this.#mainstem = mainstem
  }

  readonly nameOf = (id: string): string => `${this.list}/${path`${id}`}`

  async lastId(): Promise<string | undefined> {
    return (await this.#mainstem.page<string>(this.list, { limit: 1 }).catch(ignore(NotFoundError)))?.messages.at(-1)
  }

  /** Creates the list, or renews its TTL. */
  async createList(options: CreateOptions): Promise<void> {
    await this.#mainstem.create(this.list, options).catch(ignore(ConflictError))
  }

  /** Lists an answer, and returns whether it is the first one. */
  async add(id: string, options: CreateOptions): Promise<boolean> {
    return (await this.#mainstem.append(this.list, id, { create: options })) === 0
  }

  /** Each answer stops the one before it in the list, so only the last one runs, also after concurrent requests. */
  async stopBefore(id: string): Promise<void> {
    // After a lost response, the number of the ID is unknown.
    let before: string | undefined
    let isFound = false
    do {
      const page = await this.#mainstem.page<string>(this.list, { before, limit: 8 })
      for (const other of page.messages.reverse()) {
        if (isFound) return this.#close(other)
        isFound = other === id
      }
      before = page.before
    } while (before)
  }

  /** Reports whether the chat was stopped during this answer. A time in the future comes from a wrong clock. */
  async wasStopped(id: string, signal?: AbortSignal): Promise<boolean> {
    const read = this.#mainstem.page<number>(this.#stops, { limit: 8, signal })
    const page = await read.catch(ignore(NotFoundError)).catch(ignore(PermissionError))
    return !!page?.messages.some((time) => time > startOf(id) && time < now())
  }

  /** Stops the last answer, and one that has started and is not yet listed. */
  async stop(): Promise<void> {
    const time = now()
    const stopLast = async () => {
      const id = await this.lastId()
      if (id) await this.#close(id)
      return id
    }
    const stopUnlisted = async () => {
      await this.#mainstem.append(this.#stops, time, { create: { ttlSeconds: stopsTtlSeconds } })
      return this.lastId()
    }
    const [stopped, id] = await Promise.all([stopLast(), stopUnlisted().catch(ignore(PermissionError))])
    if (id && id !== stopped && startOf(id) < time) await this.#close(id)
  }

  async #close(id: string): Promise<void> {
    await this.#mainstem.stop(this.nameOf(id), abortChunk).catch(ignore(NotFoundError))
  }
}
