// @tier release
// Checks that the references are current, and that their generator notices what they lack.
import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { it } from "node:test"
import { type Declaration, readDeclarations } from "../reference/declarations.ts"
import { docs, renderPages } from "../reference/pages.ts"

it("the reference names the tested versions of each framework", () => {
  type Manifest = Record<"peerDependencies" | "devDependencies", Record<string, string>>
  const manifest = JSON.parse(readFileSync(new URL("../package.json", import.meta.url), "utf8")) as Manifest
  const page = readFileSync(new URL("../../../docs/javascript.md", import.meta.url), "utf8")
  const table = page.split("| framework | tested versions |")[1]!.split("\n\n")[0]!
  const stated = new Map([...table.matchAll(/^\| `(.+)` \| (.+) \|$/gm)].map((row) => [row[1]!, row[2]!]))
  // An older version has another name, and a value such as npm:ai@5.0.1.
  const pins = Object.entries(manifest.devDependencies).map(([name, pin]) =>
    pin.startsWith("npm:") ? pin.slice(4) : `${name}@${pin}`,
  )
  for (const name of new Set([...Object.keys(manifest.peerDependencies), ...stated.keys()])) {
    const tested = pins.filter((pin) => pin.startsWith(`${name}@`)).map((pin) => /@(\d+\.\d+)/.exec(pin)![1])
    assert.equal(stated.get(name), tested.sort().join(", "), name)
  }
})

it("the references follow the doc comments", async (t) => {
  const declarations = readDeclarations()
  const renderWith = (key: string, change: Partial<Declaration>) => () =>
    renderPages(new Map(declarations).set(change.key ?? key, { ...declarations.get(key)!, ...change }))

  await t.test("no page is stale", () => {
    for (const [name, text] of renderPages(declarations)) {
      assert.ok(readFileSync(new URL(name, docs), "utf8") === text, `docs/${name} is stale. Run make docs.`)
    }
  })

  await t.test("each kind of name needs a comment", () => {
    const names = ["path", "Scope", "Writer.pipe", "Batch.index", "ChatHandle.subscribe"]
    for (const key of [...names, "FileOptions.fileUrls", "RunsControls.handOver.graceSeconds"]) {
      assert.throws(renderWith(key, { text: "" }), { message: `${key} needs a doc comment.` })
    }
  })

  await t.test("an option needs a default", () => {
    for (const key of ["Reader.page.limit", "ChatListOptions.api"]) {
      assert.throws(renderWith(key, { defaultValue: undefined }), { message: `${key} needs a @defaultValue.` })
    }
  })

  await t.test("a new function, method or option needs a place", () => {
    for (const key of ["path", "Chats.stop", "ChatsOptions.overlap"]) {
      assert.throws(renderWith(key, { key: `New${key}` }), new RegExp(`New${key} is on no page`))
    }
  })
})
