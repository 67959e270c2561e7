// How a server takes a run whose lease stream is closed. docs/chat-format.md has the sequence.
import type { UIMessageChunk } from "ai"
import { lacksRoom, report, unlessRefused } from "../../adapters/shared.ts"
import { ClosedError, ConflictError, GoneError, ignore, isBlocked, NotFoundError } from "../../errors.ts"
import { labelHeaders } from "../../labels.ts"
import { noop } from "../../streams.ts"
import type { Writer } from "../../writer.ts"
import type { ChatsOptions } from "../format/options.ts"
import { Progress } from "../format/progress.ts"
import { controlOf, type Job } from "../format/records.ts"
import { isDamage } from "../log/log.ts"
import { Chat } from "../store/chat.ts"
import { continuedBy } from "../store/history.ts"
import { type Held, writerOptions } from "./attempt.ts"
import type { LeaseId, Leases, RunName } from "./leases.ts"
import { approvedCalls } from "./steps.ts"

export interface Takeover extends Held {
  chat: Chat
  id: LeaseId
  cause: "lost" | "handover"
}

interface Settings {
  leases: Leases
  options: ChatsOptions
  maxAttempts: number
}

type Candidate = Pick<Takeover, "chat" | "id" | "cause" | "runId">

// A copy that is longer takes several appends.
const appendLengthMax = 256 * 1024

/** Returns the next attempt if this server gets it. After an error, call it again. */
export async function takeOver(settings: Settings, closed: LeaseId): Promise<Takeover | undefined> {
  const { leases, options } = settings
  const found = await leases.read(closed)
  if (!found) return undefined
  const run = found.run as RunName
  const chat = chatOf(settings, found.run)
  const state = chat ? await stateOf(chat, run.answerId, closed) : "missing"
  if (state === "foreign") return undefined
  const id = { key: closed.key, number: closed.number + 1 }
  const elect = () =>
    leases.create(id, run, options.leaseSeconds, true).catch(async (error: unknown) => {
      if (!isBlocked(error)) throw error
      return void (await chat!.runs.close(run.answerId, "lost")) // No server can hold a lease in this folder.
    })
  const lease = state === "open" ? await elect() : undefined
  let taken
  try {
    taken = lease && (await begin({ chat: chat!, id, cause: found.cause, runId: run.answerId }, settings.maxAttempts))
    if (state === "closed" || (lease && !taken)) await saveEnd(chat!)
  } catch (error) {
    await lease?.leave().catch(noop) // Its lease ends, which paces the next election.
    throw error
  }
  if (lease && !taken)
    await lease
      .leave()
      .catch(noop)
      .then(() => leases.delete(id))
  await leases.delete(closed).catch((error: unknown) => report(error, options))
  return taken && { ...taken, lease: lease! }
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
async function stateOf(
  { mainstem, runs }: Chat,
  runId: string,
  { key, number }: LeaseId,
): Promise<"open" | "closed" | "missing" | "foreign"> {
  const name = runs.nameOf(runId)
  const info = await mainstem.info(name)
  if (!info || info.closed) return info ? "closed" : "missing"
  if (Number(info.labels.attempt) > number) return "missing"
  const options = { before: info.nextIndex! > 1 ? "index:1" : "now", limit: 1 }
  const page = await mainstem
    .page<{ job?: Job } | null>(name, options)
    .catch(ignore(NotFoundError))
    .catch(ignore(GoneError))
  const first = page?.messages[0]
  // In a copy, the first append can have several messages. `begin` reads them, and ends the run.
  if (page && !page.messages.length && info.nextIndex! > 1) return "open"
  if (first?.job?.key !== key) return "missing"
  return controlOf(first) === "job" ? "open" : "foreign"
}

// Appends the attempt with its copy. It has no result if the run has ended, or has a later attempt.
async function begin(candidate: Candidate, maxAttempts: number): Promise<Omit<Takeover, "lease"> | undefined> {
  const { chat, id, cause, runId } = candidate
  for (let hasTried = false, isReplaced = false; ; hasTried = true) {
    const stream = await read(chat, runId).catch(ignore(NotFoundError))
    // After a lost response, the attempt with this number is the own one.
    if (stream?.job?.key !== id.key || stream.progress.number >= id.number + Number(hasTried)) return undefined
    // Only a copy, such as an import, has the same key in another stream. Its original may have ended long ago.
    if (isReplaced) return void (await chat.runs.close(runId, "lost"))
    const { job, progress, offset, length } = stream
    let continued
    try {
      if (job.continues !== undefined) continued = await chat.read((log) => continuedBy(chat, log, runId))
    } catch (error) {
      if (!isDamage(error)) throw error
      return fail(candidate, error)
    }
    const kept = progress.kept(approvedCalls(continued))
    const { lost, fruitless } = progress.countsAfter(cause)
    const isExhausted = progress.number < id.number && Math.max(lost, fruitless) >= maxAttempts
    if (isExhausted && !kept.isComplete) return giveUp(candidate, maxAttempts)

    const epoch = length * 2 ** 24 + Math.floor(Math.random() * 2 ** 24)
    const put = new Response(null, { status: 201, headers: { "Stream-Incarnation": job.incarnation } })
    const writer = chat.mainstem.writerAfter(
      put,
      chat.runs.nameOf(runId),
      writerOptions(chat, runId, id.number, epoch, job.deadline),
    )
    try {
      const held = kept.unstarted.length ? kept.unstarted.map(({ toolCallId }) => toolCallId) : undefined
      const record = { mainstem: "attempt", number: id.number, cause, kept: kept.events.length, held }
      await append(writer, [record, ...kept.events], {
        "If-Match": `"${offset}"`,
        ...labelHeaders({ attempt: `${id.number}` }),
      })
      return { ...candidate, job, writer, kept }
    } catch (error) {
      isReplaced = error instanceof ConflictError && error.reason === "STREAM_REPLACED"
      if (error instanceof ConflictError || error instanceof ClosedError || error instanceof NotFoundError) continue
      if (!lacksRoom(error)) throw error
      return fail(candidate, error)
    }
  }
}

// It has no result for a stream that is closed, or has lost its beginning.
async function read({ mainstem, runs }: Chat, runId: string) {
  const stream = { progress: new Progress(), job: undefined as Job | undefined, offset: "", length: 0 }
  for await (const { messages, index, offset, closed } of mainstem.read<{ job?: Job } | null>(runs.nameOf(runId), {
    live: false,
  })) {
    if (closed) return undefined
    if (index === 0) stream.job ??= messages[0]?.job
    for (const record of messages) stream.progress.add(record)
    stream.offset = offset
    stream.length += messages.length
  }
  return stream.job && { ...stream, job: stream.job }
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
  const last: UIMessageChunk = { type: "error", errorText: `${text} Ask again.` }
  report(
    new Error(`${text} It is ${chat.runs.nameOf(runId)}. Check whether it crashes its servers, or raise maxAttempts.`),
    chat.options,
  )
  await chat.runs.close(runId, "failed", last)
}
