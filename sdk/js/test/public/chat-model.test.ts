// @tier release
// Random steps of several tabs, some of them old, at servers whose clocks differ by a minute. After each step, a new
// tab must equal the tab that has acted, no user message may be lost, and no tool may have run twice.
//
// SEED selects the first chat. In the soak tier, the test goes on with further seeds for some minutes.
import assert from "node:assert/strict"
import { AsyncLocalStorage } from "node:async_hooks"
import { it } from "node:test"
import type { UIMessage } from "ai"
import { Device } from "./devices.ts"
import { Agent, approve, openServer, type Page, plain, routesOf, summary } from "./pages.ts"
import { within } from "./streams.ts"
import { range, timeout, unique, until } from "./support.ts"

const soakMs = process.env.TIER === "soak" ? 600_000 : 0
const stepsPerChat = 30
const clockOffset = new AsyncLocalStorage<number>()

// A stop leaves a text or a tool call open in the tab. The history ends the text, and gives the call an error.
function settled(messages: UIMessage[]) {
  const settle = (part: UIMessage["parts"][number]) => {
    if (part.type === "text") return { ...part, state: "done" }
    if (!("toolCallId" in part)) return part
    const isRunning =
      part.state === "input-available" || (part.state === "approval-responded" && part.approval.approved)
    return isRunning ? { ...part, state: "output-error", errorText: "The tool call was interrupted." } : part
  }
  return plain(messages.map((message) => ({ ...message, parts: message.parts.map(settle) })))
}

