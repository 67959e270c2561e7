// The streams of one chat: the atomic change of its log, the reads, and the search for the run that a stop means.
import { inBackground, report, unlessRefused } from "../../adapters/shared.ts"
import { errorOf, GoneError, ignore, InvalidRequestError, NotFoundError, UnavailableError } from "../../errors.ts"
import type { DeleteOptions, Mainstem } from "../../mainstem.ts"
import { path } from "../../names.ts"
import { childOf, sleep } from "../../streams.ts"
import { answerTimes, backoffMs, times } from "../../times.ts"
import type { ChatsOptions } from "../format/options.ts"
import { isDamage, Log } from "../log/log.ts"
import { addTitle, labelsOf } from "../log/summary.ts"
import { importOldFormat } from "./stored/old-format.ts"
import { keepTime } from "./stored/old-times.ts"
import { Files } from "./files.ts"
import { RunStreams } from "./run-streams.ts"
import { reclaimSpareFiles } from "./spare-files.ts"

// The last turn and the state fit into this number of entries.
const tailEntries = 16
const triesMax = 100

interface LoadOptions {
  /** The number of the last entries that the first request reads. */
  entries?: number
  /** The stream of 0ad1fcd that has what the caller needs. Default: the history. */
  oldStream?: "messages" | "answers"
}

/** The streams of one chat. */
export class Chat {
  readonly mainstem: Mainstem
  readonly options: ChatsOptions
  readonly prefix: string
  readonly id: string
  /** The prefix and the escaped ID. */
  readonly name: string
  readonly folder: string
  readonly logName: string
  readonly runs: RunStreams
  readonly files = new Files(this)

  constructor(mainstem: Mainstem, prefix: string, id: string, options: ChatsOptions) {
    if (/\p{Surrogate}/u.test(id)) throw new InvalidRequestError("The ID of the chat is not Unicode text.")
    this.mainstem = mainstem
    reclaimSpareFiles(mainstem)
    this.options = options
    this.prefix = prefix
    this.id = id
    this.folder = prefix + path`${id}/`
    this.name = this.folder.slice(0, -1)
    this.logName = `${this.folder}log`
    this.runs = new RunStreams(mainstem, `${this.folder}answers/`)
  }

  /** The TTL of the log, unless it is left to the rules. */
  get ttlSeconds(): number | undefined {
    return this.options.history?.ttlSeconds
  }

