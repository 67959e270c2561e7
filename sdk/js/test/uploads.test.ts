import assert from "node:assert/strict"
import { it } from "node:test"
import { downloadFile, uploadFile } from "../src/chats/browser/backend.ts"
import { openServer } from "./public/pages.ts"
import { timeout, unique } from "./public/support.ts"

it("a tab uploads a file, and loads it without its scripts", { timeout }, async () => {
  const { chats } = openServer({ prefix: `${unique()}/` })
  const send = (query: Record<string, string>, init?: RequestInit) =>
    chats.serve("c", new Request(`http://inner/api/chat/c/stream?${new URLSearchParams(query)}`, init))
  const file = new File(["<svg/>"], "a.svg", { type: "image/svg+xml" })
  const part = await uploadFile(file, send)
  const blob = await downloadFile(part.url, send)
  assert.deepEqual([part.filename, blob.type, await blob.text()], ["a.svg", "application/octet-stream", "<svg/>"])
  assert.deepEqual(await uploadFile({ ...part, url: `data:${file.type};base64,${btoa("<svg/>")}` }, send), part)
})
