// The interfaces of resumable-stream, assistant-ui and Mastra do not say whether an ID is new, so a model must wait
// until the nodes have found out. An ID that this process has just created needs no such check.
import { ConflictError, ignore, NotFoundError } from "../errors.ts"
import type { Mainstem } from "../mainstem.ts"
import type { CreateOptions, Writer } from "../writer.ts"
import { recheck, stopOrPrevent } from "./shared.ts"

// An ID that has left this set still works, but its model waits.
const unusedMax = 1000
const unused = new Set<string>()

/**
 * Returns a UUID for a new answer. No stream can have this ID yet, so the adapter starts the model without a round
 * trip to the cluster. Import the function from your adapter's entry point.
 *
 * Call it in the request that starts the answer, and send the ID to the browser with the response. Do not share it
 * with another request before then.
 */
export function newId(): string {
  // Version 8 is free for applications. It shows other servers that the answer can be ahead of its stream.
  const id = crypto.randomUUID().replace(/(?<=^.{14})4/, "8")
  if (unused.size >= unusedMax) unused.delete(unused.values().next().value!)
  unused.add(id)
  return id
}

/** Reports whether `newId` has returned this ID in this process. It does so only once. */
export function takeNew(id: string): boolean {
  return unused.delete(id)
}

/** Returns the writer of an answer that is already running, or `undefined` if a stop has preceded its stream. */
export async function confirmNew<T>(mainstem: Mainstem, name: string, elected: Promise<Writer<T> | undefined>) {
  const writer = await elected
  if (writer || (await mainstem.info(name))?.closed) return writer
  throw new ConflictError(`${name} has another writer. Use each result of newId for one request.`)
}

/** Returns the end of a stream. If its answer can be ahead of the store, it waits for the creation. */
export async function findStream(mainstem: Mainstem, name: string) {
  const find = () => mainstem.info(name)
  return (await find()) ?? (canBeAhead(name) ? recheck(find) : undefined)
}

/** Closes a stream, also one that another server is about to create. */
export async function stopStream(mainstem: Mainstem, name: string, options: CreateOptions): Promise<void> {
  if (canBeAhead(name)) return stopOrPrevent(mainstem, name, options)
  // An application can use another ID after its stop, so the stop must leave no stream.
  const stop = () => mainstem.stop(name).catch(ignore(NotFoundError))
  if ((await stop()) === undefined) await recheck(stop)
}

function canBeAhead(name: string): boolean {
  return /[\da-f]{8}-[\da-f]{4}-8[\da-f]{3}-[\da-f]{4}-[\da-f]{12}$/.test(name)
}
