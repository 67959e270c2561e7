// Compares the cost of a turn of a chat with Mainstem, and with Postgres, Redis and resumable-stream. `make bench`
// runs it. It writes its section of docs/benchmarks.md; with the argument --print, it only prints the section.
import { range } from "./public/support.ts"
import { median, origin, writeSection } from "./sections.bench.ts"
import { cellsOf, measure, ms, ratioOf, type Result, startNode, startPostgres, startRedis } from "./stores.bench.ts"
import type { Delays, Load } from "./turns-application.bench.ts"

type Target = "mainstem" | "recipe"

const rounds = Number(process.env.ROUNDS || 3)
const title = "## A turn of a chat"
const measured = origin()
const stores = { mainstem: [await startNode()], recipe: [await startRedis(), await startPostgres()] }

const run = (target: Target, load: Load) =>
  measure<Delays>("turns-application.bench.ts", [target, load], stores[target])

function rowsOf(load: Load, { mainstem, recipe }: Record<Target, Result<Delays>[]>): string {
  const cells = (results: Result<Delays>[]) => cellsOf(results, ["firstToken", "secondReader"])
  return `| **${load}** | Mainstem, one node | ${cells(mainstem)} |  |
|  | Postgres and Redis | ${cells(recipe)} | ${ratioOf(mainstem, recipe)} |`
}

const loads = ["one reader", "two readers"] as const
const results = loads.map(() => ({ mainstem: [] as Result<Delays>[], recipe: [] as Result<Delays>[] }))
for (const round of range(0, rounds)) {
  const targets: Target[] = round % 2 ? ["recipe", "mainstem"] : ["mainstem", "recipe"]
  for (const [i, load] of loads.entries()) {
    for (const target of targets) results[i]![target].push(await run(target, load))
  }
}
const { stopWhileWriting, stopWhileSilent } = (await run("mainstem", "stops")).delays

const section = `${title}

One Node.js process serves 20 concurrent chats with the AI SDK. A turn loads the history and sends a user
message. The model thinks for 200 ms, and then sends 100 tokens in five seconds. A second reader joins after a
second.

The baseline is the usual stack: Postgres for messages, and Redis with \`resumable-stream\`. **It stores no
tokens.** They stay in application memory, and go through Redis only for a second reader, so a crash loses the
whole answer. It also lacks stopping, chat lists and branches. Mainstem
[syncs tokens to disk](chat-behaviour.md#when-tokens-are-stored) during the answer.

- CPU times are per turn. Application CPU includes the AI SDK and the simulated model.
- The ratio compares total CPU time within a round, shown as a median and range. Each time is a separate
  median, so dividing the printed times gives a slightly different ratio.
- Latencies are p50. Time to first token excludes the model's 200 ms. The second reader's latency is measured
  from the model.

${measured} Rounds: ${rounds}.

| load | stores | CPU time of the application | CPU time of the stores | first token | second reader | Mainstem / these stores |
|---|---|---|---|---|---|---|
${loads.map((load, i) => rowsOf(load, results[i]!)).join("\n")}

A stop from another server passes the node. These are the times until the signal of the model is aborted, for ${stopWhileSilent.length} stops each.

| the model | median | longest |
|---|---|---|
| sends tokens | ${ms(median(stopWhileWriting))} | ${ms(Math.max(...stopWhileWriting))} |
| is silent | ${ms(median(stopWhileSilent))} | ${ms(Math.max(...stopWhileSilent))} |
`
writeSection(title, section)
process.exit()
