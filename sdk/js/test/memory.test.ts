// What a server no longer needs can be collected as garbage.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { setTimeout as sleep } from "node:timers/promises"
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import type { UIMessageChunk } from "ai"
import { openServer, question, say } from "./public/pages.ts"
import { aborted, range, streamOf, timeout, unique, until } from "./public/support.ts"

setFlagsFromString("--expose-gc")
const collectGarbage = runInNewContext("gc") as () => void

describe("the memory of a server", { timeout }, () => {
  it("has no run that a later one has replaced", async () => {
    const [id, { chats, idle, errors }] = [unique(), openServer()]
    // A run holds its data as long as it exists.
    const start = async (text: string) => {
      const data = {}
      await chats.start(question(id, text), (signal) => streamOf<UIMessageChunk>(...say("a"), aborted(signal)), {
        data,
      })
      return new WeakRef(data)
    }
    const runs: WeakRef<object>[] = []
    try {
      for (const number of range(0, 4)) runs.push(await start(`q${number}`))
      await until("the collection of the earlier runs", async () => {
        await sleep(200) // Each collection takes much CPU time.
        collectGarbage()
        return runs.slice(0, -1).every((run) => !run.deref())
      })
      assert.ok(runs.at(-1)!.deref())
    } finally {
      await chats.stop(id).then(idle)
    }
    assert.deepEqual(errors, [])
  })
})
