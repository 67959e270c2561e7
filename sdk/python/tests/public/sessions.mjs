// Checks the transcripts that test_sessions.py has written, and continues each of them.
import assert from "node:assert/strict"
import { json } from "node:stream/consumers"
import { ClaudeSessionStore } from "../../../js/src/adapters/claude-agent-sdk.ts"
import { Mainstem } from "../../../js/src/index.ts"

const { url, token, prefix, transcripts } = await json(process.stdin)
const store = new ClaudeSessionStore(new Mainstem({ url, token }), { prefix })
for (const { key, entries } of transcripts) {
  const its = { projectKey: key.project_key, sessionId: key.session_id, subpath: key.subpath }
  assert.deepEqual(await store.load(its), entries)
  await store.append(its, entries.map((entry) => ({ ...entry, uuid: "javascript" })))
  const sessions = await store.listSessions(its.projectKey)
  const listed = key.subpath ? await store.listSubkeys(its) : sessions.map(({ sessionId }) => sessionId)
  assert.ok(listed.includes(key.subpath ?? key.session_id))
}
