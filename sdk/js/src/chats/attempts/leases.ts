// The folder with the lease streams. Each attempt holds one, so a closed stream is a run that needs a server.
import { errorOf, ignore, type MainstemError, NotFoundError } from "../../errors.ts"
import { labelHeaders, type Labels } from "../../labels.ts"
import type { Mainstem } from "../../mainstem.ts"
import { canonicalName } from "../../names.ts"
import { type FolderChange, noRules } from "../../reader.ts"
import { noop } from "../../streams.ts"
import { leaseHeaders, type Writer } from "../../writer.ts"
import type { LeaseEnd } from "../format/tally.ts"

/** The message of a lease stream. */
export interface RunName {
  /** The prefix and the escaped ID of the chat. */
  chat: string
  answerId: string
}

export interface LeaseId {
  key: string
  /** The number of the attempt, or 0 for a reservation. */
  number: number
}

/** A lease stream that no server holds: it is closed or paused. */
export interface LeftLease extends LeaseEnd {
  run: Partial<RunName>
  isPaused: boolean
  isClosed: boolean
}

/** The nodes accept no longer lease. */
export const leaseSecondsMax = 86_400
const takeWithinSecondsMax = 120

export class Leases {
  readonly mainstem: Mainstem
  readonly folder: string
  /** The nodes report a closed stream that no server has deleted within this time. */
  readonly takeWithinSeconds: number
  readonly #ttlSeconds: number

  constructor(mainstem: Mainstem, folder: string, deadlineSeconds: number) {
    this.mainstem = mainstem
    this.folder = folder
    this.takeWithinSeconds = Math.min(Math.ceil(deadlineSeconds / 4), takeWithinSecondsMax)
    // A server that starts after the deadline can still store the end of the run.
    this.#ttlSeconds = deadlineSeconds + 86_400
  }

  /** Returns the ID of a lease stream, or `undefined` for another name. */
  idOf(name: string): LeaseId | undefined {
    const [, folder, key, number] = /^(.*\/)([\w-]+)\.(\d{1,9}|new)$/.exec(name) ?? []
    return folder && key && canonicalName(folder) === canonicalName(this.folder)
      ? { key, number: Number(number) || 0 }
      : undefined
  }

  /** Follows the streams that are closed or paused. */
  changes(signal: AbortSignal): AsyncGenerator<FolderChange[], void> {
    return this.mainstem.folderChanges(this.folder, { shallow: true, signal }, "&closed_or_label=paused")
  }

  /** Creates a lease stream, unless it exists. */
  create(id: LeaseId, run: RunName, leaseSeconds: number, labels: Labels = {}): Promise<Lease> {
    return this.#put(id, run, leaseSeconds, labels, {})
  }

