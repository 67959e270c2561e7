// Two TanStack DB databases follow one stream while a writer inserts rows.
import assert from "node:assert/strict"
import { createStateSchema } from "@durable-streams/state"
import { createStreamDB } from "@durable-streams/state/db"
import { Mainstem } from "@mainstem/sdk"
import { z } from "zod"
import { fakeModel, origin, waitFor, words } from "./lib/demo.mjs"

const schema = z.object({ id: z.string(), text: z.string() })
const state = createStateSchema({ messages: { schema, type: "message", primaryKey: "id" } })
const mainstem = new Mainstem({ url: origin }), name = `state/${crypto.randomUUID()}`
const streamOptions = { url: mainstem.url(name), contentType: "application/json", fetch: mainstem.fetch }

// preload fails with 404 if the stream does not exist.
await mainstem.create(name, { ttlSeconds: 3600 })
const databases = [1, 2].map(() => createStreamDB({ streamOptions, state, live: "sse" }))
await Promise.all(databases.map((db) => db.preload()))
console.log("Both databases are connected.")

let id = 0
for await (const text of fakeModel()) {
  await mainstem.append(name, state.messages.insert({ value: { id: String(id++), text } }))
}

for (const { collections } of databases) {
  await waitFor("all rows", () => collections.messages.size === words.length)
  assert.deepEqual(words.map((_, i) => collections.messages.get(String(i)).text), words)
}
console.log(`Both databases have all ${words.length} rows.`)
process.exit()
