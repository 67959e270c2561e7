// Prints the exports of a package and their types as lines. test/promises/javascript_test.go compares the lines of a
// release with today's.
//
//   exports.ts DIRECTORY [--promised]
//
// A line has an entry point or the word class, a path, a verb and a list:
//
//   . createToken(1).issuer accepts string | undefined            what a program can pass
//   . createToken(1) requires privateKey | streams                what a program must not omit
//   ./browser type:Batch.index gives number | undefined           what a program must expect
//   class GoneError has Error | MainstemError                     the base classes
//
// In a path, (2) is the second parameter, () the result, and <Promise> the type argument of a Promise. Interfaces
// and aliases are expanded at each use, so a parameter can get another type with the same members. A record keeps these
// members only once; see test/promises/types_test.go. Classes and the named types of other packages appear by name.
//
// If a release promises both directions of an exported type, the path of what it accepts begins with input: instead of
// type:.
// Each direction is then equal to its uses.
//
// Without --promised, the output also has lines that a release need not record: inherited members, and both
// directions of each exported type.
import { readFileSync } from "node:fs"
import { join, resolve } from "node:path"
import ts from "typescript"

/** Says whether a program passes a value to the package, or gets it from the package. */
type Direction = "accepts" | "gives"

const opposite = { accepts: "gives", gives: "accepts" } as const

const root = resolve(process.argv[2] ?? ".")
const sources = join(root, "src")
const onlyPromised = process.argv.includes("--promised")
const entries = readEntries()
const program = load([...entries.values()].flat())
const checker = program.getTypeChecker()

const lines = new Set<string>()
/** The types that the functions and classes of the package use in each direction, by `identity`. */
const used = { accepts: new Set<object>(), gives: new Set<object>() }
/** The classes that the lines mention. Each of them is described once. */
const classes = new Set<ts.Symbol>()
/** The types that are being expanded. A recursive type ends where it meets itself. */
const expanding = new Set<object>()

/** Returns the source file of each entry point, or none if the entry point is no module. */
function readEntries(): Map<string, string[]> {
  const { exports } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as { exports: object }
  return new Map(
    Object.entries(exports).map(([entry, target]) => {
      const name = /dist\/([\w/-]+)\.js/.exec(JSON.stringify(target))?.[1]
      return [entry, name === undefined ? [] : [join(sources, `${name}.ts`)]]
    }),
  )
}

/** Loads the files. Of other packages, it follows only the imports within a folder; the rest takes much longer. */
function load(files: string[]): ts.Program {
  const options: ts.CompilerOptions = {
    strict: true,
    module: ts.ModuleKind.NodeNext,
    lib: ["lib.es2023.d.ts", "lib.dom.d.ts"],
    types: [],
  }
  const host = ts.createCompilerHost(options)
  host.jsDocParsingMode = ts.JSDocParsingMode.ParseNone
  host.resolveModuleNameLiterals = (names, file) =>
    names.map(({ text }) =>
      file.startsWith(sources) || text.startsWith("./")
        ? ts.resolveModuleName(text, file, options, host, undefined, undefined, ts.ModuleKind.ESNext)
        : { resolvedModule: undefined },
    )
  return ts.createProgram(files, options, host)
}

function add(path: string, verb: Direction | "requires" | "has", list: string[]): void {
  lines.add(`${path} ${verb} ${[...new Set(list)].sort().join(" | ") || "nothing"}`)
}

function isOwn(symbol: ts.Symbol): boolean {
  return symbol.declarations?.some((node) => node.getSourceFile().fileName.startsWith(sources)) ?? false
}

function identity(type: ts.Type): object {
  return type.getSymbol() ?? type
}

/** Returns the name of a class or of a named type of another package, and its type arguments. */
function nameOf(type: ts.Type): [string, readonly ts.Type[]] | undefined {
  const { aliasSymbol: alias } = type
  // Pick<Options, "url"> and the like have members of this package.
  if (alias && !isOwn(alias) && !(type.flags & ts.TypeFlags.Object && type.getProperties().some(isOwn))) {
    return [alias.name, type.aliasTypeArguments ?? []]
  }
  const symbol = type.getSymbol()
  if (!symbol || !(type.flags & ts.TypeFlags.Object)) return undefined
  if (isOwn(symbol)) {
    if (!(symbol.flags & ts.SymbolFlags.Class)) return undefined
    classes.add(symbol)
    if (type === checker.getTypeOfSymbol(symbol)) return [`typeof ${symbol.name}`, []]
  } else if (symbol.name.startsWith("__") || symbol.flags & ts.SymbolFlags.Method) {
    return undefined
  }
  const { target } = type as Partial<ts.TypeReference>
  const count = target?.typeParameters?.length ?? 0
  return [symbol.name, count > 0 ? checker.getTypeArguments(type as ts.TypeReference).slice(0, count) : []]
}

