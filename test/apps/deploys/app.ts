// What docs/guides/deploys.md leaves to the application. The model and the tools are those of world.mjs.
import { createOpenAICompatible } from "@ai-sdk/openai-compatible"
import { jsonSchema } from "ai"

export const model = createOpenAICompatible({ name: "world", baseURL: process.env.WORLD!, apiKey: "dummy" })("script")

export function toolsOf(user: string) {
  const tool = (name: string) => ({
    inputSchema: jsonSchema<object>({ type: "object" }),
    async execute(input: object, { toolCallId }: { toolCallId: string }) {
      const body = JSON.stringify({ ...input, name, user, key: toolCallId })
      return (await fetch(`${process.env.WORLD}/tool`, { method: "POST", body })).text()
    },
  })
  return { search: tool("search"), pay: tool("pay") }
}

export const userOf = (_: Request) => Promise.resolve("ada")
