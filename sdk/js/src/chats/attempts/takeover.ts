// How a server takes a run whose lease stream is closed. docs/design/chat-format.md has the records.
//
// For a closed stream `KEY.N`, a server takes these steps:
//
// 1. Read this stream. Leave it alone if its chat is outside the prefix of this server, because another application
//    shares the folder. Read the stream of the run. If it is closed or missing, add its end to the log, and go to
//    step 6. Also go there if it has another `key`, or an attempt above `N`.
// 2. Wait until this server has room for the run. Then create `KEY.N+1` with `If-None-Match: *`. Only one server
//    succeeds, and the others go to step 6.
// 3. If the log has the run neither as running nor as waiting, close the run's stream with the will and the reason
//    `lease_expired`.
// 4. If the run has reached its limit of attempts and still needs a model, close its stream as `failed`, with an
//    `error` event.
// 5. Otherwise append the `attempt` message with `If-Match` and the label `attempt=N+1`. After status 412, read the new
//    messages. Then repeat from step 4, unless the run has ended or has a higher attempt. After `STREAM_REPLACED`, a
//    stream with the same `key` is a copy. Close it as in step 3.
// 6. Delete `KEY.N`. If you have created `KEY.N+1` but have not appended an attempt, delete it too.
//
// A server checks each closed or paused lease stream that remains, at intervals of half its own `take_within`. It takes
// step 1 for it, also without room, and deletes `KEY.N` if `KEY.N+1` exists. A full server then renews the deadline of
// a run that needs a server, unless this run is a reservation.
import type { UIMessageChunk } from "ai"
import { lacksRoom, report, unlessRefused } from "../../adapters/shared.ts"
import { ClosedError, ConflictError, errorOf, GoneError, ignore, isBlocked, NotFoundError } from "../../errors.ts"
import { labelHeaders } from "../../labels.ts"
import { isBelow } from "../../names.ts"
import { noRules } from "../../reader.ts"
import { leaseHeaders, type Writer } from "../../writer.ts"
import { firstRecordsOf } from "../format/progress.ts"
import { controlOf, type Job } from "../format/records.ts"
import type { NextAttempt } from "../format/tally.ts"
import { isDamage } from "../log/log.ts"
import { Chat } from "../store/chat.ts"
import { continuedBy } from "../store/history.ts"
import type { Held } from "./attempt.ts"
import type { LeaseId, LeftLease, RunName } from "./leases.ts"
import type { Seat } from "./seats.ts"
import type { Settings } from "./settings.ts"
import { approvedCalls } from "./steps.ts"
import { readStored, type Stored, writerOptions } from "./stored-run.ts"

export interface Takeover extends Held {
  chat: Chat
  next: NextAttempt
}

/** What a run waits for on this server: a seat, or the end of another suspect. */
export type Wait = "room" | "suspect"

interface Candidate {
  chat: Chat
  runId: string
  /** The lease stream of the next attempt. */
  id: LeaseId
  last: LeftLease
}

// A copy that is longer takes several appends.
const appendLengthMax = 256 * 1024

/** Returns the next attempt if this server gets it. After an error or a `Wait`, call it again. */
export async function takeOver(
  settings: Settings,
  closed: LeaseId,
  seat: Seat | undefined,
): Promise<Takeover | Wait | undefined> {
  const { leases, options } = settings
  const last = await leases.read(closed)
  if (!last) return undefined
  const runId = last.run.answerId!
  const chat = chatOf(settings, last.run)
  if (chat && !isBelow(chat.folder, options.prefix)) return undefined
  const { state, job } = chat ? await find(chat, runId, closed) : { state: "missing" }
  if (state === "foreign" || (state === "open" && !last.isClosed)) return undefined
  if (state === "closed") await saveEnd(chat!)
  const candidate = { chat: chat!, runId, id: { key: closed.key, number: closed.number + 1 }, last }
  let result: Takeover | Wait | undefined
  if (state === "open") result = await (seat ? take(candidate, settings, seat) : keep(candidate, settings, job))
  if (typeof result !== "string") await leases.delete(closed).catch((error: unknown) => report(error, options))
  return result
}

// Keeps a started run for which this server has no room. It has no result if another server has won the election.
async function keep(candidate: Candidate, { leases, maxRuns }: Settings, job: Job | undefined) {
  if (await leases.exists(candidate.id)) return undefined
  if (job && maxRuns && candidate.id.number > 1) await renew(candidate, job)
  return "room" as const
}

