import { Mainstem } from "@mainstem/sdk"
import { origin } from "../lib/demo.mjs"
import { writerFetch } from "../lib/writer.mjs"

const mainstem = new Mainstem({ url: origin })

// The adapter numbers its records and skips low numbers, so the will has the highest possible number.
const will = {
  v: 1,
  seq: Number.MAX_SAFE_INTEGER,
  chunk: { type: "RUN_ERROR", message: "The answer is incomplete. Ask again." },
}

// runOptions returns the options of durableStream for one host of a run. The adapter creates a Producer-Id
// for each instance, but an epoch fences only writers with the same ID. All hosts therefore use the run ID.
export function runOptions(runId, epoch = 0) {
  return { server: origin, streamPrefix: "chat-runs", fetch: writerFetch(mainstem, { id: runId, epoch, will }) }
}
