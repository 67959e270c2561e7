// @ts-check
// The runs of agents in a folder, and their stop. The rules are those of cmd/mainstem/runs; see
// docs/design/chat-format.md.
import { getJSON, getStreams, streamPath, write } from "./api.js"
import { findStream, runName } from "./chat.js"

const LEASE = /^(.*\/)([\w-]+)\.(\d{1,9}|new)$/, LEASE_BYTES_MAX = 8192
const PAGES_MAX = 20, REQUESTS_MAX = 4, READING_TIME = 2000

/** @type {(s: Entry) => Lease[]} */
export function leaseOf(s) {
  const [, folder, key, attempt] = LEASE.exec(s.name) ?? []
  const isLease = key && s.content_type === "application/json" && (s.size_bytes ?? 0) <= LEASE_BYTES_MAX
  return isLease ? [{ ...s, stem: `${folder}${key}.`, key, attempt: Number(attempt) || 0 }] : []
}

/** @type {(s: Entry) => number} */
const createdAt = (s) => Date.parse(s.created_at ?? "")

/** @type {(leases: Lease[]) => Lease} */
const newest = (leases) => leases.reduce((a, b) => (a.stem === b.stem ? b.attempt > a.attempt : createdAt(b) > createdAt(a)) ? b : a)

/** @type {(...statuses: number[]) => (error: RequestError) => undefined} */
const ignore = (...statuses) => (error) => {
  if (!statuses.includes(error.status ?? 0)) throw error
}

/** @type {(name: string, signal?: AbortSignal) => Promise<any>} */
const readFirst = async (name, signal) =>
  (await getJSON(`${streamPath(name)}?offset=-1`, { signal, headers: { "Stream-Rules": "none" } }))[0]

/** @param {string} prefix @param {AbortSignal} [signal] */
async function listLeases(prefix, signal) {
  /** @type {Lease[]} */
  const leases = []
  let after = ""
  for (let pages = 0; !pages || (after && pages < PAGES_MAX); pages++) {
    /** @type {ListPage} */
    const page = await getStreams({ prefix, after, delimiter: "/", limit: 1000 }, signal)
    leases.push(...page.streams.flatMap(leaseOf))
    after = page.next ?? ""
  }
  return { leases, isPartial: Boolean(after) }
}

/** @type {<T>(items: T[], visit: (item: T) => Promise<unknown>, until?: number) => Promise<unknown>} */
function each(items, visit, until = Infinity) {
  let next = 0
  return Promise.all(Array.from({ length: REQUESTS_MAX }, async () => {
    while (next < items.length && Date.now() < until) await visit(items[next++])
  }))
}

// RunList reads each lease stream only once, because a read renews its TTL.
export class RunList {
  /** @type {Run[]} the oldest first */ runs = []
  /** The number of runs that a later update will add. */ unread = 0
  isPartial = false
  /** @type {Map<string, Run | undefined>} by the stem; undefined for another stream with such a name */ #known = new Map()

  /** @param {string} folder @param {AbortSignal} signal */
  constructor(folder, signal) {
    this.folder = folder
    this.signal = signal
  }

  async update() {
    const { leases, isPartial } = await listLeases(this.folder, this.signal), groups = Map.groupBy(leases, (l) => l.stem)
    for (const stem of this.#known.keys()) if (!groups.has(stem)) this.#known.delete(stem)
    const unread = () => [...groups].filter(([stem]) => !this.#known.has(stem)).map(([, group]) => newest(group))
    await each(unread(), (lease) => this.#read(lease), Date.now() + READING_TIME)
    /** @type {Map<string, Run>} */
    const runs = new Map()
    for (const [stem, group] of groups) {
      const run = this.#known.get(stem), same = run && runs.get(run.name)
      if (same) same.leases.push(...group)
      else if (run) runs.set(run.name, Object.assign(run, { leases: group }))
    }
    this.runs = [...runs.values()].sort((a, b) => a.createdAt - b.createdAt || (a.name < b.name ? -1 : 1))
    this.unread = unread().length
    this.isPartial = isPartial
  }

  /** refresh reads the streams of some runs again. @param {Run[]} runs */
  refresh(runs) {
    return each(runs.filter((run) => !run.stream?.closed), (run) => this.#describe(run))
  }

  /** @param {Lease} lease */
  async #read(lease) {
    const first = await readFirst(lease.name, this.signal).then((message) => message ?? {}, ignore(404, 410))
    if (!first) return // The next listing has its successor, if there is one.
    const { chat, answerId } = first
    const name = typeof chat === "string" && chat && typeof answerId === "string" && answerId && runName(`${chat}/`, answerId)
    const run = name ? { name, chat, answerId, leases: [lease], createdAt: createdAt(lease) } : undefined
    this.#known.set(lease.stem, run && await this.#describe(run).catch(ignore(400)))
  }

  /** @param {Run} run */
  async #describe(run) {
    const stream = await findStream(run.name, this.signal).then((s) => s ?? null, ignore(403))
    return Object.assign(run, { stream, createdAt: stream ? createdAt(stream) : run.createdAt })
  }
}

/** @param {Run} run */
export const attemptOf = (run) => newest(run.leases).attempt

/** @param {Run} run */
export function stateOf({ stream, leases }) {
  const { closed, attempt, labels } = newest(leases), outcome = stream?.labels?.outcome ?? ""
  if (stream === undefined) return "unknown"
  if (!stream) return closed || attempt > 1 || labels?.paused ? "deleted" : "starting"
  if (!stream.closed) return closed ? "waiting" : !attempt ? "starting" : labels?.paused ? "paused" : "running"
  return ["finished", "stopped", "failed"].includes(outcome) ? outcome : stream.close_reason === "lease_expired" ? "lost" : "stopped"
}

/** stopRun leaves the lease streams, so that a server stores the end of the run in its chat. @param {Run} run */
export async function stopRun({ name, leases }) {
  /** @type {Entry | undefined} */
  const stream = await getStreams({ name }).catch(ignore(404, 410))
  if (stream && !stream.closed) {
    // A forged lease stream must not lead an operator to the answer of another user. A retention can remove the key.
    const key = stream.earliest_offset ? leases[0].key : await keyOf(name)
    if (!leases.some((l) => l.key === key)) throw new Error("The answer does not belong to this lease stream, so nothing was stopped.")
    await close(name).catch(ignore(404, 409))
  }
  for (const stem of new Set(leases.map((l) => l.stem))) {
    for (const lease of (await listLeases(stem)).leases) {
      if (lease.labels?.take_within) await write("PATCH", lease.name, { "Stream-Labels": "take_within=" }).catch(ignore(404))
    }
  }
}

/** @param {string} name */
async function keyOf(name) {
  const first = await readFirst(name)
  if (first === undefined) throw new Error("The run is still starting, so nothing was stopped. Try again in a few seconds.")
  return first?.job?.key
}

/** close omits the event, and then the label, if a quota or a disk is full. @param {string} name */
async function close(name) {
  const closed = { "Content-Type": "application/json", "Stream-Closed": "true", "Stream-Rules": "none" }
  const labelled = { ...closed, "Stream-Labels": "outcome=stopped" }, withoutRoom = ignore(413, 507)
  return await write("POST", name, labelled, `[{"type":"abort"}]`).catch(withoutRoom)
    ?? await write("POST", name, labelled).catch(withoutRoom) ?? write("POST", name, closed)
}
