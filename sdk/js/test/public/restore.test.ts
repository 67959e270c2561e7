// After a restore, the nodes show runs as unfinished that have ended since the backup. No server may continue them.
import assert from "node:assert/strict"
import { mkdtempSync } from "node:fs"
import { join } from "node:path"
import { describe, it } from "node:test"
import { Site, withSite, Worker } from "./attempts.ts"
import { command, directory, startNode } from "./cluster.ts"
import { timeout, until } from "./support.ts"

describe("a restore", { timeout }, () => {
  it("ends each run as lost, and leaves its chat usable", async (t) => {
    const [backups, restored] = [mkdtempSync(join(directory, "backups-")), mkdtempSync(join(directory, "restored-"))]
    const old = await startNode({})
    let current = old
    const send: typeof fetch = (url, init) => fetch((url as string).replace(old, current), init)
    const inTool = async () => {
      const [site, worker] = [new Site({ url: old, token: undefined, fetch: send }), new Worker()]
      t.after(() => site.close())
      const [server, gate] = [site.add(worker.generate), worker.at("tool 2")]
      const runId = await site.ask(server)
      await gate.reached
      return { site, worker, server, gate, runId }
    }
    const [finished, handedOver, surviving] = await Promise.all([inTool(), inTool(), inTool()])
    await handedOver.server.runs.handOver({ graceSeconds: 0 })
    await command("backup", "create", backups, "--url", old)
    finished.gate.open()
    await finished.server.runs.idle()

    await command("backup", "restore", backups, "--data-dir", restored, "--node-id", "a")
    current = await startNode({}, restored)
    surviving.gate.open()
    await surviving.server.runs.idle()
    for (const { site, worker, runId } of [finished, handedOver, surviving]) {
      const next = await site.start(worker.generate)
      const { outcomes } = await site.ended()
      assert.deepEqual([outcomes, worker.calls, site.attempts], [{ [runId]: "lost" }, ["c1", "c2"], []])
      await site.ask(next, "again")
      await until("the next answer", async () => (await site.ended()).texts.at(-1) === "done")
      assert.deepEqual(next.errors, [])
    }
  })

  it(
    "ends the copy of a run that was handed over",
    withSite(async (site) => {
      const worker = new Worker()
      const [server, gate] = [site.add(worker.generate), worker.at("tool 2")]
      const runId = await site.ask(server)
      await gate.reached
      await server.runs.handOver({ graceSeconds: 0 })
      const [name, records] = [`${site.prefix}${site.id}/answers/${runId}`, await site.records(runId)]
      await site.mainstem.delete(name)
      await site.mainstem.create(name)
      await site.mainstem.appendAll(name, records)
      await site.start(worker.generate)
      assert.deepEqual([(await site.ended()).outcomes, site.attempts], [{ [runId]: "lost" }, []])
    }),
  )
})
