// Measures the CPU time to open a chat with one long answer, in both packages. `make bench-long` runs it. It writes its
// section of docs/benchmarks.md; with the argument --print, it only prints the section. The exit code is 1 if ten times
// the steps cost more than 15 times as much.
import assert from "node:assert/strict"
import { execFile } from "node:child_process"
import { availableParallelism, loadavg } from "node:os"
import { join } from "node:path"
import { promisify } from "node:util"
import type { UIMessageChunk } from "ai"
import { createChats } from "../src/adapters/ai-sdk.ts"
import { apiKey, connect, urls } from "./public/cluster.ts"
import { question, say } from "./public/pages.ts"
import { range, streamOf } from "./public/support.ts"
import { median, writeSection } from "./sections.bench.ts"

const root = join(import.meta.dirname, "../../..")
const rounds = Number(process.env.ROUNDS || 3)
const sizes = [100, 1000]
const ratioMax = 15
const load = loadavg()[0]!
const chats = createChats(connect(), { prefix: "long/" })

const output = range(0, 40).map((id) => ({ id, name: `file${id}`, text: "x".repeat(90) }))
const step = (i: number): UIMessageChunk[] => [
  { type: "start-step" },
  ...say("Next."),
  { type: "tool-input-available", toolCallId: `${i}`, toolName: "list", input: {} },
  { type: "tool-output-available", toolCallId: `${i}`, output },
  { type: "finish-step" },
]

// Each sample opens 2,000 steps, so that both sizes cause as many collections of garbage.
async function cpuMsOf(steps: number): Promise<number> {
  const count = 2000 / steps
  const start = process.cpuUsage()
  for (let i = 0; i < count; i++) assert.equal((await chats.history(`${steps}`)).messages[1]!.parts.length, 3 * steps)
  const { user, system } = process.cpuUsage(start)
  return (user + system) / 1000 / count
}

for (const steps of sizes) {
  const events = streamOf<UIMessageChunk>(...range(0, steps).flatMap(step), { type: "finish" } as const)
  await (await chats.answer(question(`${steps}`, "q"), () => events)).text()
  await cpuMsOf(steps)
}
const ofJavaScript: number[][] = []
for (let i = 0; i < rounds; i++) ofJavaScript.push([await cpuMsOf(sizes[0]!), await cpuMsOf(sizes[1]!)])
const python = ["python", "tests/bench_long.py", urls[0]!, `${rounds}`, ...sizes.map(String)]
const env = { ...process.env, DS_TOKEN: apiKey }
const { stdout } = await promisify(execFile)(join(root, "sdk/python/run.sh"), python, { env })
const ofPython = JSON.parse(stdout.trim().split("\n").at(-1)!) as number[][]

const rows = Object.entries({ JavaScript: ofJavaScript, Python: ofPython }).map(([language, samples]) => {
  const [short, long] = sizes.map((_, i) => median(samples.map((sample) => sample[i]!))) as [number, number]
  if (long > ratioMax * short) process.exitCode = 1
  return `| ${language} | ${short.toFixed(1)} ms | ${long.toFixed(1)} ms | ${(long / short).toFixed(1)} | ${ratioMax} |`
})
const title = "## Long answers"
const section = `${title}

A chat has one answer. Each of its steps has a text, a call and a result of 5 KB. The table has the CPU time of the application for \`history\`.
\`make bench-long\` measures only this section. It ran on ${new Date().toISOString().slice(0, 10)} with ${rounds} rounds, on ${availableParallelism()} processors with a load average of ${load.toFixed(1)}.

| language | 100 steps | 1,000 steps | ratio | target |
|---|---|---|---|---|
${rows.join("\n")}
`
writeSection(title, section)
process.exit()
