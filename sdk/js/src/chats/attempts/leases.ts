// The folder with the lease streams. Each attempt holds one, so a closed stream is a run that needs a server.
import { errorOf, ignore, NotFoundError } from "../../errors.ts"
import { labelHeaders } from "../../labels.ts"
import type { Mainstem } from "../../mainstem.ts"
import { canonicalName } from "../../names.ts"
import { noRules } from "../../reader.ts"
import { leaseHeaders, type Writer } from "../../writer.ts"

/** The message of a lease stream. */
export interface RunName {
  /** The prefix and the escaped ID of the chat. */
  chat: string
  answerId: string
}

export interface LeaseId {
  key: string
  number: number
}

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
    const [, folder, key, number] = /^(.*\/)([\w-]+)\.(\d{1,9})$/.exec(name) ?? []
    return folder && key && canonicalName(folder) === canonicalName(this.folder)
      ? { key, number: Number(number) }
      : undefined
  }

  /** Creates a lease stream, unless it exists. If `isElection`, the stream of another server has no result. */
  async create(
    id: LeaseId,
    run: RunName,
    leaseSeconds: number | undefined,
    isElection: boolean,
  ): Promise<Writer | undefined> {
    const name = this.#nameOf(id)
    const options = { leaseSeconds, ttlSeconds: this.#ttlSeconds, isQuiet: true }
    const request = crypto.randomUUID()
    const labels = labelHeaders({ take_within: `${this.takeWithinSeconds}`, ...(isElection && { request }) })
    const condition = isElection && { "If-None-Match": "*" }
    const settings = { "Stream-TTL": `${this.#ttlSeconds}`, ...leaseHeaders(options), ...noRules, ...condition }
    const init = {
      method: "PUT",
      headers: { "Content-Type": "application/json", ...settings, ...labels },
      body: JSON.stringify([run]),
    }
    const response = await this.mainstem.fetch(this.mainstem.url(name), init)
    if (response.ok) return this.mainstem.writerAfter(response, name, options)
    const error = await errorOf(response, `PUT ${name}`)
    if (response.status !== 412 || !isElection) throw error
    // The label tells a repetition after a lost response from another server.
    const info = await this.mainstem.info(name)
    return info?.labels.request === request && !info.closed ? this.create(id, run, leaseSeconds, false) : undefined
  }

  /** Returns the run of a closed lease stream, and why it needs a server. An open or missing stream has no result. */
  async read(id: LeaseId): Promise<{ run: Partial<RunName>; cause: "lost" | "handover" } | undefined> {
    const name = this.#nameOf(id)
    const info = await this.mainstem.info(name)
    const page = info?.closed ? await this.mainstem.page<RunName | null>(name).catch(ignore(NotFoundError)) : undefined
    return page && { run: page.messages[0] ?? {}, cause: info!.closeReason === "request" ? "handover" : "lost" }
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

  #nameOf({ key, number }: LeaseId): string {
    return `${this.folder}${key}.${number}`
  }
}
