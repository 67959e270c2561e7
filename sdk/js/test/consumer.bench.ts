// Consumes the backlog of test/bench/consumers_test.go. Its arguments are the URL of a node or of NATS, and the number
// of messages. It fails unless the messages of each writer arrive once and in order. It prints its times as JSON.
import { Mainstem } from "../src/index.ts"

/** `w` is the writer, and `n` counts its messages. */
export type Order = { w: number; n: number }

/** Calls `handle` for each order until `done` is aborted, and resolves when all of them are acknowledged. */
export type Consume = (url: string, handle: (order: Order) => Promise<void>, done: AbortSignal) => Promise<void>

const timeoutMs = 60_000

function fail(error: unknown): never {
  console.error(error)
  process.exit(1)
}

const withMainstem: Consume = (url, handle, signal) =>
  new Mainstem({ url }).consume<Order>("bench", "orders/*", handle, { signal, onError: fail })

const [url = "", total] = process.argv.slice(2)
const rival = new URL("../../../test/bench/rival/nats/consumer.ts", import.meta.url)
const { consume } = url.startsWith("nats:")
  ? ((await import(rival.href)) as { consume: Consume })
  : { consume: withMainstem }

const counts = new Map<number, number>()
const done = new AbortController()
let handled = 0

function handle({ w, n }: Order): Promise<void> {
  const expected = counts.get(w) ?? 0
  if (n !== expected) fail(`writer ${w}: got message ${n}, want ${expected}`)
  counts.set(w, n + 1)
  if (++handled === Number(total)) done.abort()
  return Promise.resolve()
}

setTimeout(() => fail(`got only ${handled} of ${total} messages`), timeoutMs)
const began = { ms: performance.now(), cpu: process.cpuUsage() }
await consume(url, handle, done.signal)
if (handled !== Number(total)) fail(`got ${handled} of ${total} messages`)
const { user, system } = process.cpuUsage(began.cpu)
console.log(JSON.stringify({ seconds: (performance.now() - began.ms) / 1000, cpuMicroseconds: user + system }))
process.exit()
