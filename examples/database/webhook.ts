// The webhook of docs/guides/database.md. It bills each call of the model, and copies each finished turn.
import { type Mainstem, NotFoundError, path, WebhookError } from "@mainstem/sdk"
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

/** Handles a wake, which names streams such as `users/u1/chats/trip/log` and `users/u1/chats/trip/answers/a1`. */
export async function receiveWake(mainstem: Mainstem, db: Database, request: Request): Promise<Response> {
  try {
    const wake = await mainstem.verifyWebhook(request)
    const changed = wake.streams.filter((stream) => stream.has_pending).map((stream) => stream.path)
    const answers = changed.filter((name) => name.split("/")[4] === "answers")
    const chats = new Set(changed.map((name) => name.split("/").slice(0, 4).join("/")))
    for (const name of answers) await billAnswer(mainstem, db, name)
    for (const name of chats) await copyChat(mainstem, db, name)
    return Response.json({ done: true })
  } catch (error) {
    if (error instanceof WebhookError) return new Response(null, { status: 401 })
    throw error // Mainstem repeats the wake.
  }
}

/**
 * Stores the charges that usage.ts has recorded in the stream of an answer. The history is not enough for this: if a
 * server dies during a step, the next attempt can drop the metadata of this step from the message. A charge can occur
 * several times, because each attempt writes the earlier events to the stream again.
 */
export async function billAnswer(mainstem: Mainstem, db: Database, name: string): Promise<void> {
  type Event = { messageMetadata?: { tokens?: Record<string, number> } }
  const user = decodeURIComponent(name.split("/")[1])
  try {
    for await (const event of mainstem.messages<Event>(name, { live: false })) {
      for (const [id, tokens] of Object.entries(event.messageMetadata?.tokens ?? {})) await db.charge(user, id, tokens)
    }
  } catch (error) {
    if (!(error instanceof NotFoundError)) throw error // The user may have deleted the chat.
  }
}

/** Copies the missing turns of all branches of a chat, such as `users/u1/chats/trip`. */
export async function copyChat(mainstem: Mainstem, db: Database, name: string): Promise<void> {
  const exists = () => mainstem.info(`${name}/log`)
  if (!(await exists())) return
  const [, user, , id] = name.split("/").map(decodeURIComponent)
  if (id.includes("\0")) return // PostgreSQL would refuse this ID at each wake.
  const prefix = path`users/${user}/chats/`
  const chats = createChats(mainstem, { prefix, history: true, context: "store", fileUrls: [], commonFiles: true })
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
  while (page.before) {
    const ids = page.messages.flatMap((one) => (one.role === "assistant" ? one.id : []))
    if (ids.length > 0 && (await db.hasAny(user, id, ids))) break
    page = await chats.history(id, { before: page.before })
    messages.unshift(...page.messages)
    Object.assign(outcomes, page.outcomes)
  }
  if (messages.at(-1)?.parts.some(isOpenCall)) messages.pop() // It is not finished yet.

  // Insert the oldest turn first. A crash then leaves only the newest turns missing, and the next wake copies them.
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
