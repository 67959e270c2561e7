// A travel agent, whose answers survive a deploy. One tool returns a map as an image, and another one pays after an
// approval. Users upload photos, and keep their tickets in the application's bucket.
import { setTimeout as sleep } from "node:timers/promises"
import { createChatHandler, createChats, createRuns, Mainstem, SharedChat } from "@mainstem/sdk/ai-sdk"
import { stepCountIs, streamText, tool } from "ai"
import { MockLanguageModelV3 } from "ai/test"
import { z } from "zod"
import { check, nodeComesToRest, until } from "../scenario/scenario.mjs"

const mainstem = new Mainstem({ url: process.env.DS_URL.split(","), token: process.env.DS_TOKEN })
const png = (bytes) => Buffer.concat([Buffer.from("89504e470d0a1a0a", "hex"), Buffer.alloc(bytes - 8, bytes)])
const effects = []
let duringMap = () => {}

const toolsOf = (user) => ({
  map: tool({
    inputSchema: z.object({}),
    execute() {
      effects.push(`${user} gets a map`)
      duringMap()
      return { image: png(300_000).toString("base64") }
    },
    toModelOutput: ({ output }) => ({
      type: "content",
      value: [{ type: "file", mediaType: "image/png", data: { type: "data", data: output.image } }],
    }),
  }),
  pay: tool({ inputSchema: z.object({}), needsApproval: true, execute: () => effects.push(`${user} pays`) }),
})

// Stands in for a model. It calls each tool once, and then names the files in its prompt.
const model = new MockLanguageModelV3({
  supportedUrls: { "*/*": [/^s3:/] },
  async doStream({ prompt }) {
    const parts = prompt.flatMap(({ content }) => content).flatMap((part) => [part, part.output?.value ?? []].flat())
    const toolName = ["map", "pay"].find((name) => !parts.some((part) => part.toolName === name))
    const delta = parts.flatMap((part) => part.mediaType ?? []).join()
    const chunks = toolName
      ? [{ type: "tool-call", toolCallId: toolName, toolName, input: "{}" }]
      : ["text-start", "text-delta", "text-end"].map((type) => ({ type, id: "t", delta }))
    const finishReason = { unified: toolName ? "tool-calls" : "stop" }
    const usage = { inputTokens: { total: 10 }, outputTokens: { total: 2 } }
    return { stream: ReadableStream.from([...chunks, { type: "finish", finishReason, usage }]) }
  },
})

async function startServer() {
  const handler = createChatHandler(mainstem, {
    user: (request) => request.headers.get("X-User"),
    agent: ({ user }) => ({ model, tools: toolsOf(user), stopWhen: stepCountIs(20) }),
    chats: { fileUrls: ["s3://tickets/"] },
  })
  await handler.start()
  return handler
}

let server = await startServer()

// The scenario

const fetchAs = (user) => (url, init) => {
  const request = new Request(new URL(url, "http://localhost"), init)
  request.headers.set("X-User", user)
  return server(request)
}
const fetch = fetchAs("eve")
const tab = new SharedChat({ id: "trip", user: "eve", fetch })
const close = tab.subscribe(() => {})
const lastPart = () => tab.state.messages.at(-1)?.parts.at(-1)
const settled = (condition) =>
  until(() => tab.state.status === "error" || (tab.state.status === "ready" && condition()))
const photo = (bytes) => new File([png(bytes)], "photo.png", { type: "image/png" })
const pdf = (url) => ({ type: "file", mediaType: "application/pdf", url })

duringMap = () => void server.handOver().then(async () => (server = await startServer()))
const files = [photo(1_000_000), pdf("s3://tickets/eve/oslo.pdf")]
check("a message with files is stored", await tab.send({ text: "Book this.", files }), true)
await settled(() => lastPart()?.approval)
check("the new server continues the answer", Object.values(tab.state.attempts), [2])
check("a payment waits for its approval", effects, ["eve gets a map"])

await tab.approve(lastPart().approval.id, true)
await settled(() => lastPart().type === "text")
check("each tool runs once", effects, ["eve gets a map", "eve pays"])
check("the model gets the photo, the ticket and the map", lastPart().text, "image/png,application/pdf,image/png")

check("another bucket is closed", await tab.send({ text: "And this?", files: [pdf("s3://salaries/all.pdf")] }), false)
const upload = async (bytes) =>
  (await fetch("/api/chat/trip/stream?mainstem-file", { method: "PUT", body: photo(bytes) })).status
check("the quota admits 2 MB, but not 3 MB more", [await upload(2_000_000), await upload(3_000_000)], [200, 413])
close()

const stranger = new SharedChat({ id: "trip", user: "max", fetch: fetchAs("max") })
const leave = stranger.subscribe(() => {})
await until(() => stranger.state.status === "ready")
check("another user's chat with this ID is empty", stranger.state.messages, [])
leave()
const ids = Array.from({ length: 24 }, (_, number) => `idle-${number}`)
const greeting = { id: "hello", role: "user", parts: [{ type: "text", text: "Hello" }] }
for (const id of ids) await server.chatsOf("max").addMessages(id, [greeting])
const idle = ids.map((id) => new SharedChat({ id, user: "max", fetch: fetchAs("max") }))
const closers = idle.map((chat) => chat.subscribe(() => {}))
await until(() => idle.every(({ state }) => state.status === "ready"))
check("idle tabs do not poll", await nodeComesToRest(), true)
for (const close of closers) close()
await server.handOver()

// A second agent writes travel guides. Its runs outlast an outage of the model, and a timeout caps the cost of a guide.
async function* endlessGuide(signal) {
  yield { type: "text-start", id: "t" }
  for (;;) {
    signal.throwIfAborted()
    yield { type: "text-delta", id: "t", delta: "And then " }
    await sleep(50)
  }
}
const author = new MockLanguageModelV3({
  doStream: async ({ abortSignal }) => ({ stream: ReadableStream.from(endlessGuide(abortSignal)) }),
})
let guideCalls = 0
async function writeGuide(_signal, _messages, run) {
  guideCalls++
  return streamText({ model: author, timeout: 300, ...(await run.prepare()) })
}
const guides = createChats(mainstem, {
  prefix: "users/bob/chats/",
  history: true,
  context: "store",
  fileUrls: [],
  onError() {},
})
const guideRuns = createRuns(guides, writeGuide, { folder: "runs/guides/", modelRetrySeconds: 300 })
await guideRuns.start()
const question = { id: "q", role: "user", parts: [{ type: "text", text: "Describe Norway." }] }
await guides.start({ id: "norway", messages: [question] }, guideRuns)
await until(async () => guideCalls > 1 || (guideCalls && !(await guides.history("norway")).isAnswering))
check("a timeout ends the answer after one call of the model", guideCalls, 1)
await guideRuns.handOver()
