// Kills the node that serves an SSE read of the official client. The caller restarts the node. Usage:
//   node restart.mjs STREAM_URL PID
import assert from "node:assert/strict"
import { setTimeout as sleep } from "node:timers/promises"
import { DurableStream, stream } from "@durable-streams/client"

const [url, pid] = process.argv.slice(2)
const handle = await DurableStream.create({ url, contentType: "application/json" })
const res = await stream({ url, live: "sse" })
await handle.append("1")
const got = []
for await (const message of res.jsonStream()) {
  got.push(message)
  if (got.length > 1) continue
  process.kill(Number(pid), "SIGKILL")
  while (!(await fetch(url, { method: "HEAD" }).catch(() => null))?.ok) await sleep(100)
  await handle.close({ body: "2" })
}
assert.deepEqual(got, [1, 2])
