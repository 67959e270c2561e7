import type { SessionStoreEntry } from "@anthropic-ai/claude-agent-sdk"
import type { AgentInputItem, SessionHistoryTransactionArgs } from "@openai/agents"
import { ClaudeSessionStore } from "../../src/adapters/claude-agent-sdk.ts"
import { OpenAISession } from "../../src/adapters/openai-agents.ts"
import type { Mainstem } from "../../src/index.ts"
import type { Stream } from "./streams.ts"

/** The sessions that a release has stored in the folders openai/ and claude/, and what it has shown for them. */
export interface SessionSample {
  /** Only the same language has the summaries, and recognises a repeated batch. */
  language: "javascript" | "python"
  streams: Stream[]
  shown: ShownSessions
  /** The last batch of the transcript "plain". */
  batch: SessionStoreEntry[]
  /** The last change of the OpenAI session "transaction". Python has no transactions. */
  transaction?: SessionHistoryTransactionArgs
}

/** Each field has the sessions by their ID. */
interface ShownSessions {
  openai: Record<string, AgentInputItem[]>
  /** The transcripts of a session by their subpath. That of the main one is empty. */
  claude: Record<string, Record<string, SessionStoreEntry[] | null>>
  summaries: Record<string, unknown>
}

export const projectKey = "-srv-app"

export function openSessions(mainstem: Mainstem, prefix: string) {
  const claude = new ClaudeSessionStore(mainstem, { prefix: `${prefix}claude/` })
  const openai = (id: string) => new OpenAISession(mainstem, id, { prefix: `${prefix}openai/` })

  /** The SDK of OpenAI has no list of sessions, so the caller names them. */
  async function show(openaiIds: string[]): Promise<ShownSessions> {
    const shown: ShownSessions = { openai: {}, claude: {}, summaries: {} }
    for (const id of openaiIds) shown.openai[id] = await openai(id).getItems()
    for (const { sessionId } of await claude.listSessions(projectKey)) {
      const key = { projectKey, sessionId }
      const transcripts: ShownSessions["claude"][string] = { "": await claude.load(key) }
      for (const subpath of await claude.listSubkeys(key)) transcripts[subpath] = await claude.load({ ...key, subpath })
      shown.claude[sessionId] = transcripts
    }
    for (const { sessionId, data } of await claude.listSessionSummaries(projectKey)) shown.summaries[sessionId] = data
    return shown
  }
  return { claude, openai, show }
}
