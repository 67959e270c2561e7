// The streams of the runs of one chat. Each run has its own, because a lease and a stop close a whole stream. The
// request that closes it states the outcome in a label, and the first close decides.
//
// If the tab has chosen the ID of the run, three cases differ from a normal run:
//
// - The stream is stopped, and has no label `request`. A stop has overtaken the request. Add the messages with a run
//   that ends as `stopped`, and start no model. If another run is in progress, leave it alone, and add the user message
//   as a `waiting` entry.
// - Another request has created the stream. Respond with the events of this stream, and change nothing.
// - The stream is yours, but the log already has the run. The first stream of the run has expired. Write the events of
//   its `end` to the new stream, and change nothing else.
//
// If you refuse the request, write the refusal to the stream as an `error` event. If you cannot append the request to
// the log, delete the stream, so that a repetition can start again.
import { lacksRoom, unlessRefused } from "../../adapters/shared.ts"
import {
  ClosedError,
  ConflictError,
  errorOf,
  GoneError,
  ignore,
  ignoreExisting,
  NotFoundError,
  UnavailableError,
} from "../../errors.ts"
import type { Mainstem } from "../../mainstem.ts"
import { path } from "../../names.ts"
import { noRules, type StreamMetadata } from "../../reader.ts"
import type { CreateOptions, LeaseOptions, Writer } from "../../writer.ts"
import type { Outcome } from "../format/entries.ts"
import { beginsMessage, Events } from "../format/events.ts"
import { abortChunk, will } from "../format/records.ts"
import type { Log } from "../log/log.ts"
import { dropWaiting } from "../log/tree.ts"

// A stop that precedes its stream must outlive the repetitions of the request that creates this stream.
const earlyStopSeconds = 300

/** The stream of a run whose ID the tab has chosen exists. A stop or the same request has created it. */
export class TakenError extends ConflictError {
  readonly by: "stop" | "request"

  constructor(name: string, by: "stop" | "request") {
    super(`A ${by} has created ${name} before.`)
    this.by = by
  }
}

export class RunStreams {
  readonly #mainstem: Mainstem
  readonly #folder: string

  constructor(mainstem: Mainstem, folder: string) {
    this.#mainstem = mainstem
    this.#folder = folder
  }

  nameOf(id: string): string {
    return this.#folder + path`${id}`
  }

  /** Creates the stream for one of all requests with this ID. The others get a `TakenError`. */
  async createOnce(id: string, options: CreateOptions & LeaseOptions): Promise<Writer> {
    // The label tells a repetition of the PUT after a lost response from another request.
    const name = this.nameOf(id)
    const request = crypto.randomUUID()
    const create = (headers: Record<string, string>) =>
      this.#mainstem.writer(name, { ...options, labels: { request }, headers: { ...options.headers, ...headers } })
    const writer = await create({ "If-None-Match": "*" }).catch(ignoreExisting)
    if (writer) return writer
    const info = await this.#mainstem.info(name)
    if (!info) return create({ "If-None-Match": "*" })
    const { labels, closed } = info
    if (labels.request === request && !closed) return create({})
    const isStop = labels.outcome === "stopped" && (labels.request ?? request) === request
    throw new TakenError(name, isStop ? "stop" : "request")
  }

