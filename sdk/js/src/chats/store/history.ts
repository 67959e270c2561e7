// What an application reads from a log, and the changes that it makes without a model.
import type { UIMessage } from "ai"
import { report } from "../../adapters/shared.ts"
import { ConflictError, GoneError, ignore, InvalidRequestError } from "../../errors.ts"
import { withEndedTexts } from "../format/cut-step.ts"
import { type Ending, endingOf } from "../format/endings.ts"
import { build, settleEarlierTools, settleTools } from "../format/messages.ts"
import { sizeOf } from "../format/sizes.ts"
import type { HistoryPage } from "../format/views.ts"
import type { Log } from "../log/log.ts"
import { checkMetadata, metadataRows, setMetadata } from "../log/metadata.ts"
import { checkTitle } from "../log/summary.ts"
import {
  behindApproval,
  addDeleted,
  addWaiting,
  deletedIds,
  dropWaiting,
  lastNodes,
  moveHead,
  type Node,
  nodesFrom,
  otherLeaves,
  waitingEntries,
} from "../log/tree.ts"
import { branchOf, versionsOf } from "../log/versions.ts"
import type { Chat } from "./chat.ts"
import { oldCursorOf } from "./stored/old-format.ts"

/** The options of `chats.history`. */
export interface PageOptions {
  /**
   * For pagination, pass the `before` of the previous result.
   *
   * @defaultValue the end of the chat.
   */
  before?: string | null | undefined
  /**
   * The number of turns.
   *
   * @defaultValue `25`.
   */
  limit?: number
  /**
   * Reads another branch without switching to it. Pass an ID from `chats.branches` or from `versions`.
   *
   * ```ts
   * const [other] = await chats.branches(id)
   * if (other) show(await chats.history(id, { branch: other.id }))
   * ```
   *
   * @defaultValue the current branch.
   */
  branch?: string | null | undefined
}

/** A course of the chat that an edit or a regeneration has left. */
export interface Branch<M extends UIMessage = UIMessage> {
  /** The ID for `chats.openBranch`, and for the option `branch`. */
  id: string
  /** The ID of the last message that the current branch has too, if any. */
  after: string | undefined
  /** The first message that differs from the current branch. */
  message: M
}

/** A message that a tab shows. `outcome` and `ending` are those of its answer if this has no message. */
export interface Shown {
  node: Node
  message: UIMessage
  outcome: "stopped" | "failed" | "lost" | undefined
  ending: Ending | undefined
}

/** The last messages of a branch, newest first. */
interface Turns {
  shown: Shown[]
  before: number | undefined
  /** The message before them, if the caller has it. */
  kept?: Shown
}

export const pageTurns = 25
// A turn has a user message, the start and the end of a run, and two states.
const entriesPerTurn = 5
/** A chat without user messages has pages and a window too. */
export const messagesPerTurnMax = 10

/** The most turns and bytes of a page. */
export interface PageLimits {
  turns: number
  bytes: number
}

/**
 * Counts the bytes of messages, newest first. It takes the first turn whatever its size is, so each chat has a page and
 * a window.
 */
export class Room {
  #bytesLeft: number
  #count = 0
  #hasTurn = false

  constructor(bytes: number) {
    this.#bytesLeft = bytes
  }

