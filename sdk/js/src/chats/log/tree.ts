// The branches of a log. Each entry names its parent, so a reader follows one branch backwards and skips the others.
import type { UIMessage } from "ai"
import { ConflictError, GoneError, ignore } from "../../errors.ts"
import { noop } from "../../streams.ts"
import type { Outcome, Step } from "../format/entries.ts"
import { build } from "../format/messages.ts"
import { toolsOf } from "../format/results.ts"
import { sizeOf } from "../format/sizes.ts"
import { permittedMessage } from "../format/input/permitted.ts"
import type { Log, State } from "./log.ts"

/** The consecutive entries of a branch that make one message. */
export interface Node {
  id: string
  role: UIMessage["role"]
  /** Oldest first. */
  steps: Step[]
  /** The numbers of its first and last entry, and that of the last entry of the message before it. */
  first: number
  last: number
  parent: number | undefined
  /** When the message has reached the log, or its first run has started. */
  time: string | undefined
  /** How its last run has ended. */
  outcome: Outcome | undefined
  /** The IDs of the messages that have become parts of this answer. */
  steered: string[]
}

// Each append repeats the IDs of the waiting messages.
const waitingMax = 100
// To store this number of deleted IDs again costs less than a further read.
const fewIds = 16
// A late result stores the messages after its end again.
const addedMax = 16

/** Returns the messages of the branch that ends with an entry, newest first. */
export async function* nodesFrom(log: Log, leaf: number | undefined): AsyncGenerator<Node, void> {
  let steps: Step[] = []
  for (let number = leaf, last = leaf; number !== undefined;) {
    const step = (await log.get(number).catch(ignore(GoneError))) as (Step & { parent?: number }) | undefined
    if (!step) return // A retention has removed the beginning of the chat.
    const first = number
    steps.push(step)
    // A parent precedes its child, so each walk ends.
    number = step.parent !== undefined && step.parent < number ? step.parent : undefined
    const isFirst = step.type === "message" ? !step.replaces : step.type === "run" && step.continues === undefined
    if (!isFirst) continue
    const ends = steps.filter((step) => step.type === "end")
    const [id, role] =
      step.type === "message"
        ? [step.message.id, step.message.role]
        : [ends.at(-1)?.messageId ?? (step as { id: string }).id, "assistant" as const]
    const steered = ends.flatMap((end) => end.steered ?? [])
    const { time } = step as { time?: string }
    const outcome = ends[0]?.outcome
    yield { id, role, steps: steps.reverse(), first, last: last!, parent: number, time, outcome, steered }
    steps = []
    last = number
  }
}

/** Returns the last `count` messages of the current branch, newest first. */
export async function lastNodes(log: Log, count: number): Promise<Node[]> {
  const nodes = []
  for await (const node of nodesFrom(log, log.state.head)) if (nodes.push(node) >= count) break
  return nodes
}

/**
 * Returns the end at `head`. If its tool goes on, the application can have added messages after it, which are `added`.
 */
export async function lastEnd(log: Log, head: number | undefined) {
  const added: Step[] = []
  for (let number = head; number !== undefined && added.length <= addedMax;) {
    const step = await log.get(number).catch(ignore(GoneError))
    // Another branch can begin at one of the messages.
    if (step?.type === "end" && (!added.length || (step.running && number > (log.state.branches ?? -1))))
      return { end: step, added }
    if (step?.type !== "message") break
    added.unshift(step)
    number = step.parent
  }
  return undefined
}

/** Returns the last entries of the other branches, the one that was left last first. It ends at the entry `since`. */
export async function* otherLeaves(log: Log, since = -1): AsyncGenerator<number, void> {
  const opened = new Set<number | undefined>()
  for (let number = log.state.branches; number !== undefined && number > since;) {
    const entry = await log.expect(number, "branch").catch(ignore(GoneError))
    if (!entry) return
    const { leaf, opens, previous } = entry
    if (!opened.has(leaf)) yield leaf
    opened.add(opens)
    number = previous !== undefined && previous < number ? previous : undefined
  }
}

/** Continues the chat after another entry. The current branch becomes one of the others. */
export function moveHead(log: Log, to: number | undefined): void {
  const { head: leaf, branches: previous } = log.state
  if (leaf !== undefined && leaf !== to) log.state.branches = log.add({ type: "branch", leaf, opens: to, previous })
  log.state.head = to
}

export async function deletedIds(log: Log, state = log.state): Promise<Set<string>> {
  return new Set((await deletions(log, state)).flatMap(({ ids }) => ids))
}

