// Decides where the messages of a request belong. sdk/chat-scenarios.json has these rules as data.
//
// A request has the messages that its tab knows, and the chat may have changed since. Three terms describe how they
// differ:
//
// - The "match" is the last message of the request that the chat has, in any branch. Two messages match if their IDs
//   and roles are equal. User messages must also have equal parts, except for the last message of the request.
// - The "later" messages are those of the current branch that the branch of the match lacks.
// - A tab is "stale" if it has not shown the last later message. The field `seen` of the request has the IDs of the
//   last messages that the tab has shown.
//
// The last message of the request decides on the change.
//
// It is a new user message. If `seen` has the last later message, the user has removed the later messages on purpose,
// so start a branch after the match. Otherwise add the message to the current branch. Before you add it, move the
// waiting messages to the branch.
//
// It is a user message that the chat has. A request is "plain" if it has neither `messageId` nor the trigger
// `regenerate-message`. The first of these rules that applies decides:
//
// 1. If the request is plain and the stored message is `revised`, the request is late. Change nothing.
// 2. If the parts differ from the stored ones, the request is an edit. Start a branch before the match.
// 3. If the request is plain, it is also late if a later message is a `message` entry, or if a run has `steered` the
//    message. Change nothing.
// 4. Otherwise start a branch after the match.
//
// It is an answer. If this answer is the last message of the chat, add its `results`, and continue it.
//
// Refuse the following requests, and change nothing:
//
// - an edit or a regeneration from a stale tab;
// - a regeneration without `seen` and `messageId`, if there are later user messages;
// - an answer that is deleted, or has later messages, or has fewer parts than the stored one;
// - an approval that the stored answer does not show as requested, with the same ID.
//
// A browser can add only its last user message, approvals, and the results of its own tools.
// The application can name these tools. Otherwise they are the tools whose calls a finished run could have run, and has
// left open. Refuse an answer that has any other result.
import type { UIMessage } from "ai"
import { noop } from "../../streams.ts"
import type { Step } from "../format/entries.ts"
import { typeOf } from "../format/fields.ts"
import { build } from "../format/messages.ts"
import type { ChatsOptions } from "../format/options.ts"
import { type ChatRequest, isNewUserMessage } from "../format/request.ts"
import { resultsOf, toolsOf } from "../format/results.ts"
import { checkResultsSize, sizeOf, takesMore } from "../format/sizes.ts"
import { permittedResults } from "./browser-input.ts"
import type { Log } from "./log.ts"
import { deletedIds, isSame, moveHead, type Node, nodesFrom, otherLeaves } from "./tree.ts"

/**
 * "placed" needs an answer. "late" is a request whose user message is stored and answered. "stale" would hide messages
 * or repeat an approval. "unpermitted" has the result of a tool that is not the browser's own.
 */
export type Placement = "placed" | "late" | "stale" | "unpermitted"

/** The newest stored message that the request has too. */
interface Match {
  node?: Node
  /** Its position in the request, or -1. */
  index: number
  /** The messages of the current branch that follow it, newest first. */
  later: Later[]
}

/** A message without its content, because a search can pass through the whole chat. */
interface Later extends Pick<Node, "id" | "role" | "steered"> {
  isShown: boolean
  /** It was stored whole, and not by a run. */
  isMessage: boolean
}

// A request with only a new user message has nothing to search for. These messages show whether it is a repetition.
const recentMessages = 16
// Among large messages, the search ends earlier, but not within the last two turns.
const recentBytes = 4 * 1024 * 1024
const recentMessagesMin = 4

/** Adds the messages of a request to the log, whose last run must have its end. */
export async function place(log: Log, request: ChatRequest, options: ChatsOptions): Promise<Placement> {
  const { messages, seen } = request
  const last = messages.at(-1)!
  const match = await findMatch(log, request, options)
  const { node, index } = match
  if (match.later.some(({ steered }) => steered.includes(last.id)) || node?.steered.includes(last.id)) return "late"
  const deleted = await deletedIds(log)
  const hidden = node ? match.later.filter((later) => !deleted.has(later.id) && later.isShown) : []
  const hasSeenAll = !hidden.length || seen?.includes(hidden[0]!.id)
  const isStored = index === messages.length - 1

  if (last.role === "assistant") {
    if (hidden.length || deleted.has(last.id) || !isStored) return "stale"
    const placement = await placeContinuation(node!, last, options)
    if (placement !== "placed") return placement
    await goBack(log, match, messages, options)
    return "placed"
  }
  if (isStored) return placeAgain(log, request, node!, { hidden, hasSeenAll }, options)

  // Without `seen`, a tab that has removed messages cannot be told from one that has never had them. Only the first
  // may hide them, so the user message of such a tab goes to the end of the chat.
  if (hasSeenAll) await goBack(log, match, messages, options)
  log.extend({ type: "message", message: last, revised: !isNewUserMessage(request) || undefined })
  return "placed"
}

/** Returns the start and the end of a run that has answered the last message of a request, in any branch. */
export async function findRun(log: Log, { messages }: ChatRequest, id: string): Promise<Step[] | undefined> {
  const runIn = ({ steps }: Node) => {
    const index = steps.findIndex((step) => step.type === "run" && step.id === id)
    return index >= 0 ? steps.slice(index, index + 2) : undefined
  }
  let fork: number | undefined
  const endsRecent = recentCounter()
  for await (const node of nodesFrom(log, log.state.head)) {
    const run = runIn(node)
    if (run) return run
    if (node.id === messages.at(-1)?.id) fork ??= node.parent ?? -1
    if (endsRecent(node)) break
  }
  if (fork !== undefined) {
    for await (const leaf of otherLeaves(log, fork)) {
      for await (const node of nodesFrom(log, leaf)) {
        if (node.last <= fork) break
        const run = runIn(node)
        if (run) return run
      }
    }
  }
  return log.state.run?.id === id ? [] : undefined
}

