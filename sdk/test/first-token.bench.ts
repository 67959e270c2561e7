// Measures how much later the first token arrives with an adapter, if 30 ms lie between the application and the nodes.
// The runs with and without the adapter alternate. The exit code is 1 if an adapter that starts the model at once adds
// more than 10 ms.
import { setTimeout as sleep } from "node:timers/promises"
import { connect } from "./cluster.ts"
import { frameworks, type Model } from "./frameworks.ts"
import { range, slowFetch, unique } from "./support.ts"

const rounds = Number(process.env.ROUNDS || 21)
const delayMsMax = 10
const subjects = [
  { framework: "AI SDK", isImmediate: true },
  { framework: "TanStack AI", isImmediate: true },
  { framework: "AI SDK", storedOnly: true },
  { framework: "resumable-stream" },
  { framework: "assistant-ui" },
  { framework: "Mastra" },
] as const

const model: Model = async function* () {
  yield await sleep(20, "first")
  yield await sleep(200, "second")
}
const median = (values: number[]) => values.sort((a, b) => a - b)[values.length >> 1]!
const mainstem = connect({ fetch: slowFetch(30) })

async function firstTokenMs(tokens: () => AsyncIterable<string>): Promise<number> {
  const start = performance.now()
  let end: number | undefined
  for await (const token of tokens()) if (token) end ??= performance.now()
  return end! - start
}

console.log(`| adapter | alone | with the adapter | difference |\n|---|---|---|---|`)
for (const subject of subjects) {
  const settings = { leaseSeconds: 10, storedOnly: "storedOnly" in subject }
  const times = { alone: [] as number[], adapted: [] as number[] }
  for (const round of range(-2, rounds)) {
    const alone = await firstTokenMs(() => frameworks[subject.framework](undefined, settings).ask(unique(), model))
    const adapted = await firstTokenMs(() => frameworks[subject.framework](mainstem, settings).ask(unique(), model))
    if (round < 0) continue
    times.alone.push(alone)
    times.adapted.push(adapted)
  }
  const [alone, adapted] = [median(times.alone), median(times.adapted)]
  const cells = [alone, adapted, adapted - alone].map((ms) => `${ms.toFixed(1)} ms`)
  console.log(`| ${subject.framework}${settings.storedOnly ? ", storedOnly" : ""} | ${cells.join(" | ")} |`)
  if ("isImmediate" in subject && adapted - alone > delayMsMax) process.exitCode = 1
}
process.exit()