  /** Reports whether the next message fits. */
  takes({ role, steps }: Node): boolean {
    if (this.#bytesLeft === Infinity) return true
    this.#bytesLeft -= sizeOf(steps)
    const fits = this.#bytesLeft >= 0 || (!this.#hasTurn && this.#count < messagesPerTurnMax)
    this.#count++
    this.#hasTurn ||= role === "user"
    return fits
  }
}

/** Returns how many messages, newest first, make whole turns. Without a user message, these are all. */
export function wholeTurnsIn(nodes: Node[]): number {
  return nodes.map(({ role }) => role).lastIndexOf("user") + 1 || nodes.length
}

/** Returns the number of entries that the first read for a page takes. */
export function pageEntries(limit: number): number {
  // The default page takes one request. More would be wasted after an edit of an early user message, and in an imported
  // chat.
  return (Math.min(pageTurns, Math.ceil(limit)) + 1) * entriesPerTurn
}

/**
 * Returns a page of the history, and the offset of the log. It includes the message that a running answer continues.
 */
export async function readPage(
  chat: Chat,
  options: PageOptions,
  bytes: number,
): Promise<{ page: HistoryPage; offset?: string }> {
  const { before, branch, limit = pageTurns } = options
  if (!(limit >= 1)) throw new InvalidRequestError("limit is invalid. Pass a number of at least 1.")
  const entries = before || branch ? 1 : pageEntries(limit)
  return chat.read(
    async (log) => {
      if (before || branch) {
        const leaf = before?.includes("~")
          ? await oldCursorOf(chat.mainstem, chat.folder, log, before)
          : await entryOf(log, await branchOf(log, (before || branch)!)).catch(ignore(GoneError))
        const turns = await lastTurns(chat, log, leaf, { turns: limit, bytes })
        const page = await withDetails(log, turns, pageWith(turns))
        return { page: { ...page, messages: page.messages.map(settleTools) } }
      }
      const isAnswering = !(await chat.runs.end(log))
      const turns = await lastTurns(chat, log, log.state.head, { turns: limit, bytes })
      return { page: await lastPage(log, turns, isAnswering), offset: log.offset }
    },
    { entries },
  )
}

/** Builds the messages of one page. It ends before the first message for which `isKept` is true. */
export async function lastTurns(
  chat: Chat,
  log: Log,
  leaf: number | undefined,
  { turns: limit, bytes }: PageLimits,
  isKept?: (shown: Shown) => Promise<boolean>,
): Promise<Turns> {
  const deleted = await deletedIds(log)
  const shown: Shown[] = []
  const room = new Room(bytes)
  let turns = 0
  let outcome: Node["outcome"]
  let ending: Ending | undefined
  for await (const node of nodesFrom(log, leaf)) {
    if (deleted.has(node.id)) continue
    // A run that continues the message takes back its outcome.
    if (!outcome && node.steps.at(-1)!.type !== "run") {
      outcome = node.outcome
      ending = endingOf(node.steps)
    }
    const message = await build(node.id, node.steps, (error) => {
      outcome = "failed"
      report(error, chat.options)
    })
    if (!message) continue
    const one = {
      node,
      message: withEndedTexts(message),
      outcome: outcome === "finished" ? undefined : outcome,
      ending,
    }
    outcome = undefined
    ending = undefined
    if (await isKept?.(one)) return { shown, before: undefined, kept: one }
    if (!room.takes(node)) {
      shown.length = wholeTurnsIn(shown.map(({ node }) => node))
      return { shown, before: shown.at(-1)!.node.parent }
    }
    shown.push(one)
    if (node.role === "user") turns++
    if (turns >= limit || shown.length >= limit * messagesPerTurnMax) return { shown, before: node.parent }
  }
  return { shown, before: undefined }
}

/** Returns the whole page with the last turns of the current branch. */
export async function lastPage(log: Log, turns: Turns, isAnswering: boolean): Promise<HistoryPage> {
  return withDetails(log, turns, await withEnd(log, turns, isAnswering))
}

/**
 * Returns the last turns of the current branch with the running answer, the waiting messages and the chat's metadata.
 */
export async function withEnd(log: Log, turns: Turns, isAnswering: boolean): Promise<HistoryPage> {
  const { metadata, run } = log.state
  const page: HistoryPage = { ...pageWith(turns), ...(metadata && { metadata }) }
  const waiting: UIMessage[] = []
  for (const { message, time } of await waitingEntries(log, log.state.waiting)) {
    waiting.push(message)
    if (time) page.times = { ...page.times, [message.id]: time }
  }
  if (isAnswering) return { ...page, isAnswering, answerId: run!.id, ...(waiting.length && { waiting }) }
  if ((await behindApproval(log)).length) return { ...page, waiting }
  return { ...page, messages: settleEarlierTools([...page.messages, ...waiting]) }
}

function pageWith({ shown, before }: Turns): HistoryPage {
  const outcomes = shown.flatMap(({ message, outcome }) => (outcome ? [[message.id, outcome] as const] : []))
  const endings = shown.flatMap(({ message, ending }) => (ending ? [[message.id, ending] as const] : []))
  const times = shown.flatMap(({ message, node }) => (node.time ? [[message.id, node.time] as const] : []))
  const attempts = shown.flatMap(({ message, node }) => {
    const count = Math.max(1, ...node.steps.map((step) => (step.type === "end" && step.attempts) || 1))
    return count > 1 ? [[message.id, count] as const] : []
  })
  return {
    messages: settleEarlierTools(shown.map(({ message }) => message).reverse()),
    before: before?.toString(),
    isAnswering: false,
    ...(outcomes.length && { outcomes: Object.fromEntries(outcomes) }),
    ...(endings.length && { endings: Object.fromEntries(endings) }),
    ...(times.length && { times: Object.fromEntries(times) }),
    ...(attempts.length && { attempts: Object.fromEntries(attempts) }),
  }
}

async function withDetails(log: Log, { shown }: Turns, page: HistoryPage): Promise<HistoryPage> {
  const versions = (
    await versionsOf(
      log,
      shown.map(({ node }) => node),
    )
  ).filter(([, { branches }]) => branches.length > 1)
  const ids = new Set([...page.messages, ...(page.waiting ?? [])].map(({ id }) => id))
  const rows = (await metadataRows(log)).filter(({ id, values }) => ids.has(id) && Object.keys(values).length)
  return {
    ...page,
    ...(versions.length && { versions: Object.fromEntries(versions) }),
    ...(log.state.metadata && { metadata: log.state.metadata }),
    ...(rows.length && { messageMetadata: Object.fromEntries(rows.map(({ id, values }) => [id, values])) }),
  }
}

/** Returns the message that the last run continues, if that run has this ID. */
export async function continuedBy(chat: Chat, log: Log, id: string): Promise<UIMessage | undefined> {
  const [node] = await lastNodes(log, 1)
  const index = node?.steps.findIndex((step) => step.type === "run" && step.id === id) ?? -1
  return index > 0 ? build(node!.id, node!.steps.slice(0, index), (error) => report(error, chat.options)) : undefined
}

export async function listBranches(chat: Chat, log: Log, limit: number): Promise<Branch[]> {
  const deleted = await deletedIds(log)
  const current = nodesFrom(log, log.state.head)
  const firsts = new Set<number>()
  let oldest = Infinity
  const branches: Branch[] = []
  for await (const leaf of otherLeaves(log)) {
    let first: Node | undefined
    let after: string | undefined
    for await (const node of nodesFrom(log, leaf)) {
      while (oldest > node.first) {
        oldest = (await current.next()).value?.first ?? -1
        firsts.add(oldest)
      }
      if (deleted.has(node.id)) continue
      if (firsts.has(node.first)) after = node.id
      if (after !== undefined) break
      first = node
    }
    const message = first && (await build(first.id, first.steps, (error) => report(error, chat.options)))
    if (message && branches.push({ id: `${leaf}`, after, message }) >= limit) break
  }
  return branches
}

export async function openBranch(chat: Chat, log: Log, branch: string): Promise<void> {
  const id = await branchOf(log, branch)
  if (id === `${log.state.head}`) return
  if (!(await chat.runs.end(log))) throw new ConflictError("An answer is running. Stop it first.")
  for await (const leaf of otherLeaves(log)) if (`${leaf}` === id) return moveHead(log, leaf)
  throw new InvalidRequestError("The chat has no such branch. Pass an ID from the result of branches.")
}

/** Adds the messages that are not among the last ones, so a repeated call adds nothing. */
export async function addMessages(chat: Chat, log: Log, messages: UIMessage[]): Promise<void> {
  const isIdle = (await chat.runs.end(log)) && !log.state.waiting
  const known = new Set(log.state.waiting?.map(({ id }) => id))
  let count = 0
  for await (const { id } of nodesFrom(log, log.state.head)) {
    known.add(id)
    if (++count >= messages.length + entriesPerTurn) break
  }
  for (const message of messages.filter(({ id }) => !known.has(id) && known.add(id))) {
    if (isIdle) log.extend({ type: "message", message })
    else addWaiting(log, message)
  }
}

export async function deleteMessages(log: Log, ids: string[]): Promise<void> {
  const deleted = await deletedIds(log)
  if (log.length === 0 || ids.every((id) => deleted.has(id))) return
  await addDeleted(log, [...new Set(ids.filter((id) => !deleted.has(id)))])
  dropWaiting(log, ids)
  if (ids.some((id) => id === log.state.title?.message)) log.state.title = undefined
}

/** Stores the title and the metadata that `changes` has as keys. It returns `false` if the chat has no messages. */
export async function describe(chat: Chat, changes: { title?: unknown; metadata?: unknown; messageId?: unknown }) {
  const text = "title" in changes ? checkTitle(changes.title) : undefined
  const metadata = "metadata" in changes ? checkMetadata(changes.metadata, changes.messageId) : undefined
  return chat.change(async (log) => {
    if (log.state.head === undefined) return false
    if (text) log.state.title = { text }
    if (metadata) await setMetadata(log, metadata)
    return true
  })
}

async function entryOf(log: Log, text: string): Promise<number | undefined> {
  if (log.length === 0) return undefined
  const type = /^\d+$/.test(text) && +text < log.length ? (await log.get(+text)).type : undefined
  if (type === "message" || type === "results" || type === "run" || type === "end") return +text
  throw new InvalidRequestError("before or branch is invalid. Pass a value that history or branches has returned.")
}
