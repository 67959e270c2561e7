// Checks that the references have each option of the package.
import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { it } from "node:test"
import ts from "typescript"
import { read, references, root, sources } from "./public/examples.ts"
import { compileExamples } from "./public/manual.ts"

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

it("the references agree with the types of the package", async (t) => {
  const takers = optionsOf(compileExamples().program)
  const nameOf = (option: ts.Declaration) => ts.getNameOfDeclaration(option)!.getText()
  // Only Mastra and the Claude Agent SDK pass these, to the methods of their own interfaces.
  const ofFrameworks = ["localOnly", "projectKey", "sessionId"]

  await t.test("each option has a heading, a type, a default and an example", () => {
    const sections = references.flatMap((page) => read(page).split(/^#+ /m))
    const form = /^`(\w+)`.*\n\nType: .*(?:Default: .*|Required\.)\n[^]*```ts\n/
    const described = new Set(sections.map((section) => form.exec(section)?.[1]))
    const names = new Set([...takers.keys()].map(nameOf))
    for (const name of ["basePath", "will", "graceSeconds", "idempotent", "skipCharacters"])
      assert.ok(names.has(name), name)
    assert.deepEqual(
      [...names].filter((name) => !described.has(name) && !ofFrameworks.includes(name)),
      [],
    )
  })

  // Functions that share a declaration share its description. An option that only has the same name needs its own.
  await t.test("each option stands in the section of a function that takes it", () => {
    const missing = [...takers].filter(([option, functions]) => {
      const isNamed = [...functions].some((name) => sectionsOf(name).includes(`\`${nameOf(option)}\``))
      // The package passes the options of `steer` to an object of the AI SDK.
      return !isNamed && !ofFrameworks.includes(nameOf(option)) && !functions.has("steer")
    })
    assert.deepEqual(
      missing.map(([option, functions]) => `${nameOf(option)} of ${[...functions].join(", ")}`),
      [],
    )
  })
})

/** The headings of options that several functions share, by one of these functions. */
const sharedHeadings = new Map([
  ["Reader", "Options of a client"],
  ["mainstemStream", "Options of all adapters"],
  ["OpenAISession", "Options of both classes"],
])

/**
 * Returns the sections of the references about the functions, methods or classes with a name, with their subsections.
 */
function sectionsOf(name: string): string {
  const heading = sharedHeadings.get(name) ?? `\`(?:\\w+\\.)?${name}\``
  const form = new RegExp(`^(#+) ${heading}\n(?:(?!#+ ).*\n|\\1#.*\n)*`, "gm")
  return references.flatMap((page) => read(page).match(form) ?? []).join("")
}

/**
 * Returns the options of all exported functions and classes, and of the methods that they lead to. Each option has the
 * names of the functions that take it.
 */
function optionsOf(program: ts.Program): Map<ts.Declaration, Set<string>> {
  const checker = program.getTypeChecker()
  const [takers, seen] = [new Map<ts.Declaration, Set<string>>(), new Set<ts.Declaration>()]
  const isPublic = (symbol: ts.Symbol) =>
    symbol.valueDeclaration?.getSourceFile().fileName.startsWith(join(root, "src")) &&
    !(ts.getCombinedModifierFlags(symbol.valueDeclaration) & ts.ModifierFlags.NonPublicAccessibilityModifier) &&
    !symbol.name.startsWith("#") &&
    !symbol.getJsDocTags().some(({ name }) => name === "internal")
  const membersOf = (type: ts.Type) => type.getNonNullableType().getProperties().filter(isPublic)

  function addOptions(type: ts.Type, taker: string): void {
    for (const { valueDeclaration } of (type.isUnion() ? type.types : [type]).flatMap(membersOf)) {
      takers.set(valueDeclaration!, (takers.get(valueDeclaration!) ?? new Set<string>()).add(taker))
    }
  }

  function visit(type: ts.Type, name: string): void {
    for (const signature of [...type.getCallSignatures(), ...type.getConstructSignatures()]) {
      for (const parameter of signature.parameters) {
        const accepted = checker.getTypeOfSymbol(parameter).getNonNullableType()
        // The compiler calls a destructured parameter __0, __1 and so on.
        if (/^(options|__\d)$/.test(parameter.name)) addOptions(accepted, name)
        else visit(accepted, name)
      }
      visit(checker.getAwaitedType(signature.getReturnType()) ?? signature.getReturnType(), name)
    }
    for (const member of membersOf(type)) {
      if (seen.has(member.valueDeclaration!)) continue
      seen.add(member.valueDeclaration!)
      visit(checker.getTypeOfSymbol(member), member.name)
    }
  }

  for (const file of sources.values()) {
    const module = file.endsWith(".ts") && checker.getSymbolAtLocation(program.getSourceFile(file)!)
    if (module)
      for (const value of checker.getTypeOfSymbol(module).getProperties())
        visit(checker.getTypeOfSymbol(value), value.name)
  }
  return takers
}
