// What a page may add to a chat whose context comes from the store: questions, approvals, and the results of its own
// tools. A page that supplies the context can tell the model anything, so these rules would not restrict it.
import type { UIMessage } from "ai"
import { InvalidRequestError } from "../../errors.ts"
import { noop } from "../../streams.ts"
import { isFields, typeOf } from "./formats.ts"
import type { Step, ToolResult } from "./log.ts"
import { build, toolsOf } from "./messages.ts"
import type { Node } from "./tree.ts"

const answerPart = /^(tool-.*|dynamic-tool|reasoning|reasoning-file|steering-message)$/s
// After a step with such an end, the AI SDK runs no tool.
const cutReasons: unknown[] = ["length", "content-filter", "error"]

/** Throws if a question has a part that only a model makes. Pages and applications would take it for the model's. */
export function checkQuestion({ role, parts }: UIMessage): void {
  if (role === "user" && parts.some((part) => answerPart.test(part.type) || "toolCallId" in part)) {
    throw new InvalidRequestError("The question has a part of an answer, such as a tool call. Send text, files and data.")
  }
}

/**
 * Returns the approvals, and the results of the tools of the page. The log does not say where a tool runs. But the server
 * runs each of its own as soon as it may, so a call that a finished run could have run, and has not, is one of the page.
 */
export async function permittedResults({ id, steps }: Node, results: ToolResult[]): Promise<ToolResult[]> {
  if (!results.length) return []
  // No run has seen the approvals after the last one.
  const settled = steps.slice(0, steps.map(({ type }) => type !== "results").lastIndexOf(true) + 1)
  const leftToPage = new Set<string>()
  for (const { toolCallId, state, approval, providerExecuted } of toolsOf(await build(id, settled, noop))) {
    const couldRun = state === "input-available" || (state === "approval-responded" && approval?.approved)
    if (couldRun && !providerExecuted && !isWithheld(settled.at(-1)!, toolCallId)) leftToPage.add(toolCallId)
  }
  return results.filter(({ toolCallId, state }) => state === "approval-responded" || leftToPage.has(toolCallId))
}

// Reports whether the run has been cut short before its tools, or waits for this call with an interrupt of AG-UI.
function isWithheld(step: Step, toolCallId: string): boolean {
  return (step.type === "end" ? step.events.filter(isFields) : []).some((event) => {
    if (typeOf(event) === "finish") return cutReasons.includes(event.finishReason)
    const interrupts: unknown = typeOf(event) === "RUN_FINISHED" && isFields(event.outcome) && event.outcome.interrupts
    return Array.isArray(interrupts) && interrupts.some((one) => isFields(one) && one.toolCallId === toolCallId)
  })
}