  /** Creates a lease stream for only one of all servers. The others get no result. */
  async elect(id: LeaseId, run: RunName, leaseSeconds: number, isShared: boolean): Promise<Lease | undefined> {
    const labels = { request: crypto.randomUUID(), ...(isShared && { shared: "true" }) }
    try {
      return await this.#put(id, run, leaseSeconds, labels, { "If-None-Match": "*" })
    } catch (error) {
      if ((error as MainstemError).status !== 412) throw error
    }
    // The label tells a repetition after a lost response from another server.
    const info = await this.mainstem.info(this.#nameOf(id))
    const isOwn = info?.labels.request === labels.request && !info.closed
    return isOwn ? this.create(id, run, leaseSeconds, labels) : undefined
  }

  /** Returns the run of a lease stream, and why it needs a server. A held or missing stream has no result. */
  async read(id: LeaseId): Promise<LeftLease | undefined> {
    const name = this.#nameOf(id)
    const info = await this.mainstem.info(name)
    if (!info?.closed && !info?.labels.paused) return undefined
    const page = await this.mainstem.page<RunName | null>(name).catch(ignore(NotFoundError))
    if (!page) return undefined
    const { closed: isClosed, closeReason, labels } = info
    const cause = closeReason === "request" ? "handover" : "lost"
    return { run: page.messages[0] ?? {}, cause, isShared: !!labels.shared, isPaused: !!labels.paused, isClosed }
  }

  async exists(id: LeaseId): Promise<boolean> {
    return !!(await this.mainstem.info(this.#nameOf(id)))
  }

  delete(id: LeaseId): Promise<void> {
    return this.mainstem.delete(this.#nameOf(id))
  }

  /** Uses each right that a lease needs, with a stream that no server takes. */
  async check(): Promise<void> {
    const name = `${this.folder}check-${crypto.randomUUID()}`
    await this.mainstem.create(name, { ttlSeconds: 60, headers: noRules })
    await this.mainstem.append(name, {})
    await this.mainstem.info(name)
    await this.mainstem.list(this.folder).next()
    await this.mainstem.delete(name)
  }

  async #put(id: LeaseId, run: RunName, leaseSeconds: number, labels: Labels, condition: object): Promise<Lease> {
    const name = this.#nameOf(id)
    const options = { leaseSeconds, ttlSeconds: this.#ttlSeconds, isQuiet: true }
    const headers = {
      "Content-Type": "application/json",
      "Stream-TTL": `${this.#ttlSeconds}`,
      ...leaseHeaders(options),
      ...labelHeaders({ take_within: `${this.takeWithinSeconds}`, ...labels }),
      ...noRules,
      ...condition,
    }
    const init = { method: "PUT", headers, body: JSON.stringify([run]) }
    const response = await this.mainstem.fetch(this.mainstem.url(name), init)
    if (!response.ok) throw await errorOf(response, `PUT ${name}`)
    return new Lease(this.mainstem, id, this.mainstem.writerAfter(response, name, options), !!labels.shared)
  }

  #nameOf({ key, number }: LeaseId): string {
    return `${this.folder}${key}.${number || "new"}`
  }
}

/** A lease stream that this server holds. Only `delete` and `isOpen` throw: after another failure, the lease ends. */
export class Lease {
  readonly id: LeaseId
  readonly #mainstem: Mainstem
  readonly #writer: Writer
  // The label "shared" after the last change, unless this change has failed.
  #isShared: Promise<boolean | undefined>

  constructor(mainstem: Mainstem, id: LeaseId, writer: Writer, isShared: boolean) {
    this.id = id
    this.#mainstem = mainstem
    this.#writer = writer
    this.#isShared = Promise.resolve(isShared)
  }

  onLoss(listener: (error: unknown) => unknown): void {
    const { signal } = this.#writer
    if (signal.aborted) listener(signal.reason)
    else signal.addEventListener("abort", () => listener(signal.reason))
  }

  /** Lets `onLoss` report now what the next heartbeat would find after an outage. */
  confirm(): Promise<void> {
    return this.#writer.confirmLease()
  }

  async isOpen(): Promise<boolean> {
    return (await this.#mainstem.info(this.#writer.name))?.closed === false
  }

  /** Stores whether another run can be the cause if this server crashes. */
  async mark(isShared: boolean): Promise<void> {
    const store = () => this.#mainstem.setLabels(this.#writer.name, { shared: isShared ? "true" : "" })
    this.#isShared = this.#isShared.then((was) => (was === isShared ? was : store().then(() => isShared, noop)))
    await this.#isShared
  }

  /** Lets the stream close after a time. */
  pause(seconds: number): Promise<void> {
    return this.#writer.leaveFor(seconds, { paused: "true" }).catch(noop)
  }

  close(cause: LeaseEnd["cause"]): Promise<void> {
    return (cause === "handover" ? this.#writer.close() : this.#writer.fail()).catch(noop)
  }

  /** Lets the stream close at the end of its lease. */
  abandon(): Promise<void> {
    return this.#writer.leave().catch(noop)
  }

  async delete(): Promise<void> {
    await this.abandon()
    await this.#mainstem.delete(this.#writer.name)
  }
}
