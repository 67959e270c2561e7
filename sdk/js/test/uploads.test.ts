import assert from "node:assert/strict"
import { it } from "node:test"
import { downloadFile, uploadFile } from "../src/chats/browser/backend.ts"
import { openServer } from "./public/pages.ts"
import { timeout, unique } from "./public/support.ts"

it("a tab uploads a file, and sends a data URL to an older backend", { timeout }, async () => {
  const { chats } = openServer({ prefix: `${unique()}/` })
  const send = (query: Record<string, string>, init?: RequestInit) =>
    chats.serve("c", new Request(`http://inner/api/chat/c/stream?${new URLSearchParams(query)}`, init))
  const file = new File(["<svg/>"], "a.svg", { type: "image/svg+xml" })
  const part = await uploadFile(file, send)
  const blob = await downloadFile(part.url, send)
  assert.deepEqual([part.filename, blob.type, await blob.text()], ["a.svg", "application/octet-stream", "<svg/>"])
  const refuse = (status: number) => () => Promise.reject(Object.assign(new Error("refused"), { status }))
  const inline = await uploadFile(file, refuse(405))
  assert.deepEqual(inline, { ...part, url: `data:${file.type};base64,${btoa("<svg/>")}` })
  assert.deepEqual(await uploadFile(inline, send), part)
  await assert.rejects(uploadFile(file, refuse(413)), /refused/)
})
