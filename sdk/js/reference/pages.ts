// Renders docs/javascript.md and docs/javascript-chats.md from the doc comments.
//
// Each page has an outline in this folder, with its headings and the text that belongs to no single name. The headings
// are not generated, because links point at them. An outline has these placeholders:
//
//   {{entry Reader.page}}          the signature and the comment of a function, class or member
//   {{option Reader.page.limit}}   the type, the default and the comment of an option
//   {{table GoneError Reader.url}} a table of these names, with the first paragraph of each comment
//   {{members Batch}}              such a table of the members that have no placeholder of their own
//   {{version}}                    the version of the package
import { readFileSync } from "node:fs"
import ts from "typescript"
import manifest from "../package.json" with { type: "json" }
import { type Declaration, functionOf } from "./declarations.ts"
import { alternativesOf, parameterNamesOf, print, signatureOf } from "./signatures.ts"

export const docs = new URL("../../../docs/", import.meta.url)

const pages = ["javascript.md", "javascript-chats.md"]
const placeholder = /\{\{(\w+) ?([\w. ]*)\}\}/g

/** Returns the text of each page by its name. It throws if a public name lacks its comment, default or place. */
export function renderPages(declarations: Map<string, Declaration>): Map<string, string> {
  const outlines = new Map(pages.map((page) => [page, readFileSync(new URL(`${page}.in`, import.meta.url), "utf8")]))
  const renderer = new Renderer(declarations, [...outlines.values()])
  const texts = new Map([...outlines].map(([page, outline]) => [page, renderer.render(page, outline)]))
  const problems = [...declarations.values()].flatMap((declaration) => problemOf(declaration, renderer.placed) ?? [])
  if (problems.length > 0) throw new Error(problems.join("\n"))
  return texts
}

class Renderer {
  /** The keys that a placeholder names, or that a table has taken. */
  readonly placed: Set<string>
  readonly #declarations: Map<string, Declaration>

  constructor(declarations: Map<string, Declaration>, outlines: string[]) {
    this.#declarations = declarations
    const named = [...outlines.join("").matchAll(placeholder)].filter(([, kind]) => kind !== "members")
    this.placed = new Set(named.flatMap(([, , keys]) => keys!.split(" ")))
  }

  render(page: string, outline: string): string {
    const note = `<!-- make docs generates this page from sdk/js/reference/${page}.in and the doc comments. -->`
    return outline
      .replace("\n", `\n\n${note}\n`)
      .replace(/^#.*\n(?=\{\{)/gm, "$&\n")
      .replace(placeholder, (_, kind: string, keys: string) => this.#expand(page, kind, keys.match(/\S+/g) ?? []))
  }

  #expand(page: string, kind: string, keys: string[]): string {
    const named = keys.map((key) => this.#find(key))
    switch (kind) {
      case "entry":
        return named.map((entry) => this.#entry(entry)).join("\n\n")
      case "option":
        return named.map((option) => this.#option(option)).join("\n\n")
      case "table":
        return tableOf(named)
      case "members":
        return tableOf(keys.flatMap((owner) => this.#take((member) => ownerOf(member) === owner)))
      case "version":
        return manifest.version
      default:
        throw new Error(`The outline of ${page} has the unknown placeholder ${kind}. See sdk/js/reference/pages.ts.`)
    }
  }

  #find(key: string): Declaration {
    const declaration = this.#declarations.get(key)
    if (!declaration) throw new Error(`${key} is no public name. Correct the outline in sdk/js/reference.`)
    return declaration
  }

  #take(matches: (declaration: Declaration) => boolean): Declaration[] {
    const taken = [...this.#declarations.values()].filter((found) => !this.placed.has(found.key) && matches(found))
    for (const { key } of taken) this.placed.add(key)
    return taken
  }

  #entry({ general: node, text }: Declaration): string {
    const [type] = alternativesOf(node)
    const signature = signatureOf(node.name!.getText(), type && !functionOf(node) ? this.#resolve(type) : node)
    if (signature) return ["```ts signature", signature, "```", "", text].join("\n")
    return type ? `Type: ${this.#type(node)}.\n\n${text}` : text
  }

  #option({ node, text, defaultValue }: Declaration): string {
    return `Type: ${this.#type(node)}. ${isOptional(node) ? `Default: ${defaultValue}` : "Required."}\n\n${text}`
  }

  #type(node: ts.Node): string {
    const alternatives = alternativesOf(node).map((type) => print(this.#resolve(type)))
    return code(alternatives.join(" | "))
  }

  /** Replaces an alias that a program cannot import with its definition. */
  #resolve(type: ts.TypeNode): ts.TypeNode {
    const alias = this.#declarations.get(type.getText())
    return alias && !alias.isExported && ts.isTypeAliasDeclaration(alias.node) ? alias.node.type : type
  }
}

function tableOf(declarations: Declaration[]): string {
  const hasDefaults = declarations.some(({ defaultValue }) => defaultValue)
  const rows = declarations.map(({ node, text, defaultValue }) => {
    const call = hasDefaults || ts.isClassDeclaration(node) ? undefined : functionOf(node)
    const name = code(node.name!.getText() + (call ? parameterNamesOf(call) : ""))
    const summary = text.split("\n\n")[0]!.replaceAll("\n", " ")
    return hasDefaults ? [name, defaultValue?.replace(/\.$/, "") ?? "required", summary] : [name, summary]
  })
  const head = hasDefaults ? "| option | default | description |\n|---|---|---|" : "| name | description |\n|---|---|"
  return [head, ...rows.map((cells) => `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`)].join(
    "\n",
  )
}

function problemOf(declaration: Declaration, placed: Set<string>): string | undefined {
  const { key, node, isExported, text, defaultValue } = declaration
  const owner = ownerOf(declaration)
  // Of a type that no entry point exports, only the members are public.
  if (!owner && !isExported) return undefined
  if (!text) return `${key} needs a doc comment.`
  const isOption = owner.endsWith("Options") || ts.isTypeLiteralNode(node.parent)
  if (isOption && isOptional(node) && !defaultValue) return `${key} needs a @defaultValue.`
  // Types and the fields of results can be left to the reader's editor.
  const needsPlace = isOption || !(isType(declaration) || (owner && !functionOf(node)))
  return placed.has(key) || !needsPlace ? undefined : `${key} is on no page. Add it to an outline in sdk/js/reference.`
}

function ownerOf({ key }: Declaration): string {
  return key.split(".").slice(0, -1).join(".")
}

function isType({ node }: Declaration): boolean {
  return ts.isInterfaceDeclaration(node) || ts.isTypeAliasDeclaration(node)
}

function isOptional(node: ts.Node): boolean {
  return (node as ts.PropertySignature).questionToken !== undefined
}

function code(text: string): string {
  return text.includes("`") ? `\`\` ${text} \`\`` : `\`${text}\``
}
