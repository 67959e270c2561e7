import type { UIMessageChunk } from "ai"
import { ConflictError, ignore, InvalidRequestError, type MainstemError, NotFoundError, PermissionError } from "../../errors.ts"
import type { CreateOptions, DeleteOptions, Mainstem } from "../../mainstem.ts"
import { path } from "../../names.ts"
import { incompleteText } from "../shared.ts"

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
 * Of two questions, the one that has started later wins. Each ID is also the `Stream-Seq` of its append, so the nodes
 * keep the list in this order: an answer either enters it and stops the one before it, or is late and stops itself.
 *
 * A model starts before its answer is listed, so a stop can miss it. The stream `stops` therefore has the times of the
 * stops. A stop writes there and then reads the list, and an answer does the reverse, so one of them finds the other.
 * The times of deletions work in the same way. Their stream lies beside the folder, so that it outlasts the deletion.
 */
export class Answers {
  /** The prefix of all streams of the chat. */
  readonly folder: string
  readonly list: string
  readonly #stops: string
  readonly #deletions: string
  readonly #mainstem: Mainstem

  constructor(mainstem: Mainstem, prefix: string, chatId: string) {
    if (/\p{Surrogate}/u.test(chatId)) throw new InvalidRequestError("The ID of the chat is not Unicode text.")
    this.folder = prefix + path`${chatId}/`
    this.#deletions = prefix + path`${chatId}.deleted`
    this.list = `${this.folder}answers`
    this.#stops = `${this.folder}stops`
    this.#mainstem = mainstem
  }

  readonly nameOf = (id: string): string => `${this.list}/${path`${id}`}`

  async lastId(signal?: AbortSignal): Promise<string | undefined> {
    const page = await this.#mainstem.page<string>(this.list, { limit: 1, signal }).catch(ignore(NotFoundError))
    return page?.messages.at(-1)
  }

  /** Creates the list, or renews its TTL. */
  async createList(options: CreateOptions): Promise<void> {
    await this.#mainstem.create(this.list, options).catch(ignore(ConflictError))
  }

  /** Lists an answer, unless it is late. It returns its place. */
  async add(id: string, create: CreateOptions): Promise<"first" | "last" | "late"> {
    const append = async (headers?: Record<string, string>) =>
      (await this.#mainstem.append(this.list, id, { create, headers })) === 0 ? "first" : "last"
    const place = await append({ "Stream-Seq": id }).catch(ignore(ConflictError))
    if (place) return place
    // A wrong clock must not block the chat.
    return isDuring(startOf((await this.lastId()) ?? ""), id) ? "late" : append()
  }

  /** Returns the ID that precedes this one in the list. */
  async before(id: string): Promise<string | undefined> {
    // After a lost response, the number of the ID is unknown.
    let before: string | undefined
    let isFound = false
    do {
      const page = await this.#mainstem.page<string>(this.list, { before, limit: 8 }).catch(ignore(NotFoundError))
      for (const other of page?.messages.reverse() ?? []) {
        if (isFound) return other
        isFound = other === id
      }
      before = page?.before
    } while (before)
  }

  /** Reports whether the chat was stopped during this answer. */
  wasStopped(id: string, signal?: AbortSignal): Promise<boolean> {
    return this.#hasTime(this.#stops, id, signal)
  }

  /** Reports whether the chat was deleted during this answer. */
  wasDeleted(id: string, signal?: AbortSignal): Promise<boolean> {
    return this.#hasTime(this.#deletions, id, signal)
  }

  /** Stops the last answer, and one that has started and is not yet listed. */
  async stop(): Promise<void> {
    const time = now()
    const stopLast = async () => {
      const id = await this.lastId()
      if (id) await this.close(id)
      return id
    }
    const [stopped, isNoted] = await Promise.all([stopLast(), this.#note(this.#stops, time)])
    const id = await this.lastId()
    if (id && id !== stopped && startOf(id) < time) await this.close(id)
    if (stopped && isNoted === false) await this.#dropUnfinished(stopped)
  }

  /** Deletes the folder, also if an answer has started and is not yet listed. `stop` ends the running answer. */
  async delete(stop: () => Promise<unknown>, options: DeleteOptions): Promise<void> {
    await Promise.all([this.#note(this.#deletions, now()), stop()])
    await this.#mainstem.deletePrefix(this.folder, options)
  }

  /** Closes an answer as a stop does. Without room for the last chunk, it closes the stream without it. */
  async close(id: string): Promise<void> {
    const close = (last?: UIMessageChunk) => this.#mainstem.stop(this.nameOf(id), last).catch(ignore(NotFoundError))
    await close(abortChunk).catch((error: unknown) => {
      if (!lacksRoom(error)) throw error
      return close()
    })
  }

  // Returns false without room, and undefined without the permission.
  async #note(name: string, time: number): Promise<boolean | undefined> {
    try {
      await this.#mainstem.append(name, time, { create: { ttlSeconds: stopsTtlSeconds } })
      return true
    } catch (error) {
      return lacksRoom(error) ? false : ignore(PermissionError)(error)
    }
  }

  async #hasTime(name: string, id: string, signal: AbortSignal | undefined): Promise<boolean> {
    const read = this.#mainstem.page<number>(name, { limit: 8, signal })
    const page = await read.catch(ignore(NotFoundError)).catch(ignore(PermissionError))
    return !!page?.messages.some((time) => isDuring(time, id))
  }

  // Without room, an answer continues unstored. The deletion of its stream is the only stop that can reach it.
  async #dropUnfinished(id: string): Promise<void> {
    const page = await this.#mainstem.page<UIMessageChunk>(this.nameOf(id), { limit: 1 }).catch(ignore(NotFoundError))
    const last = page?.messages.at(-1)
    const hasFailed = last?.type === "error" && last.errorText !== incompleteText
    const isFinished = last?.type === "finish" || last?.type === "abort" || hasFailed
    if (page && !isFinished) await this.#mainstem.delete(this.nameOf(id))
  }
}

// A time in the future comes from a wrong clock.
function isDuring(time: number, id: string): boolean {
  return time > startOf(id) && time < now()
}

// A quota or a disk is full.
function lacksRoom(error: unknown): boolean {
  const { status } = error as MainstemError
  return status === 413 || status === 507
}
