// Reads the end of a response from the model itself. The AI SDK reports a step only after its tools, so a crash during
// a tool would lose the tokens of the step, and a `stopWhen` would let the loop go on.
import type { LanguageModel } from "ai"
import type { StepNote } from "../format/progress.ts"
import { packForRecord } from "./packing.ts"

export type Model = Extract<LanguageModel, { specificationVersion: "v3" }>
type Part = Awaited<ReturnType<Model["doStream"]>>["stream"] extends ReadableStream<infer P> ? P : never
export type Finish = Extract<Part, { type: "finish" }>

/** Returns a model that calls `onEnd` before the loop gets the end of a response. */
export function observed(own: Exclude<LanguageModel, string>, onEnd: (note: StepNote) => Promise<void>): LanguageModel {
  const model = own as Model
  const doStream: Model["doStream"] = async (options) => {
    const { stream, ...rest } = await model.doStream(options)
    let response = {}
    const transform = async (part: Part, output: TransformStreamDefaultController<Part>) => {
      if (part.type === "response-metadata") {
        const fields = Object.entries({ id: part.id, timestamp: part.timestamp, modelId: part.modelId })
        response = { ...response, ...Object.fromEntries(fields.filter(([, value]) => value != null)) }
      }
      const { provider, modelId } = model
      if (part.type === "finish") await onEnd({ ...noteOfEnd(part, response), model: { provider, modelId } })
      output.enqueue(part)
    }
    return { ...rest, stream: stream.pipeThrough(new TransformStream({ transform })) }
  }
  return withStream(model, doStream)
}

/** Unlike `wrapLanguageModel`, it keeps the specification of the model, which the loop may still have to convert. */
export function withStream(model: Model, doStream: Model["doStream"]): LanguageModel {
  return {
    specificationVersion: model.specificationVersion,
    // A model that falls back on another one changes its names during a call.
    get provider() {
      return model.provider
    },
    get modelId() {
      return model.modelId
    },
    supportedUrls: model.supportedUrls,
    doGenerate: (options: Parameters<Model["doGenerate"]>[0]) => model.doGenerate(options),
    doStream,
  }
}

function noteOfEnd({ usage, finishReason, providerMetadata }: Finish, response: object): StepNote {
  const job = { details: packForRecord({ providerMetadata, rawFinishReason: finishReason.raw, response }) }
  // The specification v2 has the numbers that a step has.
  if (typeof finishReason === "string")
    return { usage: { ...usage, inputTokenDetails: {}, outputTokenDetails: {} }, finishReason, job }
  const { inputTokens: input, outputTokens: output } = usage
  return {
    usage: {
      inputTokens: input.total,
      inputTokenDetails: {
        noCacheTokens: input.noCache,
        cacheReadTokens: input.cacheRead,
        cacheWriteTokens: input.cacheWrite,
      },
      outputTokens: output.total,
      outputTokenDetails: { textTokens: output.text, reasoningTokens: output.reasoning },
      totalTokens: (input.total ?? output.total) === undefined ? undefined : (input.total ?? 0) + (output.total ?? 0),
    },
    finishReason: finishReason.unified,
    job,
  }
}
