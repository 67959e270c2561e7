// The server that sdk/python/tests/bench_memory.py measures. Its arguments are its port and the URL of a node.
import { createServer } from "node:http"
import { Readable } from "node:stream"
import { pipeline } from "node:stream/promises"
import type { UIMessageChunk } from "ai"
import { createChats, Mainstem } from "../src/adapters/ai-sdk.ts"
import { sleep } from "../src/streams.ts"

const [port, url] = process.argv.slice(2) as [string, string]
const bytes = 8 * 2 ** 20
const mainstem = new Mainstem({ url, retrySeconds: 120 })
const chats = createChats(mainstem, {
  prefix: `${port}/`,
  maxContextBytes: bytes,
  leaseSeconds: 600,
})

async function* answer(): AsyncGenerator<UIMessageChunk> {
  await sleep(1000)
  yield { type: "text-start", id: "t" }
  yield { type: "text-delta", id: "t", delta: "fine" }
  yield { type: "text-end", id: "t" }
}

createServer((incoming, outgoing) => {
  const init = { method: incoming.method, headers: incoming.headers, body: Readable.toWeb(incoming), duplex: "half" }
  void chats
    .handle(new Request(`http://127.0.0.1${incoming.url}`, init as RequestInit), answer, { maxBodyBytes: bytes })
    .then(({ status, body }) => pipeline(body!, outgoing.writeHead(status)))
}).listen(Number(port), "127.0.0.1")
