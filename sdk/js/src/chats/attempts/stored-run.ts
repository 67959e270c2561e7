// The stream of a run as its attempts use it: its creation with the record `job`, its writer, and its progress.
import { ttlOf } from "../../adapters/shared.ts"
import { ClosedError, ConflictError } from "../../errors.ts"
import { noop } from "../../streams.ts"
import { type CreateOptions, leaseHeaders, type LeaseOptions, type Writer } from "../../writer.ts"
import { Progress } from "../format/progress.ts"
import { format, type Job, will } from "../format/records.ts"
import { hasApproval } from "../format/request.ts"
import type { CreateWriter, RunParts } from "../run/attempt-interface.ts"
import type { Chat } from "../store/chat.ts"
import { statedOutcome } from "../store/run-streams.ts"
import { HiddenNotes } from "./hidden-notes.ts"
import type { Lease, Leases } from "./leases.ts"

/** What the stream of a run has. */
export interface Stored {
  job: Job
  progress: Progress
  offset: string
  length: number
}

type Settings = CreateOptions & LeaseOptions

const creationsMax = 3

/** Returns the options for the writer of an attempt. */
export function writerOptions(chat: Chat, runId: string, number: number, epoch: number, deadline: number): Settings {
  // A closed stream does not show a fence. Only a stop of this very attempt lets it add its events to the log.
  const explain = async (error: Error) => {
    if (!(error instanceof ClosedError)) return error
    const info = await chat.mainstem.info(chat.runs.nameOf(runId)).catch(noop)
    const isStopped = info && (statedOutcome(info) ?? "stopped") === "stopped"
    if (isStopped && Number(info.labels.attempt ?? 1) === number) return error
    return fenced(error)
  }
  return { ...ttlOf(chat.options), leaseSeconds: deadline, will, attempt: { epoch, explain } }
}

export function isFenced(error: unknown): boolean {
  return error instanceof ConflictError && error.reason === "PRODUCER_FENCED"
}

/**
 * Creates the stream of a run and its first lease stream. `hold` gets the latter at once, because its caller has to
 * delete it also after an error.
 */
export async function createStreams(
  leases: Leases,
  run: RunParts,
  own: Pick<Job, "data" | "deadline" | "reserved">,
  create: CreateWriter,
  hold: (lease: Promise<Lease | undefined>) => void,
): Promise<Writer> {
  const { chat, turn } = run
  const { leaseSeconds = 10 } = chat.options
  const settings = writerOptions(chat, turn.id, 1, 0, own.deadline)
  for (let tries = 1; ; tries++) {
    const startedAt = performance.now()
    const id = { key: crypto.randomUUID().replaceAll("-", ""), number: own.reserved ? 0 : 1 }
    const leasing = leases.create(id, { chat: chat.name, answerId: turn.id }, leaseSeconds)
    hold(leasing.catch(noop))
    // The deadline begins only with the record, because no server can continue a run without it.
    const writer = await create({ ...settings, headers: leaseHeaders({ leaseSeconds, will }) })
    try {
      const lease = await leasing
      const isLost = async () => performance.now() - startedAt >= leaseSeconds * 1000 && !(await lease.isOpen())
      if (await isLost()) throw fenced()
      const job: Job = { incarnation: writer.incarnation, key: id.key, ...own, ...requestOf(run) }
      await writer.writeAll([{ mainstem: "job", job }], leaseHeaders(settings))
      // A server that has found the stream empty deletes the lease stream. The close fails if one has taken the run.
      if ((await isLost().catch(noop)) && (await writer.fail().then(() => true, noop))) throw fenced()
      return writer
    } catch (error) {
      await writer.fail().catch(noop)
      // A stall has outlasted the short leases. Neither the log nor a model has the run yet, so it can begin again.
      const beginsAgain = isFenced(error) && tries < creationsMax
      // A repetition of the request must be able to start again too.
      if (turn.isNamed || beginsAgain) await chat.runs.free(turn.id).catch(noop)
      if (error instanceof ClosedError) return writer
      if (!beginsAgain) throw error
      await (await leasing).delete()
    }
  }
}

/** It has no result for a stream that is closed, or has lost its beginning. */
export async function readStored(chat: Chat, runId: string): Promise<Stored | undefined> {
  const { mainstem, runs } = chat
  const stream = { progress: new Progress(), job: undefined as Job | undefined, offset: "", length: 0 }
  const batches = mainstem.read<{ job?: Job } | null>(runs.nameOf(runId), { live: false })
  for await (const { messages, index, offset, closed } of batches) {
    if (closed) return undefined
    if (index === 0) stream.job ??= messages[0]?.job
    await new HiddenNotes(chat, runId).reveal(messages)
    for (const record of messages) stream.progress.add(record)
    stream.offset = offset
    stream.length += messages.length
  }
  return stream.job && { ...stream, job: stream.job }
}

function fenced(cause?: Error): Error {
  return new ConflictError("The run has ended without this attempt.", { reason: "PRODUCER_FENCED", cause })
}

// Returns the fields of the job from which a later attempt rebuilds the request.
function requestOf({ turn: { request, continues, storesFiles }, overlap }: RunParts) {
  const { messages, trigger, messageId, seen, mainstem } = request
  const body = { ...request, messages: undefined, message: undefined }
  const last = {
    messages: messages.slice(-1),
    trigger,
    message_id: messageId,
    seen,
    context: mainstem && ("store" as const),
  }
  const mayWait = overlap !== "replace" || hasApproval(request)
  const waits = mayWait ? { overlap, context: "store", request: last } : undefined
  return { history: true, format, body, continues, files: storesFiles || undefined, waits }
}
