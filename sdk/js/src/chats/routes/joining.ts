// The chunks for a tab that joins a run. They must build the message without running its tools again.
import type { UIMessage, UIMessageChunk } from "ai"
import { noop } from "../../streams.ts"
import { Events } from "../format/events.ts"
import { typeOf } from "../format/fields.ts"
import { chunksOfEvents } from "../format/formats.ts"
import { replay, withoutCalls } from "../format/messages.ts"
import { abortChunk, controlOf, Copies, isAttempt, will } from "../format/records.ts"
import { type ToolPart, toolsOf } from "../format/results.ts"
import { restartChunk, Rewinder } from "../format/rewinder.ts"
import { messagesOf, type RunReader } from "../store/polls.ts"

/** Returns `earlier` and the events of a run from its start. A run in another format follows whole at its end. */
export async function* joinRun(
  reader: RunReader,
  name: string,
  earlier: UIMessageChunk[],
  signal: AbortSignal,
): AsyncGenerator<UIMessageChunk, void, void> {
  const copies = new Copies()
  const rewinder = new Rewinder(earlier.length > 0)
  // The tab gets the stored events at once, so it never sees those that an attempt has discarded.
  let stored: UIMessageChunk[] | undefined = []
  for await (const { messages, upToDate, closed } of reader.read<UIMessageChunk>(name, { signal })) {
    for (const record of messages) {
      if (controlOf(record) === "response") return yield* translate(reader, name, earlier, signal)
      for (const effective of copies.add(record)) {
        if (stored && isAttempt(effective)) stored = []
        else if (stored) stored.push(effective)
        else {
          const chunks = await rewinder.add(effective)
          if (!chunks) return yield restartChunk
          for (const chunk of chunks) yield chunk
        }
      }
    }
    if (!stored || !(upToDate || closed)) continue
    for (const event of stored) await rewinder.add(event)
    yield* withoutCalls([...earlier, ...stored.filter((record) => controlOf(record) === undefined)])
    stored = undefined
  }
}

/**
 * Returns the chunks for the tab that has asked. It counts them to resume, but `useChat` rejects a record that is no
 * event. Such a record therefore becomes a chunk without an effect. A tab that can resume does so at an attempt.
 */
export async function* forAsker(
  records: AsyncIterable<UIMessageChunk>,
  continues: boolean,
): AsyncGenerator<UIMessageChunk, void, void> {
  let rewinder: Rewinder | undefined
  for await (const record of records) {
    const mainstem = controlOf(record)
    // Ordinary steps have these records, and `onData` should not get a chunk for them.
    if (["held", "started", "step", "saved"].includes(mainstem ?? "")) {
      yield { type: "message-metadata", messageMetadata: null }
    } else if (mainstem !== undefined) {
      rewinder ??= new Rewinder(continues)
      yield { type: "data-mainstem", data: null, transient: true, mainstem } as UIMessageChunk
    }
    const chunks = rewinder ? await rewinder.add(record) : mainstem === undefined ? [record] : []
    if (!chunks) return yield restartChunk
    for (const chunk of chunks) yield chunk // `yield*` would wrap the array in an async iterator for each token.
  }
}

/** Returns the events of a run, and adds the last one if a full folder had room only for the outcome. */
export async function* withOutcome(
  reader: RunReader,
  name: string,
  events: AsyncIterable<UIMessageChunk>,
  signal: AbortSignal,
): AsyncGenerator<UIMessageChunk, void, void> {
  let hasEnd = false
  for await (const event of events) {
    hasEnd ||= ["finish", "abort", "error"].includes(typeOf(event))
    yield event
  }
  if (hasEnd || signal.aborted) return
  const outcome = (await reader.info(name))?.labels.outcome
  if (outcome === "stopped") yield abortChunk
  if (outcome === "failed") yield will
}

/**
 * Returns the chunks from which `useChat` builds this message. A tab that resumes starts with an empty message, so it
 * needs them before a run that continues the message.
 */
export async function chunksOf({ id, metadata, parts }: UIMessage): Promise<UIMessageChunk[]> {
  const chunks = parts.flatMap((part, i) => chunksOfPart(part, `earlier-${i}`))
  const isKnown = (await knowsApprovalResponses()) ? () => true : isNoApprovalResponse
  return [{ type: "start", messageId: id, messageMetadata: metadata }, ...chunks.filter(isKnown)]
}

