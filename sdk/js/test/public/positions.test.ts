import assert from "node:assert/strict"
import { before, describe, it } from "node:test"
import { InvalidRequestError, type Position } from "../../src/index.ts"
import { connect } from "./cluster.ts"
import { all, collect, losingFetch, range, timeout, unique, until } from "./support.ts"

const mainstem = connect()

describe("positions", { concurrency: true, timeout }, () => {
  // The appends are 0-2, 3-5, 6-8 and 9.
  const name = unique()
  before(async () => {
    await mainstem.appendAll(name, [0, 1, 2], { create: true })
    await mainstem.appendAll(name, [3, 4, 5], { checkpoint: "turn" })
    await mainstem.appendAll(name, [6, 7, 8])
    await mainstem.stop(name, 9)
  })

  it("begins at each kind of position, and numbers the messages", async () => {
    const cases: [Position, number][] = [
      ["start", 0],
      ["now", 10],
      [{ index: 4 }, 4],
      [{ index: 10 }, 10],
      [{ tail: 2 }, 6],
      [{ tail: 100 }, 0],
      [{ checkpoint: "turn" }, 3],
      [{ time: new Date(0) }, 0],
      [{ time: new Date(Date.now() + 3_600_000) }, 10],
    ]
    for (const [from, first] of cases) {
      for (const live of [true, false]) {
        const batches = await all(mainstem.read(name, { from, live }))
        const got = [batches[0]?.index, batches.flatMap((batch) => batch.messages)]
        assert.deepEqual(got, [first, range(first, 10)], JSON.stringify(from))
      }
    }
    for (const from of [{ index: 11 }, {}, 5, null, { offset: undefined }, { time: new Date(NaN) }]) {
      await assert.rejects(all(mainstem.read(name, { from: from as Position })), InvalidRequestError)
    }
  })

  it("pages backwards to the start", async () => {
    const pages = []
    let before: string | undefined
    do {
      const page = await mainstem.page(name, { before, limit: 3 })
      pages.push([page.index, page.messages])
      before = page.before
    } while (before)
    assert.deepEqual(pages, [
      [6, [6, 7, 8, 9]],
      [3, [3, 4, 5]],
      [0, [0, 1, 2]],
    ])
  })

  it("continues live after the last page, with the numbers that the writer got", async () => {
    const writer = await connect({ fetch: losingFetch() }).writer(unique())
    assert.deepEqual(await Promise.all([0, 1, 2].map((i) => writer.write(i))), [0, 1, 2])
    const { offset } = await mainstem.page(writer.name, { limit: 1 })
    const read = collect(mainstem.read(writer.name, { from: { offset } }))
    await until("the first batch", () => read.values.length)
    const numbers = [writer.write(3), writer.write(4), writer.write(5, { checkpoint: "turn" }), writer.write(6)]
    await writer.close()
    await read.ended
    assert.deepEqual(await Promise.all(numbers), range(3, 7))
    const entries = read.values.flatMap(({ messages, index }) => messages.map((message, i) => [index! + i, message]))
    assert.deepEqual(
      entries,
      range(3, 7).map((i) => [i, i]),
    )
    assert.deepEqual(await all(mainstem.messages(writer.name, { from: { checkpoint: "turn" } })), [5, 6])
  })
})
