import assert from "node:assert/strict"
import { it } from "node:test"
import { defaults } from "../times.ts"

// Most tests run with other times, so they would not notice a new default.
it("the package keeps the times that applications notice", () => {
  const waits = {
    storeWaitMs: 1000,
    closeMs: 250,
    cancelMs: 5000,
    patienceMs: 5000,
    precedenceMs: 2000,
    claimMs: 2000,
  }
  const network = {
    tickMs: 200,
    beatMs: 1000,
    contactMs: 2000,
    silenceMs: 15_000,
    liveSilenceMs: 45_000,
    outageMs: 60_000,
  }
  assert.deepEqual(defaults, { ...defaults, ...waits, ...network })
})
