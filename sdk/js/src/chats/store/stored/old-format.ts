// Reads the chats of the releases d9fb790 and 0ad1fcd. Their streams stay unchanged, and the log takes over what they
// have gained since the last import.
//
// The stream `answers` lists the IDs of the runs, whose streams have today's names and events. The stream `messages` of
// 0ad1fcd has the history.
//
// 0ad1fcd is the last release that writes them. chat.ts, history.ts and listing.ts call this file, which gets
// corrections, but no features.
import type { UIMessage } from "ai"
import { unlessRefused } from "../../../adapters/shared.ts"
import { GoneError, ignore, InvalidRequestError, NotFoundError } from "../../../errors.ts"
import type { Mainstem } from "../../../mainstem.ts"
import type { StreamEntry } from "../../../reader.ts"
import { format } from "../../format/records.ts"
import type { Log } from "../../log/log.ts"
import { addTitle } from "../../log/summary.ts"
import { isSame, lastNodes, moveHead, type Node, nodesFrom } from "../../log/tree.ts"
import type { RunStreams } from "../run-streams.ts"

/** The chat that can have old streams. */
interface Owner {
  mainstem: Mainstem
  folder: string
  runs: RunStreams
}

/** The start of a run. Its message is a user message, or an answer that the tab has continued with tool results. */
interface Turn {
  turn: string
  message: UIMessage
  /** The chat already has a message with this ID. The turn replaces it and all later ones. */
  replaces?: boolean
  /** Turns that have started later precede this one in the stream. */
  isLate?: boolean
}

/** The answer of a turn. It can follow later turns, and a later reply replaces it. */
interface Reply {
  replyTo: string
  message: UIMessage
}

// An old server does not know the messages of the log, so it cannot say that it replaces one of them.
const recentMessages = 50
// The time of the import is not that of a message.
const noTime = { time: undefined }

/** Gives a log all that the old servers have added to their own streams. */
export async function importOldFormat({ mainstem, folder, runs }: Owner, log: Log): Promise<void> {
  await addOldFormat(log, mainstem, folder, runs)
  await addTitle(log)
}

/** Reports whether the log of a listing has all that the old history has. */
export function isImported(log: StreamEntry | undefined, messages: StreamEntry): boolean {
  return messages.next_offset === log?.labels?.imported
}

// Brings a log up to date with the old streams.
async function addOldFormat(log: Log, mainstem: Mainstem, folder: string, runs: RunStreams): Promise<void> {
  const name = `${folder}messages`
  const lastListed = async () =>
    (await mainstem.page<string>(`${folder}answers`, { limit: 1 }).catch(ignore(NotFoundError)))?.messages.at(-1)
  const [history, listed] = await Promise.all([mainstem.info(name), lastListed()])

  const imported = { ...log.state.imported }
  const ids = new Set<string>()
  let answer = listed
  if (history?.nextIndex && history.offset !== imported.offset) {
    const entries: (Turn | Reply)[] = []
    const read = async (offset = "-1") => {
      for await (const batch of mainstem.read<Turn | Reply>(name, { from: { offset }, live: false })) {
        for (const entry of batch.messages) entries.push(entry)
        offset = batch.offset
      }
      return offset
    }
    // The stream can have expired and been created again.
    imported.offset = (await read(imported.offset).catch(ignore(GoneError))) ?? (await read())
    for (const entry of entries) if ("turn" in entry) ids.add(entry.turn)
    await addEntries(log, entries, runs)
    answer = await lastListed() // It must not be older than the last turn.
  }
  if (answer && answer !== imported.answer && answer !== log.state.run?.id && !ids.has(answer)) {
    await replace(log, runs)
    log.state.run = { id: answer, unrecorded: true }
  }
  if (history?.nextIndex || answer) log.state.imported = { ...imported, answer: answer ?? imported.answer }
}

/** Returns the entry before which the page of a cursor of 0ad1fcd ends. Such a cursor ends with the ID of a turn. */
export async function oldCursorOf(mainstem: Mainstem, folder: string, log: Log, cursor: string) {
  const [offset, turn] = cursor.split("~")
  let before = offset
  let id: string | undefined
  while (before !== undefined && id === undefined) {
    const page = await mainstem.page<Turn | Reply>(`${folder}messages`, { before }).catch((error: unknown) => {
      if (!(error instanceof InvalidRequestError || error instanceof NotFoundError)) throw error
      throw new InvalidRequestError("before is invalid. Pass a value that history has returned.")
    })
    id = page.messages.find((entry) => "turn" in entry && entry.turn === turn)?.message.id
    before = page.before
  }
  return (await find(log, id))?.parent
}