  /** Deletes the stream of a request that has failed before its model, so that its repetition can create it again. */
  async free(id: string): Promise<void> {
    const info = await this.#mainstem.info(this.nameOf(id))
    if (!info || info.labels.outcome === "stopped" || info.labels.stop) return
    const init = { method: "DELETE", headers: { "If-Match": `"${info.offset}"` } }
    await (await this.#mainstem.fetch(this.#mainstem.url(this.nameOf(id)), init)).body?.cancel()
  }

  /**
   * Lets a stream last as long as the log that has no room for its end. An answer that must expire counts as failed.
   */
  async keep(id: string, logName: string): Promise<void> {
    // Readers derive the end from the stream, until a later change can store it. If the nodes refuse the TTL too, the
    // label `outcome` changes from `finished` to `failed`.
    const mainstem = this.#mainstem
    const name = this.nameOf(id)
    const log = await mainstem.fetch(mainstem.url(logName), { method: "HEAD" })
    const init = { method: "PATCH", headers: { "Stream-TTL": log.headers.get("Stream-TTL") ?? "none" } }
    const response = log.ok ? await mainstem.fetch(mainstem.url(name), init) : log
    await response.body?.cancel()
    if (response.ok || (await mainstem.info(name))?.labels.outcome !== "finished") return
    await mainstem.setLabels(name, { outcome: "failed" })
  }

  /** Stops a run that the log has. */
  async stop(id: string): Promise<void> {
    if (await this.close(id, "stopped")) return
    // A model goes on if only its stream has failed. Its server then calls `findStop` each second.
    const name = this.nameOf(id)
    const info = await this.#mainstem.info(name)
    if (info?.closeReason !== "lease_expired" || info.labels.outcome || info.labels.stop) return
    await this.#mainstem.setLabels(name, { stop: "true" }).catch(async (error: unknown) => {
      if (lacksRoom(error)) await this.#mainstem.delete(name)
      // Usually the writer is dead, so a proxy that refuses the label must not make the stop fail.
      else if (error instanceof UnavailableError) throw error
    })
  }

  /** Stops a run that the log lacks so far. If its stream is missing too, the run finds a closed one. */
  async stopEarly(id: string): Promise<void> {
    if (await this.close(id, "stopped")) return
    const options = {
      ttlSeconds: earlyStopSeconds,
      labels: { outcome: "stopped" },
      headers: { "Stream-Closed": "true" },
    }
    const created = this.#mainstem.create(this.nameOf(id), options)
    if (!(await created.catch(unlessRefused).catch(ignore(ConflictError)))) await this.stop(id)
  }

  /** Returns what has ended a run whose writer cannot notice it. */
  async findStop(id: string, signal?: AbortSignal): Promise<"stopped" | "deleted" | undefined> {
    const info = await this.#mainstem.info(this.nameOf(id), { signal })
    if (!info) return "deleted"
    return info.labels.outcome === "stopped" || info.labels.stop ? "stopped" : undefined
  }

  /** Closes a stream with a last event and its outcome. It returns `true` if this event has certainly closed it. */
  async close(
    id: string,
    outcome: "stopped" | "failed" | "lost",
    last = outcome === "stopped" ? abortChunk : will,
  ): Promise<boolean> {
    const name = this.nameOf(id)
    const reason = outcome !== "stopped" && { "Stream-Close-Reason": "lease_expired" }
    const post = async (labels: Record<string, string>, body?: string) => {
      const headers = { "Content-Type": "application/json", "Stream-Closed": "true", ...reason, ...labels, ...noRules }
      const response = await this.#mainstem.fetch(this.#mainstem.url(name), { method: "POST", headers, body })
      if (!response.ok) throw await errorOf(response, `POST ${name}`)
      return !!body
    }
    const withoutRoom = (close: () => Promise<boolean>) => (error: unknown) => {
      if (!lacksRoom(error)) throw error
      return close()
    }
    const labels: Record<string, string> = outcome === "lost" ? {} : { "Stream-Labels": `outcome=${outcome}` }
    // A full folder takes no event, and a full disk no label. A failure without both would look like a finished
    // answer, so it is left to the lease.
    const closed = post(labels, JSON.stringify([last]))
      .catch(withoutRoom(() => post(labels)))
      .catch(withoutRoom(async () => outcome === "stopped" && post({})))
    return !!(await closed.catch(ignore(ClosedError)).catch(ignore(NotFoundError)))
  }

  /** Returns what a run of this version has written so far. It has no outcome while its stream is open. */
  async read(id: string): Promise<{ events: Events; outcome: Outcome | undefined }> {
    // Unlike the read, info does not wait for a missing stream if a rule has wait_for_creation.
    return this.#read(id, await this.#mainstem.info(this.nameOf(id)), true)
  }

  /**
   * Adds the end of the last run to the log, if the log lacks it. It returns `false` if the run is still going on. With
   * `assumesStop`, such a run gets the end that a stop would give it now.
   */
  async end(log: Log, assumesStop = false): Promise<boolean> {
    const { run } = log.state
    if (run?.entry === undefined) return true
    const info = await this.#mainstem.info(this.nameOf(run.id))
    if (info?.closed === false && !assumesStop) return false
    // The time of a run and the label of its outcome have come with the same release.
    const start = await log.expect(run.entry, "run").catch(ignore(GoneError))
    const { events, outcome } = await this.#read(run.id, info, !!start?.time)
    await addEnd(log, events, outcome ?? "stopped")
    return !!outcome
  }

  /** Stops the last run, and adds its end. */
  async replace(log: Log): Promise<void> {
    if (log.state.run) await this.close(log.state.run.id, "stopped")
    await this.end(log, true)
  }

  async #read(
    id: string,
    info: StreamMetadata | undefined,
    expectsLabel: boolean,
  ): Promise<{ events: Events; outcome: Outcome | undefined }> {
    const events = new Events()
    // A retention or a deletion can take a part of the stream.
    const readsAll = async () => {
      let count = 0
      let isWhole = true
      for await (const { messages, index = 0 } of this.#mainstem.read(this.nameOf(id), { live: false })) {
        isWhole &&= index <= count
        count += messages.length
        for (const record of messages) events.add(record)
      }
      return isWhole
    }
    if (!info) return { events, outcome: "lost" }
    const isWhole = await readsAll().catch(ignore(NotFoundError))
    if (!info.closed) return { events, outcome: undefined }
    return { events, outcome: isWhole ? (statedOutcome(info) ?? events.outcomeOf(expectsLabel)) : "lost" }
  }
}

/** Adds the end of the run whose start is the head. */
export async function addEnd(log: Log, events: Events, outcome: Outcome): Promise<void> {
  // If a retention has removed the start, the end only shows that no run is going on.
  const stored = await log.expect(log.state.head!, "run").catch(ignore(GoneError))
  const start: { id: string; continues?: string | undefined } = stored ?? log.state.run!
  const steered = events.ofType("steering-message").flatMap(({ id }) => (typeof id === "string" ? [id] : []))
  const messageId = start.continues ?? events.messageId ?? start.id
  // A tab offers the other versions at a message. Without one, the user could not return to them.
  const opening = stored?.isVersion && !beginsMessage(events.list) ? [{ type: "start", messageId }] : []
  const details = { ...(steered.length && { steered }), ...(events.attempts > 1 && { attempts: events.attempts }) }
  const end = events.endOf(outcome)
  log.extend({ type: "end", outcome, messageId, ...end, events: [...opening, ...end.events], ...details })
  dropWaiting(log, steered)
  if (log.state.run?.id === start.id) log.state.run.entry = undefined
}

/** Returns the outcome of a closed stream, unless the request that has closed it has stated none. */
export function statedOutcome({ labels: { outcome }, closeReason }: StreamMetadata): Outcome | undefined {
  if (outcome === "finished" || outcome === "stopped" || outcome === "failed") return outcome
  return closeReason === "lease_expired" ? "lost" : undefined
}
