// The `Session` of the OpenAI Agents SDK. docs/guides/sessions.md has an example.
import type { AgentInputItem, Session, SessionHistoryRewriteArgs, SessionHistoryTransactionArgs } from "@openai/agents"
import { ConflictError, InvalidRequestError } from "../errors.ts"
import type { Mainstem } from "../mainstem.ts"
import { copyOf, type SessionOptions, Sessions } from "./sessions/items.ts"
import { checkKey, digestOf } from "./sessions/names.ts"
import { warnIfUntested } from "./versions.ts"

export type { SessionOptions }

// Each append repeats the state. The SDK uses a transaction only for an output that a guardrail has blocked.
const transactionsMax = 64

/**
 * A `session` for the OpenAI Agents SDK. Import it from `@mainstem/sdk/openai-agents`. The second argument is the ID
 * of the session.
 *
 * ```ts
 * const session = new OpenAISession(mainstem, id)
 * const lastItems = await session.getItems(10)
 * ```
 *
 * A `Uint8Array` in an item is stored as Base64.
 */
export class OpenAISession implements Session {
  readonly #sessions: Sessions<AgentInputItem>
  readonly #keys: [string]

  constructor(mainstem: Mainstem, sessionId: string, { prefix = "openai-sessions/", ttlSeconds }: SessionOptions = {}) {
    warnIfUntested("@openai/agents")
    // With a missing ID, all conversations would share one session.
    if (!checkKey(sessionId)) throw new InvalidRequestError("sessionId is empty. Pass the ID of the conversation.")
    this.#sessions = new Sessions(mainstem, prefix, ttlSeconds)
    this.#keys = [sessionId]
  }

  /** Returns the ID of the session. */
  getSessionId(): Promise<string> {
    return Promise.resolve(this.#keys[0])
  }

  /** Returns the last `limit` items, oldest first. */
  async getItems(limit = Infinity): Promise<AgentInputItem[]> {
    if (limit !== Math.floor(limit)) throw new InvalidRequestError(`limit is ${limit}. Pass a whole number.`)
    return limit > 0 ? this.#sessions.read(this.#keys, limit) : []
  }

  /** Stores all items or none. */
  async addItems(items: AgentInputItem[]): Promise<void> {
    const copies = copyOf(items)
    if (copies.length) await this.#sessions.change(this.#keys, (stored) => stored.add(copies))
  }

  /** Removes and returns the last item. Concurrent calls get different items. */
  popItem(): Promise<AgentInputItem | undefined> {
    return this.#sessions.change(this.#keys, async (stored) => (await stored.remove(1))[0])
  }

  /** Deletes the stream of the session. */
  clearSession(): Promise<void> {
    return this.#sessions.delete(this.#keys)
  }

  /** Replaces all items in one step. */
  async replaceHistoryWithCompaction(items: AgentInputItem[]): Promise<void> {
    const copies = copyOf(items)
    await this.#sessions.change(this.#keys, (stored) => {
      stored.state.head = undefined
      stored.add(copies)
    })
  }

  /**
   * Appends items or replaces the last ones. If the SDK repeats the `operationId` of one of the last 64
   * transactions, the transaction is applied once. After a `ConflictError`, nothing has changed.
   */
  async applyHistoryTransaction({ operationId, transaction }: SessionHistoryTransactionArgs): Promise<void> {
    const { type } = transaction
    if (typeof operationId !== "string" || !operationId.trim() || !["append_items", "replace_suffix"].includes(type)) {
      throw new InvalidRequestError(
        "The transaction is invalid. Pass an operationId, and append_items or replace_suffix.",
      )
    }
    const expected = type === "replace_suffix" ? copyOf(transaction.expectedSuffix) : []
    const added = copyOf(type === "replace_suffix" ? transaction.replacement : transaction.items)
    await this.#sessions.change(this.#keys, async (stored) => {
      const id = await digestOf(operationId)
      const content = await digestOf(sortedJson([type, expected, added]))
      const { transactions = [] } = stored.state
      const earlier = transactions.find(([other]) => other === id)
      if (earlier?.[1] === content) return
      if (earlier) throw new ConflictError(`The operation ${operationId} had another transaction. Use a new ID.`)
      if (sortedJson(await stored.remove(expected.length)) !== sortedJson(expected)) {
        throw new ConflictError("The session does not end with the expected items. Read it again.")
      }
      stored.state.transactions = [...transactions.slice(1 - transactionsMax), [id, content]]
      stored.add(added)
    })
  }

  /** Replaces function calls. It rewrites the history from the first changed item. */
  async applyHistoryMutations({ mutations }: SessionHistoryRewriteArgs): Promise<void> {
    const copies = copyOf(mutations).filter(({ type }) => type === "replace_function_call")
    if (!copies.length) return
    await this.#sessions.change(this.#keys, async (stored) => {
      const old = await stored.last()
      let items = old
      for (const { callId, replacement } of copies) {
        const isCall = (item: AgentInputItem) => item.type === "function_call" && item.callId === callId
        const first = items.findIndex(isCall)
        items = items.flatMap((item, i) => (i === first ? [replacement] : isCall(item) ? [] : [item]))
      }
      const changed = old.findIndex((item, i) => item !== items[i])
      if (changed < 0) return
      await stored.remove(old.length - changed)
      stored.add(items.slice(changed))
    })
  }
}

/** Returns one text for all orders of the fields. */
function sortedJson(value: unknown): string {
  return JSON.stringify(value, (_, part: unknown) => {
    if (typeof part !== "object" || part === null || Array.isArray(part)) return part
    return Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1)))
  })
}
