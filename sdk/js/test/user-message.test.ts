// The check of user messages. sdk/python/tests/public/asgi/test_browser_input.py sends its cases to both packages.
import assert from "node:assert/strict"
import { readdirSync, readFileSync } from "node:fs"
import { describe, it } from "node:test"
import ts from "typescript"
import { createChats, Mainstem } from "../src/adapters/ai-sdk.ts"

// What the check was written for. A further field or part can name a file at a provider.
const known: Record<string, string[]> = {
  message: ["id", "role", "metadata", "parts"],
  text: ["text", "state", "providerMetadata", "citations"],
  file: ["url", "mediaType", "filename", "providerMetadata", "providerReference"],
  "data-*": ["id", "data"],
}
const ignoredParts = ["custom", "source-document", "source-url", "step-start"]
const answerParts = ["tool-*", "dynamic-tool", "reasoning", "reasoning-file", "steering-message"]

const read = (path: string) => readFileSync(new URL(path, import.meta.url), "utf8")
const typesOf = (name: string) =>
  readdirSync(new URL(`../node_modules/${name}/dist`, import.meta.url))
    .filter((file) => file.endsWith(".d.ts"))
    .map((file) => read(`../node_modules/${name}/dist/${file}`))
    .find((text) => text.includes("type UIMessagePart<"))!

/** Returns the parts and the fields of a message in the declarations of the AI SDK that are not known. */
function missingIn(declarations: string): string[] {
  const { statements } = ts.createSourceFile("index.d.ts", declarations, ts.ScriptTarget.Latest, true)
  const named = statements.filter((one) => ts.isTypeAliasDeclaration(one) || ts.isInterfaceDeclaration(one))
  const find = (name: string) => named.find((one) => one.name.text === name) ?? assert.fail(`no type ${name}`)
  // The fields of the outermost objects of a type, also of the types that it names.
  const fieldsOf = (node: ts.Node): ts.PropertySignature[] => {
    if (ts.isPropertySignature(node)) return [node]
    if (ts.isTypeParameterDeclaration(node)) return []
    const name = ts.isTypeReferenceNode(node) || ts.isExpressionWithTypeArguments(node) ? node.getChildAt(0) : undefined
    const target = named.find((one) => one.name.text === name?.getText())
    return [...(target ? [target] : []), ...node.getChildren()].flatMap(fieldsOf)
  }
  const lacking = (owner: string, fields: ts.PropertySignature[]) =>
    fields
      .map(({ name }) => name.getText())
      .filter((name) => name !== "type" && !known[owner]!.includes(name))
      .map((name) => `${owner}.${name}`)
  const union = (find("UIMessagePart") as ts.TypeAliasDeclaration).type as ts.UnionTypeNode
  const ofParts = union.types.flatMap((part) => {
    const fields = fieldsOf(part)
    const literal = fields.find(({ name }) => name.getText() === "type")!.type!.getText()
    const type = literal.slice(1, -1).replace(/\$\{.*/, "*")
    if ([...ignoredParts, ...answerParts].includes(type)) return []
    return type in known ? lacking(type, fields) : [type]
  })
  return [...lacking("message", fieldsOf(find("UIMessage"))), ...ofParts]
}

describe("the check of user messages", () => {
  it("knows each part and field of the AI SDK", () => {
    for (const name of ["ai", "ai-6", "ai-5"]) assert.deepEqual(missingIn(typesOf(name)), [], name)
  })

  it("lacks what a later AI SDK adds", () => {
    const later = typesOf("ai")
      .replace("type FileUIPart = {", "$& bucket?: string;")
      .replace(/interface UIMessage<[^{]*\{/, "$& owner: string;")
      .replace(/type UIMessagePart<[^=]*=/, "type Link = { type: 'link' };\n$& Link |")
    assert.deepEqual(missingIn(later), ["message.owner", "link", "file.bucket"])
  })

  it("takes only prefixes in fileUrls that end their host", () => {
    const mainstem = new Mainstem({ url: "http://127.0.0.1:1" })
    for (const fileUrls of [false, "https://", [""], ["https://files.invalid"]]) {
      assert.throws(
        () => createChats(mainstem, { prefix: "chats/", fileUrls: fileUrls as string[] }),
        /fileUrls is invalid/,
      )
    }
  })
})
