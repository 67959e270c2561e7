// @tier release
// The messages that servers and tabs build, and the work for a long one. SEED selects the first random answer.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { parsePartialJson, readUIMessageStream, type UIMessage, type UIMessageChunk } from "ai"
import { SharedChat } from "../src/chats/browser/shared-chat.ts"
import { LiveMessage } from "../src/chats/browser/live-message.ts"
import { PartialJson } from "../src/chats/browser/partial-json.ts"
import type { Step } from "../src/chats/format/entries.ts"
import { KeptEvents } from "../src/chats/format/kept-events.ts"
import { Abridger, Expander } from "../src/chats/format/known.ts"
import { build, replay } from "../src/chats/format/messages.ts"
import { Previews } from "../src/chats/format/previews.ts"
import { withFewerPreviews } from "../src/chats/run/sources.ts"
import { noop, valuesOf } from "../src/streams.ts"
import { pullerOf } from "../src/writer.ts"
import { aborted, all, deferred, range, streamOf, until } from "./public/support.ts"
import { Dice, randomChunks } from "./random-events.ts"
import { setTimes } from "./times.ts"

const firstSeed = Number(process.env.SEED ?? 1)
const isSoak = process.env.TIER === "soak"
const seeds = range(firstSeed, firstSeed + (isSoak ? 1000 : 15))
const plain = (value: unknown): unknown => JSON.parse(JSON.stringify(value ?? null))
const empty: UIMessage = { id: "a", role: "assistant", parts: [] }
const earlier: UIMessage = {
  ...empty,
  metadata: { a: { old: 1 } },
  parts: [
    { type: "data-x", id: "0", data: "old" },
    { type: "tool-t", toolCallId: "old", state: "input-available", input: {} },
  ],
}

// Adds the events that `randomChunks` lacks, and sometimes an invalid one.
function answerOf(seed: number): UIMessageChunk[] {
  const dice = new Dice(seed)
  const others = (i: number) => {
    const call = { toolCallId: `other-${i}` }
    const approvalId = `approval-${i}`
    return dice.pick<object[]>(
      [{ type: "file", mediaType: "image/png", url: "u" }],
      [{ type: "reasoning-file", mediaType: "image/png", url: "u", providerMetadata: { p: {} } }],
      [{ type: "source-url", sourceId: "s", url: "u", title: "T" }],
      [{ type: "source-document", sourceId: "s", mediaType: "text/plain", title: "T", filename: "f" }],
      [{ type: "custom", kind: "p.k" }, { type: "steering-message", id: "s", parts: [] }, { type: "unknown" }],
      [
        { type: "text-start", id: "cited" },
        { type: "text-end", id: "cited", citations: [] },
      ],
      [
        { type: "tool-input-start", ...call, toolName: "t", inputEncoding: "text" },
        { type: "tool-input-delta", ...call, inputTextDelta: "{no JSON" },
        { type: "tool-output-error", ...call, errorText: "down" },
      ],
      [
        { type: "tool-input-available", ...call, toolName: "t", input: 1 },
        { type: "tool-approval-request", ...call, approvalId, reason: "r", isAutomatic: true, signature: "s" },
        { type: "tool-approval-response", approvalId, approved: false, reason: "no", providerMetadata: { p: {} } },
        { type: "tool-output-denied", ...call },
      ],
    )
  }
  const invalid = dice.pick([], [], [], [{ type: "text-delta", id: "missing", delta: "" }])
  const pieces = range(0, 4).flatMap((i) => [...randomChunks(dice, true), ...others(i), ...(i === 2 ? invalid : [])])
  return [{ type: "start", messageId: "a" }, ...pieces] as UIMessageChunk[]
}

async function readWithSdk(events: UIMessageChunk[]) {
  const errors: unknown[] = []
  const stream = streamOf(...structuredClone(events))
  const onError = (error: unknown) => errors.push(error)
  const messages = await all(valuesOf(readUIMessageStream({ message: structuredClone(earlier), stream, onError })))
  return { messages, errors: errors.length }
}

