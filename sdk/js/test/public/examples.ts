// Reads the examples in TypeScript from the pages of the package, and runs them.
import { readdirSync, readFileSync } from "node:fs"
import { basename, join } from "node:path"
import { compileFunction } from "node:vm"
import ts from "typescript"
import manifest from "../../package.json" with { type: "json" }
import { apiKey, urls } from "./cluster.ts"

export const root = join(import.meta.dirname, "../..")
export const references = ["javascript.md", "javascript-chats.md"]
export const pages = [
  ...references,
  "guides/resumable.md",
  "guides/chats.md",
  "guides/ai.md",
  "guides/attachments.md",
  "guides/database.md",
  "guides/sessions.md",
]
export const read = (page: string) => readFileSync(join(root, "../../docs", page), "utf8")

/** The source file of each entry point. */
export const sources = new Map(
  Object.entries(manifest.exports).map(([entry, file]) => [
    join(manifest.name, entry),
    join(root, file.replace("dist", "src").replace(/js$/, "ts")),
  ]),
)

/** The name of an example has its page and heading, and from the second one below this heading also its number. */
export const examples = new Map<string, { file: string; code: string }>()
for (const page of pages) {
  const text = read(page)
  for (const { 1: extension, 2: code, index } of text.matchAll(/^```(tsx?)\b(?! signature)[^\n]*\n(.*?)^```/gms)) {
    const lines = text.slice(0, index).split("\n")
    const section = `${page}: ${lines.findLast((line) => /^#+ /.test(line))!.replace(/^#+ /, "")}`
    add(section, `${page.replace("/", "-")}-${lines.length}.${extension}`, code!)
  }
}

// The references omit the examples of most doc comments, but an editor shows them.
const shown = new Set([...examples.values()].map(({ code }) => code))
for (const file of readdirSync(join(root, "src"), { recursive: true, encoding: "utf8" })) {
  const source = file.endsWith(".ts") ? readFileSync(join(root, "src", file), "utf8") : ""
  for (const { 1: comment, 2: declared } of source.matchAll(/\/\*\*(.*?)\*\/\s*(?:export |class |async )*(\w*)/gs)) {
    for (const { 1: code } of comment!.replace(/^ *\* ?/gm, "").matchAll(/^```ts\n(.*?)^```/gms)) {
      if (!shown.has(code!)) add(`comment: \`${declared}\` in ${basename(file)}`, `comment-${examples.size}.ts`, code!)
    }
  }
}

function add(section: string, file: string, code: string): void {
  let name = section
  for (let i = 2; examples.has(name); i++) name = `${section} (${i})`
  examples.set(name, { file, code })
}

/**
 * Reports whether an example of a reference only shows one name or option. It then has no imports, and stands below a
 * heading with code. The compiler checks all such snippets, but they need no test.
 */
export function isSnippet(name: string): boolean {
  const isOfReference = [...references, "comment"].includes(name.split(": ")[0]!)
  return isOfReference && name.includes("`") && !/^import /m.test(examples.get(name)!.code)
}

/**
 * Runs an example against the nodes of the tests, and returns its top-level constants and functions. `given` has
 * the names that the example uses without a declaration, or imports from a file of the application.
 */
export function runExample<T>(name: string, given: Record<string, unknown>): Promise<T> {
  const { file, code } = examples.get(name)!
  return runCode(file, code, given)
}

export const readRecipe = (file: string) => read(`../examples/database/${file}`)

/** Returns the exports of a file in examples/database, which gets the sources and the AI SDK of these tests. */
export const importRecipe = <T>(file: string, given = {}) => runCode<T>(file, readRecipe(file), given)

async function runCode<T>(file: string, code: string, given: Record<string, unknown>): Promise<T> {
  const source = code.replaceAll("http://127.0.0.1:4437", urls[0]!).replace(/^(const|async function) /gm, "export $&")
  const modules = new Map<string, unknown>()
  for (const { fileName } of ts.preProcessFile(source).importedFiles) {
    modules.set(fileName, fileName.startsWith("./") ? given : await import(sources.get(fileName) ?? fileName))
  }
  // As CommonJS, the example can be the body of a function whose parameters are the given names.
  const script = ts.transpile(source, { module: ts.ModuleKind.CommonJS, target: ts.ScriptTarget.ES2022 })
  const process = { env: { DS_URL: `${urls[0]},${urls[0]}`, DS_TOKEN: apiKey }, once() {} }
  const scope = { process, ...given, exports: {}, require: (name: string) => modules.get(name) }
  const main = compileFunction(`return (async () => { ${script} })()`, Object.keys(scope), { filename: file })
  await Reflect.apply(main, undefined, Object.values(scope))
  return scope.exports as T
}
