// Reads the code of tests. Delete this file with select.ts.
import { readFileSync } from "node:fs"
import { dirname, resolve } from "node:path"
import ts from "typescript"

const parsed = new Map<string, ts.SourceFile>()

/** Returns a file as it was at the first call, so the rewriting does not affect later questions. */
export function parse(file: string): ts.SourceFile {
  if (!parsed.has(file))
    parsed.set(file, ts.createSourceFile(file, readFileSync(file, "utf8"), ts.ScriptTarget.Latest, true))
  return parsed.get(file)!
}

export const specifierOf = (node: ts.ImportDeclaration | ts.ExportDeclaration) =>
  (node.moduleSpecifier as ts.StringLiteral | undefined)?.text ?? ""
export const moduleOf = (node: ts.ImportDeclaration | ts.ExportDeclaration) =>
  resolve(dirname(node.getSourceFile().fileName), specifierOf(node))

/** Returns the calls that declare tests. One in a loop appears once. */
export function testsIn(node: ts.Node): ts.CallExpression[] {
  if (ts.isCallExpression(node) && /^it(\.\w+)?$/.test(node.expression.getText())) return [node]
  const tests: ts.CallExpression[] = []
  node.forEachChild((child) => void tests.push(...testsIn(child)))
  return tests
}

export function callOf(node: ts.Statement): ts.CallExpression | undefined {
  return ts.isExpressionStatement(node) && ts.isCallExpression(node.expression) ? node.expression : undefined
}

export function namesOf(node: ts.Statement): string[] {
  if (ts.isVariableStatement(node)) return node.declarationList.declarations.flatMap(({ name }) => wordsOf(name))
  return (ts.isFunctionDeclaration(node) || ts.isClassDeclaration(node)) && node.name ? [node.name.text] : []
}

export function uses(node: ts.Node, names: Set<string>): boolean {
  return wordsOf(node).some((word) => names.has(word))
}

/** Returns the names of values in a piece of code, without those of members. */
export function wordsOf(node: ts.Node): string[] {
  if (ts.isIdentifier(node)) return [node.text]
  if (ts.isTypeNode(node) && !ts.isExpressionWithTypeArguments(node)) return []
  if (ts.isPropertyAccessExpression(node)) return wordsOf(node.expression)
  if (ts.isPropertyAssignment(node)) return wordsOf(node.initializer)
  const words: string[] = []
  node.forEachChild((child) => void words.push(...wordsOf(child)))
  return words
}
