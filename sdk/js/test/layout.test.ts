// The rules for the files of the tests.
import assert from "node:assert/strict"
import { readdirSync, readFileSync } from "node:fs"
import { dirname, join, relative } from "node:path"
import { describe, it } from "node:test"
import ts from "typescript"
import { root, sources } from "./public/examples.ts"
import { defaults, type Times, usual } from "./times.ts"

const folder = join(root, "test/public")
const read = (file: string) => readFileSync(file, "utf8")
const withoutComments = (file: string) => read(file).replace(/^\s*\/\/.*/gm, "")
const filesIn = (folder: string) =>
  readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((name) => /\.(ts|mjs)$/.test(name))
    .map((name) => join(folder, name))

/** Returns the code outside of public that a file of this folder must not use, also in the text of a bundle. */
function forbiddenIn(file: string, text: string): string[] {
  const imports = ts.preProcessFile(text).importedFiles.map(({ fileName }) => fileName)
  const imported = imports.filter((name) => name.startsWith(".")).map((name) => join(dirname(file), name))
  const named = (text.match(/\bsrc\/[\w/.-]+\.ts\b/g) ?? []).map((name) => join(root, name))
  const allowed = [...sources.values(), join(root, "test/times.ts")]
  const isAllowed = (path: string) => path.startsWith(`${folder}/`) || path.endsWith(".json") || allowed.includes(path)
  return [...new Set([...imported, ...named])].filter((path) => !isAllowed(path)).map((path) => relative(root, path))
}

describe("the files of the tests", () => {
  it("are all in the files.ts of their folder", () => {
    for (const directory of [import.meta.dirname, folder]) {
      const list = read(join(directory, "files.ts"))
      const tests = readdirSync(directory).filter((name) => name.endsWith(".test.ts"))
      assert.deepEqual(
        tests.filter((name) => !list.includes(`\nimport "./${name}"`)),
        [],
      )
    }
  })

  it("have no describe with an async function, for the reason in untracked.ts", () => {
    const all = [...readdirSync(import.meta.dirname).map((name) => join(import.meta.dirname, name)), ...filesIn(folder)]
    assert.deepEqual(
      all.filter((file) => file.endsWith(".ts") && /^ *describe\(.*, async /m.test(read(file))),
      [],
    )
  })

  it("in public use only their folder, the entry points, data and times.ts", () => {
    const uses = filesIn(folder).flatMap((file) =>
      forbiddenIn(file, withoutComments(file)).map((path) => `${file}: ${path}`),
    )
    assert.deepEqual(uses, [])

    const sample = `import "../../src/index.ts"; import "../times.ts"; import "./pages.ts"
      import type { Step } from "../../src/writer.ts"; await import("../exports.ts"); bundle("./src/times.ts")`
    assert.deepEqual(forbiddenIn(join(folder, "a.ts"), sample), ["src/writer.ts", "test/exports.ts", "src/times.ts"])
  })

  it("in public call no method that the package marks as internal", () => {
    const form = /@internal[^]*?\*\/\s+(?:async \*?|get )?(\w+)/g
    const names = filesIn(join(root, "src")).flatMap((file) => [...read(file).matchAll(form)].map((match) => match[1]!))
    assert.ok(names.includes("writeAll"))
    const call = new RegExp(`\\.(${names.join("|")})\\(`)
    assert.deepEqual(
      filesIn(folder).filter((file) => call.test(read(file))),
      [],
    )
  })
})

// No other test would notice a shorter limit, which can fail a program of a release.
it("the limits that tests lengthen are as long as in the releases", () => {
  const released = {
    patienceMs: 5000,
    closeMs: 250,
    storeWaitMs: 1000,
    precedenceMs: 2000,
    claimMs: 2000,
  }
  const lengthened = (Object.keys(usual) as (keyof Times)[]).filter((name) => usual[name] !== defaults[name])
  assert.deepEqual(Object.fromEntries(lengthened.map((name) => [name, defaults[name]])), released)
})
