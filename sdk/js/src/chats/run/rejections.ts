// Calls the model a second time if it has rejected the content of a prompt. Only the application knows its provider, so
// the first call has all files.
import type { UIMessageChunk } from "ai"
import { noop } from "../../streams.ts"
import { type Puller, pullerOf, type Source } from "../../writer.ts"
import { isFields } from "../format/fields.ts"

/** Reports whether a converter or a provider cannot read a prompt. Another attempt with the same one would fail too. */
export function isRejection(error: unknown): boolean {
  const { name, code, statusCode } = Object(error) as Record<string, unknown>
  if (name === "AI_APICallError") return [400, 415, 422].includes(statusCode as number)
  return name === "AI_UnsupportedFunctionalityError" || code === "ERR_INVALID_URL"
}

/**
 * Returns the chunks of a result of `streamText`. If they begin with a rejection, those of `again` take their place,
 * unless it returns `undefined`.
 */
export function unlessRejected(
  result: object,
  first: Puller<UIMessageChunk>,
  again: () => Promise<Puller<UIMessageChunk> | undefined>,
): Puller<UIMessageChunk> {
  let source = first
  let cancelled: { reason: unknown } | undefined
  let isAtStart = true
  async function next(): ReturnType<typeof first.next> {
    const read = await source.next()
    if (read.done || !isAtStart || read.value.type === "start") return read
    isAtStart = false
    const second = read.value.type === "error" && isRejection(await errorOf(result)) && (await again())
    if (!second) return read
    first.cancel(undefined).catch(noop)
    source = second
    if (cancelled) second.cancel(cancelled.reason).catch(noop)
    const start = await second.next()
    return !start.done && start.value.type === "start" ? second.next() : start
  }
  return {
    next: () => (isAtStart ? next() : source.next()),
    cancel(reason) {
      cancelled = { reason }
      return source.cancel(reason)
    },
  }
}

// A chunk hides its error. Each read of `fullStream` begins with the first part of the result.
async function errorOf(result: object): Promise<unknown> {
  let parts: Puller<unknown> | undefined
  try {
    parts = pullerOf((result as { fullStream: Source<unknown> }).fullStream)
    for (let read = await parts.next(); !read.done; read = await parts.next()) {
      if (isFields(read.value) && read.value.type === "error") return read.value.error
    }
  } catch {
    // The result of another framework can lack this stream.
  } finally {
    parts?.cancel(undefined).catch(noop)
  }
  return undefined
}
