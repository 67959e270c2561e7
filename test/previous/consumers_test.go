package previous

import "testing"

// javaScriptConsumer runs a consumer against scripted responses: a rewind revokes the lease of a slow call, and the call
// of the next lease fails. It posts each result to the name of its step.
const javaScriptConsumer = `import { setTimeout as sleep } from "node:timers/promises"
import { Mainstem } from "./sdk/js/src/index.ts"
const url = process.argv[1], stop = new AbortController(), leasedAgain = Promise.withResolvers(), results = {}
let lease = 0, calls = 0, isRunning = false
async function respond(target, { method, body }) {
  if (method === "PUT" && body) results.require_subscribe = !!JSON.parse(body).require_subscribe
  if (!String(target).endsWith("/fetch")) return Response.json({}, { headers: { "Stream-Next-Offset": "0" } })
  await sleep(10)
  const [ack] = JSON.parse(body).acks, streams = [], revoked = ack?.keep && lease === 1 ? [1] : []
  if (ack?.error) {
    results["stored-error"] = ack.error
    stop.abort()
  } else if (!lease || (ack && !ack.keep)) {
    streams.push({ stream: "a", lease: ++lease, index: 0, next_index: 1, attempt: 1, key_prefix: "", messages: [0] })
  }
  if (ack?.lease === 2) leasedAgain.resolve()
  return Response.json({ streams, revoked, rewound: revoked, lease_ttl_ms: 100, waited_ms: 600_000 })
}
await new Mainstem({ url, fetch: respond }).consume("c", "*", async () => {
  results.rewind = isRunning ? "overlaps" : "waits"
  if (calls++) throw new Error("fetch failed", { cause: new Error("ECONNREFUSED") })
  isRunning = true
  await leasedAgain.promise
  isRunning = false
}, { signal: stop.signal, onError() {} })
for (const [step, result] of Object.entries(results)) await fetch(url + "/" + step, { method: "POST", body: String(result) })`

func javaScriptConsumers(t *testing.T, p pair) attempt {
	return compareBodies(t, p.stage(t, "sdk/js/node_modules"), p.stagePackages(t), nodeJS(t), "--input-type=module", "-e", javaScriptConsumer)
}

// javaScriptAdditionsScript posts whether the package has each newer name, and the ID that a writer sends.
const javaScriptAdditionsScript = `import * as sdk from "./sdk/js/src/index.ts"
const url = process.argv[1], results = { "writer-id": "none" }
for (const name of ["consumeBatches", "trim"]) results[name] = typeof sdk.Mainstem.prototype[name]
for (const name of ["RetryAfterError", "rawJson"]) results[name] = typeof sdk[name]
async function respond(target, { method, headers }) {
  const sent = new Headers(headers), id = sent.get("Stream-Message-Id") ?? sent.get("Stream-Message-Ids")
  if (id) results["writer-id"] = "sent"
  const reply = { "Stream-Next-Offset": "0", "Stream-Extensions": "message-ids", "Stream-Duplicate": "false" }
  return new Response(null, { status: method === "PUT" ? 201 : 200, headers: reply })
}
const writer = await new sdk.Mainstem({ url, fetch: respond }).writer("s", { leaseSeconds: 0 })
await writer.write(1, { id: "one" })
await writer.close()
for (const [step, result] of Object.entries(results)) await fetch(url + "/" + step, { method: "POST", body: result })`

func javaScriptAdditions(t *testing.T, p pair) attempt {
	return compareBodies(t, p.stage(t, "sdk/js/node_modules"), p.stagePackages(t), nodeJS(t), "--input-type=module", "-e", javaScriptAdditionsScript)
}
