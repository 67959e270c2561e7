// The stream reads that a batch needs beside the fetch request.
import type { Connection } from "../connection.ts"
import { InvalidRequestError } from "../errors.ts"
import { escapeName } from "../names.ts"

/** One stream of a fetch response. It has either `messages` or the `offset` at which to read them. */
export interface Grant {
  stream: string
  lease: number
  index: number
  next_index: number
  attempt: number
  crashes?: number
  key_prefix: string
  messages?: unknown[]
  offset?: string
  /** Pairs of an index and the append time of the messages from there on. */
  times?: [number, number][]
  up_to_date?: boolean
  trimmed?: boolean
  error?: string
}

// The largest `limit` of a request with view=appends.
const describedMax = 1000

/** Returns the append time of a message of a grant. */
export function appendTime({ times }: Grant, index: number): Date | undefined {
  if (!times) return undefined
  let first = 0
  for (let last = times.length - 1; first < last;) {
    const middle = (first + last + 1) >> 1
    if (times[middle]![0] <= index) first = middle
    else last = middle - 1
  }
  return new Date(times[first]![1])
}

/** Returns the first messages of a grant that has only their offset. */
export async function readGrant(connection: Connection, grant: Grant, signal: AbortSignal): Promise<unknown[]> {
  const { stream, offset, index, next_index } = grant
  const query = `?offset=${offset}&indexes=${index}-${next_index}`
  const response = await connection.stream(stream, { signal }, query)
  const { headers } = response
  if (!/^application\/json/i.test(headers.get("Content-Type") ?? "")) {
    throw new InvalidRequestError(
      `${stream} is not a JSON stream, so consumers cannot read it. Exclude it with ` +
        "`mainstem subscription set-patterns`, which asks before it drops the stream's backlog.",
    )
  }
  const messages = (await response.json()) as unknown[]
  const first = Number(headers.get("Stream-Index") ?? Infinity)
  return first > index ? [] : messages.slice(index - first)
}

/** Returns the first boundary between appends at or after `next`, but at most `end`. */
export async function endOfAppend(
  connection: Connection,
  stream: string,
  next: number,
  end: number,
  signal: AbortSignal,
): Promise<number> {
  const path = connection.basePath + escapeName(stream)
  // The server rounds `before` down to the start of its append, so a long append appears in a later page.
  for (let from = next; from < end;) {
    const limit = Math.min(end - from, describedMax)
    const query = `?before=index:${from + limit}&limit=${limit}&view=appends`
    const appends = await connection.json<{ index: number; messages: number }[]>(path + query, { signal })
    const found = appends.find(({ index, messages }) => index + messages >= next)
    if (!found) from += describedMax
    else if (found.index === next) return next
    else if (found.index < next) return found.index + found.messages
    else {
      // The size limit has cut off the start of the page.
      from = next
      end = found.index
    }
  }
  return end
}
