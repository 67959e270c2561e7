// Records the tokens of each call of a model, for docs/guides/database.md. It works with the versions 6 and 7 of the AI SDK.
import { createUIMessageStream, streamText, wrapLanguageModel } from "ai"
import type { LanguageModel, LanguageModelMiddleware, ToolSet, UIMessage, UIMessageStreamWriter } from "ai"

/**
 * Calls `streamText` with the options. After each call of the model, it adds the tokens of this call to
 * `metadata.tokens` of the answer, under a new random ID. It also passes both values to `onUsage`.
 */
export function streamWithUsage<Tools extends ToolSet>(
  originalMessages: UIMessage[],
  options: Parameters<typeof streamText<Tools>>[0],
  onUsage?: (chargeId: string, tokens: number) => unknown,
) {
  function execute({ writer }: { writer: UIMessageStreamWriter }) {
    async function record(tokens: number) {
      const chargeId = crypto.randomUUID()
      writer.write({ type: "message-metadata", messageMetadata: { tokens: { [chargeId]: tokens } } })
      await onUsage?.(chargeId, tokens)
    }
    const prepareStep: typeof options.prepareStep = async (step) => {
      const settings = await options.prepareStep?.(step) // It can choose another model.
      return { ...settings, model: withCounter(settings?.model ?? options.model, record) }
    }
    writer.merge(streamText<Tools>({ ...options, prepareStep }).toUIMessageStream())
  }
  return createUIMessageStream({ originalMessages, execute })
}

function withCounter(model: LanguageModel, record: (tokens: number) => Promise<void>): LanguageModel {
  if (typeof model === "string" || model.specificationVersion === "v2") {
    throw new TypeError("streamWithUsage needs a model object from a provider's package for AI SDK 6 or later.")
  }
  const wrapStream: LanguageModelMiddleware["wrapStream"] = async ({ doStream }) => {
    const result = await doStream()
    const stream: typeof result.stream = result.stream.pipeThrough(new TransformStream({
      transform(chunk, output) {
        if (chunk.type === "finish") {
          const tokens = (chunk.usage.inputTokens.total ?? 0) + (chunk.usage.outputTokens.total ?? 0)
          // Without await, so that a slow database cannot delay the answer.
          if (tokens > 0) record(tokens).catch(console.error)
        }
        output.enqueue(chunk)
      },
    }))
    return { ...result, stream }
  }
  return wrapLanguageModel({ model, middleware: { specificationVersion: "v3", wrapStream } })
}
