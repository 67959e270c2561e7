// The sections of docs/benchmarks.md that the benchmarks write.
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"

/** Prints a section. Without the argument --print, it also replaces the one with this title, and puts it at a position. */
export function writeSection(title: string, section: string, position: number): void {
  console.log(section)
  if (process.argv.includes("--print")) return
  const path = join(import.meta.dirname, "../../../docs/benchmarks.md")
  const parts = readFileSync(path, "utf8").split(/^(?=## )/m)
  const others = parts.filter((part) => !part.startsWith(title))
  writeFileSync(path, others.toSpliced(position, 0, section).join(""))
}
