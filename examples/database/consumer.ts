// The handler of docs/guides/database.md. It bills each call of the model, and copies each finished turn.
import { type Mainstem, type MessageHandler, path } from "@mainstem/sdk"
import { type Chats, createChats } from "@mainstem/sdk/ai-sdk"
import { isToolUIPart, type UIMessage } from "ai"

/** Your functions for the tables of schema.sql. */
export interface Database {
  /** `INSERT INTO charges VALUES (?, ?, ?) ON CONFLICT DO NOTHING` */
  charge(user: string, chargeId: string, tokens: number): Promise<unknown>
  /** `INSERT INTO turns VALUES (?, ?, ?, ?, ?) ON CONFLICT DO NOTHING` */
  insertUnlessPresent(user: string, chat: string, id: string, userMessage: string, answer: string): Promise<unknown>
  /** Reports whether `SELECT 1 FROM turns WHERE user_id = ? AND chat_id = ? AND id IN (…)` finds a row. */
  hasAny(user: string, chat: string, ids: string[]): Promise<boolean>
  /** `DELETE FROM turns WHERE user_id = ? AND chat_id = ?` */
  deleteChat(user: string, chat: string): Promise<unknown>
}

type Event = { messageMetadata?: { tokens?: Record<string, number> } } | null

/** Returns the handler for streams such as `users/u1/chats/trip/log` and `users/u1/chats/trip/answers/a1`. */
export function createHandler(mainstem: Mainstem, db: Database): MessageHandler<Event> {
  return async (event, { stream, upToDate }) => {
    const parts = stream.split("/")
    // The history is not enough for the charges of usage.ts: if a server dies during a step, the next attempt can drop
    // the metadata of this step. A charge can occur several times, because each attempt writes the earlier events again.
    const charges = parts[4] === "answers" ? event?.messageMetadata?.tokens : undefined
    for (const [id, tokens] of Object.entries(charges ?? {})) await db.charge(decodeURIComponent(parts[1]), id, tokens)
    if (upToDate) await copyChat(mainstem, db, parts.slice(0, 4).join("/"))
  }
}

/** Copies the missing turns of all branches of a chat, such as `users/u1/chats/trip`. */
export async function copyChat(mainstem: Mainstem, db: Database, name: string): Promise<void> {
  const exists = () => mainstem.info(`${name}/log`)
  if (!(await exists())) return
  const [, user, , id] = name.split("/").map(decodeURIComponent)
  if (id.includes("\0")) return // PostgreSQL would refuse this ID at each retry.
  const prefix = path`users/${user}/chats/`
  const chats = createChats(mainstem, { prefix })
  try {
    await copyBranch(chats, db, user, id)
    for (const branch of await chats.branches(id, { limit: Infinity })) await copyBranch(chats, db, user, id, branch.id)
  } finally {
    // The user may have deleted the chat or their account meanwhile, and the inserts must not undo that.
    if (!(await exists())) await db.deleteChat(user, id)
  }
}

async function copyBranch(chats: Chats, db: Database, user: string, id: string, branch?: string): Promise<void> {
  // Read backwards until a page has an answer that the table has too.
  let page = await chats.history(id, { branch, limit: 2 })
  const { messages, outcomes = {} } = page // Only an incomplete answer has an outcome.
  // The user is continuing the last answer, or can still do so.
  const canGrow = page.isAnswering || page.endings?.[messages.at(-1)?.id ?? ""]?.finishReason === "length"
  while (page.before) {
    const ids = page.messages.flatMap((one) => (one.role === "assistant" ? one.id : []))
    if (ids.length > 0 && (await db.hasAny(user, id, ids))) break
    page = await chats.history(id, { before: page.before })
    messages.unshift(...page.messages)
    Object.assign(outcomes, page.outcomes)
  }
  if (canGrow || messages.at(-1)?.parts.some(isOpenCall)) messages.pop() // It is not finished yet.

  // Insert the oldest turn first. A crash then leaves only the newest turns missing, and the next call copies them.
  let userMessage: UIMessage | undefined
  for (const message of messages) {
    if (message.role === "user") userMessage = message
    if (message.role !== "assistant" || !userMessage) continue
    if (!outcomes[message.id]) {
      await db.insertUnlessPresent(user, id, message.id, JSON.stringify(userMessage), JSON.stringify(message))
    }
    userMessage = undefined // A further assistant message is a note.
  }
}

function isOpenCall(part: UIMessage["parts"][number]): boolean {
  return isToolUIPart(part) && !part.state.startsWith("output-")
}