async function addEntries(log: Log, entries: (Turn | Reply)[], runs: RunStreams): Promise<void> {
  const replies = new Map(entries.flatMap((entry) => ("replyTo" in entry ? [[entry.replyTo, entry.message]] : [])))
  // An old server lists a run before it stores its turn. The reply of such a run must follow this turn.
  const earlier = log.state.run && !log.state.run.unrecorded && replies.get(log.state.run.id)
  if (earlier) {
    await runs.end(log, true)
    await addAnswer(log, earlier)
  }
  const known = new Set((await lastNodes(log, recentMessages)).map(({ id }) => id))
  const knowsAll = known.size < recentMessages
  const { run, imported } = log.state
  const newRun = run?.id === imported?.answer ? undefined : run
  const turns = inOrder(entries.filter((entry) => "turn" in entry))
  for (const [i, { turn, message, replaces }] of turns.entries()) {
    const reply = replies.get(turn)
    const next = turns[i + 1]?.message
    // Each step of an agent has stored the whole answer again.
    const isContinued = next?.role === "assistant" && next.id === (reply ?? message).id
    if (isContinued && message.id === next.id) continue
    // The tab has already brought this turn to a new server, and has gone on.
    const isKnown = !replaces && known.has(message.id) && message.role === "user"
    if (isKnown && newRun && log.state.run?.id === newRun.id && (await wasBrought(log, message, reply))) continue
    if (log.state.run?.id !== turn && (log.state.run?.entry !== undefined || i === 0)) await replace(log, runs)
    const mayExist = known.has(message.id) || (replaces && !knowsAll)
    await addMessage(log, message, mayExist ? await find(log, message.id) : undefined)
    known.add(message.id)
    log.state.run = { id: turn }
    if (reply) known.add(reply.id)
    if (isContinued) continue
    const continues = message.role === "assistant" ? message.id : undefined
    // A tab that resumes a continuation needs the message as it was at the start of the run.
    const entry = !reply || continues ? log.extend({ type: "run", id: turn, format, continues, ...noTime }) : undefined
    if (reply) await addAnswer(log, reply)
    else log.state.run.entry = entry
  }
}

// A reader can lack the right to stop the run.
async function replace(log: Log, runs: RunStreams): Promise<void> {
  await runs.replace(log).catch(unlessRefused)
  await runs.end(log, true)
}

async function addMessage(log: Log, message: UIMessage, stored: Node | undefined): Promise<void> {
  if (stored?.role === "assistant" && stored.last === log.state.head) return addAnswer(log, message)
  const isKept = stored?.role === "user" && isSame(stored, message)
  if (stored) moveHead(log, isKept ? stored.last : stored.parent)
  if (!isKept) log.extend({ type: "message", message, ...noTime })
}

async function addAnswer(log: Log, message: UIMessage): Promise<void> {
  if (!message.parts.some(({ type }) => type !== "step-start")) return
  const [last] = await lastNodes(log, 1)
  log.extend({ type: "message", message, ...noTime, ...(last?.id === message.id && { replaces: true }) })
}

async function find(log: Log, id: string | undefined): Promise<Node | undefined> {
  for await (const node of nodesFrom(log, log.state.head)) if (node.id === id) return node
}

// Only a new server starts a run after a user message that it has not got from the old stream.
async function wasBrought(log: Log, message: UIMessage, reply: UIMessage | undefined): Promise<boolean> {
  const nodes = await lastNodes(log, recentMessages)
  const index = nodes.findIndex((node) => isSame(node, message))
  const next = nodes[index - 1]
  // If the user message has another answer, the old server has regenerated it.
  const isAnswered = next?.steps[0]!.type === "run" || (next?.role === "assistant" && reply && reply.id !== next.id)
  return !!next && !isAnswered && nodes.slice(0, index).some(({ role }) => role === "user")
}

// The ID of a turn begins with the time of its server.
function inOrder(turns: Turn[]): Turn[] {
  const startOf = ({ turn }: Turn) => (turn.includes("_") ? parseInt(turn, 36) : 0)
  const result: Turn[] = []
  for (const turn of turns) {
    let index = result.length
    while (turn.isLate && index > 0 && startOf(result[index - 1]!) > startOf(turn)) index--
    result.splice(index, 0, turn)
  }
  return result
}
