// Lets the large requests of one prefix take turns, so that one user cannot fill the memory with many of them at once.
// docs/limits.md has the rule.
import type { Mainstem } from "../../mainstem.ts"
import { noop, sleep, valuesOf } from "../../streams.ts"
import { times } from "../../times.ts"
import type { ChatsOptions } from "../format/options.ts"

interface Owner {
  readonly mainstem: Mainstem
  readonly prefix: string
  readonly options: ChatsOptions
}

interface Claim {
  kind: "body" | "prompt"
  bytes: number
  waits: boolean
  /** A claim expires, because its run can wait for another one, and because some hosts end a request abruptly. */
  until: number
}

// A smaller part of the limit neither waits nor counts.
const smallPart = 1 / 64

// The claims of each prefix, oldest first.
const ofClients = new WeakMap<Mainstem, Map<string, Set<Claim>>>()

/** Waits until the bytes fit, or for the abort. It returns the function that gives them back. */
export async function takeMemory(
  { mainstem, prefix, options }: Owner,
  kind: Claim["kind"],
  bytes: number,
  signal: AbortSignal,
): Promise<() => void> {
  if (!isLarge(bytes, options)) return noop
  const prefixes = ofClients.get(mainstem) ?? new Map<string, Set<Claim>>()
  const claims = prefixes.get(prefix) ?? new Set()
  const claim: Claim = { kind, bytes, waits: true, until: 0 }
  ofClients.set(mainstem, prefixes.set(prefix, claims.add(claim)))
  for (;;) {
    claim.until = performance.now() + times.outageMs
    if (signal.aborted || fits(claim, claims, limitOf(options))) break
    await sleep(times.momentMs, signal)
  }
  claim.waits = false
  return () => void (claims.delete(claim) && !claims.size && prefixes.delete(prefix))
}

/** Returns the chunks of a body, which wait for their memory, and the function that gives it back. */
export function claimedBody(
  owner: Owner,
  request: Request,
  bytesMax: number,
): { chunks: AsyncIterable<Uint8Array<ArrayBuffer>>; release: () => void } {
  let release: (() => void) | undefined
  // The reader refuses a body beyond its limit at once.
  const claim = async (known: number, bytes: number) => {
    if (release || known > bytesMax || !isLarge(known, owner.options)) return
    release = await takeMemory(owner, "body", bytes, request.signal)
  }
  async function* chunks() {
    const declared = Number(request.headers.get("Content-Length"))
    await claim(declared, declared)
    let size = 0
    for await (const chunk of request.body ? valuesOf(request.body) : []) {
      size += chunk.length
      // A large body without a length can have any.
      await claim(size, bytesMax)
      yield chunk
    }
  }
  return { chunks: chunks(), release: () => release?.() }
}

function limitOf({ maxContextBytes }: ChatsOptions): number {
  return 2 * (maxContextBytes ?? Infinity)
}

function isLarge(bytes: number, options: ChatsOptions): boolean {
  return bytes > limitOf(options) * smallPart
}

function fits(claim: Claim, claims: Set<Claim>, limit: number): boolean {
  const now = performance.now()
  let { bytes } = claim
  for (const earlier of claims) {
    if (earlier === claim) break
    if (earlier.until <= now) claims.delete(earlier)
    else if (earlier.kind === claim.kind && (bytes += earlier.bytes) > limit) return false
    // A prompt that waits has its messages in memory, so further bodies would pile up behind it.
    else if (claim.kind === "body" && earlier.kind === "prompt" && earlier.waits) return false
  }
  return true
}
