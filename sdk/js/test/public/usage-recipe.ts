// Tests the function streamWithUsage of docs/guides/users.md.
import assert from "node:assert/strict"
import { compileFunction } from "node:vm"
import * as ai from "ai"
import { read } from "./examples.ts"
import { languageModel } from "./frameworks.ts"
import { valuesOf } from "./streams.ts"
import { all, streamOf } from "./support.ts"

type OnUsage = (chargeId: string, tokens: number) => unknown
type StreamWithUsage = (
  messages: ai.UIMessage[],
  options: object,
  onUsage: OnUsage,
) => ReadableStream<ai.UIMessageChunk>

export async function testUsage(): Promise<void> {
  const errors: unknown[] = []
  const code = /^export (function streamWithUsage.*?^})/ms.exec(read("guides/users.md"))![1]!
  const contextExtensions = [{ ...ai, console: { error: (error: unknown) => errors.push(error) } }]
  const streamWithUsage = (compileFunction(`return ${code}`, [], { contextExtensions }) as () => StreamWithUsage)()
  const saying = (text: string) => languageModel(() => valuesOf(streamOf(text)))

  // A database that hangs or fails must not affect the answer.
  const cases = [
    { text: "usual", insert: () => new Promise(() => {}), errorCount: 0 },
    { text: "chosen", prepareStep: () => ({ model: saying("chosen") }), insert: () => assert.fail(), errorCount: 1 },
  ]
  for (const { text, prepareStep, insert, errorCount } of cases) {
    const charges: Record<string, number> = {}
    const onUsage: OnUsage = (chargeId, tokens) => ((charges[chargeId] = tokens), insert())
    const options = { model: saying("usual"), prompt: "Hi", prepareStep, abortSignal: new AbortController().signal }
    const chunks = await all(valuesOf(streamWithUsage([], options, onUsage)))
    const found = chunks.flatMap((chunk): unknown => {
      if (chunk.type === "text-delta") return chunk.delta
      return chunk.type === "message-metadata" ? chunk.messageMetadata : []
    })
    assert.deepEqual(new Set(found), new Set([text, { tokens: charges }]))
    assert.deepEqual(
      [Object.values(charges), chunks.at(-1)?.type, errors.splice(0).length],
      [[2], "finish", errorCount],
    )
  }
}
