// The application with which test/bench/chats_test.go loads a cluster. That file describes its input and output.
import assert from "node:assert/strict"
import { createInterface } from "node:readline"
import { setTimeout as sleep } from "node:timers/promises"
import type { UIMessage, UIMessageChunk } from "ai"
import { createChats, Mainstem } from "../src/adapters/ai-sdk.ts"
import { receive, tokenOf } from "./application.bench.ts"
import { unique } from "./public/support.ts"

interface Turn {
  askMs: number
  firstMs: number
  joinMs: number
}

interface Plan {
  urls: string[]
  readerUrls: string[]
  startMs: number
  endMs: number
  tokens: number
  intervalMs: number
  turns: Turn[]
}

console.log("ready")
const line = await createInterface({ input: process.stdin })[Symbol.asyncIterator]().next()
const plan = JSON.parse(line.value as string) as Plan
const startMs = plan.startMs - performance.timeOrigin
const [server, otherServer] = [new Mainstem({ url: plan.urls }), new Mainstem({ url: plan.readerUrls })]
const idleUsers: string[] = []
const timers = new Map<number, Promise<void>>()
const failures: string[] = []

// All models share one timer for each moment.
function at(ms: number): Promise<void> {
  if (!timers.has(ms)) timers.set(ms, sleep(Math.max(0, Math.ceil(startMs + ms - performance.now()))))
  return timers.get(ms)!
}

async function* model({ firstMs }: Turn): AsyncGenerator<UIMessageChunk> {
  yield { type: "start" }
  yield { type: "text-start", id: "text" }
  for (let i = 0; i < plan.tokens; i++) {
    await at(firstMs + i * plan.intervalMs)
    yield tokenOf(i)
  }
  yield { type: "text-end", id: "text" }
  yield { type: "finish" }
}

async function converse(turn: Turn, sender: number[], reader: number[]): Promise<void> {
  await at(turn.askMs)
  const user = idleUsers.shift() ?? unique()
  const options = { prefix: `users/${user}/chats/` } as const
  const messages: UIMessage[] = [{ id: unique(), role: "user", parts: [{ type: "text", text: "What happened next?" }] }]
  const response = await createChats(server, options).answer({ id: "chat", messages }, () => model(turn))
  async function follow(): Promise<void> {
    await at(turn.joinMs)
    const request = new Request("http://application.test/stream")
    await receive(await createChats(otherServer, options).serve("chat", request), reader)
  }
  await Promise.all([receive(response, sender), follow()])
  assert.deepEqual([sender.length, reader.length], [plan.tokens, plan.tokens])
  idleUsers.push(user)
}

const senders = plan.turns.map((): number[] => [])
const readers = plan.turns.map((): number[] => [])
for (const [i, turn] of plan.turns.entries()) {
  converse(turn, senders[i]!, readers[i]!).catch((error) => failures.push(String(error)))
}
await at(plan.endMs)
const sinceStart = (arrivals: number[]) => arrivals.map((ms) => Math.round(ms - startMs))
const outcome = { senders: senders.map(sinceStart), readers: readers.map(sinceStart), failures }
process.stdout.write(`${JSON.stringify(outcome)}\n`, () => process.exit())
