// The steps of earlier attempts, in the form that the AI SDK gives to `prepareStep` and `stopWhen`.
//
// Such steps lack files, contexts and the request. A step that a crash has cut has only plain JSON, and no sources. It
// keeps its `usage` and its metadata only with `stopWhen`, and unless `prepareStep` has chosen the model by a string.
//
// An answer that the user continues also has the finished steps of its earlier runs, but without their `usage`.
import type { ModelMessage, StepResult, ToolSet, UIMessage } from "ai"
import type { NoteField, StepNote } from "../format/progress.ts"
import { nameOf } from "../format/results.ts"
import { modelMessagesOf } from "../run/prepare.ts"
import { hasCollection, needsPacking, packForRecord, unpack } from "./packing.ts"

type Part = UIMessage["parts"][number]
type Content = { type: string; text?: string; dynamic?: boolean | undefined } & Record<string, unknown>

/** The inputs and outputs that JSON has changed: the ID of the call, the field, and its value. */
type Values = [string, "input" | "output", unknown][]

/** Returns what a later attempt cannot take from the events of a step, and the fields that can have a secret. */
export function noteOf<T extends ToolSet>(
  step: StepResult<T>,
  hasShown: (value: unknown) => boolean,
): [StepNote, NoteField[]] {
  const { usage, finishReason, rawFinishReason, model, providerMetadata, sources, warnings, performance } = step
  const { id, timestamp, modelId } = step.response
  const response = { id, timestamp, modelId }
  const details = packForRecord({ providerMetadata, rawFinishReason, sources, warnings, performance, response })
  const values = [
    ...step.toolCalls.map(({ toolCallId, input }) => [toolCallId, "input", input] as const),
    ...step.toolResults.map(({ toolCallId, output }) => [toolCallId, "output", output] as const),
  ].filter(([, , value]) => needsPacking(packForRecord(value) ?? ""))
  const job = { details, values: packForRecord(values) }
  const secrets: NoteField[] = sources.length ? ["details"] : []
  if (hasCollection(job.values ?? "") || !values.every(([, , value]) => hasShown(value))) secrets.push("values")
  return [{ usage: { ...usage, raw: undefined }, finishReason, model, job }, secrets]
}

/** Returns the parts of each call of the model among the last `count` steps of an answer. */
export function callsOfModel(answer: UIMessage | undefined, count: number): Part[][] {
  const steps: Part[][] = []
  for (const part of answer?.parts ?? []) {
    if (part.type === "step-start") steps.push([])
    else if ("toolCallId" in part || /^(text|reasoning|custom)$|file$/.test(part.type)) steps.at(-1)?.push(part)
  }
  return steps.slice(Math.max(0, steps.length - count)).filter((parts) => parts.length)
}

export async function stepResultOf<T extends ToolSet>(
  parts: Part[],
  stepNumber: number,
  { usage = noUsage(), finishReason, model, job }: StepNote,
  tools: T,
): Promise<StepResult<T>> {
  const details = unpack(job?.details) as Partial<StepResult<T>> | undefined
  const content = [...parts.flatMap(contentOf), ...((details?.sources ?? []) as Content[])]
  for (const [id, field, value] of (unpack(job?.values) ?? []) as Values)
    for (const part of content) if (part.toolCallId === id && field in part) part[field] = value
  const ofType = (type: string) => content.filter((part) => part.type === type)
  const textOf = (type: string) => ofType(type).reduce((sum, { text }) => sum + text, "")
  const toolCalls = ofType("tool-call")
  const toolResults = ofType("tool-result")
  const messages: ModelMessage[] = await modelMessagesOf([{ id: "", role: "assistant", parts }], tools)
  return {
    stepNumber,
    model: model ?? { provider: "", modelId: "" },
    content,
    text: textOf("text"),
    reasoning: ofType("reasoning"),
    reasoningText: textOf("reasoning") || undefined,
    files: [],
    sources: [],
    toolCalls,
    staticToolCalls: toolCalls.filter(({ dynamic }) => !dynamic),
    dynamicToolCalls: toolCalls.filter(({ dynamic }) => dynamic),
    toolResults,
    staticToolResults: toolResults.filter(({ dynamic }) => !dynamic),
    dynamicToolResults: toolResults.filter(({ dynamic }) => dynamic),
    finishReason: finishReason ?? (toolCalls.length ? "tool-calls" : "stop"),
    usage,
    performance: { stepTimeMs: 0, responseTimeMs: 0, toolExecutionMs: {} },
    request: {},
    ...details,
    response: { id: "", timestamp: new Date(), modelId: model?.modelId ?? "", ...details?.response, messages },
  } as unknown as StepResult<T>
}

function contentOf(part: Part): Content[] {
  if (part.type === "text" || part.type === "reasoning") return [{ type: part.type, text: part.text }]
  if (!("toolCallId" in part)) return []
  const { toolCallId, input, providerExecuted } = part
  const call = { toolCallId, toolName: nameOf(part), input, providerExecuted, dynamic: part.type === "dynamic-tool" }
  const content: Content[] = [{ type: "tool-call", ...call }]
  if (part.state === "output-available") content.push({ type: "tool-result", ...call, output: part.output })
  if (part.state === "output-error") content.push({ type: "tool-error", ...call, error: new Error(part.errorText) })
  return content
}

function noUsage(): unknown {
  return { inputTokens: 0, outputTokens: 0, totalTokens: 0, inputTokenDetails: {}, outputTokenDetails: {} }
}