// Holds the election, and begins the attempt if this server wins.
async function take(candidate: Candidate, settings: Settings, seat: Seat) {
  const { chat, runId, id, last } = candidate
  const { leases, maxAttempts } = settings
  // Each server would read the run, so they do it before the election only if its attempts can matter there.
  const isSuspect = id.number >= maxAttempts || (id.number > 2 && last.cause === "lost" && !last.isPaused)
  const stored = isSuspect ? await readStored(chat, runId).catch(ignore(NotFoundError)) : undefined
  const next = stored?.progress.tally.next(last, maxAttempts)
  if (next && !seat.admit(next)) return renew(candidate, stored!.job).then(() => "suspect" as const)

  // The label comes first, and goes when the attempt is alone. A crash between two requests then blames nobody.
  const election = leases.elect(id, last.run as RunName, leaseSecondsOf(next, settings), !!next?.isLast)
  const lease = await election.catch(async (error: unknown) => {
    if (!isBlocked(error)) throw error
    return void (await chat.runs.close(runId, "lost")) // No server can hold a lease in this folder.
  })
  if (!lease) return undefined
  try {
    const taken = await begin(candidate, maxAttempts, stored)
    if (taken) return { ...taken, lease }
    await saveEnd(chat)
  } catch (error) {
    await lease.abandon() // Its lease ends, which paces the next election.
    throw error
  }
  return void (await lease.delete())
}

// After several crashes, the runs of a server return at different times. So a harmless one misses some of the next.
function leaseSecondsOf(next: NextAttempt | undefined, { options, deadline }: Settings): number {
  const { leaseSeconds = 10 } = options
  const longer = Math.ceil(leaseSeconds * (1 + Math.random() * ((next?.lostInRow || 1) - 1)))
  return Math.max(leaseSeconds, Math.min(longer, Math.floor(deadline / 2)))
}

// A run that waits for a living server must not be lost. The read renews the TTL of its log.
async function renew({ chat: { mainstem, runs, logName }, runId }: Candidate, job: Job): Promise<void> {
  const binding = job.incarnation ? { "Stream-Incarnation": job.incarnation } : noRules
  const init = { method: "POST", headers: { ...leaseHeaders({ leaseSeconds: job.deadline }), ...binding } }
  const response = await mainstem.fetch(mainstem.url(runs.nameOf(runId)), init)
  // The next check finds a run that has ended meanwhile.
  if (!response.ok && ![404, 409].includes(response.status)) throw await errorOf(response, `POST ${runs.nameOf(runId)}`)
  await mainstem.info(logName)
}

// A writer can die between its close and the end in the log, and the stream can expire before a reader comes.
async function saveEnd(chat: Chat): Promise<void> {
  await chat.change((log) => chat.runs.end(log)).catch((error: unknown) => isDamage(error) || unlessRefused(error))
}

function chatOf({ leases, options }: Settings, { chat, answerId }: Partial<RunName>): Chat | undefined {
  if (typeof chat !== "string" || typeof answerId !== "string" || !answerId) return undefined
  const start = chat.lastIndexOf("/") + 1
  try {
    return new Chat(leases.mainstem, chat.slice(0, start), decodeURIComponent(chat.slice(start)), options)
  } catch {
    return undefined // Another program has written the stream.
  }
}

// "missing": also if the run has a later attempt. "foreign": only the Python package continues this format.
async function find(
  { mainstem, runs }: Chat,
  runId: string,
  { key, number }: LeaseId,
): Promise<{ state: "open" | "closed" | "missing" | "foreign"; job?: Job }> {
  const name = runs.nameOf(runId)
  const info = await mainstem.info(name)
  if (!info || info.closed) return { state: info ? "closed" : "missing" }
  if (Number(info.labels.attempt) > number) return { state: "missing" }
  // A delayed append of the last attempt can move the tail at any time.
  const options = { before: info.nextIndex ? "index:1" : "now", limit: 1 }
  const page = await mainstem
    .page<{ job?: Job } | null>(name, options)
    .catch(ignore(NotFoundError))
    .catch(ignore(GoneError))
  const first = page?.messages[0]
  // In a copy, the first append can have several messages. `begin` reads them, and ends the run.
  if (page && !page.messages.length && info.nextIndex! > 1) return { state: "open" }
  if (first?.job?.key !== key) return { state: "missing" }
  return { state: controlOf(first) === "job" ? "open" : "foreign", job: first.job }
}

