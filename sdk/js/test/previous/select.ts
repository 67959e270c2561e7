// Turns a copy of the package of a release into a test of today's package, for test/previous:
//
//   select.ts DIRECTORY      It has the release, and today's src as the folder today.
//
// Each entry point of the release then exports today's. A test is skipped if it depends on an inner name, directly or
// through the declarations of the tests. An inner name is one that no entry point exports, except for the functions of
// a module without imports: tests use these as tools, and get those of the release. So is a function that lets a test
// run npm, git or another runtime.
import { readdirSync, readFileSync, writeFileSync } from "node:fs"
import { dirname, join, relative, resolve } from "node:path"
import ts from "typescript"

const root = resolve(process.argv[2]!)
const [sources, tests] = [join(root, "src"), join(root, "test")]
const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as { exports: Record<string, string> }
const entries = Object.values(manifest.exports)
  .filter((file) => file.endsWith(".js"))
  .map((file) => join(root, file.replace("dist", "src").replace(/js$/, "ts")))

type Edit = { node: ts.Node; text: string }

const parse = (file: string) => ts.createSourceFile(file, readFileSync(file, "utf8"), ts.ScriptTarget.Latest, true)
const specifierOf = (node: ts.ImportDeclaration | ts.ExportDeclaration) =>
  (node.moduleSpecifier as ts.StringLiteral | undefined)?.text ?? ""
const moduleOf = (node: ts.ImportDeclaration | ts.ExportDeclaration) =>
  resolve(dirname(node.getSourceFile().fileName), specifierOf(node))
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
for (const name of readdirSync(tests).filter((name) => name.endsWith(".test.ts"))) rewrite(join(tests, name))
for (const entry of entries) {
  writeFileSync(entry, `export * from "${pathTo(join(root, "today", relative(sources, entry)), entry)}"\n`)
}

function rewrite(file: string): Set<string> {
  if (innerNames.has(file)) return innerNames.get(file)!
  const [source, inner, edits] = [parse(file), new Set<string>(), [] as Edit[]]
  innerNames.set(file, inner)
  for (const node of source.statements.filter(ts.isImportDeclaration)) edits.push(...readImport(node, inner))
  edits.push(...skipTests(source.statements, inner))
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
  // fork starts a further part of the test.
  if (specifier === "node:child_process") return node.getSourceFile().fileName.endsWith(".test.ts") && name !== "fork"
  if (!/^\..*\.ts$/.test(specifier)) return false
  if (!module.startsWith(`${sources}/`)) return rewrite(module).has(name)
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
      return skipTests([node.statement], new Set([...inner, ...(uses(node.expression, inner) ? wordsOf(node.initializer) : [])]))
    }
    if (ts.isIfStatement(node)) return skipTests([node.thenStatement, node.elseStatement ?? []].flat(), new Set(inner))
    const call = callOf(node)
    const last = call?.arguments.at(-1)
    if (!call || !last || !ts.isArrowFunction(last) || isHook(node)) return []
    if (call.expression.getText() !== "describe" || !ts.isBlock(last.body)) {
      return uses(call, inner) ? [{ node: call.expression, text: "it.skip" }] : []
    }
    const own = new Set(inner)
    const edits = skipTests(last.body.statements, own)
    const isAffected = last.body.statements.some((one) => isHook(one) && uses(one, own))
    if (!isAffected) return edits
    // The tests of a skipped suite would have no results, so each gets a skipped one in its place.
    const skipped = testsIn(last.body).map((test) => `it.skip(${JSON.stringify(test.arguments[0]?.getText())})`)
    return [skipped.length ? { node: last.body, text: `{ ${skipped.join("; ")} }` } : { node: call.expression, text: "describe.skip" }]
  })
}

/** Returns the calls that declare tests. One in a loop appears once. */
function testsIn(node: ts.Node): ts.CallExpression[] {
  if (ts.isCallExpression(node) && /^it(\.\w+)?$/.test(node.expression.getText())) return [node]
  const tests: ts.CallExpression[] = []
  node.forEachChild((child) => void tests.push(...testsIn(child)))
  return tests
}

function callOf(node: ts.Statement): ts.CallExpression | undefined {
  return ts.isExpressionStatement(node) && ts.isCallExpression(node.expression) ? node.expression : undefined
}

function isHook(node: ts.Statement): boolean {
  return /^(before|after)/.test(callOf(node)?.expression.getText() ?? "")
}

function namesOf(node: ts.Statement): string[] {
  if (ts.isVariableStatement(node)) return node.declarationList.declarations.flatMap(({ name }) => wordsOf(name))
  return (ts.isFunctionDeclaration(node) || ts.isClassDeclaration(node)) && node.name ? [node.name.text] : []
}

function uses(node: ts.Node, names: Set<string>): boolean {
  return wordsOf(node).some((word) => names.has(word))
}

/** Returns the names of values in a piece of code, without those of members. */
function wordsOf(node: ts.Node): string[] {
  if (ts.isIdentifier(node)) return [node.text]
  if (ts.isTypeNode(node) && !ts.isExpressionWithTypeArguments(node)) return []
  if (ts.isPropertyAccessExpression(node)) return wordsOf(node.expression)
  if (ts.isPropertyAssignment(node)) return wordsOf(node.initializer)
  const words: string[] = []
  node.forEachChild((child) => void words.push(...wordsOf(child)))
  return words
}
