// New hosts take over a run while its old hosts still write. An old host can neither append nor close.
import assert from "node:assert/strict"
import { durableStream } from "@tanstack/ai-durable-stream"
import { runOptions } from "./options.mjs"

const runId = crypto.randomUUID()
const host = (epoch) => durableStream(new Request(`http://app/?runId=${runId}`), runOptions(runId, epoch))
const token = (delta) => [{ type: "TEXT_MESSAGE_CONTENT", messageId: "answer", delta }]

const first = host(0)
await first.append(token("one "))

// A takeover fails if the old host appends after the snapshot. Repeat the takeover with a new adapter.
const outdated = host(1)
await outdated.snapshot()
await first.append(token("two "))
await assert.rejects(outdated.append(token("two ")), /412/)

const second = host(2)
await second.append(token("three "))
await assert.rejects(first.append(token("stale ")), /403/)

const third = host(3)
await third.append(token("four"))
await assert.rejects(second.close(), /403/)
await third.close()

const text = (await third.snapshot()).map(({ chunk }) => chunk.delta).join("")
assert.equal(text, "one two three four")
console.log(`The old hosts were fenced. The answer is: ${text}`)
