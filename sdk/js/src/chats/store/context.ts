// The messages for a model: the system notes at the start of the chat, and a window of its last turns. Providers cache
// the beginning of a prompt, so the window does not slide. It grows to its limit, and then drops a third at once.
//
// A model gets at most N user messages with their answers from the log, by default 50. Let M be N − ⌈N/3⌉ + 1, which is
// 34 by default. If the branch has more than N user messages, choose the start of the model's messages as follows:
//
// 1. Find the last `window` in the branch. If starting there gives between M and N user messages, start there. The
//    beginning of the prompt then stays the same.
// 2. Otherwise take the last M user messages.
//
// With a limit in bytes, also choose a start if the branch exceeds it. Consider only the last turns that fit, but at
// least one. Lower M to the number of turns that reach two thirds of the limit.
import type { UIMessage } from "ai"
import { report } from "../../adapters/shared.ts"
import { GoneError, ignore, InvalidRequestError } from "../../errors.ts"
import { withoutCutReferences } from "../format/cut-step.ts"
import { endsAtLimit } from "../format/endings.ts"
import type { Step } from "../format/entries.ts"
import { typeOf } from "../format/fields.ts"
import { build, settleEarlierTools } from "../format/messages.ts"
import { pageBytesOf, sizeOf } from "../format/sizes.ts"
import type { Log, State } from "../log/log.ts"
import { deletedIds, type Node, nodesFrom } from "../log/tree.ts"
import type { Chat } from "./chat.ts"
import { messagesPerTurnMax, Room, wholeTurnsIn } from "./history.ts"

const defaultTurns = 50
// The search for the first user message ends after this number of entries.
const openingEntriesMax = 256

export class Context {
  /** The chat has messages before the window. */
  hasOlder = false
  /** The first entry of a window from the store that omits messages. The next run begins there too, if it can. */
  start: number | undefined
  /** The steps of the last message that its unfinished runs have made since the last approval or result of a browser. */
  unfinishedSteps = 0
  /** The last message is an answer that was cut at the limit of tokens. */
  endsAtLimit = false
  readonly #chat: Chat
  #notes: UIMessage[] = []
  #window: UIMessage[]
  // The older messages are on the branch that ends with this entry.
  #olderLeaf: number | undefined

  constructor(chat: Chat, messages: UIMessage[]) {
    this.#chat = chat
    this.#window = messages
  }

  /** Returns the last turns of the current branch. */
  static async ofStore(chat: Chat, log: Log): Promise<Context> {
    const limit = Math.ceil(chat.options.contextTurns ?? defaultTurns)
    const bytes = pageBytesOf(chat.options)
    const { nodes, isCut } = await lastTurns(shownNodes(log, log.state.head), limit, bytes)
    const kept = isCut ? stablePart(nodes, limit, bytes) : nodes
    const messages = await messagesOfNodes(chat, kept)
    // A continued answer without a finished step begins again.
    if (messages.at(-1)?.role === "assistant" && !messages.at(-1)!.parts.length) messages.pop()
    const context = new Context(chat, messages)
    context.unfinishedSteps = unfinishedStepsOf(kept[0]?.steps ?? [])
    context.endsAtLimit = endsAtLimit(kept[0]?.steps ?? [])
    if (!isCut && kept.length === nodes.length) return context
    context.hasOlder = true
    context.#olderLeaf = kept.at(-1)!.parent
    context.start = kept.at(-1)!.first
    context.#notes = await context.#missingNotes(log)
    return context
  }

