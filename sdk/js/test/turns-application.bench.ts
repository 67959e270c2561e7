// The application that turns.bench.ts measures. Its arguments are "mainstem" or "recipe", and one of the loads below.
import assert from "node:assert/strict"
import { setTimeout as sleep } from "node:timers/promises"
import { convertToModelMessages, streamText, type UIMessage } from "ai"
import { MockLanguageModelV3 } from "ai/test"
import { createChats, Mainstem } from "../src/adapters/ai-sdk.ts"
import { readableOf } from "../src/streams.ts"
import { inChats, measureTurns, receive, tokenOf } from "./application.bench.ts"
import { aborted, unique, until } from "./public/support.ts"

export type Load = "one reader" | "two readers" | "stops"

/** The times are in milliseconds. */
export type Delays = Record<"firstToken" | "secondReader" | "stopWhileWriting" | "stopWhileSilent", number[]>

interface Backend {
  history: (chat: string) => Promise<UIMessage[]>
  ask: (chat: string, messages: UIMessage[]) => Promise<Response>
  resume: (chat: string) => Promise<Response>
}

/** What the model does for a user message, and what it has done. */
interface Script {
  /** The model is silent after this number of tokens, until it is stopped. */
  silentAfter?: number
  sentAt: number[]
  signal?: AbortSignal | undefined
}

const [chatCount, turnCount, tokenCount, tokenMs, thinkMs] = [20, 3, 100, 50, 200]
const [target, load] = process.argv.slice(2) as ["mainstem" | "recipe", Load]
const scripts = new Map<string, Script>()
const newDelays = (): Delays => ({
  firstToken: [],
  secondReader: [],
  stopWhileWriting: [],
  stopWhileSilent: [],
})
let delays = newDelays()

async function* partsOf(script: Script) {
  await sleep(thinkMs)
  yield { type: "text-start", id: "text" }
  for (let i = 0; i < tokenCount; i++) {
    if (i === script.silentAfter) await aborted(script.signal!)
    script.sentAt.push(performance.now())
    yield tokenOf(i)
    await sleep(tokenMs)
  }
  yield { type: "text-end", id: "text" }
  yield { type: "finish", finishReason: { unified: "stop" }, usage: { inputTokens: {}, outputTokens: {} } }
}

async function generate(abortSignal: AbortSignal | undefined, messages: UIMessage[]) {
  const script = scripts.get(messages.at(-1)!.id)!
  script.signal = abortSignal
  const doStream = () => Promise.resolve({ stream: readableOf(() => partsOf(script)) as ReadableStream<never> })
  const model = new MockLanguageModelV3({ doStream })
  return streamText({ model, messages: await convertToModelMessages(messages), abortSignal })
}

const newServer = () => createChats(new Mainstem({ url: process.env.DS_URL! }), { prefix: "chats/" })

async function openBackend(): Promise<Backend> {
  if (target === "recipe") {
    const path = "../../../test/bench/rival/recipe/chats.mjs"
    return ((await import(path)) as { open: (model: typeof generate) => Promise<Backend> }).open(generate)
  }
  const chats = newServer()
  return {
    history: async (chat) => (await chats.history(chat)).messages,
    ask: (id, messages) => chats.answer({ id, messages }, generate),
    resume: (chat) => chats.serve(chat, new Request("http://application.test/stream")),
  }
}

const backend = await openBackend()

function userMessageFor(script: Script): UIMessage {
  const id = unique()
  scripts.set(id, script)
  return { id, role: "user", parts: [{ type: "text", text: "What happened next?" }] }
}

// Only the tokens that the model sends after the reader has come show its delay.
async function follow(chat: string, { sentAt }: Script): Promise<void> {
  await sleep(1000)
  const response = await backend.resume(chat)
  const earlier = sentAt.length
  const arrivals = await receive(response)
  assert.equal(arrivals.length, tokenCount)
  delays.secondReader.push(...arrivals.map((time, i) => time - sentAt[i]!).slice(earlier))
}

async function converse(turns: number): Promise<void> {
  const chat = unique()
  for (let turn = 0; turn < turns; turn++) {
    const history = await backend.history(chat)
    assert.equal(history.length, 2 * turn)
    const script = { sentAt: [] }
    const askedAt = performance.now()
    const response = await backend.ask(chat, [...history, userMessageFor(script)])
    const [arrivals] = await Promise.all([receive(response), load === "two readers" && follow(chat, script)])
    assert.equal(arrivals.length, tokenCount)
    delays.firstToken.push(arrivals[0]! - askedAt - thinkMs)
    await sleep(300)
  }
}

// The other server has its own client, so its stop must pass the node.
async function stopFrom(other: ReturnType<typeof newServer>, isSilent: boolean): Promise<void> {
  const chat = unique()
  const script: Script = { sentAt: [], silentAfter: isSilent ? 15 : tokenCount - 1 } // No answer ends before its stop.
  const received = receive(await backend.ask(chat, [userMessageFor(script)]))
  // With a slow store, the model starts before the log has its run, and a stop without an ID would find none.
  await until("the run in the log", () => other.lastAnswer(chat))
  await sleep(1000 + 1000 * Math.random())
  const stoppedAt = performance.now()
  const stopped = other.stop(chat)
  await aborted(script.signal!)
  delays[isSilent ? "stopWhileSilent" : "stopWhileWriting"].push(performance.now() - stoppedAt)
  await Promise.all([stopped, received])
}

const other = load === "stops" && newServer()
const round = (turns: number) => inChats(chatCount, (i) => (other ? stopFrom(other, i % 2 === 0) : converse(turns)))
await round(1) // The compiler and the connections become warm.
delays = newDelays()
await measureTurns(chatCount * turnCount, delays, () => round(turnCount))
