// What a tab that follows a chat has not got yet. The server keeps nothing about a tab: its position names a state
// entry of the log, and the server compares the branch of that state with the current one.
import type { UIMessage } from "ai"
import { settleTools } from "../format/messages.ts"
import { pageBytesOf } from "../format/sizes.ts"
import type { HistoryPage, Versions } from "../format/views.ts"
import type { Log, State } from "../log/log.ts"
import { metadataRows } from "../log/metadata.ts"
import { deletedIds, nodesFrom } from "../log/tree.ts"
import { versionsOf } from "../log/versions.ts"
import type { Chat } from "./chat.ts"
import { lastPage, lastTurns, pageEntries, type PageLimits, pageTurns, type Shown, withEnd } from "./history.ts"

/** The difference from an earlier position. docs/design/tab-protocol.md says how a tab applies it. */
export interface Changes extends Omit<HistoryPage, "before" | "outcomes" | "versions"> {
  keep: string
  deleted?: string[]
  outcomes: Record<string, NonNullable<HistoryPage["outcomes"]>[string] | null>
  versions?: Record<string, Versions | null>
}

/** What the tab has been shown. */
interface Seen {
  state: State
  isAnswering: boolean
}

// A position has the number and the `write` of a state entry, whether a run was going on, and the offset of the log.
// The log does not show that a writer has died, and `write` tells it from an earlier chat with the same ID.
const positionPattern = /^(\d{1,15})~([a-zA-Z0-9]*)~([ri])~(.+)$/s
// A tab that has more messages of another branch gets the whole last page.
const leftNodesMax = 250

/** Returns the offset of the log at a position, which can also be one of a response without changes. */
export function offsetOf(position: string): string | undefined {
  return position === "none" ? undefined : (positionPattern.exec(position)?.[4] ?? position)
}

/** Returns the changes since a position, or else the whole last page. There is no result if nothing has changed. */
export async function readChanges(chat: Chat, after: string, expectsChange: boolean) {
  // The state alone shows that nothing has changed.
  const entries = !positionPattern.test(after) ? pageEntries(pageTurns) : expectsChange ? undefined : 1
  return chat.read(
    async (log) => {
      // The import of an old chat is not stored if the reader may not write.
      const stored = log.isChanged ? undefined : await markOf(log, log.length - 1)
      const isAnswering = !(await chat.runs.end(log))
      const position = stored ? `${stored.mark}~${isAnswering ? "r" : "i"}~${log.offset}` : (log.offset ?? "none")
      if (position === after) return undefined
      const seen = stored && (await seenAt(log, after))
      const turns = await lastTurns(chat, log, log.state.head, limitsOf(chat), seen && keeper(log, seen, isAnswering))
      if (!seen || !turns.kept) return { ...(await lastPage(log, turns, isAnswering)), position, changes: true }
      return { ...(await changesOf(chat, log, seen, turns.shown, turns.kept, isAnswering)), position, changes: true }
    },
    { entries },
  )
}

function limitsOf({ options }: Chat): PageLimits {
  return { turns: pageTurns, bytes: pageBytesOf(options) }
}

async function markOf(log: Log, number: number): Promise<{ mark: string; state: State } | undefined> {
  const entry = await log.stateAt(number)
  return (
    entry && {
      mark: `${number}~${`${entry.write ?? ""}`.replace(/[^a-zA-Z0-9]/g, "").slice(0, 12)}`,
      state: entry.state,
    }
  )
}

async function seenAt(log: Log, position: string): Promise<Seen | undefined> {
  const [, number, write, run] = positionPattern.exec(position) ?? []
  const entry = number === undefined ? undefined : await markOf(log, +number)
  return entry?.mark === `${number}~${write}` ? { state: entry.state, isAnswering: run === "r" } : undefined
}

// Returns a function that takes the current messages, newest first, and reports whether the tab has one as it is now.
function keeper(log: Log, { state, isAnswering }: Seen, isAnsweringNow: boolean): (shown: Shown) => Promise<boolean> {
  const endOf = ({ head, deleted, waiting }: State) => JSON.stringify([head, deleted, waiting?.length ?? 0])
  // Only the last message shows its tool calls as open. So such a message changes when the end of the chat does.
  let mayDiffer = endOf(state) !== endOf(log.state) || isAnswering !== isAnsweringNow
  const old = nodesFrom(log, state.head)
  let first = Infinity
  let last = Infinity
  let count = 0
  return async ({ node, message }) => {
    while (first > node.first) {
      const next = count++ < leftNodesMax ? (await old.next()).value : undefined
      first = next?.first ?? -1
      last = next?.last ?? -1
    }
    if (first !== node.first || last !== node.last) return false
    const differs = mayDiffer && hasOpenCall(message)
    mayDiffer = false
    return !differs
  }
}

function hasOpenCall(message: UIMessage): boolean {
  const { parts } = settleTools(message)
  return message.parts.some((part, i) => part !== parts[i])
}

async function changesOf(chat: Chat, log: Log, { state }: Seen, fresh: Shown[], kept: Shown, isAnswering: boolean) {
  const page = await withEnd(log, { shown: fresh, before: undefined }, isAnswering)
  const keep = kept.message.id
  const hasBranched = state.branches !== log.state.branches
  const hasDeleted = state.deleted !== log.state.deleted

  const known = hasDeleted ? await deletedIds(log, state) : undefined
  const deleted = known ? [...(await deletedIds(log))].filter((id) => !known.has(id)).sort() : []

  // Both changes can give a kept message other versions.
  const shown = hasBranched || hasDeleted ? (await lastTurns(chat, log, log.state.head, limitsOf(chat))).shown : fresh
  const versions = (
    await versionsOf(
      log,
      shown.map(({ node }) => node),
    )
  )
    .map(([id, one]) => [id, one.branches.length > 1 ? one : null] as const)
    .filter(([, one]) => one ?? hasDeleted)

  // A new message can have got its metadata before the tab has got the message.
  const seenRow = state.messageMetadata ?? -1
  const ids = new Set([...page.messages, ...(page.waiting ?? [])].map(({ id }) => id))
  const rows = await metadataRows(log, hasBranched ? -1 : Math.min(seenRow, ids.size ? kept.node.first : seenRow))
  const metadata = rows
    .filter(({ id, at }) => at > seenRow || ids.has(id))
    .map(({ id, values }) => [id, values] as const)

  return {
    ...page,
    keep,
    outcomes: { ...page.outcomes, [keep]: kept.outcome ?? null },
    ...(kept.ending && { endings: { ...page.endings, [keep]: kept.ending } }),
    ...(deleted.length && { deleted }),
    ...(versions.length && { versions: Object.fromEntries(versions) }),
    ...(metadata.length && { messageMetadata: Object.fromEntries(metadata) }),
  } satisfies Changes
}
