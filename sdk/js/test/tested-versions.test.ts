// The warning about a framework that is newer than its tests.
import assert from "node:assert/strict"
import { execFile } from "node:child_process"
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { describe, it } from "node:test"
import { promisify } from "node:util"
import manifest from "../package.json" with { type: "json" }
import { tested } from "../src/adapters/versions.ts"

describe("the tested versions", () => {
  it("are those of the tests, for each framework that runs on a server", () => {
    const names = Object.keys(manifest.peerDependencies).filter((name) => name !== "react")
    const capOf = (name: string) => {
      const [major, minor] = (manifest.devDependencies as Record<string, string>)[name]!.split(".").map(Number)
      return major ? [major] : [0, minor]
    }
    assert.deepEqual(tested, Object.fromEntries(names.map((name) => [name, capOf(name)])))
  })

  it("are followed by one warning for each later version that the application has", async (t) => {
    const project = mkdtempSync(join(tmpdir(), "versions-"))
    t.after(() => rmSync(project, { recursive: true }))
    const versions = {
      ai: "99.0.0-beta.1",
      "@mastra/core": `${tested["@mastra/core"][0]}.999.0`,
      "@openai/agents": "0.999.0",
      "assistant-stream": `${tested["assistant-stream"].join(".")}.999`,
      "@tanstack/ai": "0.999.0",
    }
    for (const [name, version] of Object.entries(versions)) {
      mkdirSync(join(project, "node_modules", name), { recursive: true })
      writeFileSync(join(project, "node_modules", name, "package.json"), JSON.stringify({ version }))
    }
    const cwd = join(project, "app")
    mkdirSync(cwd)
    const program = `import { tested, warnIfUntested } from "${import.meta.resolve("../src/adapters/versions.ts")}"
      for (const name of [...Object.keys(tested), ...Object.keys(tested)]) warnIfUntested(name)`
    const { stderr } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], { cwd })
    assert.deepEqual(stderr.match(/^.*(?= is newer)/gm), ["ai 99.0.0-beta.1", "@openai/agents 0.999.0"])
  })
})
