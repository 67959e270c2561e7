// Message IDs in `writer.write`.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { ConflictError, InvalidRequestError } from "../../src/index.ts"
import { connect } from "./cluster.ts"
import { all, timeout, unique } from "./support.ts"

describe("a writer with IDs", { timeout }, () => {
  for (const contentType of ["application/json", "text/plain"]) {
    it(`drops duplicates in ${contentType}, and still closes the stream`, async () => {
      const [mainstem, name] = [connect(), unique()]
      await mainstem.append(name, "a", { id: "ä,1", create: true, contentType })
      const writer = await mainstem.writer(name, { contentType, leaseSeconds: 600 })
      const duplicate = writer.write("a", { id: "ä,1" })
      void writer.write("b")
      void writer.write("c", { id: "2" })
      void writer.write("d")
      void writer.write("c", { id: "2" })
      await writer.close("e")
      assert.equal(await duplicate, undefined)
      const stored = contentType === "text/plain" ? mainstem.text(name) : mainstem.messages<string>(name)
      assert.equal((await all(stored)).join(""), "abcde")
    })
  }

  it("refuses an invalid ID, and stays out of a recreated stream", async () => {
    const [mainstem, name] = [connect(), unique()]
    const writer = await mainstem.writer(name, { leaseSeconds: 0 })
    assert.throws(() => writer.write("a", { id: "" }), InvalidRequestError)
    await mainstem.delete(name)
    await mainstem.create(name)
    await assert.rejects(writer.write("a", { id: "1" }), ConflictError)
  })
})
