import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { origin } from "../../examples/lib/demo.mjs"

// load returns the requests of a recording. edit changes the text of the file first.
export function load(name, edit) {
  const text = edit(readFileSync(new URL(`testdata/${name}.jsonl`, import.meta.url), "utf8"))
  return text.trim().split("\n").map((line) => JSON.parse(line))
}

const offsets = new Map() // offsets of this run by recorded offset
const translate = (text) => text?.replace(/\d{16}_\d{16}/g, (offset) => offsets.get(offset))

// replay sends a recorded request, compares the status and the offset, and returns the response.
export async function replay({ method, path, headers, body, status, offset }, send = fetch) {
  const response = await send(origin + translate(path), { method, headers, body: translate(body) })
  assert.equal(response.status, status, `${method} ${path}: got ${response.status}, want ${status}`)
  if (offset) {
    const got = response.headers.get("Stream-Next-Offset")
    assert.ok(got, `${method} ${path}: the response has no offset`)
    assert.equal(got, offsets.get(offset) ?? got)
    offsets.set(offset, got)
  }
  return response
}
