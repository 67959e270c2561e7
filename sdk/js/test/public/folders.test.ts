import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { isDeepStrictEqual } from "node:util"
import { createToken, InvalidRequestError, PermissionError } from "../../src/index.ts"
import { connect, privateKey } from "./cluster.ts"
import { all, collect, range, timeout, unique, until } from "./support.ts"

const mainstem = connect()
// The nodes then return pages of two streams.
const smallPages: typeof fetch = (input, init) => {
  const url = new URL(input as string)
  url.searchParams.set("limit", "2")
  return fetch(url, init)
}

describe("folders", { concurrency: true, timeout }, () => {
  it("follows a folder with several pages, across a new connection with a new token", async () => {
    const root = `${unique()}/`
    for (const name of ["a", "b", "c", "sub/x"]) await mainstem.create(root + name)
    let tokens = 0
    const token = () => createToken({ privateKey, streams: `${root}**`, expiresInSeconds: ++tokens === 1 ? 3 : 900 })
    const end = new AbortController()
    const follow = collect(connect({ token, fetch: smallPages }).follow(root, { shallow: true, signal: end.signal }))
    const shows = (want: string[]) =>
      until(want.join(), () => {
        const { streams = [], folders = [] } = follow.values.at(-1) ?? {}
        const got = [...streams.map(({ name, closed }) => name + (closed ? " closed" : "")), ...folders]
        return isDeepStrictEqual(
          got,
          want.map((name) => root + name),
        )
      })
    await shows(["a", "b", "c", "sub/"])
    await Promise.all([mainstem.stop(`${root}c`), mainstem.delete(`${root}a`), mainstem.create(`${root}0`)])
    await Promise.all([mainstem.delete(`${root}sub/x`), mainstem.create(`${root}new/x`)])
    await shows(["0", "b", "c closed", "new/"])
    await until("the second token", () => tokens === 2)
    await mainstem.delete(`${root}b`)
    await shows(["0", "c closed", "new/"])
    end.abort()
    assert.equal(await follow.ended, undefined)
  })

  it("returns no folder before the listing has arrived", async () => {
    const chunks = ["retry: 500\n\n", 'event: listing\ndata: {"streams":[{"name":"a"}]}\n\n']
    const start = (queue: ReadableStreamDefaultController) => chunks.forEach((text) => queue.enqueue(Buffer.from(text)))
    const response = new Response(new ReadableStream({ start }), { headers: { "Content-Type": "text/event-stream" } })
    const folders = connect({ fetch: () => Promise.resolve(response) }).follow("")
    const { value } = await folders.next()
    await folders.return()
    assert.deepEqual(value?.streams, [{ name: "a" }])
  })

  it("deletes all pages of a folder, and nothing else", async () => {
    const root = unique()
    await Promise.all(range(0, 5).map((i) => mainstem.append(`${root}/4/${i}`, i, { create: true })))
    await mainstem.create(`${root}/42/a`)
    const client = connect({ fetch: smallPages })
    const names = async () => (await all(client.list(`${root}/`))).map((entry) => entry.name)
    const reader = connect({ token: await createToken({ privateKey, streams: `${root}/**` }) })
    await assert.rejects(reader.deletePrefix(`${root}/4/`), PermissionError)
    for (const prefix of ["", `${root}/4`]) await assert.rejects(mainstem.deletePrefix(prefix), InvalidRequestError)
    assert.equal((await client.deletePrefix(`${root}/4/`, { dryRun: true })).deleted, 5)
    assert.equal((await names()).length, 6)

    const { eraseId, ...counts } = await client.deletePrefix(`${root}/4/`, { erase: true })
    assert.deepEqual(counts, { deleted: 5, sizeBytes: 10, withForks: 0 })
    assert.deepEqual(await names(), [`${root}/42/a`])
    assert.equal(typeof (await mainstem.isErased(eraseId!)), "boolean")
  })

  it("blocks a folder only on request, until the block is lifted", async () => {
    const folder = `${unique()}/é/`
    await mainstem.deletePrefix(folder, { erase: true })
    await mainstem.deletePrefix(folder, { dryRun: true, blockSeconds: 600 })
    await mainstem.create(`${folder}a`)
    for (const blockSeconds of [0, 1.5, NaN, 604_801]) {
      await assert.rejects(mainstem.deletePrefix(folder, { blockSeconds }), /from 1 to 604800/)
    }
    assert.equal((await mainstem.deletePrefix(folder, { erase: true, blockSeconds: 600 })).deleted, 1)
    const refusal = { name: "ConflictError", reason: "FOLDER_BLOCKED" }
    await assert.rejects(mainstem.writer(`${folder}a`), refusal)
    await assert.rejects(mainstem.append(`${folder}a`, 1, { create: true }), refusal)
    assert.deepEqual([await mainstem.unblockPrefix(folder), await mainstem.unblockPrefix(folder)], [true, false])
    await mainstem.create(`${folder}a`)
  })

  it("fails if a proxy drops the block", async () => {
    const client = connect({ fetch: () => Promise.resolve(Response.json({ deleted: 0 })) })
    await assert.rejects(client.deletePrefix("a/", { blockSeconds: 60 }), /is not blocked/)
  })
})
