// The messages from the events of other formats. sdk/python/tests/private/test_formats.py runs the same cases.
import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { describe, it } from "node:test"
import type { UIMessage } from "ai"
import { withoutSeamReferences } from "../src/chats/format/cut-step.ts"
import { endingOf } from "../src/chats/format/endings.ts"
import { KeptEvents } from "../src/chats/format/kept-events.ts"
import type { Step } from "../src/chats/format/entries.ts"
import { build } from "../src/chats/format/messages.ts"
import { joinSeams } from "../src/chats/format/seams.ts"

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

it("a prompt has the reasoning of one response in a joined step", () => {
  const partOf = (text: string): UIMessage["parts"][number] => {
    if (text === "|") return { type: "step-start" }
    if (text.startsWith("r")) return { type: "reasoning", text, providerMetadata: { anthropic: { signature: text } } }
    return { type: "text", text, ...(text === "cut" && { providerMetadata: { mainstem: { seam: "open" } } }) }
  }
  for (const [stored, want] of [
    ["| r1 cut | r2 r3 text", "| r2 r3 cuttext"],
    ["| r1 r2 cut | text", "| r1 r2 cuttext"],
    ["| r1 cut | r2 | r3 cut | r4 text", "| r4 cutcuttext"],
    ["| r0 text | r1 intro cut | r2 text", "| r0 text | r2 intro cuttext"],
  ] as const) {
    const { parts } = withoutSeamReferences(
      joinSeams({ id: "a", role: "assistant", parts: stored.split(" ").map(partOf) }),
    )
    assert.equal(parts.map((part) => ("text" in part ? part.text : "|")).join(" "), want)
  }
})
