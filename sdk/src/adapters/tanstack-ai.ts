import { EventType, resolveResumeRunId, RUN_CANCEL_REASON, type StreamChunk, type StreamDurability } from "@tanstack/ai"
import { ClosedError, ignore, InvalidRequestError, NotFoundError } from "../errors.ts"
import type { Mainstem } from "../mainstem.ts"
import { path } from "../names.ts"
import type { Position, ReadOptions } from "../reader.ts"
import type { Writer } from "../writer.ts"
import { type AnswerOptions, entriesOf, incompleteText, numbered, ttlOf } from "./shared.ts"

export { Mainstem } from "../mainstem.ts"

export interface Run extends StreamDurability {
  /** Check that the user may access this run. */
  readonly runId: string
  /** Is aborted when a client stops the run. Pass it to `chat` and to the response. */
  readonly abortController: AbortController
  /** Ends the run with `RUN_ERROR` and the code `aborted`, on whichever server it runs. */
  stop: () => Promise<void>
}

/**
 * Returns the durability adapter of TanStack AI for one request, like `memoryStream`. Each run is a stream. An offset
 * consists of the ID of the run and the number of the message, because a reconnection can have only the offset.
 */
export function mainstemStream(
  mainstem: Mainstem,
  source: Request | { runId: string; offset?: string | null },
  options: AnswerOptions = {},
): Run {
  const given = "headers" in source ? identify(source) : source
  const resumeOffset = given.offset ?? null
  const runId = given.runId ?? (resumeOffset && parseOffset(resumeOffset).runId) ?? crypto.randomUUID()
  const name = (options.prefix ?? "tanstack-ai/") + path`${runId}`
  const offsetOf = (index: number | string) => `${encodeURIComponent(runId)}:${index}`
  const abortController = new AbortController()
  let writer: Promise<Writer<StreamChunk>> | undefined

  async function createWriter() {
    const will = runError(incompleteText, "writer_lost")
    const created = await mainstem.writer<StreamChunk>(name, {
      ...ttlOf(options),
      leaseSeconds: options.leaseSeconds,
      will,
    })
    created.signal.addEventListener("abort", () => abortController.abort(RUN_CANCEL_REASON))
    return created
  }

  async function* entries(read: ReadOptions) {
    for await (const [index, chunk] of entriesOf(mainstem.read<StreamChunk>(name, read))) {
      yield { offset: offsetOf(index), chunk }
    }
  }

  return {
    runId,
    abortController,
    resumeFrom: () => resumeOffset,
    async append(chunks) {
      const current = await (writer ??= createWriter())
      const write = (chunk: StreamChunk) => current.write(chunk).then(numbered).then(offsetOf)
      // After a stop, TanStack AI appends its own error. The stream already ends with that of the stop.
      const [first] = chunks
      if (current.signal.reason instanceof ClosedError && first?.type === EventType.RUN_ERROR) return [offsetOf("end")]
      return Promise.all(chunks.map(write))
    },
    async close() {
      if (writer) await (await writer).close().catch(ignore(ClosedError))
      else await mainstem.stop(name).catch(ignore(NotFoundError))
    },
    async *read(offset, signal) {
      const parsed = parseOffset(offset)
      if ((parsed.runId ?? runId) !== runId) {
        throw new InvalidRequestError("The offset belongs to another run. Pass the last offset of this run, or -1.")
      }
      yield* entries({ from: parsed.from, signal })
    },
    async snapshot() {
      const stored = []
      try {
        for await (const entry of entries({ live: false })) stored.push(entry)
      } catch (error) {
        ignore(NotFoundError)(error)
      }
      return stored
    },
    async stop() {
      await mainstem.stop(name, runError("The run was stopped.", "aborted")).catch(ignore(NotFoundError))
    },
  }
}

function identify(request: Request): { runId: string | null; offset: string | null } {
  const offset = request.headers.get("Last-Event-ID") || new URL(request.url).searchParams.get("offset")
  return { runId: resolveResumeRunId(request), offset }
}

function parseOffset(offset: string): { runId?: string; from: Position } {
  if (offset === "-1" || offset === "now") return { from: offset === "now" ? "now" : "start" }
  const [, runId, index] = /^([^:]+):(\d+)$/.exec(offset) ?? []
  try {
    if (runId) return { runId: decodeURIComponent(runId), from: { index: Number(index) + 1 } }
  } catch {
    // The ID has an invalid escape.
  }
  throw new InvalidRequestError("The offset is not from this adapter. Pass the ID of the last event, or -1.")
}

function runError(message: string, code: string): StreamChunk {
  return { type: EventType.RUN_ERROR, message, code, error: { message, code } }
}