  /**
   * Calls `edit` with the latest log, and stores its changes. If another client writes first, it starts again. `known`
   * saves the first read, so `edit` must change it.
   */
  async change<T>(edit: (log: Log) => T | Promise<T>, known?: Log): Promise<T> {
    let partialAt: string | undefined
    for (let tries = 0; tries < triesMax; known = undefined) {
      const log = known ?? (await this.#load({}))
      const result = await edit(log)
      if (!log.isChanged) return result
      await addTitle(log)
      // Two long changes would otherwise interrupt each other for ever.
      if (log.isPartial && log.offset !== partialAt) {
        partialAt = log.offset
        await sleep(answerTimes.stallMs) // If the log does not grow meanwhile, the other writer counts as dead.
      } else if (await this.#commit(log)) return result
      else await sleep((backoffMs(tries++) * Math.random()) / 4)
    }
    throw new UnavailableError(`Other clients keep changing ${this.logName}. Try again.`)
  }

  /**
   * Calls `view` with the latest log. It needs no right to write, but tries to store two things once: the import of an
   * old chat, and the end of a run that `view` has derived.
   */
  async read<T>(view: (log: Log) => T | Promise<T>, options: LoadOptions = {}): Promise<T> {
    let log = await this.#load(options)
    if (log.isChanged) {
      // The cursors of a page are numbers of entries, which another import could take.
      const imported = this.change((log) => log, log).catch(unlessRefused)
      log = (await imported.catch((error: unknown) => report(error, this.options))) ?? log
    }
    const isStored = !log.isChanged
    const result = await view(log)
    if (isStored && log.isChanged) inBackground(this.#saveEnd(log).catch(unlessRefused), this.options)
    return result
  }

  async lastRunId(): Promise<string | undefined> {
    return this.read((log) => log.state.run?.id, { entries: 1, oldStream: "answers" })
  }

  /** Waits until the log ends at another offset, but at most for a time. */
  async waitForChange(offset: string | undefined, ms: number, signal?: AbortSignal): Promise<void> {
    const end = childOf(signal)
    void sleep(ms, end.signal).then(() => end.abort())
    try {
      while (!end.signal.aborted && (await this.mainstem.info(this.logName, end))?.offset === offset) {
        if (offset === undefined) await sleep(times.beatMs, end.signal)
        else if (!(await this.mainstem.messages(this.logName, { from: { offset }, signal: end.signal }).next()).done)
          return
      }
    } catch (error) {
      const isDeleted = error instanceof NotFoundError || (error as InvalidRequestError).reason === "FOREIGN_OFFSET"
      if (!end.signal.aborted && !isDeleted) throw error
    } finally {
      end.abort()
    }
  }

  /**
   * Stops the run with this ID or the one that writes this message. Without an ID, it stops the current run. It finds
   * the run at once, and closes its stream after `ready`.
   */
  async stop(answer: string | undefined, ready?: Promise<unknown>): Promise<void> {
    const findMeant = async (log: Log) => {
      const { id, entry } = log.state.run ?? {}
      if (id === undefined || answer === undefined || answer === id) return id
      return answer === (await this.#messageIdOf(log, id, entry)) ? id : undefined
    }
    const id = await this.read(findMeant, { oldStream: "answers" })
    await ready
    if (id !== undefined) await this.runs.stop(id)
    else if (answer !== undefined) await this.runs.stopEarly(answer)
  }

  /** Deletes the folder. `stop` ends the running answer. */
  async delete(stop: () => Promise<unknown>, options: DeleteOptions): Promise<void> {
    // The deletion is the remedy for a damaged log, and also ends a run.
    await stop().catch((error: unknown) => {
      if (!isDamage(error)) throw error
    })
    await this.mainstem.deletePrefix(this.folder, options)
  }

  async #load({ entries = tailEntries, oldStream = "messages" }: LoadOptions): Promise<Log> {
    const log = await Log.read(this.mainstem, this.logName, entries)
    const hasOldStreams = log.state.imported || (!log.offset && (await this.mainstem.info(this.folder + oldStream)))
    if (hasOldStreams) await importOldFormat(this, log)
    if (log.state.files && this.files.isDue) inBackground(this.files.renew(), this.options)
    return log
  }

  // The stream of a run expires, and its text would go with it. A writer that is alive gets the time to add the end.
  async #saveEnd({ added }: Log): Promise<void> {
    if (!added.some((entry) => entry.type === "end" && entry.outcome === "lost")) await sleep(times.beatMs)
    await this.change((log) => this.runs.end(log))
  }

  async #commit(log: Log): Promise<boolean> {
    // The log of a chat without a history has had the TTL of its runs.
    if (log.state.temporary) {
      const headers = { "Stream-TTL": `${this.ttlSeconds ?? "none"}` }
      const response = await this.mainstem.fetch(this.mainstem.url(this.logName), { method: "PATCH", headers })
      if (!response.ok) ignore(NotFoundError)(await errorOf(response, `PATCH ${this.logName}`))
      log.state.temporary = undefined
    }
    const { head, time, timeRun, run } = log.state
    const isOfEarlierRelease = head !== undefined && !(time && timeRun === run?.id)
    if (isOfEarlierRelease) await keepTime(log, this.mainstem, this.folder)
    // The files come first, so that no crash leaves a reference to one that expires.
    const hasFiles = await this.files.keep(log.added)
    if (hasFiles) log.state.files = true
    const isStored = await log.commit(this.ttlSeconds, await labelsOf(log))
    if (isStored && hasFiles) inBackground(this.files.renew(), this.options)
    return isStored
  }

  async #messageIdOf(log: Log, id: string, entry: number | undefined): Promise<string | undefined> {
    const start = entry === undefined ? undefined : await log.expect(entry, "run").catch(ignore(GoneError))
    return start?.continues ?? (await this.runs.read(id)).events.messageId
  }
}