  get messages(): UIMessage[] {
    return settleEarlierTools([...this.#notes, ...this.#window])
  }

  /** Extends the window by this number of user messages, each with its answer, within `maxContextBytes`. */
  async loadOlder(limit = defaultTurns): Promise<void> {
    if (!(limit >= 1)) throw new InvalidRequestError("limit is invalid. Pass a number of at least 1.")
    if (!this.hasOlder) return
    const window = this.#window
    const bytes = pageBytesOf(this.#chat.options)
    await this.#chat.read(async (log) => {
      const { nodes, isCut } = await lastTurns(this.#olderNodes(log), Math.ceil(limit), bytes)
      const older = await messagesOfNodes(this.#chat, nodes)
      if (this.#window !== window) return // A concurrent call has loaded them.
      this.#window = [...older, ...window]
      this.#olderLeaf = nodes.at(-1)?.parent
      this.hasOlder = isCut
    })
  }

  async #missingNotes(log: Log): Promise<UIMessage[]> {
    const numbers = (await openingOf(log)).notes
    if (!numbers) return []
    const deleted = await deletedIds(log)
    const present = this.#ids()
    const notes: UIMessage[] = []
    for (const number of numbers) {
      const note = (await log.expect(number, "message").catch(ignore(GoneError)))?.message
      if (note && !deleted.has(note.id) && !present.has(note.id)) notes.push(note)
    }
    return notes
  }

  async *#olderNodes(log: Log): AsyncGenerator<Node, void> {
    const deleted = await deletedIds(log)
    const present = this.#ids()
    // The log of a deleted chat can be shorter.
    for await (const node of nodesFrom(log, this.#olderLeaf! < log.length ? this.#olderLeaf : undefined)) {
      if (!deleted.has(node.id) && !present.has(node.id)) yield node
    }
  }

  #ids(): Set<string> {
    return new Set([...this.#notes, ...this.#window].map(({ id }) => id))
  }
}

/** Returns how the chat begins. The state keeps it, so that no later run reads the beginning of a long log. */
export async function openingOf(log: Log): Promise<NonNullable<State["opening"]>> {
  if (log.state.opening) return log.state.opening
  const notes: number[] = []
  const findUserMessage = async () => {
    for await (const [number, entry] of log.first(openingEntriesMax)) {
      if (entry.type !== "message") continue
      if (entry.message.role === "user") return entry.message.id
      if (entry.message.role === "system") notes.push(number)
    }
  }
  const firstId = await findUserMessage().catch(ignore(GoneError))
  log.state.opening = { question: firstId, notes: notes.length ? notes : undefined }
  return log.state.opening
}

async function* shownNodes(log: Log, leaf: number | undefined): AsyncGenerator<Node, void> {
  const deleted = await deletedIds(log)
  for await (const node of nodesFrom(log, leaf)) if (!deleted.has(node.id)) yield node
}

// Takes nodes, newest first, up to the user message number `limit`. If no user message precedes it, it takes the rest
// too. It ends earlier with the last turn that fits into `bytes`.
async function lastTurns(
  source: AsyncIterable<Node>,
  limit: number,
  bytes: number,
): Promise<{ nodes: Node[]; isCut: boolean }> {
  const nodes: Node[] = []
  const room = new Room(bytes)
  let turns = 0
  for await (const node of source) {
    if (node.role === "user") turns++
    if (turns > limit || nodes.length >= limit * messagesPerTurnMax)
      return { nodes: upToUserMessage(nodes, limit), isCut: true }
    if (!room.takes(node)) return { nodes: nodes.slice(0, wholeTurnsIn(nodes)), isCut: true }
    nodes.push(node)
  }
  return { nodes, isCut: false }
}

// Keeps the start of the last window if this leaves between two thirds of a limit and the limit.
function stablePart(nodes: Node[], limit: number, bytes: number): Node[] {
  const fewest = Math.min(limit - Math.ceil(limit / 3) + 1, turnsToReach(nodes, (bytes * 2) / 3))
  const starts = nodes.flatMap(({ steps }) => steps.flatMap((step) => (step.type === "run" ? (step.window ?? []) : [])))
  const kept = nodes.slice(0, nodes.findIndex(({ first }) => first === starts[0]) + 1)
  return kept.filter(({ role }) => role === "user").length >= fewest ? kept : upToUserMessage(nodes, fewest)
}

// Returns the number of the last turns that together have a size. It is infinite if all of them have less.
function turnsToReach(nodes: Node[], bytes: number): number {
  let turns = 0
  for (const { role, steps } of bytes === Infinity ? [] : nodes) {
    bytes -= sizeOf(steps)
    if (role === "user") turns++
    if (role === "user" && bytes <= 0) return turns
  }
  return Infinity
}

function upToUserMessage(nodes: Node[], count: number): Node[] {
  const last = nodes.filter(({ role }) => role === "user")[count - 1]
  return last ? nodes.slice(0, nodes.indexOf(last) + 1) : nodes
}

function unfinishedStepsOf(steps: Step[]): number {
  const first = steps.findLastIndex(
    (step) => step.type !== "run" && (step.type !== "end" || step.outcome === "finished"),
  )
  const events = steps.slice(first + 1).flatMap((step) => (step.type === "end" ? step.events : []))
  return events.filter((event) => typeOf(event) === "start-step").length
}

async function messagesOfNodes(chat: Chat, nodes: Node[]): Promise<UIMessage[]> {
  const messages = []
  for (const { id, steps, outcome = "finished" } of nodes) {
    const message = await build(id, steps, (error) => report(error, chat.options))
    const hasCut = steps.some((step) => step.type === "end" && step.outcome !== "finished")
    messages.push(message && hasCut ? withoutCutReferences(message, outcome !== "finished") : message)
  }
  return messages.filter((message) => !!message).reverse()
}
