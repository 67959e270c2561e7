import type { UIMessage } from "ai"
import type { Chats } from "../../src/adapters/ai-sdk.ts"

/** What a release has stored below its prefix, and what it has shown for each chat. */
export interface Sample {
  streams: { name: string; closed: boolean; labels?: Record<string, string>; messages: unknown[] }[]
  /** The answer of a chat with `running` had not ended. The release has shown the chat after a stop. */
  chats: Record<string, { history: boolean; running?: boolean } & Shown>
}

interface Shown {
  messages: UIMessage[]
  /** The events of the last answer. The samples of the Python package have none. */
  resumed?: unknown[]
  /** The messages of each other branch, and the row in the list of chats. 0ad1fcd had neither. */
  branches?: UIMessage[][]
  listed?: { title: string; state: string }
  outcomes?: Record<string, string>
}

/** Returns what a page gets for a chat. It reads the history in pages of two turns. */
export async function show(chats: Chats, id: string, hasHistory: boolean): Promise<Shown> {
  const messages: UIMessage[] = []
  for (let before: string | undefined, isLast = !hasHistory; !isLast; isLast = !before) {
    const page = await chats.history(id, { before, limit: 2 })
    messages.unshift(...page.messages)
    before = page.before
  }
  const body = await (await chats.resume(id, { ended: true })).text()
  const resumed = [...body.matchAll(/^data: (\{.*)$/gm)].map(([, data]) => JSON.parse(data!) as unknown)
  return JSON.parse(JSON.stringify({ messages, resumed, ...(hasHistory && (await details(chats, id))) })) as Shown
}

async function details(chats: Chats, id: string) {
  const branches = []
  for (const branch of await chats.branches(id)) branches.push((await chats.history(id, { branch: branch.id })).messages)
  const row = (await chats.list()).chats.find((chat) => chat.id === id)
  const { outcomes = {} } = await chats.history(id)
  return { branches, listed: { title: row?.title, state: row?.state }, outcomes }
}
