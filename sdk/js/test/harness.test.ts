// The parts of the suite on which all other tests rely.
import assert from "node:assert/strict"
import { execFile } from "node:child_process"
import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { describe, it } from "node:test"
import { promisify } from "node:util"
import { defaultRetryMs, pauseMs } from "../src/retries.ts"
import { deferred, timeout } from "./public/support.ts"
import { defaults, scaleTimes, setTimes } from "./times.ts"

describe("the times of a test", { concurrency: true, timeout }, () => {
  setTimes({ outageMs: 7 })
  const [one, all] = [deferred(), deferred()]
  const retryMs = async () => (
    await Promise.all([one.promise, all.promise]),
    [defaultRetryMs(false), defaultRetryMs(true)]
  )

  it("can be set one by one", async () => {
    setTimes({ contactMs: 3 })
    one.resolve()
    assert.deepEqual(await retryMs(), [3, 7])
  })

  it("can all be scaled", async () => {
    scaleTimes(0.5)
    all.resolve()
    assert.deepEqual(await retryMs(), [1000, 30_000])
    assert.ok(pauseMs(0, new Response(null, { headers: { "Retry-After": "60" } })) < 5020)
  })

  it("do not reach a test that runs at the same time", async () =>
    assert.deepEqual(await retryMs(), [defaults.contactMs, 7]))
})

describe("the times of the package", () => {
  it("do not keep those of an earlier group", () => assert.equal(defaultRetryMs(true), defaults.outageMs))

  it("are all in times.ts, and no module copies one when it loads", () => {
    const folder = join(import.meta.dirname, "../src")
    const files = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter(
      (name) => name.endsWith(".ts") && name !== "times.ts",
    )
    const form =
      /^(export )?const (\w+Ms(Min|Max)? =|.*\b\w*[tT]imes\b)|\b(sleep|within|timeout)\([1-9][\d_]*[,)]|\bset(Timeout|Interval)\(.*, [1-9][\d_]*\)/gm
    const found = files.flatMap((name) =>
      (readFileSync(join(folder, name), "utf8").match(form) ?? []).map((text) => `${name}: ${text}`),
    )
    assert.deepEqual(found, [])
  })
})

it("an uncaught error fails the run, although promises are not tracked", { timeout }, async () => {
  const script = `await import("./public/untracked.ts")
    const { it } = await import("node:test")
    it("test", () => (void Promise.reject(new Error("lost")), new Promise((resolve) => setTimeout(resolve))))`
  const args = ["--test-force-exit", "--input-type=module", "--eval", script]
  const run = promisify(execFile)(process.execPath, args, { cwd: import.meta.dirname })
  await assert.rejects(run, { code: 1, stderr: /Error: lost\n +at / })
})