class World {
  readonly id = unique()
  readonly agent = new Agent()
  readonly reader = openServer().chats
  readonly servers = [-60_000, 0, 60_000].map((offset) => {
    const server = openServer({}, { fetch: (url, init) => this.#toNodes(url, init), retrySeconds: 0 })
    const routes = routesOf(server.chats, this.agent.generate)
    return { ...server, routes: (...args: Parameters<typeof fetch>) => clockOffset.run(offset, routes, ...args) }
  })
  readonly pages = range(0, 3).map(() => this.open([]))
  readonly follower = new Device(routesOf(this.reader, this.agent.generate), { id: this.id })
  readonly questions = new Set<string>()
  /** The answers whose tool call has a result. */
  readonly answered = new Map<string, UIMessage>()
  fault: "outage" | "lost writes" | "lost response" | undefined
  #state: number
  #losesWrite = false

  constructor(seed: number) {
    this.#state = seed
  }

  pick<T>(values: readonly T[]): T {
    this.#state = (Math.imul(this.#state, 1664525) + 1013904223) >>> 0
    return values[Math.floor((this.#state / 2 ** 32) * values.length)]!
  }

  open(messages: UIMessage[]): Page {
    const send: typeof fetch = async (url, init) => {
      const response = await this.pick(this.servers).routes(url, init)
      if (this.fault !== "lost response") return response
      await response.body?.cancel()
      throw new TypeError("fetch failed")
    }
    return this.agent.open(this.id, send, messages)
  }

  idle(): Promise<unknown> {
    return Promise.all(this.servers.map(({ idle }) => idle()))
  }

  async history(branch?: string): Promise<UIMessage[]> {
    await this.idle()
    return (await this.reader.history(this.id, { limit: 100, branch })).messages
  }

  async #toNodes(url: RequestInfo | URL, init?: RequestInit): Promise<Response> {
    if (this.fault === "outage") return Response.json({ reason: "NO_LEADER" }, { status: 503 })
    const response = await fetch(url, init)
    const isWriteOfLog = (url as string).endsWith("/log")
    if (this.fault !== "lost writes" || !isWriteOfLog || !(this.#losesWrite = !this.#losesWrite)) return response
    throw new TypeError("fetch failed")
  }
}

/** Lets a tab act, and returns the text of its new user message, if any. */
async function act(world: World, page: Page, action: string, n: number): Promise<string | undefined> {
  const text = `${action} ${n}`
  const any = (role: string) =>
    world.pick(page.messages.filter((message) => message.role === role)) as UIMessage | undefined
  if (action === "approve" || action === "deny") return void (await approve(page, action === "approve"))
  if (action === "regenerate")
    return void (await page.regenerate({ messageId: world.pick([undefined, any("assistant")?.id]) }))
  if (action === "cut") page.messages = page.messages.slice(0, page.messages.indexOf(any("assistant")!) + 1 || Infinity)
  if (action === "outage") {
    world.fault = "outage"
    await page.sendMessage({ text: `unstored ${n}` })
    await world.idle()
    world.fault = undefined
    page.messages = page.messages.slice(0, -1)
  }
  await page.sendMessage({ text, messageId: action === "edit" ? any("user")?.id : undefined })
  return text
}

async function step(world: World, n: number): Promise<string> {
  const index = world.pick([0, 0, 0, 1, 2])
  const before = await world.history()
  for (const message of before)
    if (summary([message])[0]!.startsWith("output-")) world.answered.set(message.id, message)
  // A reload.
  if (world.pick([true, false, false, false])) world.pages[index] = world.open(plain(before))
  const page = world.pages[index]!
  const actions = ["ask", "pay", "look", "fail", "slow", "outage"]
  if (page.messages.length) actions.push("edit", "regenerate", "cut")
  else if (before.length) return ((world.pages[index] = world.open(plain(before))), "reload")
  if (summary(page.messages).at(-1) === "approval-requested")
    actions.push(...range(0, 12).map((i) => (i % 4 ? "approve" : "deny")))
  const action = world.pick(actions)
  const fault = (world.fault = world.pick([undefined, undefined, undefined, "lost writes", "lost response"] as const))
  if (action === "outage") world.fault = undefined

  const known = new Set(page.messages.map(({ id }) => id))
  let isDone = false
  const acted = act(world, page, action, n).finally(() => (isDone = true))
  // An old user message can be slow too, so each step stops what waits.
  const stopper = world.pick(world.servers).chats
  await until("the end of the step", async () => {
    const wasDone = isDone
    const { answerId, messages } = await world.reader.history(world.id, { limit: 1 })
    if (answerId && summary(messages)[0]?.startsWith("slow")) await stopper.stop(world.id, { answerId })
    return wasDone && !answerId && (await within(50, world.idle()))
  })
  const question = await acted
  const after = await world.history()
  world.fault = undefined

  if (/has changed/.test(`${page.error}`)) assert.deepEqual(after, before)
  else if (fault !== "lost response" || action === "outage") {
    // An old tab can show an approval that another tab has answered. Its user message must not undo that.
    const isOpen = (message: UIMessage) => summary([message])[0] === "approval-requested"
    const latest = (message: UIMessage) => (isOpen(message) && world.answered.get(message.id)) || message
    const shown = page.messages.map(latest)
    // A user message hides nothing, so it follows the messages that its tab lacks or has removed.
    const added = shown.slice(shown.findIndex(({ id }) => !known.has(id)))
    const want = question && action !== "edit" ? [...before, ...added] : shown
    assert.deepEqual(settled(after), settled(want))
    if (want.map(({ id }) => id).join() !== shown.map(({ id }) => id).join())
      world.pages[index] = world.open(plain(after))
    if (question) world.questions.add(question)
  }
  if (page.error) world.pages[index] = world.open(plain(after))
  assert.equal(new Set(world.agent.calls).size, world.agent.calls.length)
  return `page ${index}: ${action}${fault ? `, ${fault}` : ""}`
}

async function runChat(seed: number): Promise<void> {
  const world = new World(seed)
  const steps: string[] = []
  try {
    for (const n of range(0, stepsPerChat)) steps.push(await step(world, n))
    const last = summary(await world.history())
    await until("the follower", () => world.follower.texts.slice(-20).join() === last.slice(-20).join())
    const branches = await world.reader.branches(world.id, { limit: 100 })
    const stored = new Set([
      ...last,
      ...summary((await Promise.all(branches.map(({ id }) => world.history(id)))).flat()),
    ])
    assert.deepEqual(
      [...world.questions].filter((text) => !stored.has(text)),
      [],
    )
  } catch (cause) {
    throw new Error(`SEED=${seed} has failed after these steps:\n${steps.join("\n")}`, { cause })
  } finally {
    world.follower.close()
  }
}

it("a chat equals its tabs after random steps", { timeout: timeout + soakMs }, async (t) => {
  const now = Date.now
  Date.now = () => now() + (clockOffset.getStore() ?? 0)
  t.after(() => (Date.now = now))
  const end = performance.now() + soakMs
  let seed = Number(process.env.SEED ?? 1)
  do await runChat(seed++)
  while (performance.now() < end)
  t.diagnostic(`the last seed was ${seed - 1}`)
})
