// The only way from a test to the times of the package. Its import lengthens the limits that a busy machine can outrun.
import { AsyncLocalStorage } from "node:async_hooks"
import { answerTimes, times, writeTimes } from "../src/times.ts"

/** The times of the package outside of tests. */
export const defaults = Object.freeze({ ...times, ...writeTimes, ...answerTimes })

export type Times = Record<keyof typeof defaults, number>

const longMs = 30_000

/** The times of each test that sets none. A test that waits for one of the long ones must shorten it. */
export const usual: Times = {
  ...defaults,
  patienceMs: longMs,
  closeMs: longMs,
  storeWaitMs: longMs,
  precedenceMs: longMs,
  claimMs: longMs,
}

const scope = new AsyncLocalStorage<Partial<Times>>()

for (const table of [times, writeTimes, answerTimes]) {
  for (const name of Object.keys(table) as (keyof Times)[]) {
    Object.defineProperty(table, name, { get: () => scope.getStore()?.[name] ?? usual[name] })
  }
}

/**
 * Sets times for the calling test or group, and for all work that it starts. Tests that run at the same time keep their
 * own. Call it in the function of the test itself, because a function that has waited cannot change its caller.
 */
export function setTimes(changes: Partial<Times>): void {
  scope.enterWith({ ...scope.getStore(), ...changes })
}

/** Sets all times to a multiple of their defaults, as `setTimes` does. */
export function scaleTimes(factor: number): void {
  setTimes(Object.fromEntries(Object.entries(defaults).map(([name, ms]) => [name, ms * factor])))
}
