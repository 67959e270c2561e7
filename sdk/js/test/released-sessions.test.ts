// The sessions that releases have stored open whole, and can be continued, also those of the Python package.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import type { AgentInputItem } from "@openai/agents"
import { connect } from "./public/cluster.ts"
import { openSessions, projectKey, type SessionSample } from "./released/sessions.ts"
import { readSamples, restoreStreams } from "./released/streams.ts"
import { timeout, unique } from "./public/support.ts"

describe("the sessions of a release", { concurrency: true, timeout }, () => {
  for (const [file, sample] of readSamples<SessionSample>(
    "js/test/released/sessions",
    "python/tests/public/asgi/released/sessions",
  )) {
    it(`opens and continues those of ${file}`, async () => {
      const [mainstem, prefix, isOwn] = [connect(), `released/${unique()}/`, sample.language === "javascript"]
      await restoreStreams(mainstem, prefix, sample.streams)
      const { claude, openai, show } = openSessions(mainstem, prefix)
      const ids = Object.keys(sample.shown.openai)
      const want = structuredClone({ ...sample.shown, ...(!isOwn && { summaries: {} }) })
      assert.deepEqual(await show(ids), want)

      if (isOwn) {
        // The title in the batch has no UUID, so the transcript would have it twice.
        await claude.append({ projectKey, sessionId: "plain" }, sample.batch)
        await openai("transaction").applyHistoryTransaction(sample.transaction!)
      }
      const [item, entry] = [
        { role: "user", content: "today" } satisfies AgentInputItem,
        { type: "user", uuid: "today" },
      ]
      for (const [id, items] of Object.entries(want.openai)) {
        assert.deepEqual(await openai(id).popItem(), items.pop())
        await openai(id).addItems([item])
        items.push(item)
      }
      for (const [sessionId, transcripts] of Object.entries(want.claude)) {
        for (const [subpath, entries] of Object.entries(transcripts)) {
          await claude.append({ projectKey, sessionId, ...(subpath && { subpath }) }, [entry])
          entries!.push(entry)
        }
      }
      assert.deepEqual(await show(ids), want)
    })
  }
})
