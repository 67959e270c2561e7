// Seeded events of an answer.
import { range } from "./public/support.ts"

type Fields = Record<string, unknown>

export class Dice {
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

export function randomChunks(dice: Dice, hasResets: boolean): Fields[] {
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
