// @tier release
// The events that the end of a run keeps. SEED selects the first random run.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { readUIMessageStream, type UIMessage, type UIMessageChunk } from "ai"
import { readUIMessageStream as readWith6 } from "ai-6"
import scenarios from "../../chat-scenarios.json" with { type: "json" }
import { chunksOfEvents } from "../src/chats/format/formats.ts"
import { KeptEvents } from "../src/chats/format/kept-events.ts"
import { valuesOf } from "../src/streams.ts"
import { range, streamOf } from "./public/support.ts"
import { Dice, randomChunks } from "./random-events.ts"

const firstSeed = Number(process.env.SEED ?? 1)
const seeds = range(firstSeed, firstSeed + 200)

function keptOf(records: unknown[]): unknown[] {
  const kept = new KeptEvents()
  for (const record of records) kept.add(record)
  return kept.list
}

/** Returns the message that a tab builds. It continues an answer with a call, a data part and metadata. */
async function messageOf(chunks: unknown[], read = readUIMessageStream): Promise<unknown> {
  const message: UIMessage = {
    id: "a",
    role: "assistant",
    metadata: { a: { old: 1 } },
    parts: [
      { type: "data-x", id: "0", data: "old" },
      { type: "tool-t", toolCallId: "old", state: "input-available", input: {} },
    ],
  }
  let last = structuredClone(message)
  const stream = streamOf(...(structuredClone(chunks) as UIMessageChunk[]))
  const errors: unknown[] = []
  for await (last of valuesOf(read({ message, stream, onError: (error) => errors.push(error) })));
  assert.deepEqual(errors, [])
  return JSON.parse(JSON.stringify(last))
}

function randomAgUi(dice: Dice): unknown[] {
  const text = (type: string, messageId: string) => dice.some((i) => ({ type, messageId, delta: `${i}`, rawEvent: i }))
  const tool = (toolCallId: string) => [
    { type: "TOOL_CALL_START", toolCallId, toolCallName: "t" },
    ...["[", "1", "]"].map((delta) => ({ type: "TOOL_CALL_ARGS", toolCallId, delta })),
    { type: "TOOL_CALL_END", toolCallId },
    ...dice.some((content) => ({ type: "TOOL_CALL_RESULT", toolCallId, content })),
  ]
  const events = dice.mix<unknown>([
    text("TEXT_MESSAGE_CONTENT", "0"),
    text("TEXT_MESSAGE_CHUNK", "1"),
    text("REASONING_MESSAGE_CONTENT", "0"),
    tool("0"),
    tool("1"),
    dice.some(() => ({ type: dice.pick("STATE_SNAPSHOT", "STATE_DELTA", "MESSAGES_SNAPSHOT", "ACTIVITY_SNAPSHOT") })),
    dice.some((i) => `data: ${dice.pick(`${i}`, '{"text":"t"}', '{"progress":1}')}\n\n`),
  ])
  // The writer stores a long event as text.
  return events.map((event) =>
    typeof event === "string" ? event : dice.pick(event, event, `data: ${JSON.stringify(event)}\n\n`),
  )
}

describe("the kept events of a run", () => {
  type Scenario = { runs?: Record<string, unknown[]>; kept?: Record<string, unknown[]> }
  for (const [title, { runs, kept = {} }] of Object.entries(scenarios as Record<string, Scenario>)) {
    for (const [run, events] of Object.entries(kept)) it(title, () => assert.deepEqual(keptOf(runs![run]!), events))
  }

  for (const [version, read] of [
    [7, readUIMessageStream],
    [6, readWith6 as typeof readUIMessageStream],
  ] as const) {
    it(`build the same message as all events in version ${version} of the AI SDK`, async () => {
      for (const seed of seeds) {
        const chunks = randomChunks(new Dice(seed), version === 7)
        const whole = await messageOf(chunks, read)
        assert.deepEqual({ seed, message: await messageOf(keptOf(chunks), read) }, { seed, message: whole })
      }
    })
  }

  it("build the same message as all events of AG-UI", async () => {
    for (const seed of seeds) {
      const events = randomAgUi(new Dice(seed))
      const kept = keptOf([{ mainstem: "response", format: "ag-ui" }, ...events])
      const [message, whole] = await Promise.all([kept, events].map((one) => messageOf(chunksOfEvents(one, "ag-ui"))))
      assert.deepEqual({ seed, message }, { seed, message: whole })
    }
  })

  it("do not grow with the number of updates", () => {
    const kept = new KeptEvents()
    for (const i of range(0, 1000)) {
      const draft = `${i}`.padEnd(100)
      const updates = [
        ...["a", "b"].map((toolCallId) => ({
          type: "tool-output-available",
          toolCallId,
          output: draft,
          preliminary: true,
        })),
        { type: "data-draft", id: "d", data: draft },
        { type: "data-progress", data: draft, transient: true },
        { type: "message-metadata", messageMetadata: { draft } },
        { type: "text-delta", id: "t", delta: "" },
      ]
      for (const update of updates) kept.add(update)
      assert.equal(kept.list.length, 5)
    }
  })
})