function alternativesOf(type: ts.Type): ts.Type[] {
  return type.isUnion() && !nameOf(type) ? type.types : [type]
}

function describe(path: string, type: ts.Type, direction: Direction, isOptional = false): void {
  if (type.aliasSymbol) used[direction].add(type.aliasSymbol)
  const list = alternativesOf(type).map((alternative) => describeAlternative(path, alternative, direction))
  add(path, direction, isOptional ? [...list, "undefined"] : list)
}

/** Describes the parts of a type that is no union, and returns the word for it. */
function describeAlternative(path: string, type: ts.Type, direction: Direction): string {
  for (const part of type.isIntersection() ? [type, ...type.types] : [type]) used[direction].add(identity(part))
  const named = nameOf(type)
  if (named) {
    const [name, typeArguments] = named
    const step = name.replace("ReadonlyArray", "Array") // One can replace the other.
    typeArguments.forEach((argument, i) => describe(`${path}<${step}${i > 0 ? `#${i + 1}` : ""}>`, argument, direction))
    return name
  }
  if (type.flags & ts.TypeFlags.TypeParameter) return nameOfParameter(type)
  // `keyof T & string` stands for some strings, like a literal. The methods of a string are no promise of the package.
  if (type.isIntersection() && type.types.some(({ flags }) => flags & ts.TypeFlags.String)) return '"*"'
  if (!(type.flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection))) return checker.typeToString(type)
  if (!expanding.has(identity(type))) {
    expanding.add(identity(type))
    describeObject(path, type, direction)
    expanding.delete(identity(type))
  }
  return type.getCallSignatures().length > 0 ? "function" : "object"
}

/** Names a type parameter by its position, because its name is not a promise. */
function nameOfParameter(type: ts.Type): string {
  const node = type.getSymbol()?.declarations?.[0]
  if (!node || !ts.isTypeParameterDeclaration(node)) return "this"
  const siblings = ts.getEffectiveTypeParameterDeclarations(node.parent as ts.DeclarationWithTypeParameters)
  return `T${siblings.indexOf(node) + 1}`
}

function describeObject(path: string, type: ts.Type, direction: Direction): void {
  const signatures = type.getCallSignatures()
  const members = type.getProperties().filter(({ name }) => !checker.isTupleType(type) || /^\d/.test(name))
  for (const signature of signatures) describeCall(path, signature, direction)
  describeMembers(path, members, direction)
  for (const index of checker.getIndexInfosOfType(type)) describe(`${path}[]`, index.type, direction)
  if (direction === "accepts" && signatures.length === 0) {
    add(path, "requires", members.filter(({ flags }) => !(flags & ts.SymbolFlags.Optional)).map(nameOfMember))
  }
}

/** Removes the number that the compiler adds to a name such as Symbol.asyncIterator. */
function nameOfMember({ name }: ts.Symbol): string {
  return name.replace(/^__(@\w+)@\d+$/, "$1")
}

function describeMembers(path: string, members: ts.Symbol[], direction: Direction): void {
  for (const member of members) {
    const modifiers = member.valueDeclaration ? ts.getCombinedModifierFlags(member.valueDeclaration) : 0
    if (modifiers & ts.ModifierFlags.NonPublicAccessibilityModifier || member.name.startsWith("#")) continue
    describe(`${path}.${nameOfMember(member)}`, checker.getTypeOfSymbol(member), direction)
  }
}

/** Describes a function that the package gives or accepts. Its arguments have the opposite direction. */
function describeCall(path: string, signature: ts.Signature, direction: Direction): void {
  const required: string[] = []
  parametersOf(signature).forEach(({ type, isOptional, isRest }, i) => {
    describe(`${path}(${isRest ? "..." : ""}${i + 1})`, type, opposite[direction], isOptional)
    if (!isOptional && !isRest) required.push(String(i + 1))
  })
  if (direction === "gives") add(`${path}(*)`, "requires", required)
  describe(`${path}()`, signature.getReturnType(), direction)
  if (signature.typeParameters) describeTypeParameters(path, signature.typeParameters)
}

/** Returns the parameters of a function. A rest parameter with a tuple counts as the elements of the tuple. */
function parametersOf(signature: ts.Signature): { type: ts.Type; isOptional: boolean; isRest: boolean }[] {
  return signature.parameters.flatMap((parameter) => {
    const type = checker.getTypeOfSymbol(parameter)
    const node = parameter.valueDeclaration as ts.ParameterDeclaration | undefined
    const isRest = node?.dotDotDotToken !== undefined
    if (!isRest || !checker.isTupleType(type)) {
      return { type, isOptional: node !== undefined && checker.isOptionalParameter(node), isRest }
    }
    const tuple = type as ts.TupleTypeReference
    return tuple.target.elementFlags.map((flags, i) => ({
      type: checker.getTypeArguments(tuple)[i] ?? type,
      isOptional: (flags & ts.ElementFlags.Optional) !== 0,
      isRest: (flags & ts.ElementFlags.Variable) !== 0,
    }))
  })
}

function describeTypeParameters(path: string, parameters: readonly ts.TypeParameter[]): void {
  const required: string[] = []
  parameters.forEach((parameter, i) => {
    describe(`${path}<T${i + 1}>`, parameter.getConstraint() ?? checker.getUnknownType(), "accepts")
    if (!parameter.getDefault()) required.push(`T${i + 1}`)
  })
  add(`${path}<*>`, "requires", required)
}

function basesOf(type: ts.Type): ts.Type[] {
  const declared = (type as Partial<ts.TypeReference>).target ?? type
  return declared.getBaseTypes()?.flatMap((base) => [base, ...basesOf(base)]) ?? []
}

/** Describes a class under its name. Only a class that is exported as a value has a constructor. */
function describeClass(symbol: ts.Symbol, isValue: boolean): void {
  const path = `class ${symbol.name}`
  const type = checker.getDeclaredTypeOfSymbol(symbol) as ts.InterfaceType
  const bases = basesOf(type)
  if (bases.length > 0)
    add(
      path,
      "has",
      bases.map((base) => nameOf(base)?.[0] ?? "object"),
    )
  const isDeclaredHere = (member: ts.Symbol) => member.valueDeclaration?.parent === symbol.valueDeclaration
  const membersOf = (of: ts.Type) => of.getProperties().filter((member) => !onlyPromised || isDeclaredHere(member))
  describeMembers(path, membersOf(type), "gives")
  if (!isValue) return
  const statics = checker.getTypeOfSymbol(symbol)
  describeMembers(`${path}.constructor`, membersOf(statics), "gives")
  for (const signature of statics.getConstructSignatures()) describeCall(`${path}.constructor`, signature, "gives")
}

/** Describes an exported type. A release promises only the directions in which it uses the type. */
function describeExportedType(path: string, symbol: ts.Symbol, uses: typeof used): void {
  const type = checker.getDeclaredTypeOfSymbol(symbol)
  const both: Direction[] = ["accepts", "gives"]
  const named = both.filter((direction) => uses[direction].has(symbol))
  // An optional parameter has the alternatives of a union, but not its name.
  const unnamed = both.filter((direction) => alternativesOf(type).every((part) => uses[direction].has(identity(part))))
  const promised = [named, unnamed].find((directions) => directions.length > 0) ?? both
  for (const direction of onlyPromised ? promised : both) {
    const isSecond = onlyPromised && promised.length > 1 && direction === "accepts"
    describe(isSecond ? path.replace(" type:", " input:") : path, type, direction)
  }
  const node = symbol.declarations?.[0] as ts.DeclarationWithTypeParameters
  describeTypeParameters(
    path,
    ts.getEffectiveTypeParameterDeclarations(node).map((p) => checker.getTypeAtLocation(p)),
  )
}

function targetOf(symbol: ts.Symbol): ts.Symbol {
  return symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol
}

const values = new Set<ts.Symbol>()
const types = new Map<string, ts.Symbol>()
add("package exports", "has", [...entries.keys()])
for (const [entry, [file]] of entries) {
  if (file === undefined) continue
  const source = program.getSourceFile(file)
  const module = source && checker.getSymbolAtLocation(source)
  if (!module) throw new Error(`${file}, the source of the entry point ${entry}, is no module`)
  for (const value of checker.getTypeOfSymbol(module).getProperties()) {
    values.add(targetOf(value))
    describe(`${entry} ${value.name}`, checker.getTypeOfSymbol(value), "gives")
  }
  for (const exported of checker.getExportsOfModule(module)) {
    const symbol = targetOf(exported)
    if (!(symbol.flags & ts.SymbolFlags.Type)) continue
    if (symbol.flags & ts.SymbolFlags.Class) classes.add(symbol)
    types.set(`${entry} type:${exported.name}`, symbol)
  }
}
for (const symbol of classes) describeClass(symbol, values.has(symbol))
const uses = { accepts: new Set(used.accepts), gives: new Set(used.gives) }
for (const [path, symbol] of types) describeExportedType(path, symbol, uses)
console.log([...lines].sort().join("\n"))
