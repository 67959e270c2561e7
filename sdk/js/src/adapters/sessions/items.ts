// A list of JSON values in one stream. docs/design/session-format.md is its specification. The stream is a log like
// that of a chat, which splits large entries and stores each change once or not at all.
import { toBase64 } from "../../base64.ts"
import { type Entry, isDamage, Log } from "../../chats/log/log.ts"
import { GoneError, InvalidRequestError, MainstemError, NotFoundError, UnavailableError } from "../../errors.ts"
import type { Labels } from "../../labels.ts"
import type { Mainstem } from "../../mainstem.ts"
import { canonicalName } from "../../names.ts"
import { noop, sleep } from "../../streams.ts"
import { answerTimes, backoffMs } from "../../times.ts"
import { checkKey, folderOf, segmentOf } from "./names.ts"

/** The options of `ClaudeSessionStore` and `OpenAISession`. */
export interface SessionOptions {
  /**
   * The session folder, with a trailing slash. Give each user their own folder.
   *
   * @defaultValue `"claude-sessions/"` or `"openai-sessions/"`.
   */
  prefix?: string | undefined
  /**
   * A session expires after being idle for this long. The option applies only to new sessions.
   *
   * @defaultValue set by the [stream rules](guides/rules.md), otherwise no TTL.
   */
  ttlSeconds?: number | undefined
}

export interface State {
  /** The entry of the last item. */
  head?: number | undefined
  /** The last key of the stream, if its name has a hash in this place. */
  key?: string | undefined
  /** The IDs of the last batches of the Claude Agent SDK. */
  batches?: string[]
  summary?: { javascript?: Record<string, unknown> } | undefined
  /** The last transactions of the OpenAI Agents SDK, as the hashes of their ID and of their content. */
  transactions?: [string, string][]
}

interface ItemEntry<T> {
  type: "item"
  parent?: number | undefined
  item: T
}

const attemptsMax = 100
const pageEntriesMax = 1000

/** The end of the last unfinished operation of each stream in each client. */
const queues = new WeakMap<Mainstem, Map<string, Promise<unknown>>>()

/** The items of a stream at one moment, with the changes that are not yet stored. */
export class Items<T> {
  readonly #log: Log

  constructor(log: Log) {
    this.#log = log
  }

  get state(): State {
    return this.#log.state
  }

  /** Returns the last items, oldest first. The list begins after what a retention has removed. */
  async last(limit = Infinity): Promise<T[]> {
    return (await this.#entries(limit)).map(({ item }) => item)
  }

  /** Removes and returns the last items. */
  async remove(count: number): Promise<T[]> {
    const entries = await this.#entries(count)
    if (entries[0]) this.state.head = entries[0].parent
    return entries.map(({ item }) => item)
  }

  add(items: T[]): void {
    for (const item of items) {
      const entry: ItemEntry<T> = { type: "item", parent: this.state.head, item }
      this.state.head = this.#log.add(entry as unknown as Entry)
    }
  }

  async #entries(limit: number): Promise<ItemEntry<T>[]> {
    const entries = []
    for (let number = this.state.head; number !== undefined && entries.length < limit;) {
      const entry = (await this.#log.get(number).catch(ignoreRemoved)) as ItemEntry<T> | undefined
      if (!entry) break
      if (entry.type !== "item" || (entry.parent ?? -1) >= number)
        throw new MainstemError(`Entry ${number} is no item.`)
      entries.push(entry)
      number = entry.parent
    }
    return entries.reverse()
  }
}

/** The sessions in a folder. The operations of one client on one session keep the order of their calls. */
export class Sessions<T> {
  readonly #mainstem: Mainstem
  readonly #prefix: string
  readonly #ttlSeconds: number | undefined

  constructor(mainstem: Mainstem, prefix: string, ttlSeconds: number | undefined) {
    if (ttlSeconds !== undefined && !(Number.isInteger(ttlSeconds) && ttlSeconds > 0)) {
      throw new InvalidRequestError(`ttlSeconds is ${ttlSeconds}. Pass a positive whole number.`)
    }
    this.#mainstem = mainstem
    this.#prefix = folderOf(prefix)
    this.#ttlSeconds = ttlSeconds
  }

  async nameOf(keys: string[]): Promise<string> {
    return this.#prefix + (await Promise.all(keys.map(segmentOf))).join("/")
  }

