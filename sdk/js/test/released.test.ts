// The chats that releases have stored open whole, and can be continued. releasing.md lists the recorders of the
// samples, also those of the Python package.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { readUIMessageStream, type UIMessage, type UIMessageChunk } from "ai"
import { createChats } from "../src/adapters/ai-sdk.ts"
import { valuesOf } from "../src/streams.ts"
import { connect } from "./public/cluster.ts"
import { continueRun, type Sample, show } from "./released/sample.ts"
import { continueSteps, type StepsSample } from "./released/steps.ts"
import { readSamples, restoreStreams } from "./released/streams.ts"
import { all, streamOf, timeout, unique } from "./public/support.ts"

const chunks: UIMessageChunk[] = [
  { type: "start", messageId: "new answer" },
  { type: "text-start", id: "t" },
  { type: "text-delta", id: "t", delta: "today" },
  { type: "text-end", id: "t" },
  { type: "finish" },
]

/**
 * Returns what a tab makes of the events. Those of a finished tool call have changed, so that it does not run again.
 */
async function pageOf(events: unknown[]) {
  const stream = streamOf(...(events as UIMessageChunk[]))
  const message = (await all(valuesOf(readUIMessageStream({ stream })))).at(-1)
  // The release has given each reasoning of a continued answer another ID than the tab that has asked.
  const parts = message?.parts.map((part) => (part.type === "reasoning" ? { ...part, id: "" } : part))
  return JSON.parse(JSON.stringify({ ...message, parts, last: events.at(-1) })) as unknown
}

for (const [file, sample] of readSamples<Sample & StepsSample>(
  "js/test/released",
  "python/tests/public/asgi/released/chats",
)) {
  describe(`the chats of ${file}`, { concurrency: true, timeout }, () => {
    if (sample.steps)
      it("gives the next attempt the steps and their settings", async () => {
        assert.deepEqual(await continueSteps(connect(), sample.streams), sample.steps)
      })

    for (const [id, { history, running, continuation, resumed, ...shown }] of Object.entries(sample.chats)) {
      it(`opens and continues the chat "${id}"`, async () => {
        const [mainstem, prefix, work] = [connect(), `released/${unique()}/`, [] as Promise<unknown>[]]
        await restoreStreams(
          mainstem,
          prefix,
          sample.streams.filter(({ name }) => name.startsWith(encodeURIComponent(id))),
        )
        const waitUntil = (done: Promise<unknown>) => void work.push(done)
        // The recorded images are arbitrary bytes, which a model would not get.
        const chats = createChats(mainstem, { prefix, waitUntil, commonFiles: false, onError: assert.ifError })
        if (running) await chats.stop(id)
        // The recorders had no retry, and a server without one has reported a pause as a hand-over.
        const cause = id === "paused" && continuation?.cause ? { cause: "retry" } : {}
        if (continuation) assert.deepEqual(await continueRun(chats, prefix, id), { ...continuation, ...cause })
        const today = await show(chats, id, history)
        // The history of the releases has left the text of an incomplete answer open.
        const ended = JSON.parse(JSON.stringify(shown).replaceAll('"state":"streaming"', '"state":"done"')) as object
        assert.deepEqual({ ...ended, ...today }, { ...today, ...ended })
        if (resumed) assert.deepEqual(await pageOf(today.resumed!), await pageOf(resumed))

        const question: UIMessage = { id: "new question", role: "user", parts: [{ type: "text", text: "and now?" }] }
        await (await chats.answer({ id, messages: [...shown.messages, question] }, () => streamOf(...chunks))).text()
        await Promise.all(work)
        const continued = await show(chats, id, true)
        assert.match(JSON.stringify(continued.resumed), /"delta":"today"/)
        assert.deepEqual(
          continued.messages.map((message) => message.id),
          [...shown.messages.map((message) => message.id), "new question", "new answer"],
        )
      })
    }
  })
}
