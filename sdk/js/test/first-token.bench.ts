// Measures how much later the first token of a model that needs 200 ms arrives with an adapter. The runs with and
// without the adapter alternate. The exit code is 1 if an adapter with its default options adds more than 25 ms.
// LATENCY_MS delays each request to the nodes; the limit then grows by the two round trips with which a run enters the
// log.
import { setTimeout as sleep } from "node:timers/promises"
import { newId } from "../src/adapters/new-ids.ts"
import { connect } from "./public/cluster.ts"
import { frameworks, type Model } from "./public/frameworks.ts"
import { range, slowFetch, unique } from "./public/support.ts"
import { median } from "./sections.bench.ts"
import { defaults, usual } from "./times.ts"

Object.assign(usual, defaults)

const rounds = Number(process.env.ROUNDS || 11)
const latencyMs = Number(process.env.LATENCY_MS || 0)
const delayMsMax = 25 + 2 * latencyMs
type Variant = "newId" | "another ID" | "storedOnly"
const subjects: { framework: keyof typeof frameworks; variant?: Variant }[] = [
  { framework: "AI SDK" },
  { framework: "TanStack AI" },
  { framework: "resumable-stream", variant: "newId" },
  { framework: "assistant-ui", variant: "newId" },
  { framework: "Mastra", variant: "newId" },
  { framework: "resumable-stream", variant: "another ID" },
  { framework: "assistant-ui", variant: "another ID" },
  { framework: "Mastra", variant: "another ID" },
  { framework: "AI SDK", variant: "storedOnly" },
]

const model: Model = async function* () {
  yield await sleep(200, "first")
  yield await sleep(80, "second")
}
const mainstem = connect({ fetch: slowFetch(latencyMs) })

async function firstTokenMs(tokens: () => AsyncIterable<string>): Promise<number> {
  const start = performance.now()
  let end: number | undefined
  for await (const token of tokens()) if (token) end ??= performance.now()
  if (end === undefined) throw new Error("no token has arrived")
  return end - start
}

console.log(`| adapter | alone | with the adapter | difference |\n|---|---|---|---|`)
for (const { framework, variant } of subjects) {
  const settings = { leaseSeconds: 10, storedOnly: variant === "storedOnly" }
  const idOf = variant === "newId" ? newId : unique
  const times = { alone: [] as number[], adapted: [] as number[] }
  for (const round of range(-2, rounds)) {
    const alone = await firstTokenMs(() => frameworks[framework](undefined, settings).ask(unique(), model))
    const adapted = await firstTokenMs(() => frameworks[framework](mainstem, settings).ask(idOf(), model))
    if (round < 0) continue
    times.alone.push(alone)
    times.adapted.push(adapted)
  }
  const [alone, adapted] = [median(times.alone), median(times.adapted)]
  const cells = [alone, adapted, adapted - alone].map((ms) => `${ms.toFixed(1)} ms`)
  console.log(`| ${framework}${variant ? `, ${variant}` : ""} | ${cells.join(" | ")} |`)
  if (variant !== "another ID" && variant !== "storedOnly" && adapted - alone > delayMsMax) process.exitCode = 1
}
process.exit()
