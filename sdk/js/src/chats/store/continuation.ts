// Prepares an incomplete answer for a run that continues it. Its last end gives way to one that has only the finished
// steps. docs/design/chat-format.md has the entries, in "Continue an answer".
//
// The second `end` has no `afterError`, and these events:
//
// 1. A `start`, and what an attempt would keep if the run had no `finish`, `error` and `abort`. Take them from the
//    first `end` with its `afterError`, where a call counts as held if its error says that it was not started. Take
//    them from the stream of the run if this keeps more, for example a saved text.
// 2. Each `steering-message` that these events lack.
// 3. `tool-output-denied` for each denied call without a result, and its error for each other call that has no result
//    and waits for no approval. So no decision is carried out twice.
//
// After the finish reason `length`, all events of the first `end` take the place of items 1 and 2, and no open call has
// started. Until the answer has further content, its model also gets a last user message that asks it to go on.
//
// A model does not get a continued answer that has no parts. While the new run is in progress, the answer has no
// outcome.
import type { UIMessage, UIMessageChunk } from "ai"
import { hasEffect } from "../../adapters/effects.ts"
import { ignore, NotFoundError } from "../../errors.ts"
import { noop } from "../../streams.ts"
import { endingOf } from "../format/endings.ts"
import type { Step } from "../format/entries.ts"
import { isFields, typeOf } from "../format/fields.ts"
import { build } from "../format/messages.ts"
import { callIdOf, Progress } from "../format/progress.ts"
import { format } from "../format/records.ts"
import type { ChatRequest } from "../format/request.ts"
import { interruptedText, toolsOf, unstartedText } from "../format/results.ts"
import { sizeOf } from "../format/sizes.ts"
import type { Log } from "../log/log.ts"
import { isShown, type Placement } from "../log/placement.ts"
import { deletedIds, moveHead, type Node, nodesFrom } from "../log/tree.ts"
import type { Chat } from "./chat.ts"

type End = Extract<Step, { type: "end" }>

/** Like `place`. "late": the answer now waits for an approval, and needs no model. */
export async function placeUnfinished(chat: Chat, log: Log, { messages }: ChatRequest): Promise<Placement> {
  const { id, role } = messages.at(-1)!
  const { node, outcome = "finished" } = await lastShown(log)
  if (node?.id !== id || node.role !== role || log.state.waiting) return "stale"
  const isAtLimit = endingOf(node.steps)?.finishReason === "length"
  if (outcome === "finished" && !isAtLimit) return "stale"
  // The answer has no message, so it begins again.
  if (role === "user") {
    moveHead(log, node.last)
    return "placed"
  }
  const [start, end] = node.steps.slice(-2) as (Step & { parent?: number })[]
  if (start?.type !== "run" || start.format !== format || end?.type !== "end") return "stale"
  const unstarted = unstartedOf(end)
  // A model that writes its last step again would reach the same limit.
  const events = isAtLimit ? [...end.events] : await finishedEvents(chat, start.id, end, unstarted)
  const message = await build(id, [...node.steps.slice(0, -1), { ...end, outcome: "finished", events }], noop)
  const calls = toolsOf(message)
  const waits = calls.some(({ state }) => state === "approval-requested")
  // An approval that has reached one run must not reach a second one.
  for (const { toolCallId, type, state, approval } of calls) {
    const dynamic = type === "dynamic-tool" || undefined
    const errorText = isAtLimit || unstarted.has(toolCallId) ? unstartedText : interruptedText
    if (state === "approval-responded" && !approval.approved) events.push({ type: "tool-output-denied", toolCallId })
    else if (state === "approval-responded" || state === "input-available")
      events.push({ type: "tool-output-error", toolCallId, errorText, dynamic })
  }
  // A request for approval must not be in two versions, because the user could approve it in both.
  if (!waits && lengthOfText(await build(id, node.steps, noop)) > lengthOfText(message)) {
    // The text that the user has read stays as a version, so the answer goes on in a copy.
    moveHead(log, node.parent)
    for (const step of node.steps.slice(0, -1)) log.extend(step)
  } else {
    moveHead(log, node.last)
    log.state.head = end.parent
  }
  log.extend({ ...end, events, afterError: undefined, ...(waits && { outcome: "finished", running: undefined }) })
  return waits ? "late" : "placed"
}

