// The sections of docs/benchmarks.md that the benchmarks write.
import { spawnSync } from "node:child_process"
import { readFileSync, writeFileSync } from "node:fs"
import { availableParallelism, cpus, loadavg, tmpdir, totalmem } from "node:os"
import { join } from "node:path"

const root = join(import.meta.dirname, "../../..")
export const program = join(root, "bin/mainstem")

export function median(values: number[]): number {
  const sorted = values.toSorted((a, b) => a - b)
  return (sorted[(sorted.length - 1) >> 1]! + sorted[sorted.length >> 1]!) / 2
}

/** Describes the date, the program, the machine and its disk, like `origin` in test/bench. Call it before the load. */
export function origin(): string {
  const run = (command: string, ...args: string[]) => spawnSync(command, args, { cwd: root, encoding: "utf8" })
  const commit = run("git", "describe", "--always", "--exclude", "*").stdout.trim()
  const changes = run("git", "diff", "--quiet", "HEAD", "--", ".", ":!*.md").status ? " with changes" : ""
  const machine = `${cpus()[0]!.model}, ${availableParallelism()} processors, ${Math.floor(totalmem() / 2 ** 30)} GiB`
  const load = loadavg()[0]!.toFixed(1)
  const fileSystem = run("findmnt", "-n", "-o", "FSTYPE", "-T", tmpdir()).stdout.trim()
  const disk = run(program, "bench", "disk", tmpdir(), "--duration", "1s", "--json").stdout
  const fsyncMs = (JSON.parse(disk) as { latency_microseconds: { p50: number } }).latency_microseconds.p50 / 1000
  return `Measured on ${new Date().toISOString().slice(0, 10)} with commit ${commit}${changes}: ${machine}, load average ${load} at the start.
The disk has ${fileSystem}, and an fsync takes ${fsyncMs.toFixed(2)} ms.`
}

/** Prints a section. Without the argument --print, it also replaces the one with this title, or adds it at the end. */
export function writeSection(title: string, section: string): void {
  console.log(section)
  if (process.argv.includes("--print")) return
  const path = join(root, "docs/benchmarks.md")
  const parts = readFileSync(path, "utf8").split(/\n(?=## )/)
  const index = parts.findIndex((part) => part.startsWith(`${title}\n`))
  parts[index < 0 ? parts.length : index] = `${section.trimEnd()}\n`
  writeFileSync(path, parts.join("\n"))
}
