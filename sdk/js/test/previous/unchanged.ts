// Finds the tests of a release that today's suite has too. Delete this file with select.ts.
import { existsSync, readFileSync } from "node:fs"
import { basename, dirname, join } from "node:path"
import ts from "typescript"
import { callOf, moduleOf, namesOf, parse, specifierOf, testsIn, uses, wordsOf } from "./syntax.ts"

const folders = [join(import.meta.dirname, "../public"), dirname(import.meta.dirname)]

/** The statements and names of each file of the release that can behave differently today. */
const changes = new Map<string, { statements: Set<ts.Statement>; names: Set<string> }>()

/**
 * Returns the outermost groups and tests of a file that today's file has too, with all declarations that they reach.
 */
export function unchangedTests(file: string): ts.Statement[] {
  return parse(file).statements.filter(
    (node) => testsIn(node).length && !namesOf(node).length && !changesOf(file).statements.has(node),
  )
}

function changesOf(file: string) {
  if (changes.has(file)) return changes.get(file)!
  const [statements, names] = [new Set<ts.Statement>(), new Set<string>()]
  changes.set(file, { statements, names })
  const today = folders.map((folder) => join(folder, basename(file))).find(existsSync)
  const shapes = new Set(today ? parse(today).statements.map(shapeOf) : [])
  const own = parse(file).statements.filter((node) => !ts.isImportDeclaration(node))
  for (const node of parse(file).statements.filter(ts.isImportDeclaration))
    for (const name of changedImports(node)) names.add(name)
  for (let size = -1; size < statements.size;) {
    size = statements.size
    for (const node of own.filter((one) => !shapes.has(shapeOf(one)) || uses(one, names))) {
      // A statement that is neither a declaration nor a test can change anything in its file.
      const isEffect = !namesOf(node).length && !testsIn(node).length
      for (const one of isEffect ? own : [node]) statements.add(one)
    }
    for (const name of [...statements].flatMap(namesOf)) names.add(name)
  }
  return { statements, names }
}

function changedImports(node: ts.ImportDeclaration): string[] {
  const [specifier, bindings] = [specifierOf(node), node.importClause?.namedBindings]
  const all = node.importClause ? wordsOf(node.importClause) : []
  // Files and other programs are not compared. Those of cluster.ts are the nodes, which are today's in both suites.
  if (/^(node:fs|node:child_process|esbuild)$/.test(specifier))
    return node.getSourceFile().fileName.endsWith("/cluster.ts") ? [] : all
  if (specifier.endsWith(".json")) {
    return readFileSync(moduleOf(node), "utf8") === readFileSync(join(folders[1]!, specifier), "utf8") ? [] : all
  }
  if (!specifier.startsWith("./")) return []
  const { names } = changesOf(moduleOf(node))
  if (!bindings || ts.isNamespaceImport(bindings)) return all
  return bindings.elements.filter((one) => names.has((one.propertyName ?? one.name).text)).map(({ name }) => name.text)
}

/** Returns code without its layout, its types, the depth of its paths, the times that it sets, and the tuning of Go. */
function shapeOf(node: ts.Node): string {
  if (ts.isTypeNode(node) && !ts.isExpressionWithTypeArguments(node)) return ""
  if (ts.isStatement(node) && callOf(node)?.expression.getText() === "setTimes") return ""
  if (ts.isPropertyAssignment(node) && /^GO(GC|MAXPROCS)$/.test(node.name.getText())) return ""
  if (ts.isParenthesizedExpression(node)) return shapeOf(node.expression)
  const { text = "", operator = "" } = node as { text?: string; operator?: number }
  const children: string[] = []
  node.forEachChild((child) => void children.push(shapeOf(child)))
  return `${node.kind} ${operator} ${JSON.stringify(text.replace(/^(\.\.\/)+bin/, "bin"))}(${children.join("")})`
}
