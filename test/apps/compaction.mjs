// Usage: node compaction.mjs ORIGIN
// Two StreamDBs sleep while compaction removes a delete message. The one with the code from the guide recovers.
import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import { createStateSchema } from "@durable-streams/state"
import { createStreamDB } from "@durable-streams/state/db"
import { z } from "zod"

const url = `${process.argv[2]}/v1/stream/sleep`
const headers = { "Content-Type": "application/json", "Stream-Compact": "state" }
const state = createStateSchema({ rows: { schema: z.object({ id: z.string() }), type: "row", primaryKey: "id" } })
const change = (operation, key) => ({ type: "row", key, value: { id: key }, headers: { operation } })
const keys = (db) => [...db.collections.rows.keys()].sort().join()

async function send(method, target, messages, withHeaders = headers) {
  const response = await fetch(target, { method, headers: withHeaders, body: JSON.stringify(messages) })
  assert(response.ok, await response.text())
  return response.headers.get("Stream-Next-Offset")
}

async function until(condition) {
  while (!(await condition())) await sleep(50)
}

const errors = []
console.error = (...parts) => errors.push(parts.join(" "))

let wakeUp
const awake = new Promise((resolve) => (wakeUp = resolve))
const sleepingFetch = async (target, init) => {
  if (String(target).includes("live=")) await awake
  return fetch(target, init)
}

const offset = await send("PUT", url, [change("insert", "a"), change("insert", "b")])
const guide = readFileSync(new URL("../../docs/guides/long-streams.md", import.meta.url), "utf8")
const code = guide.match(/^(function open\(.*?)```/ms)[1] + "return () => db"
const current = new Function("createStreamDB", "state", "url", "fetch", code)(createStreamDB, state, url, sleepingFetch)
const plain = createStreamDB({ state, streamOptions: { url, fetch: sleepingFetch } })
await Promise.all([plain.preload(), current().preload()])

await send("POST", url, [change("delete", "a"), change("update", "b"), change("insert", "c")])
await until(async () => (await fetch(`${url}?offset=${offset}`)).status === 410)
wakeUp()
await until(() => keys(current()) === "b,c")
await send("POST", url, [change("insert", "d")])
await until(() => keys(current()) === "b,c,d")

// docs/design/streams.md depends on the following two results. Revise it if a new version of StreamDB changes them.
await until(() => errors.some((text) => text.includes("410")))
assert.equal(keys(plain), "a,b")

const json = { "Content-Type": "application/json" }
await send("PUT", `${url}-reset`, [change("insert", "a")], json)
const withReset = createStreamDB({ state, streamOptions: { url: `${url}-reset` } })
await withReset.preload()
await send("POST", `${url}-reset`, [{ headers: { control: "reset" } }, change("insert", "b")], json)
await until(() => errors.some((text) => text.includes("No pending sync transaction")))
assert.equal(keys(withReset), "a")

console.log("all checks passed")
process.exit()
