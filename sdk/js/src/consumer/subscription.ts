// Creates the subscription of a consumer.
import { ConflictError, InvalidRequestError } from "../errors.ts"
import { escapeName } from "../names.ts"
import { type Consumer, json } from "./handler.ts"
import type { ConsumeOptions } from "./options.ts"

export type Patterns = string | readonly string[]

interface Subscription {
  type: string
  pattern?: string | null
  patterns?: string[]
  exclude?: string[]
  wake_on?: string[]
}

/** Creates the subscription unless it exists. It throws if the existing one selects other messages. */
export async function subscribe({ connection, name, path }: Consumer, pattern: Patterns, options: ConsumeOptions) {
  const { exclude = [], from = "start", wakeOn = "append", leaseSeconds = 30, signal } = options
  const wanted = {
    type: "fetch",
    ...selectionOf(listOf(pattern), listOf(exclude)),
    wake_on: [wakeOn],
    lease_ttl_ms: Math.round(leaseSeconds * 1000),
    from,
  }
  const withoutCursors = `${path}?max_streams=0`
  try {
    await connection.request(withoutCursors, { method: "PUT", headers: json, body: JSON.stringify(wanted), signal })
  } catch (error) {
    if (!(error instanceof ConflictError) || error.reason !== "SUBSCRIPTION_ALREADY_EXISTS") throw error
    const found = await connection.json<Subscription>(withoutCursors, { signal })
    // A worker can also fetch from this type.
    if (found.type === "pull-wake") wanted.type = found.type
    if (describe(found) === describe(wanted)) return
    const text = `The subscription ${name} exists as ${describe(found)}, not as ${describe(wanted)}.`
    throw new ConflictError(`${text} ${error.message}`, { status: error.status, reason: error.reason })
  }
}

function listOf(patterns: Patterns): string[] {
  return [...new Set([patterns].flat().map(escapeName))].sort()
}

/** A list omits `pattern`, so that a node that knows no lists refuses the request. */
function selectionOf(patterns: string[], exclude: string[]): Omit<Subscription, "type"> {
  if (!patterns.length) throw new InvalidRequestError('The list of patterns is empty. Pass one such as "orders/*".')
  if (exclude.length) return { patterns, exclude }
  return patterns.length > 1 ? { patterns } : { pattern: patterns[0]! }
}

function describe({ type, pattern, patterns, exclude, wake_on = ["append"] }: Subscription): string {
  const streams = patterns ? listOf(patterns).join(", ") : (pattern ?? "single streams")
  return `${type} for ${streams}${exclude ? ` except ${listOf(exclude).join(", ")}` : ""} on ${wake_on.join(" and ")}`
}
