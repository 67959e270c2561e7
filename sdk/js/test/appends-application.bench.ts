// One run of appends.bench.ts in JavaScript: appends-application.bench.ts mainstem|nats LOAD
import assert from "node:assert/strict"
import { Mainstem } from "../src/index.ts"
import type { Load } from "./appends.bench.ts"

/** A client for the streams of one folder. `count` returns the number of their messages. */
export interface Appender {
  append(stream: number, message: object, id: string | undefined, creates: boolean): Promise<unknown>
  count(): Promise<number>
}

const rival = new URL("../../../test/bench/rival/nats/publisher.ts", import.meta.url)
const { calls, inFlight, streams, hasIds } = JSON.parse(process.argv[3]!) as Load

function open(folder: string): Appender {
  const mainstem = new Mainstem({ url: process.env.DS_URL!, token: process.env.DS_TOKEN })
  const indexes = new Map<number, number | undefined>()
  return {
    append: async (stream, message, id, creates) =>
      indexes.set(stream, await mainstem.append(`${folder}/${stream}`, message, { id, create: creates || undefined })),
    count: () => Promise.resolve([...indexes.values()].reduce((sum: number, index) => sum + index! + 1, 0)),
  }
}

const system = process.argv[2] === "nats" ? ((await import(rival.href)) as { open: typeof open }) : { open }
const appender = await Promise.resolve(system.open(crypto.randomUUID()))
let next = 0

async function send(count: number, creates: boolean): Promise<void> {
  const end = next + count
  const work = async () => {
    while (next < end) {
      const order = next++
      const items = [{ sku: `sku-${order % 997}`, count: 1 + (order % 3) }]
      const event = {
        type: "placed",
        order,
        user: `user-${order % 10_007}`,
        items,
        note: "Leave it at the front desk.",
      }
      await appender.append(streams ? order % streams : order, event, hasIds ? crypto.randomUUID() : undefined, creates)
    }
  }
  await Promise.all(Array.from({ length: inFlight }, work))
}

await send(calls / 2, true)
const before = process.cpuUsage()
await send(calls, !streams)
const { user, system: kernel } = process.cpuUsage(before)
assert.equal(await appender.count(), next)
console.log(`${(user + kernel) / calls}`)
process.exit()
