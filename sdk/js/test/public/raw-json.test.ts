// JSON text as a message.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { InvalidRequestError, rawJson } from "../../src/index.ts"
import { connect } from "./cluster.ts"
import { all, timeout, unique } from "./support.ts"

describe("rawJson", { timeout }, () => {
  it("keeps every digit in appends, writes and wills", async () => {
    const [mainstem, name] = [connect(), unique()]
    const text = "[1234567890123456789,1.123456789012345678]"
    await mainstem.append(name, rawJson(text), { create: true, id: "a" })
    const writer = await mainstem.writer(name, { will: rawJson(`\t${text}\r\n`), leaseSeconds: 600 })
    assert.equal(await writer.write(rawJson(text)), 1)
    await writer.fail()
    const stored = await (await mainstem.fetch(mainstem.url(name))).text()
    assert.equal(stored.replaceAll(" ", ""), `[${text},${text},${text}]`)
  })

  it("keeps a lone surrogate", async () => {
    const [mainstem, name] = [connect(), unique()]
    await mainstem.append(name, rawJson('"\ud83d 😀"'), { create: true })
    assert.deepEqual(await all(mainstem.messages(name, { live: false })), ["\ud83d 😀"])
  })

  it("refuses anything but one whole message", async () => {
    for (const text of ["", "1,2", "1],[2", "{", 1, null, {}]) {
      assert.throws(() => rawJson(text as string), InvalidRequestError)
    }
    await assert.rejects(connect().append(unique(), { user: rawJson("1") }), /nested/)
    await assert.rejects(connect().append(unique(), { ...rawJson("{}"), user: 1 }), /nested/)
  })
})
