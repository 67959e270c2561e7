// What the list of chats shows of one chat. Each change copies it to the labels of the log, so that a listing has it.
import type { UIMessage, UIMessageChunk } from "ai"
import { GoneError, ignore, InvalidRequestError } from "../../errors.ts"
import { typeOf } from "../format/fields.ts"
import { filesOf } from "../format/file-parts.ts"
import { chunksOfEvents } from "../format/formats.ts"
import { toolsOf } from "../format/results.ts"
import type { ChatState, ListedChat } from "../format/views.ts"
import { callsAwaitingBrowser } from "./browser-input.ts"
import type { Log } from "./log.ts"
import { parseObject } from "./metadata.ts"
import { deletedIds, lastNodes } from "./tree.ts"

// The labels of a stream have 1 KiB together.
const titleBytesMax = 256

/** Gives a chat without a title that of its first new user message. */
export async function addTitle(log: Log): Promise<void> {
  if (log.state.title) return
  for (const entry of log.added) {
    if (entry.type !== "message" || entry.message.role !== "user") continue
    const text = titleOf(entry.message)
    if (!text || (await deletedIds(log)).has(entry.message.id)) continue
    log.state.title = { text, message: entry.message.id }
    return
  }
}

/** Returns the time of the last message from the labels of a log, unless they lack it or are out of date. */
export function timeOf({ time = "", timeRun, run }: Record<string, string> = {}): string | undefined {
  const isCurrent = timeRun === run && /^\d{4}-[\d\-T:.]+Z$/.test(time) && Date.parse(time) >= 0
  return isCurrent ? new Date(time).toISOString() : undefined
}

/** Returns a title that the application has chosen, without the white space at its ends. */
export function checkTitle(title: unknown): string {
  const text = typeof title === "string" ? title.trim() : ""
  if (text && fitted(text) === text) return text
  throw new InvalidRequestError(`The title is invalid. Pass Unicode text with 1 to ${titleBytesMax} bytes.`)
}

// Returns the state of a chat, or `undefined` if it has no messages. It reads only the last entry of the branch.
async function stateOf(log: Log): Promise<ChatState | undefined> {
  if (log.state.head === undefined) return undefined
  if (log.state.run?.entry !== undefined) return "running"
  const last = await log.get(log.state.head).catch(ignore(GoneError))
  if (!last) return undefined
  let state: ChatState = "idle"
  if (last.type === "message") {
    if (toolsOf(last.message).some(({ state }) => state === "approval-requested")) state = "needs-approval"
  } else if (last.type === "end") {
    if (last.outcome === "failed" || last.outcome === "lost") state = "failed"
    if (last.outcome === "finished" && hasOpenApproval(chunksOfEvents(last.events, "ag-ui"))) state = "needs-approval"
  } else return state
  const id = last.type === "end" ? last.messageId : last.message.id
  return state !== "idle" && (await deletedIds(log)).has(id) ? "idle" : state
}

/** An empty value removes a label. */
export async function labelsOf(log: Log): Promise<Record<string, string>> {
  const { title, run, time, timeRun, imported, metadata } = log.state
  const state = await stateOf(log)
  const needsResult = state === "idle" && (await awaitsBrowser(log))
  return {
    title: title?.text ?? "",
    state: needsResult ? "needs-approval" : (state ?? ""),
    // Version 0.2.0 keeps this label, so it names the run for which it is valid.
    needsResult: needsResult ? (run?.id ?? "none") : "",
    metadata: metadata ? JSON.stringify(metadata) : "",
    run: run?.id ?? "",
    time: time ?? "",
    timeRun: timeRun ?? "",
    ...(imported && { imported: imported.offset ?? "", importedRun: imported.answer ?? "" }),
  }
}

/** Returns what the list shows of a chat with these labels, or `undefined` if it has no messages. */
export function summaryOf(labels: Record<string, string>): Omit<ListedChat, "id" | "time"> | undefined {
  const { title = "", state, run } = labels
  const needsResult = state === "needs-approval" && labels.needsResult === (run || "none")
  const metadata = labels.metadata && parseObject(() => labels.metadata!)
  return state
    ? { title, state: state as ChatState, ...(needsResult && { needsResult }), ...(metadata && { metadata }) }
    : undefined
}

async function awaitsBrowser(log: Log): Promise<boolean> {
  const [node] = await lastNodes(log, 1)
  return !!node && (await callsAwaitingBrowser(node)).size > 0 && !(await deletedIds(log)).has(node.id)
}

function hasOpenApproval(events: unknown[]): boolean {
  const calls = new Map<string, string>()
  for (const event of events.filter(typeOf) as UIMessageChunk[]) {
    if (event.type === "tool-approval-request") calls.set(event.approvalId, event.toolCallId)
    else if (event.type === "tool-approval-response") calls.delete(event.approvalId)
    else if ("toolCallId" in event && event.type.startsWith("tool-output-")) {
      for (const [approval, call] of calls) if (call === event.toolCallId) calls.delete(approval)
    }
  }
  return calls.size > 0
}

function titleOf({ parts }: UIMessage): string {
  const join = (values: unknown[]) =>
    values
      .filter((value) => typeof value === "string")
      .join(" ")
      .replace(/\s+/g, " ")
      .trim()
  const text = join(parts.map((part) => part.type === "text" && part.text))
  return fitted(text || join(filesOf({ parts }).map(({ part }) => part.filename))).trim()
}

// Cuts a text between two characters, and replaces half a surrogate pair.
function fitted(text: string): string {
  const bytes = new Uint8Array(titleBytesMax)
  const { written } = new TextEncoder().encodeInto(text, bytes)
  return new TextDecoder().decode(bytes.subarray(0, written))
}
