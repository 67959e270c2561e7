// Two TanStack DB databases follow one stream while a writer inserts rows.
import assert from "node:assert/strict"
import { DurableStream, IdempotentProducer } from "@durable-streams/client"
import { createStateSchema } from "@durable-streams/state"
import { createStreamDB } from "@durable-streams/state/db"
import { z } from "zod"
import { fakeModel, origin, waitFor, words } from "./lib/demo.mjs"
import { retryingFetch } from "./lib/writer.mjs"

const schema = z.object({ id: z.string(), text: z.string() })
const state = createStateSchema({ messages: { schema, type: "message", primaryKey: "id" } })
const streamOptions = { url: `${origin}/v1/stream/state/${crypto.randomUUID()}`, contentType: "application/json" }

// preload fails with 404 if the stream does not exist.
const stream = await DurableStream.create(streamOptions)
const databases = [1, 2].map(() => createStreamDB({ streamOptions, state, live: "sse" }))
await Promise.all(databases.map((db) => db.preload()))
console.log("Both databases are connected.")

const producer = new IdempotentProducer(stream, "writer", { fetch: retryingFetch, onError: console.error })
let id = 0
for await (const text of fakeModel()) {
  producer.append(JSON.stringify(state.messages.insert({ value: { id: String(id++), text } })))
}
await producer.flush()

for (const { collections } of databases) {
  await waitFor("all rows", () => collections.messages.size === words.length)
  assert.deepEqual(words.map((_, i) => collections.messages.get(String(i)).text), words)
}
console.log(`Both databases have all ${words.length} rows.`)
process.exit()
