// The forms of a response: the events of a run as SSE, and a view as JSON.
import { UI_MESSAGE_STREAM_HEADERS, type UIMessageChunk } from "ai"
import { reportedForUser } from "../../adapters/shared.ts"
import { MainstemError, NotFoundError } from "../../errors.ts"
import { noop } from "../../streams.ts"
import { times } from "../../times.ts"
import { showFiles } from "../format/file-parts.ts"
import type { ChatsOptions } from "../format/options.ts"
import { movedChunk } from "../format/records.ts"
import { answerHeader } from "../format/request.ts"
import { messagesOf, type RunReader } from "../store/polls.ts"
import { failureOf } from "./errors.ts"
import { forAsker, joinRun, withOutcome } from "./joining.ts"

/** The stream of a run. With `earlier`, the tab joins the run, and these chunks precede its events. */
interface RunStream {
  stream: string
  earlier?: UIMessageChunk[] | undefined
  /** The tab that has asked has a part of the message. */
  continues?: true | undefined
}

/**
 * Returns the response with the events of a run. With `streamUrl`,
 * the files of the chat get URLs that a browser can load.
 */
export function responseOfRun(reader: RunReader, run: RunStream, options: ChatsOptions, streamUrl?: string): Response {
  const { stream, earlier, continues = false } = run
  const events = (signal: AbortSignal) =>
    earlier ? joinRun(reader, stream, earlier, signal) : forAsker(messagesOf(reader, stream, { signal }), continues)
  const chunks = (signal: AbortSignal) => withOutcome(reader, stream, events(signal), signal)
  return responseOf(streamUrl ? (signal) => withUrls(chunks(signal), streamUrl) : chunks, options)
}

async function* withUrls(
  chunks: AsyncIterable<UIMessageChunk>,
  streamUrl: string,
): AsyncGenerator<UIMessageChunk, void> {
  for await (const chunk of chunks) yield showFiles({ parts: [chunk] }, streamUrl).parts[0]!
}

/**
 * Ends a response with events before its time, because another server continues its run. `subscribe` calls its argument
 * at that moment, and returns the function that cancels this. A tab that `resumes` needs no error.
 */
export function cutAt(response: Response, subscribe: (cut: () => void) => () => void, resumes: boolean): Response {
  const { body, headers } = response
  if (!body || !headers.get("Content-Type")?.startsWith("text/event-stream")) return response
  const reader = body.getReader()
  let forget: (() => void) | undefined
  let isCut = false
  const cut = () => {
    isCut = true
    reader.cancel().catch(noop)
  }
  const source: UnderlyingDefaultSource<Uint8Array> = {
    async pull(controller) {
      forget ??= subscribe(cut)
      try {
        const next = await reader.read()
        if (!next.done) return controller.enqueue(next.value)
      } catch (error) {
        forget()
        throw error
      }
      forget()
      if (isCut && !resumes) controller.enqueue(new TextEncoder().encode(`data: ${JSON.stringify(movedChunk)}\n\n`))
      controller.close()
    },
    cancel() {
      forget?.()
      cut()
    },
  }
  return new Response(new ReadableStream(source, { highWaterMark: 0 }), response)
}

/** Without a view, nothing has changed. */
export function responseOfView(view: object | undefined): Response {
  const headers = { "Cache-Control": "no-store" }
  return view ? Response.json(view, { headers }) : new Response(null, { status: 204, headers })
}

export function withAnswerId(response: Response, id: string): Response {
  response.headers.set(answerHeader, id)
  return response
}

/**
 * Returns the SSE response of the AI SDK. Its `createUIMessageStreamResponse` would pass each chunk through three more
 * streams, and has no keep-alive in its earlier versions. `useChat` would reject an error event with a reason, so only
 * a response with `hasReasons` has one.
 */
export function responseOf(
  read: (signal: AbortSignal) => AsyncIterable<UIMessageChunk>,
  options: ChatsOptions,
  { hasReasons = false } = {},
): Response {
  const intervalMs = (options.keepAliveSeconds ?? times.silenceMs / 1000) * 1000
  // A timer with another interval would fire each millisecond.
  const keepsAlive = intervalMs > 0 && intervalMs < 2 ** 31
  const cancelled = new AbortController()
  const events = eventsOf(() => read(cancelled.signal), options, hasReasons)
  let first: Promise<IteratorResult<string, void>> | undefined = events.next() // The read begins at once.
  const encoder = new TextEncoder()
  let timer: ReturnType<typeof setInterval> | undefined
  const body = new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        if (keepsAlive) timer = setInterval(() => controller.enqueue(encoder.encode(": keep-alive\n\n")), intervalMs)
        const next = await (first ?? events.next())
        first = undefined
        clearInterval(timer)
        if (next.done) controller.close()
        else controller.enqueue(encoder.encode(`data: ${next.value}\n\n`))
      },
      cancel() {
        clearInterval(timer)
        cancelled.abort()
        events.return().catch(noop)
      },
    },
    { highWaterMark: 0 },
  )
  // Without no-transform, compression middleware buffers the events until the answer ends.
  return new Response(body, { headers: { ...UI_MESSAGE_STREAM_HEADERS, "cache-control": "no-cache, no-transform" } })
}

// A failure of the store becomes an error chunk. The tab would otherwise see only a broken connection.
async function* eventsOf(
  read: () => AsyncIterable<UIMessageChunk>,
  options: ChatsOptions,
  hasReasons: boolean,
): AsyncGenerator<string, void> {
  try {
    for await (const chunk of read()) yield JSON.stringify(chunk)
  } catch (cause) {
    const error = reportedForUser(cause, options)
    const mainstemReason = hasReasons ? reasonOf(error) : undefined
    yield JSON.stringify({ type: "error", errorText: (error as Error).message, mainstemReason })
  }
  yield "[DONE]"
}

// The error of `forUser` has no status, but its cause has.
function reasonOf(error: unknown): string | undefined {
  const { cause } = error as Error
  if (cause instanceof NotFoundError) return "ANSWER_NOT_FOUND"
  return cause instanceof MainstemError ? failureOf(cause)[0] : undefined
}
