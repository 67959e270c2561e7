// Compares the CPU time of `append` in both packages with that of the clients of NATS. `make bench` runs it. It
// writes its section of docs/benchmarks.md; with the argument --print, it only prints the section.
import { execFile } from "node:child_process"
import { join } from "node:path"
import { promisify } from "node:util"
import { range } from "./public/support.ts"
import { median, origin, writeSection } from "./sections.bench.ts"
import { startNats, startNodeWithKey } from "./stores.bench.ts"

/** The applications get it as JSON. They warm up with half as many calls, and print the µs of CPU time for a call. */
export interface Load {
  calls: number
  inFlight: number
  /** The calls go to these streams in turn. With 0, each creates its own stream. */
  streams: number
  hasIds: boolean
}

const loads: Record<string, Load> = {
  "100 in flight": { calls: 10_000, inFlight: 100, streams: 5000, hasIds: false },
  "100 in flight, with IDs": { calls: 10_000, inFlight: 100, streams: 5000, hasIds: true },
  "100 in flight, each creates its stream": { calls: 10_000, inFlight: 100, streams: 0, hasIds: false },
  "5,000 in flight": { calls: 10_000, inFlight: 5000, streams: 5000, hasIds: false },
  "one at a time": { calls: 1000, inFlight: 1, streams: 100, hasIds: false },
}

const root = join(import.meta.dirname, "../../..")
const applications = {
  JavaScript: [process.execPath, join(import.meta.dirname, "appends-application.bench.ts")],
  Python: [
    process.env.PYTHON ?? join(root, "sdk/python/.venv/bin/python"),
    join(root, "sdk/python/tests/bench_appends.py"),
  ],
}
const rounds = Number(process.env.ROUNDS || 3)
const title = "## Append in the packages"
const measured = origin()
const env = {
  ...(await startNodeWithKey()).env,
  ...(await startNats()).env,
  PYTHONPATH: ["sdk/python/src", "bin/bench/python"].map((folder) => join(root, folder)).join(":"),
}

let rows = ""
for (const [name, load] of Object.entries(loads)) {
  for (const [language, [program, script]] of Object.entries(applications)) {
    const costs = { mainstem: [] as number[], nats: [] as number[] }
    for (const round of range(0, rounds)) {
      for (const system of round % 2 ? (["nats", "mainstem"] as const) : (["mainstem", "nats"] as const)) {
        const { stdout } = await promisify(execFile)(program!, [script!, system, JSON.stringify(load)], { env })
        costs[system].push(Number(stdout))
      }
    }
    const ratios = costs.mainstem.map((cost, round) => cost / costs.nats[round]!)
    const ratio = `${median(ratios).toFixed(2)} (${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)})`
    const row = `| ${name} | ${language} | ${median(costs.mainstem).toFixed(0)} µs | ${median(costs.nats).toFixed(0)} µs | ${ratio} |\n`
    process.stderr.write(row)
    rows += row
  }
}

const section = `${title}

This section compares the CPU time that an application spends on one call of \`append\` with that of JetStream's \`publish\` in
@nats-io/jetstream 3.4.0 and nats-py 2.17.0. Lower is better.

Each call sends an event of about 150 bytes to the next of 5,000 streams or subjects; one at a time, to the next of 100. Both servers have one
node. NATS has its defaults, and needs no call to create a subject. Mainstem has an API key and no proxy, so its clients
[batch concurrent calls](http-api.md#direct-tickets). **A call that overlaps no other is a separate HTTP request,** as are most calls
behind a proxy, and costs several times as much as with NATS.

${measured} Rounds: ${rounds}.

| calls | package | Mainstem | NATS | Mainstem / NATS |
|---|---|---|---|---|
${rows}`
writeSection(title, section)
process.exit()
