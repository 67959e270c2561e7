// What the next attempt of a run keeps of the records, and how a tab returns to that point.
import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { describe, it } from "node:test"
import type { UIMessageChunk } from "ai"
import { replay } from "../src/chats/format/messages.ts"
import { Progress } from "../src/chats/format/progress.ts"
import { Rewinder } from "../src/chats/format/rewinder.ts"
import { plain, say, summary } from "./public/pages.ts"

describe("what an attempt keeps", () => {
  type Case = {
    records: unknown[]
    approved?: string[]
    kept: unknown[]
    interrupted: string[]
    unstarted?: string[]
    complete: boolean
    next?: { end: "lost" | "handover"; shared: boolean; maxAttempts: number; want: unknown }
    pause?: { took: number; asked: number; random: number; want: unknown }
  }
  const cases = JSON.parse(readFileSync(join(import.meta.dirname, "../../attempt-cases.json"), "utf8")) as Record<
    string,
    Case
  >
  for (const [name, { records, approved = [], unstarted: neverStarted = [], next, pause, ...want }] of Object.entries(
    cases,
  )) {
    it(name, () => {
      const progress = new Progress()
      for (const record of records) progress.add(record)
      const { events, interrupted, unstarted, isComplete } = progress.kept(
        approved.map((toolCallId) => ({ toolCallId, toolName: "t", input: {} })),
      )
      assert.deepEqual(
        { kept: plain(events), interrupted: interrupted.map(({ toolCallId }) => toolCallId), complete: isComplete },
        want,
      )
      assert.deepEqual(
        unstarted.map(({ toolCallId }) => toolCallId),
        neverStarted,
      )
      const { tally } = progress
      if (pause) assert.deepEqual(tally.pauseAfter(pause.took, pause.asked, pause.random), pause.want)
      if (!next) return
      const got = tally.next({ cause: next.end, isShared: next.shared }, next.maxAttempts)
      assert.deepEqual({ ...got, cause: got.cause ?? null }, next.want)
    })
  }
})

describe("the rewinder of a tab", () => {
  it("replays the kept part of a step, and gives up on several steps", async () => {
    const step = (...events: UIMessageChunk[]): UIMessageChunk[] => [{ type: "start-step" }, ...events]
    const attempt = (...kept: UIMessageChunk[]) => [
      { mainstem: "attempt", kept: kept.length } as unknown as UIMessageChunk,
      ...kept,
    ]
    const show = async (records: UIMessageChunk[]) => {
      const [rewinder, chunks] = [new Rewinder(false), [] as UIMessageChunk[]]
      for (const record of records) {
        const rewound = await rewinder.add(record)
        if (!rewound) return undefined
        chunks.push(...rewound)
      }
      return summary([(await replay("m", undefined, chunks, assert.ifError))!])[0]
    }
    assert.equal(await show([...step(...say("a"), ...say("b")), ...attempt(...step(...say("a"))), ...say("c")]), "a c")
    assert.equal(await show([...step(...say("a")), ...step(...say("b")), ...attempt()]), undefined)
  })
})