function lengthOfText(message: UIMessage | undefined): number {
  const texts = message?.parts.filter((part) => part.type === "text" || part.type === "reasoning") ?? []
  return texts.reduce((sum, { text }) => sum + text.length, 0)
}

// Returns the last message that a tab shows, with the outcome that it shows there.
async function lastShown(log: Log): Promise<{ node?: Node; outcome?: Node["outcome"] }> {
  const deleted = await deletedIds(log)
  let outcome: Node["outcome"]
  for await (const node of nodesFrom(log, log.state.head)) {
    if (deleted.has(node.id)) continue
    outcome ??= node.outcome
    if (isShown(node)) return { node, outcome }
  }
  return {}
}

// Only the stream shows what `run.save` has kept, and the text after an error. Only the end has the late results, and
// the stream expires.
async function finishedEvents(chat: Chat, runId: string, end: End, unstarted: Set<unknown>): Promise<UIMessageChunk[]> {
  const all = withHidden(end.events as UIMessageChunk[], (end.afterError ?? []) as UIMessageChunk[])
  const calls = new Map(all.map((event) => [typeOf(event) === "tool-input-available" && callIdOf(event), event]))
  const held = new Map([...unstarted].map((id) => [calls.get(id as string), { mainstem: "held", toolCallId: id }]))
  const ofEnd = await keptOf(all.flatMap((event) => (held.has(event) ? [held.get(event), event] : [event])))

  const name = chat.runs.nameOf(runId)
  const records = (await chat.mainstem.info(name)) ? recordsOf(chat, name) : []
  const ofStream = (await keptOf(records).catch(ignore(NotFoundError))) ?? []
  const effects = (events: UIMessageChunk[]) => events.filter(hasEffect).length
  const kept = effects(ofStream) >= effects(ofEnd) && sizeOf(ofStream) > sizeOf(ofEnd) ? ofStream : ofEnd

  // The log has no other copy of a user message that has steered the dropped step.
  const steering = (events: UIMessageChunk[]) => events.filter((event) => typeOf(event) === "steering-message")
  const hasStart = kept.some(({ type }) => type === "start")
  const opening = hasStart ? [] : [{ type: "start", messageId: end.messageId } as const]
  return [...opening, ...kept, ...steering(all).slice(steering(kept).length)]
}

// The end can have the result of a hidden call before its error, and so before the call.
function withHidden(shown: UIMessageChunk[], hidden: UIMessageChunk[]): UIMessageChunk[] {
  const idsOf = (events: UIMessageChunk[]) =>
    new Set(events.filter((event) => typeOf(event) === "tool-input-available").map(callIdOf))
  const ofShown = idsOf(shown)
  const ofHidden = idsOf(hidden)
  const isEarly = (event: UIMessageChunk) =>
    typeOf(event).startsWith("tool-output-") && ofHidden.has(callIdOf(event)) && !ofShown.has(callIdOf(event))
  return [...shown.filter((event) => !isEarly(event)), ...hidden, ...shown.filter(isEarly)]
}

// Returns the IDs of the calls whose tools have certainly not started. A later step can use an ID again.
function unstartedOf({ events }: End): Set<unknown> {
  const last = new Map(events.filter(isFields).map((event) => [event.toolCallId, event]))
  return new Set([...last].flatMap(([id, { errorText }]) => (errorText === unstartedText ? [id] : [])))
}

// Returns what an attempt would keep if the run had lost its server in place of its end.
async function keptOf(records: Iterable<unknown> | AsyncIterable<unknown>): Promise<UIMessageChunk[]> {
  const progress = new Progress()
  for await (const record of records) {
    if (["finish", "abort"].includes(typeOf(record))) break
    // A loop can go on after an error, and run further tools.
    if (typeOf(record) !== "error") progress.add(record)
  }
  return progress.kept().events
}

// `messages` would throw at the end of a run that has failed.
async function* recordsOf(chat: Chat, name: string): AsyncGenerator {
  for await (const batch of chat.mainstem.read(name, { live: false })) yield* batch.messages
}