// Returns a function that takes messages, newest first, and reports whether one is the last of the recent ones.
function recentCounter(): (node: Node) => boolean {
  let count = 0
  let bytes = 0
  return ({ steps }) => {
    bytes += sizeOf(steps)
    return ++count >= (bytes < recentBytes ? recentMessages : recentMessagesMin)
  }
}

function placeAgain(
  log: Log,
  request: ChatRequest,
  node: Node,
  { hidden, hasSeenAll }: { hidden: Later[]; hasSeenAll: boolean | undefined },
  { fileUrls }: ChatsOptions,
): Placement {
  const message = request.messages.at(-1)!
  const isEdit = !isSame(node, message, fileUrls)
  const revised = node.steps.some((step) => step.type === "message" && step.revised) || undefined
  // An edit or a regeneration has overtaken the request that first sent the user message.
  if (revised && isNewUserMessage(request)) return "late"
  // A later request of the tab has brought the user message and its answer first.
  if (!isEdit && isNewUserMessage(request) && hidden.some(({ isMessage }) => isMessage)) return "late"
  // Without an ID, regenerate means the last answer that the tab has.
  const meansLast = !isEdit && !request.messageId
  const isRepetition = !isEdit && isNewUserMessage(request)
  if (!isRepetition && !(hasSeenAll ?? !(meansLast && hidden.some(({ role }) => role === "user")))) return "stale"
  moveHead(log, isEdit ? node.parent : node.last)
  if (isEdit) log.extend({ type: "message", message, revised })
  return "placed"
}

async function findMatch(log: Log, request: ChatRequest, { fileUrls }: ChatsOptions): Promise<Match> {
  const { messages } = request
  const indexes = new Map(messages.map(({ id }, i) => [id, i]))
  const indexOf = (node: Node) => {
    const index = indexes.get(node.id) ?? -1
    const isEdit = index === messages.length - 1 && node.role === "user" && messages[index]!.role === "user"
    return index >= 0 && (isEdit || isSame(node, messages[index]!, fileUrls)) ? index : -1
  }
  const match: Match = { index: -1, later: [] }
  const endsRecent = recentCounter()
  for await (const node of nodesFrom(log, log.state.head)) {
    match.index = indexOf(node)
    if (match.index >= 0) match.node = node
    if (match.node) break
    const { id, role, steered, steps } = node
    match.later.push({ id, role, steered, isShown: isShown(node), isMessage: steps[0]!.type === "message" })
    if (messages.length === 1 && isNewUserMessage(request) && endsRecent(node)) break
  }
  if (match.index >= messages.length - (isNewUserMessage(request) ? 2 : 1)) return match

  // The tab can show another branch.
  const fork = match.node?.last ?? -1
  for await (const leaf of otherLeaves(log, fork)) {
    for await (const node of nodesFrom(log, leaf)) {
      if (node.last <= fork) break
      if (indexOf(node) > match.index) Object.assign(match, { node, index: indexOf(node) })
      if (indexOf(node) >= 0) break
    }
  }
  return match
}

// Continues the chat after the match.
async function goBack(log: Log, { node, index }: Match, messages: UIMessage[], options: ChatsOptions): Promise<void> {
  if (!node) return
  moveHead(log, node.last)
  await complete(log, node, messages[index]!, options)
}

// Adds the tool results of the browser to an answer.
async function complete(log: Log, node: Node, ofBrowser: UIMessage, options: ChatsOptions): Promise<void> {
  if (node.role !== "assistant" || !toolsOf(ofBrowser).length) return
  const stored = await build(node.id, node.steps, noop)
  const results = await permittedResults(node, stored ? resultsOf(stored, ofBrowser) : [], options.pageTools)
  if (results.length && takesMore(node.steps, results, options)) log.extend({ type: "results", results })
}

async function placeContinuation(node: Node, ofBrowser: UIMessage, options: ChatsOptions): Promise<Placement> {
  const stored = await build(node.id, node.steps, noop)
  if (stored && countParts(stored) > countParts(ofBrowser)) return "stale"
  const results = stored ? resultsOf(stored, ofBrowser) : []
  if ((await permittedResults(node, results, options.pageTools)).length < results.length) return "unpermitted"
  checkResultsSize(node.steps, results, options)
  const calls = new Map(toolsOf(stored).map((call) => [call.toolCallId, call]))
  const areApprovalsValid = toolsOf(ofBrowser).every(({ toolCallId, state, approval }) => {
    const call = calls.get(toolCallId)
    if (state !== "approval-responded") return true
    if (call?.state === "approval-requested") return results.some((result) => result.toolCallId === toolCallId)
    if (call?.approval?.approved === undefined) return false
    // A run has ended without a result for this call, and the tab has completed another one.
    return call.state === state && call.approval.approved === approval?.approved && !!results.length
  })
  return areApprovalsValid ? "placed" : "stale"
}

function countParts({ parts }: UIMessage): number {
  return parts.filter((part) => part.type !== "step-start" && !("state" in part && part.state === "input-streaming"))
    .length
}

/** A run can end before its first event. */
export function isShown({ steps }: Node): boolean {
  const begins = (events: unknown[]) => events.length > 0 && !["abort", "error"].includes(typeOf(events[0]))
  return steps.some((step) => step.type === "message" || (step.type === "end" && begins(step.events)))
}
