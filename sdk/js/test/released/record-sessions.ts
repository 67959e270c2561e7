// Prints what this version stores for some sessions, and what it shows for them. Run it once for a release:
//   "$(sdk/js/setup.sh node)" sdk/js/test/released/record-sessions.ts > sdk/js/test/released/sessions/COMMIT.json
import type { SessionStoreEntry } from "@anthropic-ai/claude-agent-sdk"
import type { AgentInputItem, SessionHistoryTransactionArgs } from "@openai/agents"
import { connect } from "../public/cluster.ts"
import { openSessions, projectKey, type SessionSample } from "./sessions.ts"
import { readStreams } from "./streams.ts"

const mainstem = connect()
const { claude, openai, show } = openSessions(mainstem, "sample/")
const items = (...texts: string[]) => texts.map((content): AgentInputItem => ({ role: "user", content }))
const entry = (uuid: string, content = uuid): SessionStoreEntry => ({
  type: "user",
  uuid,
  timestamp: "2026-01-31T12:00:00.000Z",
  message: { role: "user", content },
})

// The key ".." cannot be a segment, so the name has its hash.
const ids = ["plain", "a/ä", "..", "popped", "compacted", "large", "transaction"]
for (const id of ids) await openai(id).addItems(items("A", "B ä 😀"))
await openai("popped").popItem()
await openai("popped").addItems(items("C"))
await openai("compacted").replaceHistoryWithCompaction(items("summary"))
await openai("large").addItems(items("ä".repeat(10) + "x".repeat(66_000)))
const transaction: SessionHistoryTransactionArgs = {
  operationId: "o",
  transaction: { type: "append_items", items: items("C") },
}
await openai("transaction").applyHistoryTransaction(transaction)

for (const sessionId of ["plain", "..", "imported", "long title"]) {
  await claude.append({ projectKey, sessionId }, [entry("e1", "Hello ä 😀"), entry("e2")])
}
const batch = [entry("e3"), { type: "custom-title", customTitle: "Café" }]
await claude.append({ projectKey, sessionId: "plain" }, batch)
for (const subpath of ["subagents/agent-1", "~hashed"])
  await claude.append({ projectKey, sessionId: "plain", subpath }, [entry("s1")])
await claude.append({ projectKey, sessionId: "imported" }, [entry("e1", "again")])
await claude.append({ projectKey, sessionId: "long title" }, [{ type: "custom-title", customTitle: "t".repeat(1000) }])

const streams = await readStreams(mainstem, "sample/")
const sample: SessionSample = { language: "javascript", streams, shown: await show(ids), batch, transaction }
console.log(JSON.stringify(sample).replaceAll(/(?=\{"name":|"(shown|claude|summaries|batch)":)/g, "\n"))
process.exit(0)