// Returns the chunks from which the history builds the message of a run in another format.
async function* translate(reader: RunReader, name: string, earlier: UIMessageChunk[], signal: AbortSignal) {
  const events = new Events()
  let format = "raw"
  for await (const record of messagesOf<{ format: string }>(reader, name, { signal })) {
    if (controlOf(record) === "response") format = record.format
    events.add(record)
  }
  const messageId = events.messageId ?? name.slice(name.lastIndexOf("/") + 1)
  const start: UIMessageChunk[] = earlier.length ? earlier : [{ type: "start", messageId }]
  yield* withoutCalls([...start, ...chunksOfEvents(events.list, format, callsOf(earlier))])
}

// Returns the tool calls of the message that some chunks build, with the decisions on them.
function callsOf(chunks: UIMessageChunk[]) {
  const calls: { toolCallId: string; approval?: { approved: boolean } }[] = []
  for (const chunk of chunks) {
    if (chunk.type === "tool-input-available") calls.push({ toolCallId: chunk.toolCallId })
    if (chunk.type === "tool-approval-response" && calls.length) calls.at(-1)!.approval = chunk
  }
  return calls
}

function chunksOfPart(part: UIMessage["parts"][number], fallbackId: string): UIMessageChunk[] {
  if (part.type === "step-start") return [{ type: "start-step" }]
  if (part.type === "text" || part.type === "reasoning") {
    const id = (part.type === "reasoning" && part.id) || fallbackId
    const citations = part.type === "text" ? part.citations : undefined
    const chunks: UIMessageChunk[] = [
      { type: `${part.type}-start`, id, providerMetadata: part.providerMetadata },
      { type: `${part.type}-delta`, id, delta: part.text },
    ]
    return part.state === "streaming" ? chunks : [...chunks, { type: `${part.type}-end`, id, citations }]
  }
  // The chunk of a file, a source or data has the fields of its part.
  return "toolCallId" in part ? chunksOfTool(part) : [part]
}

function chunksOfTool(part: ToolPart): UIMessageChunk[] {
  const { toolCallId, input, providerExecuted, title, toolMetadata, approval } = part
  const toolName = part.type === "dynamic-tool" ? part.toolName : part.type.slice("tool-".length)
  const call = { toolCallId, providerExecuted, dynamic: part.type === "dynamic-tool" }
  const providerMetadata = part.callProviderMetadata
  const chunks: UIMessageChunk[] = [
    { type: "tool-input-available", ...call, toolName, input: input ?? null, title, toolMetadata, providerMetadata },
  ]
  if (approval) {
    const { id: approvalId, approved, reason, descriptor, requestReason, ...rest } = approval
    chunks.push({
      ...rest,
      type: "tool-approval-request",
      toolCallId,
      approvalId,
      approvalDescriptor: descriptor,
      reason: requestReason,
    })
    if (approved !== undefined) chunks.push({ type: "tool-approval-response", approvalId, approved, reason })
  }
  if (part.state === "output-denied") chunks.push({ type: "tool-output-denied", toolCallId })
  if (part.state !== "output-available" && part.state !== "output-error") return chunks
  const result = { ...call, providerMetadata: part.resultProviderMetadata }
  if (part.state === "output-error")
    return [...chunks, { type: "tool-output-error", ...result, errorText: part.errorText }]
  return [
    ...chunks,
    { type: "tool-output-available", ...result, output: part.output ?? null, preliminary: part.preliminary },
  ]
}

function isNoApprovalResponse({ type }: UIMessageChunk): boolean {
  return type !== "tool-approval-response"
}

// Version 6 of the AI SDK has approvals, but no chunk for the response. Its tabs reject an unknown chunk.
async function knowsApprovalResponses(): Promise<boolean> {
  const chunks: UIMessageChunk[] = [
    { type: "tool-input-available", toolCallId: "c", toolName: "t", input: {} },
    { type: "tool-approval-request", toolCallId: "c", approvalId: "a" },
    { type: "tool-approval-response", approvalId: "a", approved: true },
  ]
  return toolsOf(await replay("m", undefined, chunks, noop))[0]?.state === "approval-responded"
}