describe("the message of some events", () => {
  it("equals that of the AI SDK on a server, and in a tab after each change", async () => {
    const before = structuredClone(earlier)
    for (const seed of seeds) {
      const events = answerOf(seed)
      const want = await readWithSdk(events)
      let errors = 0
      const message = await replay("a", earlier, events, () => errors++)
      assert.deepEqual(
        plain({ seed, message, errors }),
        plain({ seed, message: want.messages.at(-1), errors: want.errors }),
      )

      const live = new LiveMessage(earlier)
      const messages = events.flatMap((event) => (live.add(event) ? [live.message] : []))
      assert.equal(messages.length, want.messages.length, `seed ${seed}`)
      for (const [i, message] of messages.entries()) {
        if (i % 8 && i < messages.length - 1 && !isSoak) continue
        assert.deepEqual(plain({ seed, i, message }), plain({ seed, i, message: want.messages[i] }))
      }
    }
    assert.deepEqual(earlier, before)
  })

  it("has the partial input that the AI SDK shows", async () => {
    const value = { a: [1, -2.5, true, false, null, [], {}], 'b"': { c: 'x\n"\\ é', d: [{ e: "" }] }, f: 10 }
    for (const text of [JSON.stringify(value), JSON.stringify(value, null, 1), '"text"', '{"a":"\\u00e9!"}']) {
      const json = new PartialJson()
      const values = [...text].map((character) => (json.add(character), json.value))
      for (const [i, got] of values.entries()) {
        const beginning = text.slice(0, i + 1)
        const { value: want } = await parsePartialJson(beginning)
        // The AI SDK shows nothing for a moment at some characters.
        if (want !== undefined) assert.deepEqual({ beginning, value: got }, { beginning, value: want })
      }
    }
    for (const text of ["{a:1}", '{"__proto__":{"a":1}}', '["\\x"]']) {
      const json = new PartialJson()
      json.add(text)
      assert.equal(json.value, undefined)
    }
  })
})

const call = (i: number) => [
  { type: "tool-input-available", toolCallId: `${i}`, toolName: "t", input: {} },
  { type: "data-progress", id: `${i}`, data: i },
]
const result = (i: number) => ({ type: "tool-output-available", toolCallId: `${i}`, output: { i } })
const step = (i: number) => [
  { type: "start-step" },
  { type: "text-start", id: `${i}` },
  { type: "text-delta", id: `${i}`, delta: "Next." },
  { type: "text-end", id: `${i}` },
  ...call(i),
  result(i),
  { type: "finish-step" },
]
const run = (events: object[]): Step[] => [
  { type: "run", id: "r", format: "ai-sdk" },
  { type: "end", outcome: "finished", messageId: "a", events },
]

/** Counts the characters that `work` clones, and the elements that it passes through functions of arrays and maps. */
async function workOf(work: () => unknown): Promise<number> {
  let count = 0
  const restorers: (() => void)[] = []
  const watch = (owner: object, name: PropertyKey, cost: (self: never, result: never) => number) => {
    const original = Reflect.get(owner, name) as (...args: unknown[]) => never
    Reflect.set(owner, name, function (this: never, ...args: unknown[]) {
      const result = original.apply(this, args)
      count += cost(this, result)
      return result
    })
    restorers.push(() => Reflect.set(owner, name, original))
  }
  watch(globalThis, "structuredClone", (_, clone) => JSON.stringify(clone).length)
  watch(Map.prototype, Symbol.iterator, (map: Map<unknown, unknown>) => map.size)
  watch(Array.prototype, "slice", (_, copy: unknown[]) => copy.length)
  for (const name of ["map", "flatMap", "filter", "find"])
    watch(Array.prototype, name, ({ length }: unknown[]) => length)
  try {
    await work()
  } finally {
    for (const restore of restorers) restore()
  }
  return count
}

async function follow(events: object[], parts: number): Promise<void> {
  const fetch = async (url: unknown, init?: RequestInit) => {
    const query = new URL(url as string, "http://localhost").searchParams
    const lines = [...events.map((event) => JSON.stringify(event)), "[DONE]"].map((data) => `data: ${data}\n\n`)
    if (query.has("answer")) return new Response(lines.join(""))
    if (query.get("after")) await aborted(init!.signal!)
    return Response.json({ position: "1", messages: [], answerId: "a" })
  }
  const chat = new SharedChat({ user: null, id: "c", fetch })
  const unsubscribe = chat.subscribe(() => {})
  await until("the answer", () => chat.state.messages[0]?.parts.length === parts).finally(unsubscribe)
}

