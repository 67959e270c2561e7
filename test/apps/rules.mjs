// Usage: node rules.mjs ORIGIN
// The official client reads a stream before it exists, and its producer creates the stream.
import assert from "node:assert/strict"
import { DurableStream, IdempotentProducer, stream } from "@durable-streams/client"

const numbers = [...Array(20).keys()]

async function read(/** @type {string} */ url, /** @type {"sse" | "long-poll"} */ live, /** @type {() => void} */ timedOut) {
  const response = await stream({ url, live, onError: () => (timedOut(), {}) })
  const items = []
  for await (const item of response.jsonStream()) items.push(item)
  assert.deepEqual(items, numbers)
}

for (const live of /** @type {const} */ (["sse", "long-poll"])) {
  const url = `${process.argv[2]}/v1/stream/runs/${live}`
  let reading
  await new Promise((resolve) => (reading = read(url, live, () => resolve(undefined))))
  const producer = new IdempotentProducer(new DurableStream({ url, contentType: "application/json" }), "p", {
    maxBatchBytes: 1,
    onError: (error) => assert.fail(error),
  })
  for (const n of numbers) producer.append(JSON.stringify(n))
  await producer.close()
  await reading
}
console.log("all checks passed")
