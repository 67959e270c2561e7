// What a browser may add to an answer: approvals, and the results of its own tools.
import { noop } from "../../streams.ts"
import type { Step, ToolResult } from "../format/entries.ts"
import { isFields, typeOf } from "../format/fields.ts"
import { chunksOfEvents } from "../format/formats.ts"
import { build } from "../format/messages.ts"
import { toolsOf } from "../format/results.ts"
import type { Node } from "./tree.ts"

// The AI SDK runs the tools of a step only after such an end.
const toolReasons: unknown[] = ["stop", "tool-calls"]

/** Returns the approvals, and the results of the tools of the browser. */
export async function permittedResults(
  node: Node,
  results: ToolResult[],
  pageTools?: readonly string[],
): Promise<ToolResult[]> {
  if (!results.length) return []
  const own = await (pageTools ? callsOf(node, pageTools) : callsLeftToBrowser(node))
  return results.filter(({ toolCallId, state }) => state === "approval-responded" || own.has(toolCallId))
}

/** Returns the open calls of an answer that only a browser can complete: the position among its calls, by the ID. */
export async function callsAwaitingBrowser(node: Node): Promise<Map<string, number>> {
  if (node.role !== "assistant" || !node.steps.some(mayLeaveCall)) return new Map()
  const own = await callsLeftToBrowser(node)
  const calls = own.size ? toolsOf(await build(node.id, node.steps, noop)) : []
  const isOpen = (state: string) => state === "input-available" || state === "approval-responded"
  return new Map(
    calls.flatMap(({ toolCallId, state }, i) => (own.has(toolCallId) && isOpen(state) ? [[toolCallId, i]] : [])),
  )
}

// Most answers have a result for each call, and need not be built.
function mayLeaveCall(step: Step): boolean {
  if (step.type !== "end") return step.type === "message" && toolsOf(step.message).length > 0
  const open = new Set<string>()
  for (const chunk of chunksOfEvents(step.events, "sse")) {
    if (!("toolCallId" in chunk)) continue
    if (chunk.type.startsWith("tool-output-")) open.delete(chunk.toolCallId)
    else open.add(chunk.toolCallId)
  }
  return open.size > 0
}

async function callsOf({ id, steps }: Node, tools: readonly string[]): Promise<Set<string>> {
  const calls = toolsOf(await build(id, steps, noop)).filter((call) =>
    tools.some((name) => (call.type === "dynamic-tool" ? call.toolName === name : call.type === `tool-${name}`)),
  )
  return new Set(calls.map(({ toolCallId }) => toolCallId))
}

// The log does not say where a tool runs. But the server runs each of its own as soon as it may, so a call that a
// finished run could have run, and has not, is one of the browser.
async function callsLeftToBrowser({ id, steps }: Node): Promise<Set<string>> {
  // No run has seen the approvals after the last one.
  const settled = steps.slice(0, steps.map(({ type }) => type !== "results").lastIndexOf(true) + 1)
  const leftToBrowser = new Set<string>()
  for (const { toolCallId, state, approval, providerExecuted } of toolsOf(await build(id, settled, noop))) {
    const couldRun = state === "input-available" || (state === "approval-responded" && approval?.approved)
    if (couldRun && !providerExecuted && !isWithheld(settled.at(-1)!, toolCallId)) leftToBrowser.add(toolCallId)
  }
  return leftToBrowser
}

// Reports whether the run has been cut short before its tools, or waits for this call with an interrupt of AG-UI. Many
// sources state no reason for their end, and their tools in the browser must work.
function isWithheld(step: Step, toolCallId: string): boolean {
  return (step.type === "end" ? step.events.filter(isFields) : []).some((event) => {
    if (typeOf(event) === "finish") return !!event.finishReason && !toolReasons.includes(event.finishReason)
    const interrupts: unknown = typeOf(event) === "RUN_FINISHED" && isFields(event.outcome) && event.outcome.interrupts
    return Array.isArray(interrupts) && interrupts.some((one) => isFields(one) && one.toolCallId === toolCallId)
  })
}
