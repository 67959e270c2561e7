// The direction of the imports in the package. docs/design/chat-walks.md shows the floors.
import assert from "node:assert/strict"
import { readdirSync, readFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { describe, it } from "node:test"
import ts from "typescript"
import manifest from "../package.json" with { type: "json" }

/** The files that each file imports. All paths begin below src. */
type Imports = Map<string, string[]>

const source = join(import.meta.dirname, "../src")
const entryPoints = Object.values(manifest.exports).map((file) => file.replace("./dist/", "").replace(/\.js$/, ".ts"))

/** From the bottom. "client" is src with consumer, and "adapters" has the files that several adapters share. */
const stack = ["client", "adapters", "format", "log", "store", "run", "routes", "attempts", "handler"]
const below = (floor: string) => stack.slice(0, stack.indexOf(floor))

/** The floors that each floor may import beside itself. `format` and `browser` have only `plainFiles` beyond these. */
const permitted = new Map([
  ...stack.map((floor) => [floor, floor === "format" ? [] : below(floor)] as const),
  ["browser", ["format"]],
  ["sessions", below("store")],
  ["entry point", [...stack, "browser", "sessions"]],
])

/** The small files that send no request. Each floor of the chats may import them, and they import only each other. */
const plainFiles = [
  "base64.ts",
  "errors.ts",
  "retries.ts",
  "sse.ts",
  "streams.ts",
  "times.ts",
  "adapters/effects.ts",
  "adapters/options.ts",
  "adapters/texts.ts",
]

/** All imports that lead into a folder stored from outside. Each importer decides when an older format applies. */
const waysIntoStored = [
  "chats/format/formats.ts > chats/format/stored/guessed-text.ts",
  "chats/format/kept-events.ts > chats/format/stored/guessed-text.ts",
  "chats/store/chat.ts > chats/store/stored/old-format.ts",
  "chats/store/chat.ts > chats/store/stored/old-times.ts",
  "chats/store/history.ts > chats/store/stored/old-format.ts",
  "chats/store/listing.ts > chats/store/stored/old-format.ts",
  "chats/store/listing.ts > chats/store/stored/old-times.ts",
]

function floorOf(file: string): string {
  if (entryPoints.includes(file)) return "entry point"
  if (!file.includes("/") || file.startsWith("consumer/")) return "client"
  const [first, second] = dirname(file).split("/")
  return second ?? first!
}

/** Returns the files of the package that a text names: in imports and exports, also of types, and in `import()`. */
function importsOf(file: string, text: string): string[] {
  const specifiers: string[] = []
  function visit(node: ts.Node): void {
    let specifier: ts.Node | undefined
    if (ts.isImportDeclaration(node) || ts.isExportDeclaration(node)) specifier = node.moduleSpecifier
    if (ts.isImportTypeNode(node) && ts.isLiteralTypeNode(node.argument)) specifier = node.argument.literal
    if (ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword) specifier = node.arguments[0]
    if (specifier) {
      assert.ok(ts.isStringLiteralLike(specifier), `${file} computes the name of an import`)
      assert.ok(!specifier.text.startsWith(manifest.name), `${file} imports the package by its name`)
      specifiers.push(specifier.text)
    }
    node.forEachChild(visit)
  }
  visit(ts.createSourceFile(file, text, ts.ScriptTarget.Latest))
  return specifiers.filter((name) => name.startsWith(".")).map((name) => join(dirname(file), name))
}

function importsIn(texts: Record<string, string>): Imports {
  return new Map(Object.entries(texts).map(([file, text]) => [file, importsOf(file, text)]))
}

function wrongDirections(imports: Imports): string[] {
  return [...imports].flatMap(([file, imported]) => {
    const floors = permitted.get(floorOf(file))
    if (!floors) return [`${file} is on no floor`]
    const isWrong = (other: string) => {
      if (plainFiles.includes(file) && !plainFiles.includes(other)) return true
      if (file.startsWith("chats/") && plainFiles.includes(other)) return false
      return ![floorOf(file), ...floors].includes(floorOf(other))
    }
    return imported.filter(isWrong).map((other) => `${file} > ${other}`)
  })
}

function importsOfStored(imports: Imports): string[] {
  const isFrozen = (file: string) => file.includes("/stored/")
  const outside = [...imports].filter(([file]) => !isFrozen(file))
  return outside.flatMap(([file, imported]) => imported.filter(isFrozen).map((other) => `${file} > ${other}`)).sort()
}

function circles(imports: Imports): string[] {
  const found: string[] = []
  const visited = new Set<string>()
  function visit(file: string, way: string[]): void {
    if (way.includes(file)) found.push([...way.slice(way.indexOf(file)), file].join(" > "))
    if (visited.has(file)) return
    visited.add(file)
    for (const other of imports.get(file) ?? []) visit(other, [...way, file])
  }
  for (const file of imports.keys()) visit(file, [])
  return found
}

describe("the imports of the package", () => {
  const files = readdirSync(source, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".ts"))
  const imports = importsIn(Object.fromEntries(files.map((file) => [file, readFileSync(join(source, file), "utf8")])))

  it("lead only to lower floors", () => {
    assert.deepEqual(new Set(files.map(floorOf)), new Set(permitted.keys()))
    assert.deepEqual(
      [...imports.values()].flat().filter((file) => !imports.has(file)),
      [],
    )
    assert.deepEqual(wrongDirections(imports), [])
  })

  it("form no circle", () => {
    assert.deepEqual(circles(imports), [])
  })

  it("lead into stored only from the listed files", () => {
    assert.deepEqual(importsOfStored(imports), waysIntoStored)
  })

  it("give format and browser no way to the nodes", () => {
    const sample = importsIn({
      "chats/format/a.ts": 'import "../../errors.ts"; import "../../mainstem.ts"; import "../../adapters/shared.ts"',
      "chats/browser/b.ts": 'import "../format/a.ts"; import "../../times.ts"; import "../../reader.ts"',
      "errors.ts": 'import "./times.ts"; import "./connection.ts"',
    })
    assert.deepEqual(wrongDirections(sample), [
      "chats/format/a.ts > mainstem.ts",
      "chats/format/a.ts > adapters/shared.ts",
      "chats/browser/b.ts > reader.ts",
      "errors.ts > connection.ts",
    ])
  })

  it("are checked in each form", () => {
    const sample = importsIn({
      "chats/log/a.ts": 'import type { B } from "../store/b.ts"; import "../format/c.ts"',
      "chats/store/b.ts": 'export * from "../run/stored/d.ts"; await import("../browser/e.ts")',
      "chats/browser/e.ts": 'type A = import("../log/a.ts").A; import "../../adapters/ai-sdk.ts"',
      "chats/other/f.ts": "",
    })
    assert.deepEqual(wrongDirections(sample), [
      "chats/log/a.ts > chats/store/b.ts",
      "chats/store/b.ts > chats/run/stored/d.ts",
      "chats/store/b.ts > chats/browser/e.ts",
      "chats/browser/e.ts > chats/log/a.ts",
      "chats/browser/e.ts > adapters/ai-sdk.ts",
      "chats/other/f.ts is on no floor",
    ])
    assert.deepEqual(importsOfStored(sample), ["chats/store/b.ts > chats/run/stored/d.ts"])
    assert.deepEqual(circles(sample), ["chats/log/a.ts > chats/store/b.ts > chats/browser/e.ts > chats/log/a.ts"])
    assert.throws(() => importsOf("a.ts", "await import(name)"), /computes the name/)
  })
})

describe("the loops of the package", () => {
  // Turbopack takes the update of such a loop for unreachable despite a `continue`, and does not bind its imports.
  it("call nothing and read no field in their update if their body ends with a jump", () => {
    const found: string[] = []
    const isJump = (node?: ts.Node) =>
      node && (ts.isReturnStatement(node) || ts.isThrowStatement(node) || ts.isBreakOrContinueStatement(node))
    const visit = (node: ts.Node): void => {
      if (ts.isForStatement(node) && ts.isBlock(node.statement) && isJump(node.statement.statements.at(-1))) {
        const update = node.incrementor?.getText() ?? ""
        if (/[.(]/.test(update)) found.push(`${node.getSourceFile().fileName}: ${update}`)
      }
      ts.forEachChild(node, visit)
    }
    for (const file of readdirSync(source, { recursive: true, encoding: "utf8" })) {
      if (!file.endsWith(".ts")) continue
      visit(ts.createSourceFile(file, readFileSync(join(source, file), "utf8"), ts.ScriptTarget.Latest, true))
    }
    assert.deepEqual(found, [])
  })
})
