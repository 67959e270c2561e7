// The parts that the measured applications share.
import assert from "node:assert/strict"
import { setTimeout as sleep } from "node:timers/promises"
import { valuesOf } from "../src/streams.ts"
import { range } from "./public/support.ts"

/** The times are in milliseconds. */
export interface Figures<Delays> {
  turns: number
  cpuMs: number
  delays: Delays
}

/** Returns the chunk of a token, which a model and a UI message have in the same form. */
export function tokenOf(index: number) {
  return { type: "text-delta", id: "text", delta: `<${index}> ` } as const
}

/** Returns the time at which each token has arrived. It throws unless they arrive once and in order. */
export async function receive(response: Response, arrivals: number[] = []): Promise<number[]> {
  assert.equal(response.status, 200)
  const decoder = new TextDecoder()
  for await (const bytes of valuesOf(response.body!)) {
    for (const [, index] of decoder.decode(bytes).matchAll(/<(\d+)>/g)) {
      assert.equal(Number(index), arrivals.length, "a token is missing or doubled")
      arrivals.push(performance.now())
    }
  }
  return arrivals
}

/** Does some work in several chats, which begin within a second. */
export function inChats(count: number, work: (index: number) => Promise<void>): Promise<unknown> {
  return Promise.all(range(0, count).map((i) => sleep((1000 * i) / count + 50 * Math.random()).then(() => work(i))))
}

/** Prints a line, runs the turns, prints a line with the Figures, and ends the process. `run` fills `delays`. */
export async function measureTurns<Delays>(turns: number, delays: Delays, run: () => Promise<unknown>): Promise<void> {
  console.log("measuring")
  const before = process.cpuUsage()
  await run()
  const { user, system } = process.cpuUsage(before)
  const figures: Figures<Delays> = { turns, cpuMs: (user + system) / 1000, delays }
  process.stdout.write(`${JSON.stringify(figures)}\n`, () => process.exit())
}
