// Runs the tests in one process, with one cluster. The variable TIER selects the files; the default is release.
// A file is in the tier ci unless it has a line such as `// @tier release`. Each tier includes those below it.
import "./public/untracked.ts"
import assert from "node:assert/strict"
import { spawnSync } from "node:child_process"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { pathToFileURL } from "node:url"

function listedIn(folder: string): string[] {
  const list = readFileSync(join(folder, "files.ts"), "utf8")
  return [...list.matchAll(/^import "(.+\.test\.ts)"/gm)].map((match) => join(folder, match[1]!))
}

function rank(tier: string): number {
  const index = ["quick", "ci", "release", "soak"].indexOf(tier)
  assert.ok(index >= 0, `There is no tier ${tier}. Use quick, ci, release or soak.`)
  return index
}

const tierOf = (file: string) => /^\/\/ @tier (.*)/m.exec(readFileSync(file, "utf8"))?.[1] ?? "ci"
const tier = process.env.TIER || "release"
const files = [...listedIn(import.meta.dirname), ...listedIn(join(import.meta.dirname, "public"))]
const selected = files.filter((file) => rank(tierOf(file)) <= rank(tier))
assert.ok(selected.length, `The tier ${tier} has no JavaScript tests. Use ci or a higher tier.`)

// Some long forms need the cluster for themselves, so each file gets its own process.
if (tier === "soak") {
  const fails = (file: string) =>
    spawnSync(process.execPath, [...process.execArgv, file], { stdio: "inherit" }).status !== 0
  assert.deepEqual(selected.filter(fails), [])
  process.exit()
}

// Node.js ends as soon as the tests that it knows have ended. So the nodes start first, and one module then imports all
// files at once. Otherwise the process could end successfully after its first file.
await import("./public/cluster.ts")
const imports = selected.map((file) => `import ${JSON.stringify(pathToFileURL(file))}`)
await import(`data:text/javascript,${encodeURIComponent(imports.join("\n"))}`)
