import type { TestContext } from "node:test"
import { defaults } from "../times.ts"

/** Holds the timers of the renewals until `expire` is called. */
export function holdRenewals(t: TestContext): { timers: (() => void)[]; expire: () => void } {
  const [timers, start] = [[] as (() => void)[], setTimeout]
  const hold = (callback: () => void, ms: number, ...values: []) => {
    if (ms !== defaults.renewMs) return start(callback, ms, ...values)
    timers.push(callback)
  }
  t.mock.method(globalThis, "setTimeout", hold)
  return { timers, expire: () => timers.splice(0).forEach((callback) => callback()) }
}
