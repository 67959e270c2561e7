// Creates the subscription of a consumer. Its type is pull-wake if possible, so that workers that use wakes can join.
import type { Connection } from "../connection.ts"
import { ConflictError, ignoreExisting, InvalidRequestError, PermissionError, UnavailableError } from "../errors.ts"
import { lacks } from "../extensions.ts"
import { escapeName } from "../names.ts"
import { sleep } from "../streams.ts"
import { times } from "../times.ts"
import { type Consumer, json, report } from "./handler.ts"
import type { ConsumeOptions } from "./options.ts"

interface Subscription {
  type: string
  pattern: string | null
  wake_stream: string | null
  wake_on?: string[]
}

// A consumer needs only the newest event of its wake stream.
const wakeStreamBytes = 65_536
export const tooOld =
  "The cluster does not support consumers. Upgrade all its nodes, and remove cluster.max_feature_level."

/** Creates the subscription unless it exists, and returns the name of its wake stream, or null if it has none. */
export async function subscribe(consumer: Consumer, pattern: string, options: ConsumeOptions) {
  const { connection, name, path } = consumer
  const { from = "start", wakeOn = "append", leaseSeconds = 30, signal } = options
  const wanted = {
    type: "pull-wake",
    pattern: escapeName(pattern),
    wake_stream: wakeStreamOf(name),
    wake_on: [wakeOn],
    lease_ttl_ms: Math.round(leaseSeconds * 1000),
    from,
    require_subscribe: true,
  }
  // An old node would ignore `from`. A new cluster needs a moment to reach its feature level.
  for (let tries = 0; await clusterLacks(consumer, "consumers", signal); tries++) {
    if (tries % 60 === 3) report(consumer, new UnavailableError(tooOld))
    await sleep(times.beatMs, signal)
  }
  const put = (body: object) =>
    connection.request(path, { method: "PUT", headers: json, body: JSON.stringify(body), signal }).catch(ignoreExisting)
  try {
    if (await put(wanted)) return wanted.wake_stream
  } catch (error) {
    if (!(error instanceof PermissionError) || (await clusterLacks(consumer, "fetch", signal))) throw error
    // This type needs no access to a wake stream. An old node rejects it as invalid.
    const created = await put({ ...wanted, type: "fetch", wake_stream: undefined }).catch((cause: unknown) => {
      throw cause instanceof InvalidRequestError ? error : cause
    })
    if (created) return null
  }

  const found = await connection.json<Subscription>(path, { signal })
  const describe = ({ type, pattern, wake_on = ["append"] }: Subscription) =>
    `${type} for ${pattern ?? "single streams"} on ${wake_on.join(" and ")}`
  if (found.type === "fetch") wanted.type = "fetch"
  if (describe(found) === describe(wanted)) return found.wake_stream ?? null
  throw new ConflictError(
    `The subscription ${name} exists as ${describe(found)}, not as ${describe(wanted)}. Use another name, or delete it.`,
    { status: 409, reason: "SUBSCRIPTION_ALREADY_EXISTS" },
  )
}

export async function createWakeStream(connection: Connection, name: string, signal?: AbortSignal): Promise<void> {
  const headers = { ...json, "Stream-Retention-Bytes": `${wakeStreamBytes}` }
  await connection.stream(name, { method: "PUT", headers, signal }).catch(ignoreExisting)
}

/** Probes the wake stream, which each consumer that an old node accepts may read. */
export function clusterLacks({ connection, name }: Consumer, extension: string, signal?: AbortSignal) {
  return lacks(connection, extension, wakeStreamOf(name), signal)
}

function wakeStreamOf(name: string): string {
  return `_wakes/${encodeURIComponent(name)}`
}