// Appends the attempt with its copy. It has no result if the run has ended, or has a later attempt.
async function begin(
  candidate: Candidate,
  maxAttempts: number,
  known: Stored | undefined,
): Promise<Omit<Takeover, "lease"> | undefined> {
  const { chat, id, last, runId } = candidate
  let next!: NextAttempt
  for (let hasTried = false, isReplaced = false; ; hasTried = true) {
    const stream = (hasTried ? undefined : known) ?? (await readStored(chat, runId).catch(ignore(NotFoundError)))
    // After a lost response, the attempt with this number is the own one.
    if (stream?.job?.key !== id.key || stream.progress.tally.number >= id.number + Number(hasTried)) return undefined
    // Only a copy, such as an import, has the same key in another stream. Its original may have ended long ago.
    if (isReplaced) return void (await chat.runs.close(runId, "lost"))
    const { job, progress, offset, length } = stream
    let continued, waited
    try {
      if (job.waits && id.number > 1 && (await hasOnlyWaited(candidate))) waited = true
      if (job.continues !== undefined) continued = await chat.read((log) => continuedBy(chat, log, runId))
    } catch (error) {
      if (!isDamage(error)) throw error
      return fail(candidate, error)
    }
    const kept = progress.kept(approvedCalls(continued))
    if (progress.tally.number < id.number) next = progress.tally.next(last, maxAttempts, waited)
    if (next.right === "none" && !kept.isComplete) return giveUp(candidate, maxAttempts)

    const epoch = length * 2 ** 24 + Math.floor(Math.random() * 2 ** 24)
    const put = new Response(null, { status: 201, headers: { "Stream-Incarnation": job.incarnation } })
    const writer = chat.mainstem.writerAfter(
      put,
      chat.runs.nameOf(runId),
      writerOptions(chat, runId, id.number, epoch, job.deadline),
    )
    try {
      await append(writer, firstRecordsOf(kept, id.number, next.cause, waited), {
        "If-Match": `"${offset}"`,
        ...labelHeaders(id.number > 1 ? { attempt: `${id.number}` } : undefined),
        ...(next.cause === "retry" && leaseHeaders({ leaseSeconds: job.deadline })),
      })
      return { chat, runId, job, writer, kept, next }
    } catch (error) {
      isReplaced = error instanceof ConflictError && error.reason === "STREAM_REPLACED"
      if (error instanceof ConflictError || error instanceof ClosedError || error instanceof NotFoundError) continue
      if (!lacksRoom(error)) throw error
      return fail(candidate, error)
    }
  }
}

// A loss counts unless the run before it is open, because the entry into the log can fail in each attempt.
async function hasOnlyWaited({ chat, runId, last }: Candidate): Promise<boolean> {
  const current = await chat.read((log) => log.state.run?.id)
  if (current === runId) return false
  if (last.cause === "handover") return true
  return !!current && (await chat.mainstem.info(chat.runs.nameOf(current)))?.closed === false
}

async function append(writer: Writer, records: unknown[], headers: Record<string, string>): Promise<void> {
  let batch: unknown[] = []
  let length = 0
  for (const record of records) {
    const size = JSON.stringify(record).length
    if (batch.length && length + size > appendLengthMax) {
      await writer.writeAll(batch, headers)
      batch = []
      length = 0
      headers = {}
    }
    batch.push(record)
    length += size
  }
  await writer.writeAll(batch, headers)
}

// Ends a run after an error that each further election would meet too.
async function fail({ chat, runId }: Candidate, error: unknown): Promise<undefined> {
  report(error, chat.options)
  await chat.runs.close(runId, "failed")
}

async function giveUp({ chat, runId }: Candidate, maxAttempts: number): Promise<undefined> {
  const text = `The answer is incomplete, because its server has stopped in ${maxAttempts} attempts.`
  const last: UIMessageChunk = { type: "error", errorText: text }
  report(
    new Error(`${text} It is ${chat.runs.nameOf(runId)}. Check whether it crashes its servers, or raise maxAttempts.`),
    chat.options,
  )
  await chat.runs.close(runId, "failed", last)
}
