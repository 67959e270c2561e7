// Delete this file, syntax.ts and unchanged.ts when 0.3.0 is no longer the previous release. Later ones have
// test/public.
//
// Turns a copy of the package of a release into a test of today's package, for test/previous:
//
//   select.ts DIRECTORY      It has the release, and today's src as the folder today.
//
// Each entry point of the release then exports today's. The script prints what it leaves out:
// - the tests that today's suite has unchanged, because that suite runs them;
// - the repetitions with rules and with latency, which use no other names;
// - the tests of the release's own packaging and references, in `omissions`;
// - the tests that depend on an inner name, directly or through the declarations of the tests. An inner name is one
//   that no entry point exports. `tools` and the functions of a module without imports are none: tests get the
//   release's.
import { execFileSync, spawnSync } from "node:child_process"
import { readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs"
import { basename, dirname, join, relative, resolve } from "node:path"
import ts from "typescript"
import { callOf, moduleOf, namesOf, parse, specifierOf, testsIn, uses, wordsOf } from "./syntax.ts"
import { unchangedTests } from "./unchanged.ts"

/** The inner names that compute what a test expects, or whose calls `omissions` removes. */
const tools = [
  "settleTools",
  "toolsOf",
  "referToFiles",
  "unknownText",
  "patienceMs",
  "renewMs",
  "elect",
  "stopOrPrevent",
]

/** Each has a text of the tests, its replacement, and the reason. */
const omissions: [RegExp, string, string][] = [
  [/Object\.(entries|values)\(environments\)/g, "$&.slice(0, 1)", "repetitions with rules and with latency"],
  [/describe(?=\("the packed file")/, "describe.skip", "the packed file, which would be the release's"],
  [/await t\.test(?=\("each option)/g, "void ", "the check that the release's references have today's options"],
  [
    /^ +await .*\b(elect|stopOrPrevent)\(mainstem, `\$\{folder.*\n/gm,
    "",
    "two calls of inner functions in a blocked folder",
  ],
  [
    /(?<!left = )\b((?:first|server)\.runs\.handOver)\(\)/g,
    "$1({ graceSeconds: 0 })",
    "the wait of a hand-over for a model that the test has paused",
  ],
]

const root = resolve(process.argv[2]!)
const [sources, tests] = [join(root, "src"), join(root, "test")]
const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as { exports: Record<string, string> }
const entries = Object.values(manifest.exports)
  .filter((file) => file.endsWith(".js"))
  .map((file) => join(root, file.replace("dist", "src").replace(/js$/, "ts")))

const [today, checkout] = [join(sources, "today"), join(import.meta.dirname, "../..")]
renameSync(join(root, "today"), today)
// Two releases can be compared too. Today's tests then do not apply.
const isCheckout = spawnSync("diff", ["-r", today, join(checkout, "src")]).status === 0

type Edit = { node: ts.Node; text: string }

const pathTo = (file: string, from: string) => `./${relative(dirname(from), file)}`

/** The entry point that exports a name of another module, by "MODULE NAME". */
const publicNames = new Map<string, string>()
for (const entry of entries) {
  for (const node of parse(entry).statements.filter(ts.isExportDeclaration)) {
    if (!node.exportClause || !ts.isNamedExports(node.exportClause)) continue
    for (const { name } of node.exportClause.elements) publicNames.set(`${moduleOf(node)} ${name.text}`, entry)
  }
}

/** The names that depend on an inner one, for each file of the tests that has been rewritten. */
const innerNames = new Map<string, Set<string>>()
const files = readdirSync(tests)
  .filter((name) => name.endsWith(".test.ts"))
  .map((name) => join(tests, name))
for (const file of files) rewrite(file)
for (const file of files) omit(file)
for (const entry of entries) {
  writeFileSync(entry, `export * from "${pathTo(join(today, relative(sources, entry)), entry)}"\n`)
}

// Some tests take an earlier release from git.
const repository = execFileSync("git", ["rev-parse", "--absolute-git-dir"], { cwd: checkout, encoding: "utf8" })
writeFileSync(join(root, "../../.git"), `gitdir: ${repository}`)

function omit(file: string): void {
  let text = readFileSync(file, "utf8")
  for (const [form, replacement, reason] of omissions) {
    if (text.match(form)) console.log(`${basename(file)}: without ${reason}`)
    text = text.replace(form, replacement)
  }
  writeFileSync(file, text)
}

function rewrite(file: string): Set<string> {
  if (innerNames.has(file)) return innerNames.get(file)!
  const [source, inner, edits] = [parse(file), new Set<string>(), [] as Edit[]]
  innerNames.set(file, inner)
  for (const node of source.statements.filter(ts.isImportDeclaration)) edits.push(...readImport(node, inner))
  const unchanged = isCheckout && files.includes(file) ? unchangedTests(file) : []
  if (unchanged.length)
    console.log(`${basename(file)}: without the tests that are unchanged today (${unchanged.flatMap(testsIn).length})`)
  edits.push(...unchanged.map((node) => ({ node, text: ";" })))
  edits.push(
    ...skipTests(
      source.statements.filter((node) => !unchanged.includes(node)),
      inner,
    ),
  )
  let text = source.text
  for (const edit of edits.sort((a, b) => b.node.getStart() - a.node.getStart())) {
    text = text.slice(0, edit.node.getStart()) + edit.text + text.slice(edit.node.end)
  }
  writeFileSync(file, text)
  return inner
}

/** Adds the inner names of an import to a set. Its edit takes the public names from their entry point. */
function readImport(node: ts.ImportDeclaration, inner: Set<string>): Edit[] {
  const [file, module, bindings] = [node.getSourceFile().fileName, moduleOf(node), node.importClause?.namedBindings]
  if (!bindings || ts.isTypeOnlyImportDeclaration(bindings.parent) || entries.includes(module)) return []
  const isSource = module.startsWith(`${sources}/`)
  if (ts.isNamespaceImport(bindings)) {
    if (isSource) inner.add(bindings.name.text)
    return []
  }
  const imports = []
  for (const element of bindings.elements.filter((one) => !one.isTypeOnly)) {
    const name = (element.propertyName ?? element.name).text
    const entry = publicNames.get(`${module} ${name}`)
    imports.push(`import { ${element.getText()} } from "${pathTo(entry ?? module, file)}"`)
    if (!entry && isInner(node, name)) inner.add(element.name.text)
  }
  return isSource ? [{ node, text: imports.join("; ") }] : []
}

function isInner(node: ts.ImportDeclaration, name: string): boolean {
  const [specifier, module] = [specifierOf(node), moduleOf(node)]
  if (!/^\..*\.ts$/.test(specifier)) return false
  if (!module.startsWith(`${sources}/`)) return rewrite(module).has(name)
  if (tools.includes(name)) return false
  const { statements } = parse(module)
  const isFunction = statements.some((one) => ts.isFunctionDeclaration(one) && one.name?.text === name)
  return !isFunction || statements.some(ts.isImportDeclaration)
}

/** Adds the declarations that depend on inner names to the set, and returns the edits that skip such tests. */
function skipTests(statements: readonly ts.Statement[], inner: Set<string>): Edit[] {
  for (let size = -1; size < inner.size;) {
    size = inner.size
    for (const node of statements.filter((one) => uses(one, inner))) for (const name of namesOf(node)) inner.add(name)
  }
  return statements.flatMap((node): Edit[] => {
    if (ts.isBlock(node)) return skipTests(node.statements, new Set(inner))
    if (ts.isForOfStatement(node)) {
      return skipTests(
        [node.statement],
        new Set([...inner, ...(uses(node.expression, inner) ? wordsOf(node.initializer) : [])]),
      )
    }
    if (ts.isIfStatement(node)) return skipTests([node.thenStatement, node.elseStatement ?? []].flat(), new Set(inner))
    const call = callOf(node)
    const last = call?.arguments.at(-1)
    if (!call || !last || !ts.isArrowFunction(last) || isHook(node)) return []
    if (call.expression.getText() !== "describe" || !ts.isBlock(last.body)) {
      const name = wordsOf(call).find((word) => inner.has(word))
      if (name)
        console.log(
          `${basename(call.getSourceFile().fileName)}: without ${call.arguments[0]!.getText()}, which uses ${name}`,
        )
      return name ? [{ node: call.expression, text: "it.skip" }] : []
    }
    const own = new Set(inner)
    const edits = skipTests(last.body.statements, own)
    const isAffected = last.body.statements.some((one) => isHook(one) && uses(one, own))
    if (!isAffected) return edits
    // The tests of a skipped suite would have no results, so each gets a skipped one in its place.
    const skipped = testsIn(last.body).map((test) => `it.skip(${JSON.stringify(test.arguments[0]?.getText())})`)
    return [
      skipped.length
        ? { node: last.body, text: `{ ${skipped.join("; ")} }` }
        : { node: call.expression, text: "describe.skip" },
    ]
  })
}

function isHook(node: ts.Statement): boolean {
  return /^(before|after)/.test(callOf(node)?.expression.getText() ?? "")
}
