// Prints what this version stores for some chats, and what it shows for them. Run it once for a release:
//   "$(sdk/js/setup.sh node)" sdk/js/test/released/record.ts > sdk/js/test/released/COMMIT.json
import type { UIMessage, UIMessageChunk } from "ai"
import { createChats, createRuns, type GenerateRun } from "../../src/adapters/ai-sdk.ts"
import { connect } from "../public/cluster.ts"
import { aborted, all, deferred, streamOf, until } from "../public/support.ts"
import { continueRun, type Sample, say, show } from "./sample.ts"
import { readStreams, restoreStreams } from "./streams.ts"

const mainstem = connect()
const work: Promise<unknown>[] = []
const options = { prefix: "sample/", waitUntil: (done: Promise<unknown>) => void work.push(done), onError: () => {} }
const chats = createChats(mainstem, options)

const user = (id: string, text = id): UIMessage => ({ id, role: "user", parts: [{ type: "text", text }] })
const whole = (...chunks: UIMessageChunk[]): UIMessageChunk[] => [{ type: "start" }, ...chunks, { type: "finish" }]
const messagesOf = async (id: string) => (await chats.history(id, { limit: 1000 })).messages
const call = {
  type: "tool-input-available",
  toolCallId: "c",
  toolName: "pay",
  input: { sum: 1.5 },
} satisfies UIMessageChunk

async function turn(id: string, messages: UIMessage[], chunks: UIMessageChunk[], more = {}) {
  await (await chats.answer({ id, messages, ...more }, () => streamOf(...chunks))).text()
  await Promise.all(work)
  return messagesOf(id)
}

let messages: UIMessage[] = []
for (const i of [1, 2, 3, 4, 5])
  messages = await turn("plain", [...messages, user(`q${i}`)], whole(...say(`a${i} ä 😀`)))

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
await turn(
  "failed",
  [user("q")],
  [{ type: "start" }, ...say("half"), { type: "error", errorText: "The model failed." }],
)

const stopped = await chats.start({ id: "stopped", messages: [user("q")] }, (signal) =>
  streamOf<UIMessageChunk>({ type: "start" }, ...say("half"), aborted(signal)),
)
await until("the text", async () => (await mainstem.page(stopped)).messages.length >= 4)
await chats.stop("stopped")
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

// The user message of "files" has no text, and its model returns a file. No message refers to the last upload.
const bytes = Uint8Array.from({ length: 256 }, (_, i) => i)
const attach = (id: string) => chats.addFile(id, new File([bytes], "plän.png", { type: "image/png" }))
const drawing: UIMessageChunk = { type: "file", mediaType: "text/csv", url: `data:text/csv;base64,${btoa("a,b")}` }
await turn("files", [{ ...user("q"), parts: [await attach("files")] }], whole(...say("a table"), drawing), {
  mainstem: { answerId: "k3J9xQ2mV7pL0aZw" },
})
await chats.addFile("files", new File(["unused"], "unused.txt", { type: "text/plain" }))

messages = await turn("metadata", [user("q")], whole(...say("a")))
await chats.setMetadata("metadata", { pinned: true })
await chats.setMetadata("metadata", { rating: "ä" }, { messageId: messages[1]!.id })

const running = await chats.start({ id: "running", messages: [user("q")] }, (signal) =>
  streamOf<UIMessageChunk>({ type: "start" }, ...say("half"), aborted(signal)),
)
await until("the text", async () => (await mainstem.page(running)).messages.length >= 4)

/** Starts a run whose attempts call one tool each, and then wait. The tool of the second attempt does not return. */
async function startRun(id: string) {
  const server = createChats(mainstem, { ...options, leaseSeconds: 3600 })
  const generate: GenerateRun = (signal, _, { attempt }) => {
    const [toolCallId, waits] = [`c${attempt}`, aborted(signal)]
    return attempt === 1
      ? streamOf<UIMessageChunk>(
          { type: "start" },
          ...say("first"),
          { ...call, toolCallId },
          paid(toolCallId),
          ...say("lost"),
          waits,
        )
      : streamOf<UIMessageChunk>({ ...call, toolCallId }, waits)
  }
  const newRuns = () => createRuns(server, generate, { folder: `${options.prefix}${id}.runs/`, deadlineSeconds: 7200 })
  const [first, question] = [newRuns(), user("q")]
  question.parts.push(await attach(id))
  const request = { id, messages: [question], tone: "dry" }
  const name = await server.start(request, first, { data: { user: "ann" } })
  const stored = (text: string) =>
    until(text, async () => JSON.stringify((await mainstem.page(name)).messages).includes(text))
  await stored("lost")
  await first.handOver({ graceSeconds: 0 })
  return { newRuns, stored }
}
const paid = (toolCallId: string): UIMessageChunk => ({ type: "tool-output-available", toolCallId, output: "paid" })

await startRun("continued")
await continueRun(chats, options.prefix, "continued")
await startRun("handed-over")
const crashing = await startRun("crashed")
await crashing.newRuns().start()
await crashing.stored('"c2"')
await until(
  "the deletion of the first lease stream",
  async () => (await all(mainstem.list(`${options.prefix}crashed.runs/`))).length === 1,
)

const sample: Sample = { streams: await readStreams(mainstem, options.prefix), chats: {} }
await chats.stop("running")
await until("the end of the stopped run", async () => !(await chats.history("running")).isAnswering)
const ids = ["plain", "edited", "tools", "approval", "failed", "stopped", "managed", "large", "waited", "running"]
ids.push("files", "metadata", "continued")
for (const id of ids) sample.chats[id] = { history: true, running: id === "running", ...(await show(chats, id, true)) }
// The server of "crashed" is still alive here, so the open runs continue in a copy.
await restoreStreams(mainstem, "copy/", sample.streams)
// The images are arbitrary bytes, which a model would not get.
const copies = createChats(mainstem, { prefix: "copy/", commonFiles: false })
for (const id of ["handed-over", "crashed"]) {
  sample.chats[id] = {
    history: true,
    continuation: await continueRun(copies, "copy/", id),
    ...(await show(copies, id, true)),
  }
}
console.log(JSON.stringify(sample).replaceAll(/(?=\{"name":|"[a-z -]+":\{"history":)/g, "\n"))
process.exit(0)
