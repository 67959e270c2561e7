// The entry point for Vercel Workflow.
import type { Streamer } from "@workflow/world"
import { fromBase64, toBase64 } from "../base64.ts"
import { InvalidRequestError, MainstemError } from "../errors.ts"
import type { Mainstem } from "../mainstem.ts"
import { path } from "../names.ts"
import type { ReadOptions } from "../reader.ts"
import { readableOf, sleep } from "../streams.ts"
import { backoffMs } from "../times.ts"
import { type CreateOptions, leaseHeaders } from "../writer.ts"
import type { StorageOptions } from "./options.ts"
import { entriesOf, forUser, numbered, prefixOf, stopOrPrevent } from "./shared.ts"
import { incompleteText } from "./texts.ts"
import { warnIfUntested } from "./versions.ts"

export { Mainstem } from "../mainstem.ts"

/** The options of `createStreams`. */
export interface StreamsOptions extends StorageOptions {
  /**
   * A stream expires after being idle for this long. By default, these streams have no TTL, because a workflow can
   * sleep for months. The world does not delete them either, so set `ttlSeconds` above your longest pause.
   *
   * @defaultValue no TTL.
   */
  ttlSeconds?: number | null
  /**
   * Workflow retries a step whose process dies. By default, readers wait for the retry, and receive the step's chunks
   * again. With `idleSeconds`, a stream ends after this long without a chunk, and its readers get an error.
   *
   * @defaultValue no limit.
   */
  idleSeconds?: number
}

// Each chunk is a message in Base64, so its index is the number of the message. The will is an object.
type Message = string | { error: string }

class IncompleteError extends MainstemError {}

/** Returns the `streams` of a world. Its options are `prefix`, `ttlSeconds` and `idleSeconds`. */
export function createStreams(mainstem: Mainstem, options: StreamsOptions = {}): Streamer["streams"] {
  warnIfUntested("@workflow/world")
  const folderOf = (runId: string) => prefixOf(options, "workflow/") + path`${runId}/`
  const nameOf = (runId: string, name: string) => folderOf(runId) + path`${name}`
  const lease = leaseHeaders({ leaseSeconds: options.idleSeconds ?? 0, will: { error: incompleteText } })
  const create: CreateOptions = { ttlSeconds: options.ttlSeconds ?? undefined, headers: lease }
  const chunks = (stream: string, read: ReadOptions) => entriesOf(mainstem.read<Message>(stream, read))

  async function writeMulti(runId: string, name: string, values: (string | Uint8Array)[]) {
    const messages = values.map((value) =>
      toBase64(typeof value === "string" ? new TextEncoder().encode(value) : value),
    )
    await mainstem.appendAll(nameOf(runId, name), messages, { create })
  }

  async function stateOf(stream: string, signal?: AbortSignal) {
    const info = await mainstem.info(stream, { signal })
    return { exists: !!info, length: info ? numbered(info.nextIndex) : 0, done: info?.closed ?? false }
  }

  return {
    writeMulti,
    write: (runId, name, value) => writeMulti(runId, name, [value]),
    close: (runId, name) => stopOrPrevent(mainstem, nameOf(runId, name), create),
    async get(runId, name, startIndex = 0) {
      const stream = nameOf(runId, name)
      let state = await stateOf(stream)
      const first = startIndex < 0 ? Math.max(0, state.length + startIndex) : startIndex
      return readableOf(async function* (signal) {
        // A reader can start before the writer. If it created the stream, idleSeconds would start too early.
        for (let attempt = 0; !state.exists; attempt++) {
          await sleep(backoffMs(attempt) / 2, signal)
          state = await stateOf(stream, signal)
        }
        const from = { index: Math.min(first, state.length) }
        try {
          for await (const [index, message] of chunks(stream, { from, signal })) {
            if (index >= first) yield bytesOf(message)
          }
        } catch (error) {
          // An application passes this stream on to its tab.
          throw error instanceof IncompleteError ? error : forUser(error)
        }
      })
    },
    async list(runId) {
      const names = []
      for await (const { name } of mainstem.list(folderOf(runId))) {
        names.push(decodeURIComponent(name.slice(name.lastIndexOf("/") + 1)))
      }
      return names
    },
    async getChunks(runId, name, { limit = 100, cursor = "0" } = {}) {
      if (!/^\d+$/.test(cursor)) throw new InvalidRequestError("The cursor is invalid. Pass that of the last page.")
      const stream = nameOf(runId, name)
      const { length, done } = await stateOf(stream)
      const first = Number(cursor)
      const end = Math.min(length, first + Math.max(1, Math.min(limit, 1000)))
      const data = []
      for await (const [index, message] of first < end ? chunks(stream, { from: { index: first }, live: false }) : []) {
        if (typeof message === "string") data.push({ index, data: bytesOf(message) })
        if (index + 1 >= end) break
      }
      const hasMore = end < length
      return { data, cursor: hasMore ? `${end}` : null, hasMore, done }
    },
    async getInfo(runId, name) {
      const { length, done } = await stateOf(nameOf(runId, name))
      return { tailIndex: length - 1, done }
    },
  }
}

function bytesOf(message: Message): Uint8Array {
  if (typeof message !== "string") throw new IncompleteError(message.error)
  return fromBase64(message)
}
