// Tests the fetch of the package for the official client with real responses that end or break after every byte. Usage:
//   node resuming.mjs ORIGIN
import assert from "node:assert/strict"
import { stream } from "@durable-streams/client"
import { Reader } from "@mainstem/sdk/browser"

// cut returns a response with the first n bytes, in pieces that split lines and characters.
function cut({ bytes, headers }, n, ending) {
  let sent = 0
  const pull = (controller) => {
    if (sent < n) controller.enqueue(bytes.slice(sent, (sent = Math.min(n, sent + 1 + (n % 50)))))
    else controller[ending](new TypeError("network error"))
  }
  return new Response(new ReadableStream({ pull }, { highWaterMark: 0 }), { headers })
}

async function record(url) {
  const response = await fetch(url)
  return { headers: response.headers, bytes: new Uint8Array(await response.arrayBuffer()) }
}

// read gives the prepared responses to the first requests.
async function read(url, ...prepared) {
  const reader = new Reader({ url: process.argv[2], fetch: async (...args) => prepared.shift() ?? fetch(...args) })
  const response = await stream({ url, live: "sse", fetch: reader.fetch, sseResilience: { minConnectionDuration: 0 } })
  let got = ""
  for await (const text of response.textStream()) got += text
  assert.equal(prepared.length, 0)
  return got
}

const bodies = { "text/plain": "€\nevent: control\n\ntwo", "application/json": `[{"a":\n"é"}]`, "image/png": "\0\r\n" }
for (const [type, body] of Object.entries(bodies)) {
  const url = `${process.argv[2]}/v1/stream/${type}`
  await fetch(url, { method: "PUT", headers: { "Content-Type": type } })
  const { headers } = await record(`${url}?offset=-1`)
  await fetch(url, { method: "POST", body, headers: { "Content-Type": type, "Stream-Closed": "true" } })
  const events = await record(`${url}?offset=-1&live=sse`)
  for (const ending of ["close", "error"]) {
    await Promise.all(Array.from({ length: events.bytes.length + 1 }, async (_, n) => {
      const got = await read(url, new Response("", { headers }), cut(events, n, ending))
      assert.equal(got, body, `${type}: got ${JSON.stringify(got)} with ${ending} after ${n} bytes`)
    }))
  }
  assert.equal(await read(url, cut(await record(`${url}?offset=-1`), 2, "error")), body)
}

const reader = new Reader({ url: process.argv[2] })
const live = `${process.argv[2]}/v1/stream/open?offset=-1&live=sse`
assert.equal((await reader.fetch(live)).status, 404)
await fetch(live.split("?")[0], { method: "PUT" })
const abort = new AbortController()
const text = (await reader.fetch(live, { signal: abort.signal })).text()
abort.abort()
await assert.rejects(text, { name: "AbortError" })

console.log("all checks passed")
