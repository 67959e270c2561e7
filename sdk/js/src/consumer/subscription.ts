// Creates the subscription of a consumer.
import { ConflictError, ignoreExisting } from "../errors.ts"
import { escapeName } from "../names.ts"
import { type Consumer, json } from "./handler.ts"
import type { ConsumeOptions } from "./options.ts"

interface Subscription {
  type: string
  pattern: string | null
  wake_on?: string[]
}

/** Creates the subscription unless it exists. It throws if the existing one selects other messages. */
export async function subscribe({ connection, name, path }: Consumer, pattern: string, options: ConsumeOptions) {
  const { from = "start", wakeOn = "append", leaseSeconds = 30, signal } = options
  const wanted = {
    type: "fetch",
    pattern: escapeName(pattern),
    wake_on: [wakeOn],
    lease_ttl_ms: Math.round(leaseSeconds * 1000),
    from,
  }
  const put = { method: "PUT", headers: json, body: JSON.stringify(wanted), signal }
  if (await connection.request(path, put).catch(ignoreExisting)) return

  const found = await connection.json<Subscription>(path, { signal })
  const describe = ({ type, pattern, wake_on = ["append"] }: Subscription) =>
    `${type} for ${pattern ?? "single streams"} on ${wake_on.join(" and ")}`
  // A worker can also fetch from this type.
  if (found.type === "pull-wake") wanted.type = found.type
  if (describe(found) === describe(wanted)) return
  throw new ConflictError(
    `The subscription ${name} exists as ${describe(found)}, not as ${describe(wanted)}. Use another name, or delete it.`,
    { status: 409, reason: "SUBSCRIPTION_ALREADY_EXISTS" },
  )
}
