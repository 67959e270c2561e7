// Draining a backlog. test/apps has the tests of consumers that all languages share.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { InvalidRequestError } from "../../src/index.ts"
import { connect } from "./cluster.ts"
import { all, timeout, unique } from "./support.ts"

describe("a backlog", { timeout }, () => {
  it("keeps no changes that a failed batch made to its messages", async () => {
    const [mainstem, name, stop, stored] = [connect(), unique(), new AbortController(), [] as number[]]
    const orders = [1, 2, 3, 4].map((price) => ({ price }))
    await mainstem.appendAll(name, orders, { create: true })
    await mainstem.consumeBatches<{ price: number }>(
      name.replaceAll("/", "-"),
      name,
      (batch, infos) => {
        for (const order of batch) order.price *= 100
        if (batch.length > 2) throw new Error("too many rows")
        stored.push(...batch.map(({ price }) => price))
        if (infos.at(-1)!.upToDate) stop.abort()
      },
      { signal: stop.signal, onError() {} },
    )
    assert.deepEqual(stored, [100, 200, 300, 400])
  })

  it("is trimmed without later messages, and not after its stream was recreated", async () => {
    const [mainstem, folder, stop, keys] = [connect(), unique(), new AbortController(), [] as string[]]
    const name = `${folder}/订单 100%`
    const remaining = () => all(mainstem.messages(name, { live: false }))
    async function fill() {
      for (const messages of [[0], [1], [2, 3]]) await mainstem.appendAll(name, messages, { create: true })
    }
    await fill()
    await mainstem.consume(
      folder.replaceAll("/", "-"),
      `${folder}/*`,
      (_, { key }) => keys.push(key) === 4 && stop.abort(),
      {
        signal: stop.signal,
      },
    )
    await mainstem.trim(name, { before: 1 })
    assert.deepEqual(await remaining(), [1, 2, 3])
    await mainstem.trim(name, { through: keys[2]! })
    assert.deepEqual(await remaining(), [2, 3])
    await mainstem.delete(name, { key: keys[2]! })
    assert.deepEqual(await remaining(), [2, 3])
    await mainstem.delete(name, { key: keys[3]! })
    assert.equal(await mainstem.info(name), undefined)
    await mainstem.trim(name, { through: keys[3]! })
    await fill()
    await mainstem.trim(name, { through: keys[3]! })
    await mainstem.delete(name, { key: keys[3]! })
    assert.deepEqual(await remaining(), [0, 1, 2, 3])
    await assert.rejects(mainstem.trim(name, {} as never), InvalidRequestError)
  })
})
