// Compares the cost of a run with tools with Mainstem, and with DBOS on Postgres. `make bench-runs` runs it. It writes
// its section of docs/benchmarks.md; with the argument --print, it only prints the section.
import { range } from "./public/support.ts"
import { origin, writeSection } from "./sections.bench.ts"
import { cellsOf, measure, ratioOf, type Result, startNode, startPostgres } from "./stores.bench.ts"

const rounds = Number(process.env.ROUNDS || 3)
const title = "## A run with tools"
const measured = origin()
const stores = { mainstem: [await startNode()], dbos: [await startPostgres()] }

const results = { mainstem: [] as Result<object>[], dbos: [] as Result<object>[] }
for (const round of range(0, rounds)) {
  for (const target of round % 2 ? (["dbos", "mainstem"] as const) : (["mainstem", "dbos"] as const)) {
    results[target].push(await measure("runs-application.bench.ts", [target], stores[target]))
  }
}

const section = `${title}

One Node.js process has 10 runs of an agent at the same time, with the AI SDK. A run calls the model seven times, for 300 tokens in all.
It calls a tool six times, which takes 800 ms and returns 1 KiB. Only the sender reads the answer. With both systems, a run can
continue after a crash of the process. \`make bench-runs\` measures only this section.

The rival is DBOS 5.3.0 on Postgres, both with their defaults. **It uses a loop that we wrote, and stores no chat.** Each call of the
model or of the tool is a step of a workflow. The loop writes the tokens to a stream of DBOS every 100 ms, and the sender reads this
stream. DBOS has its own package for the AI SDK, which was not measured. Mainstem uses [\`createRuns\`](guides/deploys.md), and also
stores the history. It [stores the tokens every 200 ms](chat-behaviour.md#when-tokens-are-stored),
and its sender gets them directly from the process.

CPU times are per run, and the ratio compares their totals, as for [a turn](#a-turn-of-a-chat).

${measured} Rounds: ${rounds}.

| system | CPU time of the application | CPU time of the store | Mainstem / this system |
|---|---|---|---|
| Mainstem, one node | ${cellsOf(results.mainstem, [])} |  |
| DBOS with Postgres | ${cellsOf(results.dbos, [])} | ${ratioOf(results.mainstem, results.dbos)} |
`
writeSection(title, section)
process.exit()
