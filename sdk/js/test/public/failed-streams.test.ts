// A failed stream does not look finished.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { type Mainstem, WriterFailedError } from "../../src/index.ts"
import { connect } from "./cluster.ts"
import { all, timeout, unique, until } from "./support.ts"

const mainstem = connect()

async function outcomeOf(values: AsyncIterable<unknown>, seen: string[] = []): Promise<string> {
  try {
    for await (const value of values)
      seen.push(value instanceof Uint8Array ? Buffer.from(value).toString() : String(value))
  } catch (error) {
    assert.ok(error instanceof WriterFailedError, error as Error)
    seen.push(" error")
  }
  return seen.join("")
}

describe("the end of a failed stream", { concurrency: true, timeout }, () => {
  const reads = {
    messages: (reader: Mainstem, name: string, live: boolean) => reader.messages(name, { live }),
    text: (reader: Mainstem, name: string, live: boolean) => reader.text(name, { live }),
    readBytes: (reader: Mainstem, name: string, live: boolean) => reader.readBytes(name, { live }),
  }
  const ends = [
    ["fail", undefined, "ab error"],
    ["fail", "!", "ab!"],
    ["close as failed", "!", "ab!"],
    ["close", undefined, "ab"],
    ["close", "!", "ab"],
  ] as const
  for (const [method, read] of Object.entries(reads)) {
    for (const [end, will, want] of ends) {
      it(`gives ${method} "${want}" after ${end} ${will ? "with" : "without"} a will`, async () => {
        const [name, seen] = [unique(), [] as string[]]
        const contentType = method === "messages" ? undefined : "text/plain"
        const writer = await mainstem.writer(name, { will, contentType, leaseSeconds: 600 })
        await writer.write("a")
        const live = outcomeOf(read(mainstem, name, true), seen)
        await until("the first message", () => seen.length)
        void writer.write("b")
        await (end === "fail" ? writer.fail() : writer.close(undefined, { failed: end !== "close" }))
        let requests = 0
        const counting = connect({ fetch: (url, init) => (requests++, fetch(url, init)) })
        assert.deepEqual([await live, await outcomeOf(read(counting, name, false)), requests], [want, want, 1])
      })
    }
  }

  it("is an error after the expiry of a lease, and a reason for read", async () => {
    const name = unique()
    await mainstem.create(name, { headers: { "Stream-Lease": "1" } })
    assert.equal(await outcomeOf(mainstem.messages(name)), " error")
    assert.equal((await all(mainstem.read(name))).at(-1)!.closeReason, "lease_expired")
  })
})
