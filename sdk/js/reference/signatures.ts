// Prints types and signatures for a reader: without comments, and without what only the compiler needs.
import ts from "typescript"
import { functionOf } from "./declarations.ts"

/** The width of the code blocks of the manual. */
const columnsMax = 90
const printer = ts.createPrinter({ removeComments: true })

/** Returns a node in one line. */
export function print(node: ts.Node): string {
  const text = printer.printNode(ts.EmitHint.Unspecified, node, node.getSourceFile())
  return text.replace(/\s+/g, " ").replaceAll("; }", " }")
}

/** Returns the alternatives of the type of a property, without the `undefined` of an optional one. */
export function alternativesOf(node: ts.Node): ts.TypeNode[] {
  const { type, questionToken } = node as ts.PropertySignature
  if (!type) return []
  const all = ts.isUnionTypeNode(type) ? type.types : [type]
  const rest = all.filter(({ kind }) => !questionToken || kind !== ts.SyntaxKind.UndefinedKeyword)
  return rest.map((part) => (rest.length === 1 && ts.isParenthesizedTypeNode(part) ? part.type : part))
}

/** Returns the names of the type parameters of a declaration, such as `<M, D>`. */
function typeParametersOf(node: ts.Node): string {
  const { typeParameters } = node as ts.SignatureDeclaration
  return typeParameters ? `<${typeParameters.map(({ name }) => name.text).join(", ")}>` : ""
}

/** Returns the signature of a function, a method or a constructor, or `undefined` if the node is none. */
export function signatureOf(name: string, node: ts.Node): string | undefined {
  const call = functionOf(node)
  if (!call) return undefined
  const parameters = call.parameters.filter(isPassed).map(printParameter)
  const start = ts.isClassDeclaration(node) ? `new ${name}${typeParametersOf(node)}` : name + typeParametersOf(call)
  const result = call.type ? `: ${print(call.type)}` : ""
  const line = `${start}(${parameters.join(", ")})${result}`
  return line.length <= columnsMax ? line : `${start}(\n  ${parameters.join(",\n  ")},\n)${result}`
}

/** Returns the parameters of a function without their types, such as `(name, options?)`. */
export function parameterNamesOf(call: ts.SignatureDeclaration): string {
  return `(${call.parameters.filter(isPassed).map(labelOf).join(", ")})`
}

function isPassed({ name }: ts.ParameterDeclaration): boolean {
  return name.getText() !== "this"
}

function printParameter(parameter: ts.ParameterDeclaration): string {
  return labelOf(parameter) + (parameter.type ? `: ${print(parameter.type)}` : "")
}

function labelOf({ name, dotDotDotToken, questionToken, initializer }: ts.ParameterDeclaration): string {
  const text = ts.isIdentifier(name) ? name.text : "options"
  return (dotDotDotToken ? "..." : "") + text + (questionToken || initializer ? "?" : "")
}
