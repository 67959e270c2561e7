// The API of resumable-stream, without Redis. A reader stops during an answer and resumes it on another server.
import assert from "node:assert/strict"
import { text } from "node:stream/consumers"
import { createResumableStreamContext, Mainstem, newId } from "@mainstem/sdk/resumable-stream"
import { fakeModel, origin, words } from "./lib/demo.mjs"

const startServer = () => createResumableStreamContext(new Mainstem({ url: origin }), { ttlSeconds: 3600 })
const one = startServer(), other = startServer()
const id = newId() // With this ID, the response does not wait for the nodes.

const first = (await one.createNewResumableStream(id, () => ReadableStream.from(fakeModel()))).getReader()
const { value: start } = await first.read()
await first.cancel()
console.log(`The reader stopped after ${start.length} characters.`)

const rest = await text(await other.resumeExistingStream(id, start.length))
assert.equal(start + rest, words.join(""))
assert.equal(await other.hasExistingStream(id), "DONE")
console.log(`The reader resumed and got each of the ${words.length} words once.`)
