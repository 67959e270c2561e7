// The times that the package derives from the size of a body, a lease or a TTL.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { setTimeout as sleep } from "node:timers/promises"
import { Connection } from "../src/connection.ts"
import { uploadMs } from "../src/retries.ts"
import { heartbeatIntervalMs } from "../src/writer.ts"
import { urls } from "./public/cluster.ts"
import { timeout } from "./public/support.ts"

describe("the time for an upload", { timeout }, () => {
  it("gives each upload more time than a response, and more again after a failure", () => {
    const times = [uploadMs(null, 0), uploadMs("x".repeat(50_000), 0), uploadMs(new Uint8Array(50_000), 1)]
    assert.deepEqual(times, [0, 1000, 5000])
  })

  it("does not count the time in which a repeated upload can have moved", async () => {
    // Each attempt takes longer than retrySeconds.
    const attemptsFor = async (bytes: number, fail: () => Promise<Response>) => {
      let attempts = 0
      const send = async () => (++attempts === 3 ? new Response(null, { status: 204 }) : (await sleep(210), fail()))
      const connection = new Connection({ url: urls[0]!, fetch: send, retrySeconds: 0.2 })
      await connection.send("/", { method: "PUT", body: new Uint8Array(bytes) }).catch(() => {})
      return attempts
    }
    const breaks = () => Promise.reject(new TypeError("fetch failed"))
    const refuses = () => Promise.resolve(new Response(null, { status: 503 }))
    const attempts = await Promise.all([attemptsFor(1e6, breaks), attemptsFor(50, breaks), attemptsFor(1e6, refuses)])
    assert.deepEqual(attempts, [3, 2, 2])
  })
})

describe("the interval of heartbeats", () => {
  it("sends four heartbeats within the lease and within the TTL", () => {
    assert.deepEqual(
      [undefined, 0, 1, 2, 3600].map((ttlSeconds) => heartbeatIntervalMs(10_000, ttlSeconds)),
      [1000, 1000, 250, 500, 1000],
    )
    assert.equal(heartbeatIntervalMs(1000, 2), 250)
  })

  it("renews a lease stream three times in its lease", () =>
    assert.equal(heartbeatIntervalMs(9000, 86_400, true), 3000))
})