describe("four times the steps take at most five times the work", () => {
  const built = async (steps: Step[], parts: number) =>
    assert.equal((await build("a", steps, assert.ifError))?.parts.length, parts)
  const loads: Record<string, (steps: number[]) => unknown> = {
    "to open an answer": (steps) => built(run(steps.flatMap(step)), 4 * steps.length),
    "to open one that marks no steps": (steps) =>
      built(run(steps.flatMap((i) => [...call(i), result(i)])), 2 * steps.length),
    "to open one with a run for each step": (steps) => {
      const results = (i: number): Step => ({
        type: "results",
        results: [{ toolCallId: `${i}`, state: "output-error" }],
      })
      return built(
        steps.flatMap((i) => [...run([{ type: "start-step" }, ...call(i)]), results(i)]),
        3 * steps.length,
      )
    },
    "to open one of AG-UI with a run for each step": (steps) => {
      const events = (i: number) => [
        { type: "TOOL_CALL_RESULT", toolCallId: `${i - 1}`, content: "" },
        { type: "TOOL_CALL_START", toolCallId: `${i}`, toolCallName: "t" },
        { type: "TOOL_CALL_END", toolCallId: `${i}` },
      ]
      return built(
        steps.flatMap((i) => run(events(i))),
        steps.length,
      )
    },
    "to keep its events": (steps) => {
      const kept = new KeptEvents()
      for (const i of steps) for (const event of [...step(i), { type: "reset-step" }]) kept.add(event)
    },
    "to follow it in a tab": (steps) => follow(steps.flatMap(step), 4 * steps.length),
  }
  for (const [title, load] of Object.entries(loads)) {
    it(title, async () => {
      const [short, long] = [await workOf(() => load(range(0, 100))), await workOf(() => load(range(0, 400)))]
      assert.ok(long <= 5 * short, `${short} and ${long}`)
    })
  }
})

it("a tab keeps the object of each part that an event has not changed", () => {
  const live = new LiveMessage(empty)
  for (const event of [...step(0), ...call(1)]) live.add(event as UIMessageChunk)
  const before = live.message!.parts
  live.add(result(1) as UIMessageChunk)
  assert.deepEqual(
    live.message!.parts.map((part, i) => part === before[i]),
    [true, true, true, true, false, true],
  )
})

it("a tab restores each copy of an attempt from the references, also a cut one", () => {
  for (const seed of seeds) {
    const dice = new Dice(seed)
    const [abridger, expander, kept] = [new Abridger(), new Expander(), new KeptEvents()]
    const records: unknown[] = []
    for (const number of range(2, 6)) {
      const events = randomChunks(dice, true)
      for (const event of events.slice(0, dice.pick(Infinity, 20))) kept.add(event)
      const copy = structuredClone(kept.list)
      records.push(...events, { mainstem: "attempt", number, kept: copy.length }, ...copy)
    }
    if (dice.pick(true, false)) records.splice(-3, 3, ...dice.pick([], [{ type: "abort" }]))
    const sent = [...records.flatMap((record) => abridger.add(record)), ...abridger.end()]
    const restored = sent.flatMap((record) => {
      const expanded = expander.expand(record)!
      for (const one of expanded) expander.note(one)
      return plain(expanded)
    })
    assert.deepEqual({ seed, records: restored }, { seed, records })
  }
})

describe("preliminary results", () => {
  const preview = (output: unknown, toolCallId = "c") =>
    ({ type: "tool-output-available", toolCallId, output, preliminary: true }) as const
  const large = preview("x".repeat(100_000))

  it("all leave if they are small, and take a bounded number of bytes otherwise", () => {
    const sent = (length: number, count: number, seconds: number) => {
      const [previews, event] = [new Previews(), preview("x".repeat(length))]
      return range(0, count).flatMap((i) => previews.add(event, (i * seconds * 1000) / count)).length
    }
    assert.deepEqual([sent(10, 100, 0), sent(8600, 1000, 10), sent(100_000, 36_000, 3600)], [100, 23, 78])
  })

  it("replace each other, and keep their place among the other events of their call", () => {
    const final = { type: "tool-output-available", toolCallId: "c", output: 3 } as const
    const text = { type: "text-start", id: "t" } as const
    const after = (...events: UIMessageChunk[]) => {
      const previews = new Previews()
      return [large, ...events].flatMap((event) => previews.add(event, 0)).slice(1)
    }
    assert.deepEqual(after({ ...preview(1), providerExecuted: true }, preview(2), text, preview(1, "other"), final), [
      text,
      preview(1, "other"),
      { ...final, providerExecuted: true },
    ])
    for (const event of [{ type: "finish-step" }, { type: "tool-output-denied", toolCallId: "c" }] as const)
      assert.deepEqual(after(preview(1), preview(2), event), [preview(2), event])
  })

  it("leave while their tool is silent, and at the end of the source", async () => {
    setTimes({ previewMsPerKiB: 0.5 })
    const gate = deferred()
    const { next } = withFewerPreviews(pullerOf(streamOf(large, preview(1), gate.promise, large, preview(2))), noop)
    const outputs = []
    for (let result; !(result = await next()).done;) {
      outputs.push((result.value as { output: unknown }).output)
      if (outputs.at(-1) === 1) gate.resolve()
    }
    assert.deepEqual([outputs[1], outputs.at(-1)], [1, 2])
  })
})
