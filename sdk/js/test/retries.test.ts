import assert from "node:assert/strict"
import { it } from "node:test"
import { pauseMs } from "../src/retries.ts"
import { setTimes } from "./times.ts"

it("a repetition waits for Retry-After up to a limit", () => {
  setTimes({ backoffMs: 0, retryAfterMsMax: 10_000 })
  const pauses = ["3", "3600", "soon"].map((asked) => pauseMs(0, { headers: new Headers({ "Retry-After": asked }) }))
  assert.deepEqual(pauses, [3000, 10_000, 0])
})