/** Marks messages as deleted. The new entry takes over the small ones before it, so that a reader needs few of them. */
export async function addDeleted(log: Log, ids: string[]): Promise<void> {
  const earlier = await deletions(log, log.state)
  while (earlier[0] && earlier[0].ids.length <= Math.max(fewIds, 2 * ids.length))
    ids = [...earlier.shift()!.ids, ...ids]
  log.state.deleted = log.add({ type: "deleted", ids, previous: earlier[0]?.number })
}

// Returns the entries with the deleted IDs, newest first.
async function deletions(log: Log, state: State): Promise<{ number: number; ids: string[] }[]> {
  const entries = []
  for (let number = state.deleted; number !== undefined;) {
    const entry = await log.expect(number, "deleted").catch(ignore(GoneError))
    if (!entry) break // A retention removes the messages before their deletion.
    entries.push({ number, ids: entry.ids })
    number = entry.previous !== undefined && entry.previous < number ? entry.previous : undefined
  }
  return entries
}

/**
 * Reports whether a message from the browser is the stored one. An edit keeps the ID of a user message, and changes its
 * parts.
 */
export function isSame(node: Node, message: UIMessage, fileUrls?: readonly string[]): boolean {
  const [first] = node.steps
  if (node.id !== message.id || node.role !== message.role) return false
  if (node.role !== "user" || first?.type !== "message") return node.role !== "user"
  const isLike = ({ parts }: UIMessage) => canonical(parts) === canonical(message.parts)
  // A tab's copy of a message of the server has lost what a browser may not send.
  return isLike(first.message) || isLike(permittedMessage(first.message, fileUrls))
}

// Another language or a validation can change the order of the keys.
function canonical(value: unknown): string {
  return JSON.stringify(value, (_, inner: unknown) =>
    inner && typeof inner === "object" && !Array.isArray(inner)
      ? Object.fromEntries(Object.entries(inner).sort(([a], [b]) => (a < b ? -1 : 1)))
      : inner,
  )
}

/** Moves the first `count` waiting messages to the current branch. */
export async function takeWaiting(log: Log, count = Infinity): Promise<void> {
  const taken = log.state.waiting?.splice(0, count)
  for (const { message, time } of await waitingEntries(log, taken)) log.extend({ type: "message", message, time })
  dropWaiting(log, [])
}

/** Returns the entries of waiting messages, except for those that a retention has removed. */
export async function waitingEntries(log: Log, waiting: { entry: number }[] = []) {
  const entries = []
  for (const { entry } of waiting) entries.push(await log.expect(entry, "waiting").catch(ignore(GoneError)))
  return entries.filter((entry) => !!entry)
}

export async function messagesOf(log: Log, waiting?: { entry: number }[]): Promise<UIMessage[]> {
  return (await waitingEntries(log, waiting)).map(({ message }) => message)
}

/**
 * Returns the steering messages that were sent before the last answer ended with a request for approval. Their senders
 * could not see it, so they wait for the decision. Call it only while no run is going on.
 */
export async function behindApproval(log: Log): Promise<string[]> {
  const { waiting = [], head = -1 } = log.state
  const early = waiting.filter(({ asks, entry }) => asks === "steer" && entry < head)
  const [node] = early.length ? await lastNodes(log, 1) : []
  if (node?.steps.at(-1)?.type !== "end" || node.outcome !== "finished" || (await deletedIds(log)).has(node.id))
    return []
  const asks = toolsOf(await build(node.id, node.steps, noop)).some(({ state }) => state === "approval-requested")
  return asks ? early.map(({ id }) => id) : []
}

export function dropWaiting({ state }: Log, ids: string[]): void {
  const rest = state.waiting?.filter(({ id }) => !ids.includes(id))
  state.waiting = rest?.length ? rest : undefined
}

/** Throws if the waiting messages would exceed a size with a further one. Each page of a tab has all of them. */
export async function checkRoomToWait(log: Log, message: UIMessage, bytesMax: number): Promise<void> {
  const others = (await messagesOf(log, log.state.waiting)).filter(({ id }) => id !== message.id)
  if (others.length && sizeOf([...others, message]) > bytesMax)
    throw new ConflictError(`The messages that wait for an answer would exceed ${bytesMax} bytes. Try again later.`)
}

/** Adds a message that follows the running answer. */
export function addWaiting(log: Log, message: UIMessage, asks?: "wait" | "steer"): void {
  log.state.waiting ??= []
  const waiting = log.state.waiting
  if (waiting.length >= waitingMax)
    throw new ConflictError(`${waitingMax} messages wait for an answer. Try again later.`)
  waiting.push({ id: message.id, entry: log.add({ type: "waiting", message }), asks })
}