  /** Returns the last items, oldest first. */
  read(keys: string[], limit = Infinity): Promise<T[]> {
    // Each item can have a state after it.
    const entries = Math.min(2 * limit, pageEntriesMax)
    return this.#inOrder(keys, async (name) => (await this.#view(name, entries, (items) => items.last(limit))).result)
  }

  async stateOf(name: string): Promise<State> {
    return (await this.#view(name, 1, (items) => items.state)).result
  }

  /** Stores what `edit` does to the latest items. It calls `edit` again if another client has written first. */
  change<R>(
    keys: string[],
    edit: (items: Items<T>) => R | Promise<R>,
    labelsOf?: (state: State) => Labels,
  ): Promise<R> {
    return this.#inOrder(keys, async (name) => {
      for (let attempt = 0; attempt < attemptsMax; attempt++) {
        const { log, result } = await this.#view(name, 2, edit, { waitsForWriter: true })
        if (!log.isChanged || (await log.commit(this.#ttlSeconds, labelsOf?.(log.state)))) return result
        await sleep((backoffMs(attempt) * Math.random()) / 4)
      }
      throw new UnavailableError(`Other clients keep changing ${name}. Try again.`)
    })
  }

  /** With `withChildren`, it first deletes the sessions whose keys begin with `keys`. */
  delete(keys: string[], { withChildren = false } = {}): Promise<void> {
    return this.#inOrder(keys, async (name) => {
      if (withChildren) await this.#mainstem.deletePrefix(`${name}/`)
      await this.#mainstem.delete(name)
    })
  }

  // A hash is asynchronous, so the place in the queue cannot depend on the name.
  async #inOrder<R>(keys: string[], work: (name: string) => Promise<R>): Promise<R> {
    const id = JSON.stringify([canonicalName(this.#prefix), ...keys.map(checkKey)])
    const queue = queues.get(this.#mainstem) ?? new Map<string, Promise<unknown>>()
    const result = Promise.resolve(queue.get(id)).then(async () => work(await this.nameOf(keys)))
    const end: Promise<unknown> = result.catch(noop).then(() => queue.get(id) === end && queue.delete(id))
    queues.set(this.#mainstem, queue.set(id, end))
    return result
  }

  async #view<R>(
    name: string,
    entries: number,
    view: (items: Items<T>) => R | Promise<R>,
    { waitsForWriter = false } = {},
  ) {
    try {
      let log = await Log.read(this.#mainstem, name, entries)
      // Two long changes would otherwise interrupt each other for ever. A log that stands still has no writer.
      for (let partialAt; waitsForWriter && log.isPartial && log.offset !== partialAt;) {
        partialAt = log.offset
        await sleep(answerTimes.stallMs)
        log = await Log.read(this.#mainstem, name, entries)
      }
      for (;;) {
        try {
          return { log, result: await view(new Items<T>(log)) }
        } catch (error) {
          // Another client may have deleted the session between two pages.
          if (![NotFoundError, GoneError, InvalidRequestError].some((Type) => error instanceof Type)) throw error
          const { offset } = log
          log = await Log.read(this.#mainstem, name, entries)
          if (log.offset === offset) throw error
        }
      }
    } catch (cause) {
      if (!isDamage(cause)) throw cause
      throw new MainstemError(`${name} is not in the format of sessions. Use another prefix, or delete the stream.`, {
        cause,
      })
    }
  }
}

/** Returns objects as JSON values that the caller cannot change while they wait in the queue. Bytes become Base64. */
export function copyOf<T>(items: T[]): T[] {
  if (!Array.isArray(items) || !items.every((item) => typeof item === "object" && item !== null)) {
    throw new InvalidRequestError("The items of a session must be objects. Pass an array of them.")
  }
  // The second argument of a Buffer is already the result of its toJSON.
  function withBase64(this: Record<string, unknown>, key: string, value: unknown): unknown {
    return this[key] instanceof Uint8Array ? toBase64(this[key]) : value
  }
  try {
    return items.map((item) => JSON.parse(JSON.stringify(item, withBase64)) as T)
  } catch (cause) {
    throw new InvalidRequestError(`An item is no JSON value (${String(cause)}). Convert or remove this part.`, {
      cause,
    })
  }
}

function ignoreRemoved(error: unknown): undefined {
  if (!(error instanceof GoneError) || error.reason === "FOREIGN_OFFSET") throw error
}
