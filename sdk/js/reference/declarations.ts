// Finds the public declarations of the package, and reads their doc comments.
import { join } from "node:path"
import ts from "typescript"
import manifest from "../package.json" with { type: "json" }

export interface Declaration {
  /** The path of the name, such as `Reader`, `Reader.page` or `Reader.page.limit`. */
  key: string
  node: ts.NamedDeclaration
  /** The last overload of a function, which is its general form, or else `node`. */
  general: ts.NamedDeclaration
  /** Whether an entry point exports this name itself. */
  isExported: boolean
  /** The Markdown of the doc comment, without its tag `@defaultValue`. */
  text: string
  defaultValue: string | undefined
}

const sources = join(import.meta.dirname, "../src")

/** The classes and types whose members no page describes. */
const opaque = [
  "MainstemPubSub", // Only the framework calls the methods of these three.
  "ClaudeSessionStore",
  "OpenAISession",
  "Steering", // The package calls the AI SDK's object.
  "Prepared", // A program passes it on to the AI SDK.
]

/** Returns the exports of all entry points, the types that they mention, and the members of both, by their key. */
export function readDeclarations(): Map<string, Declaration> {
  // The pages show each type as it is written, so the compiler need not load other packages, which takes seconds.
  const options = { noResolve: true, noLib: true, types: [], module: ts.ModuleKind.Preserve }
  const program = ts.createProgram(ts.sys.readDirectory(sources, [".ts"]), options)
  const checker = program.getTypeChecker()
  const found = new Map<string, Declaration>()

  function nodesOf(symbol: ts.Symbol | undefined): ts.NamedDeclaration[] {
    const target = symbol && symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol
    // The first overload of a function has its comment.
    return target?.declarations?.slice(0, 1).filter((node) => !ts.isTypeParameterDeclaration(node)) ?? []
  }

  const exported = Object.values(manifest.exports)
    .filter((file) => file.endsWith(".js"))
    .map((file) => program.getSourceFile(join(sources, file.replace(/^\.\/dist(.*)js$/, "$1ts")))!)
    .flatMap((file) => checker.getExportsOfModule(checker.getSymbolAtLocation(file)!).flatMap(nodesOf))

  function add(node: ts.NamedDeclaration, prefix = ""): void {
    const key = prefix + node.name!.getText()
    if (found.get(key)?.node === node) return
    if (found.has(key)) throw new Error(`Two public declarations have the name ${key}. Rename the newer one.`)
    const overloads = checker.getSymbolAtLocation(node.name!)?.declarations?.filter(ts.isFunctionDeclaration)
    const general = overloads?.findLast(({ body }) => !body) ?? node
    found.set(key, { key, node, general, isExported: exported.includes(node), ...commentOf(node) })
    addMentioned(node)
    if (opaque.includes(key)) return
    for (const member of membersOf(node).filter(isPublic)) add(member, `${key}.`)
  }

  function addMentioned(node: ts.Node): void {
    if (ts.isTypeReferenceNode(node) || ts.isExpressionWithTypeArguments(node)) {
      const name = ts.isTypeReferenceNode(node) ? node.typeName : node.expression
      for (const mentioned of nodesOf(checker.getSymbolAtLocation(name))) add(mentioned)
    }
    node.forEachChild((child) => {
      if (!ts.isBlock(child) && !ts.isClassElement(child) && !ts.isTypeElement(child)) addMentioned(child)
    })
  }

  /** A member that overrides or implements another one has the description of that one. */
  function isPublic(member: ts.NamedDeclaration): boolean {
    if (!member.name || ts.isPrivateIdentifier(member.name) || commentOf(member).text.includes("@internal"))
      return false
    if (ts.isMethodDeclaration(member) && member !== generalOverloadOf(member)) return false
    const hidden = ts.ModifierFlags.NonPublicAccessibilityModifier | ts.ModifierFlags.Override
    if (ts.getCombinedModifierFlags(member) & hidden) return false
    const clauses = (ts.isClassDeclaration(member.parent) && member.parent.heritageClauses) || []
    const name = member.name.getText()
    return !clauses.flatMap(({ types }) => types).some((base) => found.has(`${base.expression.getText()}.${name}`))
  }

  for (const node of exported) add(node)
  return found
}

/** Returns the function that a declaration is or holds, or the constructor of a class. */
export function functionOf(node: ts.Node): ts.SignatureDeclaration | undefined {
  if (ts.isClassDeclaration(node)) return node.members.find(ts.isConstructorDeclaration)
  if (ts.isFunctionLike(node)) return ts.isAccessor(node) ? undefined : node
  const { type, initializer } = node as ts.PropertyDeclaration
  const value = type ?? initializer
  return ts.isFunctionLike(value) ? value : undefined
}

/** Returns the first overload of a method, which has its comment, or else the method itself. */
function generalOverloadOf(method: ts.MethodDeclaration): ts.MethodDeclaration {
  const methods = membersOf(method.parent).filter(ts.isMethodDeclaration)
  return methods.find(({ name, body }) => !body && name.getText() === method.name.getText()) ?? method
}

/** Returns the members of a class or interface, or the options that a function declares among its parameters. */
function membersOf(node: ts.Node): readonly ts.NamedDeclaration[] {
  if (ts.isClassDeclaration(node) || ts.isInterfaceDeclaration(node)) return node.members
  // The page shows the whole definition of an alias.
  if (ts.isTypeAliasDeclaration(node)) return []
  const types = functionOf(node)?.parameters.flatMap(({ type }) => type ?? []) ?? []
  return types
    .flatMap((type) => (ts.isIntersectionTypeNode(type) ? type.types : [type]))
    .flatMap((type) => (ts.isTypeLiteralNode(type) ? type.members : []))
}

function commentOf(node: ts.Node): Pick<Declaration, "text" | "defaultValue"> {
  const comment = ts.getJSDocCommentsAndTags(node).findLast(ts.isJSDoc)?.getText() ?? ""
  const [text = "", defaultValue] = comment
    .slice(3, -2)
    .replace(/^ *\* ?/gm, "")
    .split("@defaultValue")
  return { text: text.trim(), defaultValue: defaultValue?.trim().replaceAll("\n", " ") }
}
