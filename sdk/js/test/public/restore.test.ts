// @tier release
// After a restore, the nodes show runs as unfinished that have ended since the backup. No server may continue them.
import assert from "node:assert/strict"
import { mkdtempSync } from "node:fs"
import { join } from "node:path"
import { describe, it } from "node:test"
import { Site, withSite, Worker } from "./attempts.ts"
import { command, connect, directory, startNode } from "./cluster.ts"
import { all, timeout, until } from "./support.ts"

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

  it("keeps message IDs, and a persistent feed continues with the new messages", async () => {
    const [backups, restored] = [mkdtempSync(join(directory, "backups-")), mkdtempSync(join(directory, "restored-"))]
    const old = await startNode({})
    let current = old
    let outage = new AbortController()
    const send: typeof fetch = (url, init) =>
      fetch((url as string).replace(old, current), { ...init, signal: AbortSignal.any([init!.signal!, outage.signal]) })
    const mainstem = connect({ url: old, token: undefined, fetch: send })
    const notify = (id: string) => mainstem.append("feed", id, { id, create: true })
    await notify("kept")
    await command("backup", "create", backups, "--url", old)
    await notify("lost")
    const feed = mainstem.messages("feed", { from: { index: 1 }, persistent: true })
    assert.equal((await feed.next()).value, "lost")

    await command("backup", "restore", backups, "--data-dir", restored, "--node-id", "a")
    current = await startNode({}, restored)
    outage.abort()
    outage = new AbortController()
    assert.deepEqual([await notify("kept"), await notify("new"), await notify("newer")], [undefined, 1, 2])
    await mainstem.stop("feed")
    assert.deepEqual(await all(feed), ["new", "newer"])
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
