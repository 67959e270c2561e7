// Runs the tests in one process, with one cluster. The argument ci or release selects one tier.
import "./public/untracked.ts"
import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { join } from "node:path"

/** CI runs all other files. */
const releaseTier = [
  // The packed package, the manual's samples, and the matrix of frameworks, runtimes and releases
  "package.test.ts",
  "references.test.ts",
  "public/sessions.test.ts",
  "public/manual.test.ts",
  "public/examples.test.ts",
  "public/versions.test.ts",
  "public/alone.test.ts",
  "public/frameworks.test.ts",
  "public/runtimes.test.ts",
  "mixed-releases.test.ts",
  // Randomised tests and long scenarios
  "kept-events.test.ts",
  "long-answers.test.ts",
  "public/chat-model.test.ts",
  "public/shared-chat-model.test.ts",
  "public/same-prompts.test.ts",
  "public/prepare-step.test.ts",
  "public/runs-pages.test.ts",
  "public/restore.test.ts",
]

function listedIn(folder: string): string[] {
  const list = readFileSync(join(import.meta.dirname, folder, "files.ts"), "utf8")
  return [...list.matchAll(/^import "(.+\.test\.ts)"/gm)].map((match) => join(folder, match[1]!))
}

const files = [...listedIn("."), ...listedIn("public")]
for (const file of releaseTier) assert.ok(files.includes(file), `${file} does not exist. Correct it in all.ts.`)
const tier = process.argv[2]
const selected = files.filter((file) => !tier || tier === (releaseTier.includes(file) ? "release" : "ci"))
assert.ok(selected.length, `There is no tier ${tier}. Pass ci or release.`)

// Node.js ends as soon as the tests that it knows have ended. So the nodes start first, and one module then imports all
// files at once. Otherwise the process could end successfully after its first file.
await import("./public/cluster.ts")
const imports = selected.map((file) => `import ${JSON.stringify(import.meta.resolve(`./${file}`))}`)
await import(`data:text/javascript,${encodeURIComponent(imports.join("\n"))}`)
