// This program checks the cases of the resumable-stream API that the example does not show.
import assert from "node:assert/strict"
import { text } from "node:stream/consumers"
import { createResumableStreamContext, Mainstem } from "@mainstem/sdk/resumable-stream"
import { origin } from "../../examples/lib/demo.mjs"

const writes = []
const context = createResumableStreamContext(new Mainstem({ url: origin }), { waitUntil: (done) => writes.push(done) })
const id = crypto.randomUUID()
assert.equal(await context.hasExistingStream(id), null)
assert.equal(await context.resumeExistingStream(id), undefined)

// Only one of the concurrent callers starts the model. As in the original, this caller skips nothing.
const sources = []
const makeStream = () => new ReadableStream({ start: (controller) => void sources.push(controller) })
const want = ["é\r\nabc", "\r\nabc", "bc"]
const readers = await Promise.all([0, 1, 4].map((skip, i) => context.resumableStream(id, () => {
  want[i] = want[0]
  return makeStream()
}, skip)))
assert.equal(sources.length, 1)
assert.equal(writes.length, 1)
assert.equal(await context.hasExistingStream(id), true)
for (const chunk of ["é\r\n", "", "abc"]) sources[0].enqueue(chunk)
sources[0].close()
assert.deepEqual(await Promise.all(readers.map(text)), want)
assert.equal(await context.resumeExistingStream(id), null)
assert.equal(await context.resumableStream(id, assert.fail), null)

// The readers of a failed model get an error.
const failing = await context.createNewResumableStream(crypto.randomUUID(), makeStream)
sources[1].error(new Error("expected failure of the model"))
await assert.rejects(text(failing), /incomplete/)
