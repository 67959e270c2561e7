// The entry point for TanStack AI.
//
// Each run is a stream. An offset consists of the ID of the run and the index of a message, because a reconnection can
// have only the offset.
import { EventType, resolveResumeRunId, RUN_CANCEL_REASON, type StreamChunk, type StreamDurability } from "@tanstack/ai"
import { ClosedError, ignore, InvalidRequestError, LeaseExpiredError, NotFoundError } from "../errors.ts"
import type { Mainstem } from "../mainstem.ts"
import { path } from "../names.ts"
import { noop, within } from "../streams.ts"
import { answerTimes } from "../times.ts"
import type { Writer } from "../writer.ts"
import { jsonOf, Recording, settleHere, stopAnswer } from "./recording.ts"
import type { AnswerOptions, BackgroundOptions, DeliveryOptions } from "./options.ts"
import {
  elect,
  entriesFrom,
  entriesOf,
  failForUser,
  forUser,
  guarded,
  inBackground,
  numbered,
  prefixOf,
  readForUser,
  stopOrPrevent,
  ttlOf,
} from "./shared.ts"
import { incompleteText } from "./texts.ts"
import { warnIfUntested } from "./versions.ts"

export { Mainstem } from "../mainstem.ts"

/** The options of `mainstemStream`. */
export type RunOptions = AnswerOptions & BackgroundOptions & DeliveryOptions

/** The result of `mainstemStream`. */
export interface Run extends StreamDurability {
  /** The ID of the run. Check that the user may access it. */
  readonly runId: string
  /** Aborts when a client stops the run. Pass it to `chat` and to the response. */
  readonly abortController: AbortController
  /** Ends the run with `RUN_ERROR` and the code `aborted`, on whichever server it runs. */
  stop: () => Promise<void>
}

// Writes the chunks of a run. `append` returns for each chunk the part of its offset after the ID of the run.
interface Log {
  append: (chunks: StreamChunk[]) => Promise<(number | string)[]>
  close: () => Promise<void>
}

const will = runError(incompleteText, "writer_lost")
const stoppedText = "The run was stopped."
const stopChunk = runError(stoppedText, "aborted")

/**
 * Returns the durability adapter for one request. The second argument is the request, or an object with a
 * `runId` and an optional `offset`. The third has the [options](#options-of-all-adapters).
 *
 * Call `stop` in the route behind the client's `cancelUrl`:
 *
 * ```ts
 * await mainstemStream(mainstem, { runId: id }).stop()
 * ```
 */
export function mainstemStream(
  mainstem: Mainstem,
  source: Request | { runId: string; offset?: string | null },
  options: RunOptions = {},
): Run {
  warnIfUntested("@tanstack/ai")
  const given = "headers" in source ? identify(source) : source
  const resumeOffset = given.offset ?? null
  const runId = given.runId ?? (resumeOffset && parseOffset(resumeOffset).runId) ?? crypto.randomUUID()
  const name = prefixOf(options, "tanstack-ai/") + path`${runId}`
  const offsetOf = (index: number | string) => `${encodeURIComponent(runId)}:${index}`
  const abortController = new AbortController()
  let log: Log | undefined

  // TanStack AI begins a new run with this event. Other chunks come from a host that has taken over a run.
  const isNew = ([first]: StreamChunk[]) => first?.type === EventType.CUSTOM && first.name === "run.accepted"

  async function* read(first: number | "now", signal: AbortSignal | undefined) {
    await settleHere(mainstem, name)
    const index = first === "now" ? ((await mainstem.info(name))?.nextIndex ?? 0) : first
    const isInterruption = (chunk: StreamChunk) =>
      first !== "now" && (hasCode(chunk, "aborted") || hasCode(chunk, "writer_lost"))
    yield* entriesFrom(mainstem, name, index, { signal, isInterruption })
  }

  return {
    runId,
    abortController,
    resumeFrom: () => resumeOffset,
    async append(chunks) {
      log ??= (isNew(chunks) ? newLog : continuedLog)(mainstem, name, abortController, options)
      return (await log.append(chunks)).map(offsetOf)
    },
    async close() {
      if (log) await log.close()
      else await mainstem.stop(name).catch(ignore(NotFoundError)).catch(failForUser(options))
    },
    async *read(offset, signal) {
      const parsed = parseOffset(offset)
      if ((parsed.runId ?? runId) !== runId) {
        throw new InvalidRequestError("The offset belongs to another run. Pass the last offset of this run, or -1.")
      }
      for await (const [index, chunk] of readForUser(read(parsed.first, signal), options)) {
        yield { offset: offsetOf(index), chunk }
      }
    },
    async snapshot() {
      await settleHere(mainstem, name)
      const stored = []
      try {
        const batches = (await mainstem.info(name)) && mainstem.read<StreamChunk>(name, { live: false })
        for await (const [index, chunk] of batches ? entriesOf(batches) : [])
          stored.push({ offset: offsetOf(index), chunk })
      } catch (error) {
        ignore(NotFoundError)(error)
      }
      return stored
    },
    stop: guarded(options, () =>
      stopAnswer(mainstem, name, options, () => stopOrPrevent(mainstem, name, ttlOf(options), stopChunk)),
    ),
  }
}

