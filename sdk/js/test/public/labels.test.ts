import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { ClosedError, InvalidRequestError, type Labels, LeaseExpiredError, NotFoundError } from "../../src/index.ts"
import { connect } from "./cluster.ts"
import { all, timeout, unique, until } from "./support.ts"

const mainstem = connect()
const labelsOf = async (name: string) => (await mainstem.info(name))?.labels

describe("labels", { concurrency: true, timeout }, () => {
  it("merges the labels of concurrent writes, and keeps each text", async () => {
    const title = "Café + 😀 &=%\n"
    const writer = await mainstem.writer(unique(), { labels: { title, state: "new", draft: "1" } })
    void writer.write(1)
    void writer.write(2, { labels: { a: "1" } })
    void writer.write(3, { labels: { b: "2", draft: "" } })
    await writer.close(4, { labels: { state: "done" } })
    await mainstem.setLabels(writer.name, { a: "", ["__proto__"]: "3" })
    const info = await mainstem.info(writer.name)
    assert.deepEqual(info?.labels, { title, state: "done", b: "2", ["__proto__"]: "3" })
    assert.equal(info.closeReason, "request")
    await assert.rejects(mainstem.setLabels(unique(), { a: "1" }), NotFoundError)
  })

  it("refuses bad labels before they can end a writer", async () => {
    const writer = await mainstem.writer(unique())
    for (const labels of [
      { "a b": "1" },
      { a: 1 },
      { a: undefined },
      { a: "é".repeat(512) },
      "a=1",
      new Map([["a", "1"]]),
    ]) {
      assert.throws(() => writer.write(1, { labels: labels as unknown as Labels }), InvalidRequestError)
    }
    await writer.close(2, { labels: { a: "é".repeat(511) } })
    await assert.rejects(mainstem.setLabels(writer.name, { b: "1" }), /more than 1024 bytes/)
    assert.deepEqual(await all(mainstem.messages(writer.name)), [2])
  })

  it("lists and follows the streams with a label", async () => {
    const prefix = `${unique()}/`
    await mainstem.append(`${prefix}a`, 1, { create: true, labels: { state: "a&b" } })
    await mainstem.create(`${prefix}b`)
    assert.deepEqual([await labelsOf(`${prefix}a`), await labelsOf(`${prefix}b`)], [{ state: "a&b" }, {}])
    const listed = await all(mainstem.list(prefix, { labels: { state: "a&b" } }))
    assert.deepEqual(
      listed.map((entry) => entry.labels),
      [{ state: "a&b" }],
    )
    for await (const { streams } of mainstem.follow(prefix, { labels: { state: true } })) {
      if (!streams.length) break
      assert.equal(streams.length, 1)
      await mainstem.setLabels(`${prefix}a`, { state: "" })
    }
  })

  it("lists a failed writer unlike a stopped or a complete one", async () => {
    const folder = `${unique()}/`
    const open = (name: string) => mainstem.writer(folder + name, { will: "lost", leaseSeconds: 600 })
    await (await open("a-complete")).close("lost")
    const stopped = await open("b-stopped")
    await mainstem.stop(stopped.name)
    await assert.rejects(stopped.fail(), ClosedError)
    await (await open("c-failed")).fail()
    await (await open("d-own-message")).close("error", { failed: true })
    const broken = new ReadableStream({ pull: (queue) => queue.error(new Error("model")) })
    await assert.rejects((await open("e-source")).pipe(broken), /model/)
    const reasons = (await all(mainstem.list(folder))).map((entry) => entry.close_reason)
    assert.deepEqual(reasons, ["request", "request", "lease_expired", "lease_expired", "lease_expired"])
    const causes = (await all(mainstem.list(folder))).map((entry) => entry.close_cause)
    assert.deepEqual(causes, [undefined, undefined, "failure", "failure", "failure"])
  })

  it("advises no longer lease after a reported failure", async () => {
    const name = unique()
    const writer = await mainstem.writer(name, { will: "lost", leaseSeconds: 600 })
    await (await mainstem.writer(name, { leaseSeconds: 600 })).fail()
    await assert.rejects(writer.write(1), {
      name: "LeaseExpiredError",
      message: `A client has closed ${name} as failed.`,
    })
    assert.equal((await mainstem.info(name))?.closeCause, "failure")
  })

  it("tells an expired lease from a stop, whatever the will is", async () => {
    const stopped = await mainstem.writer(unique(), { will: "end", leaseSeconds: 600 })
    await mainstem.stop(stopped.name, "end")
    await assert.rejects(
      stopped.write(1),
      (error) => error instanceof ClosedError && !(error instanceof LeaseExpiredError),
    )

    const name = unique()
    const isClosed = async () => (await mainstem.info(name))?.closed
    const offline = connect({
      fetch: async (url, init) => (
        init?.method === "POST" && (await until("the lease expires", isClosed)),
        fetch(url, init)
      ),
    })
    const dead = await offline.writer(name, { leaseSeconds: 1 })
    await assert.rejects(dead.write(1), LeaseExpiredError)
    assert.equal((await mainstem.info(name))?.closeReason, "lease_expired")
    assert.equal((await mainstem.info(name))?.closeCause, "expiry")
  })
})
