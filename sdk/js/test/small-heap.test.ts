// One user sends the heaviest requests that the limits of the guides allow. `make soak-chats` runs this file with a heap
// of 256 MiB, so the process ends if they need more.
import assert from "node:assert/strict"
import { randomBytes } from "node:crypto"
import { describe, it } from "node:test"
import { createAnthropic } from "@ai-sdk/anthropic"
import { convertToModelMessages, streamText } from "ai"
import { createChats } from "../src/adapters/ai-sdk.ts"
import { sleep } from "../src/streams.ts"
import { connect } from "./public/cluster.ts"
import { range, unique } from "./public/support.ts"

const bytes = 8 * 2 ** 20
const events = [
  { type: "message_start", message: { id: "m", usage: { input_tokens: 1 } } },
  { type: "content_block_start", index: 0, content_block: { type: "text", text: "" } },
  { type: "content_block_delta", index: 0, delta: { type: "text_delta", text: "fine" } },
  { type: "content_block_stop", index: 0 },
  { type: "message_stop" },
]
const model = createAnthropic({
  baseURL: "http://127.0.0.1/v1",
  apiKey: "test",
  async fetch(url, init) {
    await new Request(url, init).arrayBuffer()
    await sleep(1000) // The requests of a test overlap.
    return new Response(events.map((event) => `data: ${JSON.stringify(event)}\n\n`).join(""))
  },
})("claude-sonnet-4-5")

function openUser() {
  const options = { prefix: `${unique()}/`, history: true, context: "store", maxContextBytes: bytes } as const
  const chats = createChats(connect(), options)
  const send = (method: string, path: string, body: Blob) =>
    chats.handle(
      new Request(`http://127.0.0.1/api/chat${path}`, { method, body, headers: { "Content-Length": `${body.size}` } }),
      async (abortSignal, messages) =>
        streamText({ model, messages: await convertToModelMessages(messages), abortSignal }),
      { maxBodyBytes: bytes },
    )
  // The apostrophe makes each character of the prompt take two bytes.
  async function ask(id: string, files: object[] = [], text = "") {
    const messages = [{ id: unique(), role: "user", parts: [{ type: "text", text: "What’s this? TEXT" }, ...files] }]
    const [before, after] = JSON.stringify({ id, messages }).split("TEXT")
    const response = await send("POST", "", new Blob([before!, text, after!]))
    const body = await response.text()
    return body.includes('"delta":"fine"') ? "fine" : `${response.status} ${body}`
  }
  const file = (id: string, content: Uint8Array<ArrayBuffer>, type: string) =>
    chats.addFile(id, new Blob([content], { type }))
  return { ask, file }
}

describe("a server with the limits of the guides", { skip: !process.env.SOAK_HEAP, timeout: 600_000 }, () => {
  it("answers a chat with large texts of control characters", async () => {
    const { ask, file } = openUser()
    for (const i of range(0, 3)) {
      const log = Buffer.from(`\ufeffline ${i} of a Windows log\r\n`.repeat(190_000), "utf16le")
      assert.equal(await ask("c", [await file("c", log, "text/plain")]), "fine")
      assert.equal(await ask("c", [await file("c", new Uint8Array(3_000_000).fill(i + 1), "text/plain")]), "fine")
    }
  })

  it("answers several chats with photos at once, and refuses too many in one message", async () => {
    const [{ ask, file }, ids] = [openUser(), range(0, 6).map(String)]
    const photo = (id: string) =>
      file(id, Buffer.concat([Buffer.from("89504e470d0a1a0a", "hex"), randomBytes(8_000_000)]), "image/png")
    for (const id of ids) assert.equal(await ask(id, [await photo(id), await photo(id)]), "fine")
    assert.deepEqual(new Set(await Promise.all(ids.map((id) => ask(id)))), new Set(["fine"]))
    assert.match(await ask("c", await Promise.all(range(0, 3).map(() => photo("c")))), /^400 .* 16 MiB in all/)
  })

  it("answers many books at once, and refuses a larger one", async () => {
    const [{ ask }, book] = [openUser(), "x".repeat(8_000_000)]
    assert.deepEqual(new Set(await Promise.all(range(0, 12).map((i) => ask(`${i}`, [], book)))), new Set(["fine"]))
    assert.match(await ask("c", [], book + book), /^413 The request has more than 8388608 bytes/)
  })
})
