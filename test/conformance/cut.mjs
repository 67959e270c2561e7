// Cuts an SSE response after every byte and checks what the official client delivers. Usage:
//   node cut.mjs BASE_URL
// docs/http-api.md lists the positions that repeat data.
import assert from "node:assert/strict"
import { DurableStream, stream } from "@durable-streams/client"

async function read(url, start, prefix) {
  let requests = 0
  const cutting = async (target, init) => {
    requests++
    if (requests === 1) return start.clone() // The stream was empty when the client connected.
    if (requests === 2) return new Response(prefix, { headers: { "content-type": "text/event-stream" } })
    return fetch(target, init)
  }
  const res = await stream({ url, live: "sse", fetch: cutting, sseResilience: { minConnectionDuration: 0 } })
  let got = ""
  for await (const text of res.textStream()) got += text
  return got
}

for (const [contentType, body] of [["text/plain", "one\ntwo"], ["application/json", `[{"a":"é"}]`]]) {
  const url = `${process.argv[2]}/v1/stream/cut/${contentType}`
  await DurableStream.create({ url, contentType })
  const start = new Response("", { headers: (await fetch(`${url}?offset=-1`)).headers })
  await fetch(url, { method: "POST", body, headers: { "content-type": contentType, "stream-closed": "true" } })
  const whole = Buffer.from(await (await fetch(`${url}?offset=-1&live=sse`)).arrayBuffer())
  const control = whole.indexOf("event: control")
  const secondLine = whole.indexOf("data:two")
  for (let n = 0; n <= whole.length; n++) {
    let repeated = ""
    if (n >= control && n < whole.length) repeated = body
    if (secondLine >= 0 && n > secondLine && n < control - 1) repeated = "one"
    const got = await read(url, start, whole.subarray(0, n))
    assert.equal(got, repeated + body, `got ${JSON.stringify(got)} after ${n} bytes of ${whole}`)
  }
}
