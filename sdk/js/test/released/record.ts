// Prints what this version stores for some chats, and what it shows for them. Run it once for a release:
//   "$(sdk/js/setup.sh node)" sdk/js/test/released/record.ts > sdk/js/test/released/COMMIT.json
import type { UIMessage, UIMessageChunk } from "ai"
import { createChats } from "../../src/adapters/ai-sdk.ts"
import { apiKey, connect, urls } from "../public/cluster.ts"
import { aborted, all, deferred, streamOf, until } from "../public/support.ts"
import { type Sample, show } from "./sample.ts"

const mainstem = connect()
const work: Promise<unknown>[] = []
const options = { prefix: "sample/", waitUntil: (done: Promise<unknown>) => void work.push(done), onError: () => {} }
const [chats, withoutHistory] = [createChats(mainstem, { ...options, history: true }), createChats(mainstem, options)]

const user = (id: string, text = id): UIMessage => ({ id, role: "user", parts: [{ type: "text", text }] })
const say = (text: string): UIMessageChunk[] => [
  { type: "text-start", id: "t" },
  ...text.split(/(?= )/).map((delta) => ({ type: "text-delta", id: "t", delta }) as const),
  { type: "text-end", id: "t" },
]
const whole = (...chunks: UIMessageChunk[]): UIMessageChunk[] => [{ type: "start" }, ...chunks, { type: "finish" }]
const messagesOf = async (id: string) => (await chats.history(id, { limit: 1000 })).messages
const call: UIMessageChunk = { type: "tool-input-available", toolCallId: "c", toolName: "pay", input: { sum: 1.5 } }

async function turn(id: string, messages: UIMessage[], chunks: UIMessageChunk[], more = {}) {
  await (await chats.answer({ id, messages, ...more }, () => streamOf(...chunks))).text()
  await Promise.all(work)
  return messagesOf(id)
}

let messages: UIMessage[] = []
for (const i of [1, 2, 3, 4, 5]) messages = await turn("plain", [...messages, user(`q${i}`)], whole(...say(`a${i} ä 😀`)))

messages = []
for (const i of [1, 2, 3]) messages = await turn("edited", [...messages, user(`q${i}`)], whole(...say(`a${i}`)))
messages = await turn("edited", messages.slice(0, 5), whole(...say("a3 again")), { trigger: "regenerate-message" })
await turn("edited", [...messages.slice(0, 2), user("q2", "q2 edited")], whole(...say("a4")), { messageId: "q2" })

const thought: UIMessageChunk[] = [
  { type: "reasoning-start", id: "r" },
  { type: "reasoning-delta", id: "r", delta: "think" },
  { type: "reasoning-end", id: "r" },
]
messages = await turn("tools", [user("q")], whole(...thought, { type: "data-note", data: [1] }, call))
Object.assign(messages[1]!.parts.at(-1)!, { state: "output-available", output: "paid" })
await turn("tools", messages, whole(...say("done")), { messageId: messages[1]!.id })

await turn("approval", [user("q")], whole(call, { type: "tool-approval-request", approvalId: "a", toolCallId: "c" }))
await turn("failed", [user("q")], [{ type: "start" }, ...say("half"), { type: "error", errorText: "The model failed." }])

const stopped = await chats.start({ id: "stopped", messages: [user("q")] }, (signal) =>
  streamOf<UIMessageChunk>({ type: "start" }, ...say("half"), aborted(signal)),
)
await until("the text", async () => (await mainstem.page(stopped)).messages.length >= 4)
await chats.stop("stopped")
await (await withoutHistory.answer("no history", () => streamOf(...whole(...say("alone"))))).text()
await Promise.all(work)

await chats.addMessages("managed", [user("q1"), { ...user("a1"), role: "assistant" }, user("q2"), user("q3")])
await chats.deleteMessages("managed", ["q2"])
await chats.rename("managed", "Café")
await chats.addMessages("large", [user("q", "ä".repeat(10) + "x".repeat(66_000))])

const gate = deferred()
await chats.start({ id: "waited", messages: [user("q1")] }, () =>
  streamOf<UIMessageChunk>({ type: "start" }, ...say("a1"), gate.promise, { type: "finish" }),
)
const waiting = { id: "waited", messages: [user("q2")] }
const second = await chats.answer(waiting, () => streamOf(...whole(...say("a2"))), { overlap: "wait" })
await until("the question", async () => (await chats.history("waited")).waiting?.length)
gate.resolve()
await second.text()
await Promise.all(work)

const running = await chats.start({ id: "running", messages: [user("q")] }, (signal) =>
  streamOf<UIMessageChunk>({ type: "start" }, ...say("half"), aborted(signal)),
)
await until("the text", async () => (await mainstem.page(running)).messages.length >= 4)

const sample: Sample = { streams: [], chats: {} }
const listing = await fetch(`${urls[0]}/v1/streams?prefix=sample/`, { headers: { Authorization: `Bearer ${apiKey}` } })
for (const { name, closed, labels } of ((await listing.json()) as Sample).streams) {
  const messages = await all(mainstem.messages(name, { live: false }))
  sample.streams.push({ name: name.slice(options.prefix.length), closed, labels, messages })
}
await chats.stop("running")
await Promise.all(work)
const ids = ["plain", "edited", "tools", "approval", "failed", "stopped", "managed", "large", "waited", "running"]
for (const id of ids) sample.chats[id] = { history: true, running: id === "running", ...(await show(chats, id, true)) }
sample.chats["no history"] = { history: false, ...(await show(withoutHistory, "no history", false)) }
console.log(JSON.stringify(sample).replaceAll(/(?=\{"name":|"[a-z ]+":\{"history":)/g, "\n"))
process.exit(0)
