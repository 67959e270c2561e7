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

type Fields = Record<string, unknown>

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

class Dice {
  #state: number

  constructor(seed: number) {
    this.#state = Math.imul(seed, 2654435761)
  }

  pick<T>(...values: T[]): T {
    this.#state = (Math.imul(this.#state, 1664525) + 1013904223) >>> 0
    return values[Math.floor((this.#state / 2 ** 32) * values.length)]!
  }

  some<T>(make: (i: number) => T): T[] {
    return range(0, this.pick(0, 1, 2, 4)).map(make)
  }

  /** Returns the values of all lists, each list in its order. */
  mix<T>(lists: T[][]): T[] {
    const mixed = []
    while ((lists = lists.filter(({ length }) => length)).length) mixed.push(this.pick(...lists).shift()!)
    return mixed
  }
}

function randomChunks(dice: Dice, hasResets: boolean): Fields[] {
  const details = () => dice.pick({}, {}, { providerMetadata: { p: { n: dice.pick(1, 2, 3) } } })
  const text = (kind: string, id: string) => [
    { type: `${kind}-start`, id, ...details() },
    ...dice.some((i) => ({ type: `${kind}-delta`, id, delta: `${i}${id}`, ...details() })),
    ...dice.pick([], [{ type: `${kind}-end`, id, ...details() }]),
  ]
  const results = (toolCallId: string) => [
    ...dice.some((i) => ({
      type: "tool-output-available",
      toolCallId,
      output: i,
      ...dice.pick({}, { preliminary: true }, { providerExecuted: true }, { toolMetadata: { i } }),
      ...details(),
    })),
    ...dice.pick([], [], [{ type: "tool-output-error", toolCallId, errorText: "down", ...details() }]),
  ]
  const tool = (toolCallId: string) => {
    const call = { toolCallId, toolName: "t", ...dice.pick({}, { dynamic: true }) }
    const deltas = ['{"a":', "[1,", "2]}"].map((inputTextDelta) => ({
      type: "tool-input-delta",
      toolCallId,
      inputTextDelta,
    }))
    const approval = dice.pick([], [{ type: "tool-approval-request", toolCallId, approvalId: toolCallId }])
    return [
      { type: "tool-input-start", ...call, ...dice.pick({}, { title: "T" }), ...details() },
      ...deltas.slice(0, dice.pick(0, 1, 3)),
      ...dice.pick<Fields[]>(
        [],
        [{ type: "tool-input-error", ...call, input: "{", errorText: "invalid" }],
        [{ type: "tool-input-available", ...call, input: { a: 1 }, ...details() }, ...approval, ...results(toolCallId)],
      ),
    ]
  }
  const data = (i: number) => ({
    type: dice.pick("data-x", "data-y"),
    data: dice.pick<unknown>(i, null, { i }),
    ...dice.pick({}, { id: "0" }, { id: "1" }),
    ...dice.pick({}, {}, { transient: true }),
  })
  const metadata = (i: number) => ({
    type: dice.pick("message-metadata", "message-metadata", "message-metadata", "finish"),
    messageMetadata: { [dice.pick("a", "b")]: dice.pick<unknown>(i, null, [i], { [i]: i }, { x: { [i]: i } }) },
  })
  const attempt = () => {
    const parts = [text("text", "0"), text("text", "1"), text("reasoning", "0"), tool("0"), tool("1")]
    const changes = [results("old"), dice.some(data), dice.some(data), dice.some(metadata)]
    return dice.mix<Fields>(dice.pick([...parts, ...changes], [...parts, ...changes], [dice.pick(...changes)]))
  }
  const step = () => [
    { type: "start-step" },
    ...(hasResets && dice.pick(true, false) ? [...attempt(), { type: "reset-step" }] : []),
    ...attempt(),
    { type: "finish-step" },
  ]
  const chunks = range(0, 3).flatMap(step)
  // A stop can end a run anywhere.
  return chunks.slice(0, dice.pick(Infinity, dice.pick(...range(0, chunks.length))))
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
