// The messages from the events of other formats. sdk/python/tests/private/test_formats.py runs the same cases.
import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { describe, it } from "node:test"
import type { UIMessage } from "ai"
import { endingOf } from "../src/chats/format/endings.ts"
import { KeptEvents } from "../src/chats/format/kept-events.ts"
import type { Step } from "../src/chats/format/entries.ts"
import { build } from "../src/chats/format/messages.ts"

interface Case {
  format: string
  contentType?: string
  /** The parts of the message that the run continues. */
  earlier?: UIMessage["parts"]
  events: unknown[]
  text?: string
  parts?: unknown[]
}

const cases = JSON.parse(readFileSync(new URL("../../format-cases.json", import.meta.url), "utf8")) as Record<
  string,
  Case
>

describe("the history has the content of", () => {
  for (const [title, { format, contentType, earlier, events, text, parts }] of Object.entries(cases)) {
    it(title, async () => {
      const kept = new KeptEvents()
      const response = { mainstem: "response", format, headers: { "content-type": contentType } }
      for (const record of [response, ...events, { mainstem: "complete" }]) kept.add(record)
      const before = earlier ? [{ type: "message", message: { id: "a", role: "assistant", parts: earlier } }] : []
      const steps = [...before, { type: "run", format }, { type: "end", outcome: "finished", events: kept.list }]
      const got = (await build("a", steps as Step[], assert.ifError))?.parts ?? []
      if (parts) assert.deepEqual(JSON.parse(JSON.stringify(got)), parts)
      else assert.equal(got.map((part) => (part.type === "text" ? part.text : part.type)).join(""), text)
    })

    if (format !== "sse") continue
    it(`${title}, as version 0.2.0 has stored them`, async () => {
      const end = { type: "end", outcome: "finished", events: [events.join("")] }
      const got = (await build("a", [{ type: "run", format }, end] as Step[], assert.ifError))?.parts ?? []
      assert.equal(got.map((part) => (part.type === "text" ? part.text : part.type)).join(""), text)
    })
  }
})

it("an AG-UI answer of the Python package is marked as cut", () => {
  const endingAt = (metadata?: unknown) =>
    endingOf([{ type: "end", outcome: "finished", messageId: "a", events: [{ type: "RUN_FINISHED", metadata }] }])
  assert.deepEqual([endingAt({ finishReason: "length" }), endingAt()], [{ finishReason: "length" }, undefined])
})
