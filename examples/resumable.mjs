// A reader stops during an answer, and a second reader continues at its offset. No Redis is needed.
import assert from "node:assert/strict"
import { stream } from "@durable-streams/client"
import { fakeModel, origin, words } from "./lib/demo.mjs"
import { startWriter } from "./lib/writer.mjs"

const url = `${origin}/v1/stream/chat/${crypto.randomUUID()}`
const { done } = await startWriter(url, fakeModel(), { will: "[incomplete]" })
await new Promise((resolve) => setTimeout(resolve, 1000))

const first = await stream({ url, live: false })
const received = await first.json()
console.log(`The first reader got ${received.length} words and stopped at ${first.offset}.`)

const second = await stream({ url, offset: first.offset, live: "sse", json: true })
for await (const word of second.jsonStream()) received.push(word)
await done
assert.deepEqual(received, words)
console.log(`Together, the readers got each of the ${words.length} words once.`)