// A new run is the only writer of its stream, so the numbers of its chunks are known before they are stored.
function newLog(mainstem: Mainstem, name: string, abortController: AbortController, options: RunOptions): Log {
  const abort = () => abortController.abort(RUN_CANCEL_REASON)
  const settings = { ...ttlOf(options), leaseSeconds: options.leaseSeconds, will }
  let recording: Recording<StreamChunk> | undefined
  let count = 0
  let hasContent = false
  let isRepeated = false
  let end!: (closed: Promise<void> | undefined) => void
  const ended = new Promise<void>((resolve) => (end = resolve))
  inBackground(ended, options)

  // If the stream belongs to an earlier request, this run ends. Its tab reconnects, and gets the stored run. A tab
  // that already has content of this run gets its rest instead, with offsets that cannot be resumed.
  async function open(first: StreamChunk) {
    const writer = await elect<unknown>(mainstem, name, jsonOf(first), settings)
    if (writer) return writer
    isRepeated = true
    const last = hasContent ? (await mainstem.page<StreamChunk>(name, { limit: 1 })).messages.at(-1) : undefined
    if (!hasContent || hasCode(last, "aborted")) abort()
  }

  function record(first: StreamChunk) {
    const started = new Recording(mainstem, { ...options, key: name, open: () => open(first), stopMessage: stopChunk })
    // With storedOnly, the next append reports a failure, so that it does not look like a stop.
    started.signal.addEventListener("abort", () => (options.storedOnly && started.failure ? undefined : abort()))
    return started
  }

  // TanStack AI sends the message and the code of an error to the tab.
  async function confirm(recording: Recording<StreamChunk>, chunks: StreamChunk[]) {
    await recording.stored().catch((error: Error) => Promise.reject(forUser(error)))
    if (!recording.signal.aborted || chunks[0]?.type === EventType.RUN_ERROR) return
    throw Object.assign(new Error(stoppedText), { code: "aborted" })
  }

  return {
    async append(chunks) {
      const offsets = []
      for (const chunk of chunks) {
        offsets.push(isRepeated && !abortController.signal.aborted ? `unstored-${count++}` : count++)
        hasContent ||= !!recording && chunk.type !== EventType.RUN_STARTED
        if (recording) await recording.add(chunk)
        else recording = record(chunk)
      }
      if (recording && options.storedOnly) await confirm(recording, chunks)
      return offsets
    },
    async close() {
      const closed = recording?.close().then(() => recording?.forget())
      end(closed)
      await within(answerTimes.storeWaitMs, closed)
    },
  }
}

// The stream can have chunks of an earlier host, so only the store knows the numbers.
function continuedLog(mainstem: Mainstem, name: string, abortController: AbortController, options: RunOptions): Log {
  const opened = mainstem.writer(name, { ...ttlOf(options), leaseSeconds: options.leaseSeconds, will })
  const watch = (writer: Writer) =>
    writer.signal.addEventListener("abort", () => abortController.abort(RUN_CANCEL_REASON))
  opened.then(watch, noop)
  let count = 0
  // After a stop, the stream ends with the error of the stop. A tab that resumes beyond this end gets that error.
  const write = async (writer: Writer, chunk: StreamChunk) => {
    try {
      count = numbered(await writer.write(jsonOf(chunk))) + 1
      return count - 1
    } catch (error) {
      if (!(error instanceof ClosedError) || error instanceof LeaseExpiredError) throw error
      return count++
    }
  }
  return {
    append: (chunks) =>
      opened.then((writer) => Promise.all(chunks.map((chunk) => write(writer, chunk)))).catch(failForUser(options)),
    close: () =>
      opened
        .then((writer) => writer.close())
        .catch(ignore(ClosedError))
        .catch(failForUser(options)),
  }
}

function identify(request: Request): { runId: string | null; offset: string | null } {
  const offset = request.headers.get("Last-Event-ID") || new URL(request.url).searchParams.get("offset")
  return { runId: resolveResumeRunId(request), offset }
}

function parseOffset(offset: string): { runId?: string; first: number | "now" } {
  if (offset === "-1" || offset === "now") return { first: offset === "now" ? "now" : 0 }
  const [, runId, index] = /^([^:]+):(\d+)$/.exec(offset) ?? []
  try {
    if (runId) return { runId: decodeURIComponent(runId), first: Number(index) + 1 }
  } catch {
    // The ID has an invalid escape.
  }
  throw new InvalidRequestError("The offset is not from this adapter. Pass the ID of the last event, or -1.")
}

function hasCode(chunk: StreamChunk | undefined, code: string): boolean {
  return chunk?.type === EventType.RUN_ERROR && chunk.code === code
}

function runError(message: string, code: string): StreamChunk {
  return { type: EventType.RUN_ERROR, message, code, error: { message, code } }
}
