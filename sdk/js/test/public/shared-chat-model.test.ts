// @tier release
// Random actions of three tabs with SharedChat, with lost requests, lost responses, reloads and returns to the chat.
// After each step, the action is stored or shown as failed, all tabs equal the store, and no model or tool has run
// twice.
//
// SEED selects the first chat. In the soak tier, the test goes on with further seeds for some minutes.
import assert from "node:assert/strict"
import { it } from "node:test"
import { isDeepStrictEqual } from "node:util"
import type { GenerateRun, HistoryPage, PendingAction } from "../../src/adapters/ai-sdk.ts"
import { setTimes } from "../times.ts"
import { Device, handlerOf, loseRequest, loseResponse, once } from "./devices.ts"
import { Agent, openServer, plain, summary } from "./pages.ts"
import { deferred, range, timeout, unique, until } from "./support.ts"

/** A tab has a URL of its application for each file, and the history has a reference. */
function referToFiles(message: object): unknown {
  return JSON.parse(JSON.stringify(message).replace(/"[^"]*[?&]mainstem-file=([\da-f]{64})"/g, '"mainstem-file:$1"'))
}

const soakMs = process.env.TIER === "soak" ? 300_000 : 0
const stepsPerChat = 25

interface Action {
  type: PendingAction["type"]
  run: (device: Device) => Promise<boolean>
  isIn: (history: HistoryPage) => boolean
  /** A reload would lose its file. */
  hasFile?: boolean
}

class World {
  readonly id = unique()
  readonly agent = new Agent()
  readonly servers = [openServer(), openServer()]
  /** The ID of each run whose model has started. */
  readonly runs: string[] = []
  readonly devices: Device[]
  #state: number

  constructor(seed: number) {
    this.#state = seed
    const generate: GenerateRun = (...args) => (this.runs.push(args[2].answerId), this.agent.generate(...args))
    const handlers = this.servers.map(({ chats }) => handlerOf(chats, generate))
    let requests = 0
    const look = (_: unknown, { toolCallId }: { toolCallId: string }) => (this.agent.calls.push(toolCallId), "seen")
    this.devices = range(0, 3).map(
      () => new Device((...args) => handlers[requests++ % 2]!(...args), { id: this.id, tools: { look } }),
    )
  }

  pick<T>(values: readonly T[]): T {
    this.#state = (Math.imul(this.#state, 1664525) + 1013904223) >>> 0
    return values[Math.floor((this.#state / 2 ** 32) * values.length)]!
  }

  /** Waits until all tabs equal the store, and nothing goes on but an answer that waits for its stop. */
  settle(): Promise<HistoryPage> {
    return until("equal pages", async () => {
      const isQuiet = () => this.devices.every(({ state }) => !state.pending.length && !state.isReconnecting)
      const ends = new Set(
        this.devices.map(({ state, texts }) => `${state.status === "submitted"} ${texts.slice(-2).join()}`),
      )
      if (!isQuiet() || ends.size > 1) return false
      const history = await this.servers[0]!.chats.history(this.id)
      const isSlow = history.isAnswering && summary(history.messages).at(-1)!.startsWith("slow")
      const versions = Object.entries(history.versions ?? {}).map(([id, { index, branches }]) => [
        id,
        { index, count: branches.length },
      ])
      const isEqual = ({ state, texts }: Device) => {
        if (isSlow)
          return state.status === "streaming" && texts.slice(-2).join() === `${summary(history.messages).at(-1)},re `
        const ids = new Set(history.messages.map(({ id }) => id))
        const ofPage = (map: object) => Object.fromEntries(Object.entries(map).filter(([id]) => ids.has(id)))
        const shown = [
          state.messages.slice(state.hasOlder || history.before ? -ids.size : 0).map(referToFiles),
          ofPage(state.outcomes),
          ofPage(state.versions),
          state.metadata,
        ]
        const stored: unknown[] = [
          history.messages,
          history.outcomes ?? {},
          Object.fromEntries(versions),
          history.metadata ?? {},
        ]
        return (
          !history.isAnswering &&
          ["ready", "error"].includes(state.status) &&
          isDeepStrictEqual(plain(shown), plain(stored))
        )
      }
      return isQuiet() && this.devices.every(isEqual) && history
    })
  }
}

function actionsOf(world: World, before: HistoryPage, n: number): Action[] {
  const has = (text: string) => (history: HistoryPage) => summary(history.messages).includes(text)
  const send = (text: string): Action => ({ type: "send", run: ({ chat }) => chat.send({ text }), isIn: has(text) })
  if (before.isAnswering)
    return [{ type: "stop", run: ({ chat }) => chat.stop(), isIn: ({ isAnswering }) => !isAnswering }, send(`ask ${n}`)]
  const actions = ["ask", "pay", "pay", "look", "fail", "slow"].map((word) => send(`${word} ${n}`))
  const hasFile = ({ messages }: HistoryPage) =>
    messages.some(({ parts }) => parts.some((part) => part.type === "file" && part.filename === `${n}`))
  const files = [new File([`${n}`], `${n}`, { type: "text/plain" })]
  actions.push({
    type: "send",
    run: ({ chat }) => chat.send({ text: `file ${n}`, files }),
    isIn: hasFile,
    hasFile: true,
  })
  const last = before.messages.at(-1)
  if (!last) return actions
  const question = world.pick(before.messages.filter(({ role }) => role === "user").slice(-3))
  actions.push(
    { type: "edit", run: ({ chat }) => chat.edit(question.id, { text: `edit ${n}` }), isIn: has(`edit ${n}`) },
    { type: "metadata", run: ({ chat }) => chat.setMetadata({ n }), isIn: ({ metadata }) => metadata?.n === n },
  )
  if (last.role === "assistant") {
    actions.push({
      type: "regenerate",
      run: ({ chat }) => chat.regenerate(),
      isIn: ({ messages }) => messages.at(-1)!.id !== last.id,
    })
  }
  for (const [id, { index, branches }] of Object.entries(before.versions ?? {}).slice(-2)) {
    const [place, other] = [before.messages.findIndex((message) => message.id === id), (index + 1) % branches.length]
    const isIn = ({ messages, versions }: HistoryPage) => versions?.[messages[place]!.id]?.index === other
    actions.push({ type: "version", run: ({ chat }) => chat.showVersion(id, other), isIn })
  }
  const approval = last.parts.flatMap((part) =>
    "toolCallId" in part && part.state === "approval-requested" ? [part.approval.id] : [],
  )[0]
  for (const approved of approval ? range(0, 12).map((i) => i % 3 > 0) : []) {
    const isIn = ({ messages }: HistoryPage) =>
      summary(messages)
        .at(-1)!
        .startsWith(approved ? "output-available" : "output-denied")
    actions.push({ type: "results", run: ({ chat }) => chat.approve(approval!, approved), isIn })
  }
  return actions
}

async function step(world: World, before: HistoryPage, n: number, steps: string[]): Promise<HistoryPage> {
  const index = world.pick([0, 1, 2])
  const action = world.pick(actionsOf(world, before, n))
  const fault = world.pick([undefined, loseRequest, loseResponse])
  const reaction = world.pick(["repeats", "returns", ...(action.hasFile ? [] : ["gives up", "reloads"])])
  steps.push(`page ${index}: ${action.type}, ${fault?.name ?? "no fault"}, ${reaction}`)
  const [device, sent] = [world.devices[index]!, deferred()]
  device.options.retrySeconds = reaction === "gives up" ? 0 : 600
  once(device, (send) => (fault ? fault(send) : send()).finally(sent.resolve))
  const result = action.run(device)
  await Promise.race([sent.promise, result])
  if (reaction === "returns") device.revisit()
  if (reaction === "reloads") world.devices[index] = device.reload()
  let after = await world.settle()

  if (world.pick([true, false, false])) {
    world.devices[index] = world.devices[index]!.reload()
    after = await world.settle()
  }
  const { failed, error } = world.devices[index]!.state
  if (reaction !== "reloads" && (await result)) assert.ok(action.isIn(after))
  if (!action.isIn(after)) assert.deepEqual([failed.map(({ type }) => type), !!error], [[action.type], true])
  if (reaction !== "gives up" || !fault) assert.deepEqual(failed, [])
  for (const { retry, discard } of failed) {
    if (action.isIn(after) || world.pick([true, false, false])) discard()
    else assert.deepEqual([await retry(), action.isIn((after = await world.settle()))], [true, true])
  }
  const questions = summary(after.messages.filter(({ role }) => role === "user"))
  for (const values of [questions, world.runs, world.agent.calls]) assert.equal(new Set(values).size, values.length)
  return after
}

async function runChat(seed: number): Promise<void> {
  const [world, steps] = [new World(seed), [] as string[]]
  try {
    let history = await world.settle()
    for (const n of range(0, stepsPerChat)) history = await step(world, history, n, steps)
  } catch (cause) {
    const pages = world.devices.map(
      ({ state, texts }) => `${state.status} ${texts.slice(-4).join()} ${state.error?.message}`,
    )
    throw new Error(`SEED=${seed} has failed after these steps:\n${[...steps, ...pages].join("\n")}`, { cause })
  } finally {
    for (const device of world.devices) device.close()
    await world.servers[0]!.chats.stop(world.id)
    await Promise.all(world.servers.map(({ idle }) => idle()))
  }
}

it(
  "each action of SharedChat is stored or shown as failed after random steps",
  { timeout: timeout + soakMs },
  async (t) => {
    setTimes({ claimMs: 500 })
    const end = performance.now() + soakMs
    let seed = Number(process.env.SEED ?? 1)
    do await runChat(seed++)
    while (performance.now() < end)
    t.diagnostic(`the last seed was ${seed - 1}`)
  },
)
