// What an application reads from a log, and the changes that it makes without a model.
import type { UIMessage } from "ai"
import { ConflictError, GoneError, ignore, InvalidRequestError } from "../../errors.ts"
import { report } from "../shared.ts"
import type { Chat } from "./chat.ts"
import type { Log } from "./log.ts"
import { build, settleEarlierTools, settleTools } from "./messages.ts"
import { oldCursorOf } from "./old-format.ts"
import {
  addDeleted,
  addWaiting,
  deletedIds,
  dropWaiting,
  lastNodes,
  messagesOf,
  moveHead,
  type Node,
  nodesFrom,
  otherLeaves,
  waitingEntries,
} from "./tree.ts"

export interface HistoryPage<M extends UIMessage = UIMessage> {
  /** The messages for `useChat`, oldest first. They omit a running answer. */
  messages: M[]
  /** The option `before` for the older page, or `undefined` if there is none. */
  before: string | undefined
  /** An answer to the last message is running. Pass this value as `resume` to `useChat`. */
  isAnswering: boolean
  /** The ID of the running answer, for `stop`. */
  answerId?: string
  /** The messages that follow when the running answer has ended. */
  waiting?: M[]
  /** The answers that have not finished, by the ID of their message, or of their question if they have none. */
  outcomes?: Record<string, "stopped" | "failed" | "lost">
  /** The time of each message by its ID, as in RFC 3339. That of an answer is its start. Earlier releases stored none. */
  times?: Record<string, string>
}

export interface PageOptions {
  before?: string | null | undefined
  /** The number of questions, each with its answer. Default: 25. */
  limit?: number
  /** The ID of a `Branch`. Default: the current branch. */
  branch?: string | null | undefined
}

/** A course of the chat that an edit or a regeneration has left. */
export interface Branch<M extends UIMessage = UIMessage> {
  id: string
  /** The ID of the last message that the current branch has too, if any. */
  after: string | undefined
  /** The first message that differs. */
  message: M
}

// A turn has a question, the start and the end of a run, and two states.
const entriesPerTurn = 5
// A chat without questions has pages too.
const messagesPerTurnMax = 10
// The default page takes one request. More would be wasted after an edit of an early question, and in an imported chat.
const entriesMax = 26 * entriesPerTurn

/** Returns a page of the history, and the offset of the log. It includes the message that a running answer continues. */
export async function readPage(chat: Chat, options: PageOptions): Promise<{ page: HistoryPage; offset?: string }> {
  const { before, branch, limit = 25 } = options
  if (!(limit >= 1)) throw new InvalidRequestError("limit is invalid. Pass a number of at least 1.")
  const entries = before || branch ? 1 : Math.min(entriesMax, Math.ceil(limit + 1) * entriesPerTurn)
  return chat.read(async (log) => {
    if (before || branch) {
      const leaf = before?.includes("~")
        ? await oldCursorOf(chat.mainstem, chat.folder, log, before)
        : await entryOf(log, (before || branch)!).catch(ignore(GoneError))
      const page = await pageOf(chat, log, leaf, limit)
      return { page: { ...page, messages: page.messages.map(settleTools) } }
    }
    const isAnswering = !(await chat.runs.end(log))
    const page = await pageOf(chat, log, log.state.head, limit)
    const waiting = await messagesOf(log, log.state.waiting)
    for (const { message, time } of await waitingEntries(log, log.state.waiting)) {
      if (time) page.times = { ...page.times, [message.id]: time }
    }
    if (isAnswering) Object.assign(page, { isAnswering, answerId: log.state.run!.id }, waiting.length && { waiting })
    else page.messages = settleEarlierTools([...page.messages, ...waiting])
    return { page, offset: log.offset }
  }, { entries })
}

/** Returns the last `limit` turns of the branch that ends with an entry. */
export async function pageOf(chat: Chat, log: Log, leaf: number | undefined, limit: number): Promise<HistoryPage> {
  const deleted = await deletedIds(log)
  const messages: UIMessage[] = []
  const outcomes: [string, "stopped" | "failed" | "lost"][] = []
  const times: [string, string][] = []
  let [turns, before, outcome]: [number, number | undefined, Node["outcome"]] = [0, undefined, undefined]
  for await (const node of nodesFrom(log, leaf)) {
    if (deleted.has(node.id)) continue
    outcome ??= node.outcome
    const message = await build(node.id, node.steps, (error) => {
      outcome = "failed"
      report(error, chat.options)
    })
    if (!message) continue
    if (outcome && outcome !== "finished") outcomes.push([message.id, outcome])
    outcome = undefined
    messages.push(message)
    if (node.time) times.push([message.id, node.time])
    if (node.role === "user") turns++
    if (turns < limit && messages.length < limit * messagesPerTurnMax) continue
    before = node.parent
    break
  }
  return {
    messages: settleEarlierTools(messages.reverse()),
    before: before?.toString(),
    isAnswering: false,
    ...(outcomes.length && { outcomes: Object.fromEntries(outcomes) }),
    ...(times.length && { times: Object.fromEntries(times) }),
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
    const own: Node[] = []
    let after: string | undefined
    for await (const node of nodesFrom(log, leaf)) {
      while (oldest > node.first) firsts.add((oldest = (await current.next()).value?.first ?? -1))
      if (deleted.has(node.id)) continue
      if (firsts.has(node.first)) after = node.id
      if (after !== undefined) break
      own.push(node)
    }
    const first = own.at(-1)
    const message = first && (await build(first.id, first.steps, (error) => report(error, chat.options)))
    if (message && branches.push({ id: `${leaf}`, after, message }) >= limit) break
  }
  return branches
}

export async function openBranch(chat: Chat, log: Log, id: string): Promise<void> {
  if (id === `${log.state.head}`) return
  if (!(await chat.runs.end(log))) throw new ConflictError("An answer is running. Stop it first.")
  for await (const leaf of otherLeaves(log)) if (`${leaf}` === id) return moveHead(log, leaf)
  throw new InvalidRequestError("The chat has no such branch. Pass an ID from the result of branches.")
}

/** Adds the messages that are not among the last ones, so a repeated call adds nothing. */
export async function addMessages(chat: Chat, log: Log, messages: UIMessage[]): Promise<void> {
  const isIdle = (await chat.runs.end(log)) && !log.state.waiting
  const recent = [...(await lastNodes(log, messages.length + entriesPerTurn)), ...(log.state.waiting ?? [])]
  const known = new Set(recent.map(({ id }) => id))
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

async function entryOf(log: Log, text: string): Promise<number | undefined> {
  if (log.length === 0) return undefined
  const type = /^\d+$/.test(text) && +text < log.length ? (await log.get(+text)).type : undefined
  if (type === "message" || type === "results" || type === "run" || type === "end") return +text
  throw new InvalidRequestError("before or branch is invalid. Pass a value that history or branches has returned.")
}
