// Runs sdk/chat-scenarios.json, which the Python package runs too. sdk/chat-scenarios.md describes its fields.
import assert from "node:assert/strict"
import { describe, it, type TestContext } from "node:test"
import type { UIMessage, UIMessageChunk } from "ai"
import data from "../../../chat-scenarios.json" with { type: "json" }
import type { ChatRequest, ChatsOptions, GenerateRun, Overlap } from "../../src/adapters/ai-sdk.ts"
import { AuthenticationError, Mainstem } from "../../src/index.ts"
import { connect } from "./cluster.ts"
import { Followers, type RouteStep } from "./followers.ts"
import { messageOf, openServer, say, summary } from "./pages.ts"
import { aborted, deferred, timeout, unique, until } from "./support.ts"

interface Step extends RouteStep {
  request?: Omit<ChatRequest, "id" | "messages"> & { messages: (string | UIMessage)[] }
  answer?: string | (UIMessageChunk | "pause" | "steer")[]
  overlap?: Overlap
  as?: string
  refused?: true | "unpermitted"
  model?: string[]
  calls?: [string, unknown][]
  add?: (string | UIMessage)[]
  delete?: string[]
  openBranch?: number
  rename?: string
  stop?: string | true
  continue?: string
  ends?: Record<string, string>
  aborted?: string[]
  prompts?: Record<string, string[] | null>
  answering?: string
  waiting?: string[]
  listed?: { title: string; state: string }
  history: string[]
  outcomes?: Record<string, string>
  times?: Record<string, string | null>
  branches?: string[][]
  read?: Read
}

interface Read {
  afterSeconds?: number
  returns: (string | { throws: string })[]
  statuses: number[]
  sent: string[]
  error?: string
}

interface Scenario {
  options?: Partial<ChatsOptions>
  log?: unknown[]
  runs?: Record<string, unknown[]>
  closes?: Record<string, Record<string, string>>
  steps: Step[]
}

const mainstem = connect()
const scenarios = Object.entries(data as unknown as Record<string, Scenario>)

/** A request at a server of its own, and its model. */
class Asked {
  readonly gate = deferred()
  id: string | undefined
  prompt: string[] | null = null
  calls: [string, unknown][] = []
  isAborted = false
  /** The number of the events before the pause, when the model has reached it. */
  pausedAfter: number | undefined
  /** The body of the response, when the server has no work left. */
  ended!: Promise<string>
  hasEnded = false
  readonly #script: (UIMessageChunk | "pause" | "steer")[]

  constructor(answer: NonNullable<Step["answer"]>) {
    this.#script = typeof answer === "string" ? [{ type: "start", messageId: answer }, ...say(answer)] : answer
  }

  readonly generate: GenerateRun = (signal, messages, answer) => {
    this.prompt = summary(messages)
    this.calls = messages
      .flatMap(({ parts }) => parts.filter((part) => "toolCallId" in part))
      .map(({ type, input }) => [type, input])
    signal.addEventListener("abort", () => (this.isAborted = true))
    const steered = deferred<UIMessageChunk>()
    answer.steer({
      steer: ({ content }, { id }) =>
        steered.resolve({ type: "steering-message", id, parts: content } as UIMessageChunk),
    })
    return this.#events(signal, steered.promise)
  }

  async *#events(signal: AbortSignal, steered: Promise<UIMessageChunk>) {
    for (const [i, step] of this.#script.entries()) {
      if (typeof step === "string") this.pausedAfter = i
      const next = step === "pause" ? this.gate.promise : step === "steer" ? steered : step
      const event = await Promise.race([next, aborted(signal)])
      if (signal.aborted) return
      if (event) yield event
    }
  }
}

class Stage {
  readonly id = unique()
  readonly folder = `${this.id}/${this.id}/`
  readonly #asked = new Map<string, Asked>()
  readonly #followers = new Followers(this.id)
  readonly #errors: unknown[] = []
  readonly #options: Partial<ChatsOptions> | undefined

  constructor(options: Partial<ChatsOptions> | undefined) {
    this.#options = options
  }

  async load({ log, runs = {}, closes = {} }: Scenario): Promise<void> {
    if (log) await mainstem.appendAll(`${this.folder}log`, log, { create: true })
    for (const [run, records] of Object.entries(runs)) {
      const headers = { "Stream-Closed": "true", ...closes[run] }
      await mainstem.appendAll(`${this.folder}answers/${run}`, records, { create: true, headers })
    }
  }

  async act(step: Step): Promise<void> {
    const { id } = this
    const { chats } = this.#openServer()
    if (step.request) await this.#ask(step)
    if (step.add) await chats.addMessages(id, step.add.map(messageOf))
    if (step.delete) await chats.deleteMessages(id, step.delete)
    if (step.openBranch !== undefined) await chats.openBranch(id, (await chats.branches(id))[step.openBranch]!.id)
    if (step.rename) await chats.rename(id, step.rename)
    await this.#followers.act(chats, step)
    if (step.stop) await chats.stop(id, { answerId: step.stop === true ? undefined : this.#asked.get(step.stop)!.id })
    if (step.continue) this.#asked.get(step.continue)!.gate.resolve()
  }

  async check(step: Step): Promise<void> {
    const { id } = this
    const { chats, idle } = this.#openServer()
    for (const [name, text] of Object.entries(step.ends ?? {})) {
      const deltas = (await this.#asked.get(name)!.ended).matchAll(/"delta":"(.*?)"/g)
      assert.equal([...deltas].map(([, delta]) => delta).join(""), text)
    }
    for (const [name, prompt] of Object.entries(step.prompts ?? {}))
      assert.deepEqual(this.#asked.get(name)!.prompt, prompt)
    if (step.aborted) {
      assert.deepEqual(
        [...this.#asked].flatMap(([name, { isAborted }]) => (isAborted ? [name] : [])),
        step.aborted,
      )
    }
    if (step.listed) {
      assert.deepEqual(
        (await chats.list()).chats.map((chat) => ({ ...chat, time: "" })),
        [{ id, time: "", ...step.listed }],
      )
    }
    const { messages, outcomes = {}, waiting = [], answerId, times = {} } = await chats.history(id)
    assert.deepEqual(summary(messages), step.history)
    if (step.outcomes) assert.deepEqual(outcomes, step.outcomes)
    for (const [id, time] of Object.entries(step.times ?? {})) {
      assert.equal(Math.abs(Date.now() - Date.parse(times[id]!)) < 60_000 ? "now" : (times[id] ?? null), time)
    }
    if (step.waiting) assert.deepEqual(summary(waiting), step.waiting)
    if (step.answering) assert.equal(answerId, this.#asked.get(step.answering)!.id)
    if (step.branches) {
      const pages = await Promise.all(
        (await chats.branches(id)).map((branch) => chats.history(id, { branch: branch.id })),
      )
      assert.deepEqual(
        pages.map((page) => summary(page.messages)),
        step.branches,
      )
    }
    await this.#followers.check(chats, step)
    await idle()
    assert.deepEqual(this.#errors, [])
  }

  /** Lets the models end, which would otherwise keep the process alive after a failure. */
  close(): Promise<unknown> {
    return this.#openServer().chats.delete(this.id)
  }

  #openServer() {
    return openServer({
      ...this.#options,
      prefix: `${this.id}/`,
      onError: (error) => this.#errors.push(error),
    })
  }

  async #ask({ request, answer, overlap, as, refused, model, calls }: Step): Promise<void> {
    const { chats, idle } = this.#openServer()
    const asked = new Asked(answer!)
    const body = { ...request, id: this.id, messages: request!.messages.map(messageOf) }
    const response = await chats.answer(body, asked.generate, { overlap })
    asked.id = response.headers.get("Mainstem-Answer") ?? undefined
    asked.ended = response.text().finally(() => idle().then(() => (asked.hasEnded = true)))
    if (!as) {
      const text = await asked.ended
      const refusal = /pageTools/.test(text) ? "unpermitted" : /has changed/.test(text) || undefined
      assert.deepEqual([refusal, model && asked.prompt], [refused, model])
      if (calls) assert.deepEqual(asked.calls, calls)
      return
    }
    this.#asked.set(as, asked)
    await until(`the pause of ${as}`, async () => {
      if (asked.hasEnded || (await chats.history(this.id)).waiting?.some(({ id }) => id === body.messages.at(-1)!.id))
        return true
      return (await mainstem.info(`${this.folder}answers/${asked.id}`))?.nextIndex === (asked.pausedAfter ?? -1)
    })
  }
}

async function runReads(t: TestContext, reads: Read[]): Promise<void> {
  let now = Date.now()
  t.mock.method(Date, "now", () => now)
  let left: Read
  const client = new Mainstem({
    url: "http://127.0.0.1:1",
    token() {
      const result = left.returns.shift() ?? "unexpected"
      if (typeof result === "string") return result
      throw result.throws === "AuthenticationError" ? new AuthenticationError("signed out") : new Error("down")
    },
    fetch(_, init) {
      left.sent.push(new Headers(init!.headers).get("Authorization")!.replace("Bearer ", ""))
      const status = left.statuses.shift() ?? 400
      return Promise.resolve(Response.json([], { status, headers: { "Stream-Next-Offset": "0" } }))
    },
  })
  for (const { afterSeconds = 0, returns, statuses, sent, error } of reads) {
    now += afterSeconds * 1000
    left = { returns: [...returns], statuses: [...statuses], sent: [] }
    const failure = await client.info("s").then(
      () => undefined,
      ({ name }: Error) => name,
    )
    assert.deepEqual([left, failure], [{ returns: [], statuses: [], sent }, error])
  }
}

// Each scenario has its own limit, because all of them together need many seconds of CPU time.
describe("the scenarios of chats", { concurrency: 8 }, () => {
  for (const [title, scenario] of scenarios.filter(([, { steps }]) => !steps[0]!.read)) {
    it(title, { timeout }, async (t) => {
      const stage = new Stage(scenario.options)
      t.after(() => stage.close())
      await stage.load(scenario)
      for (const step of scenario.steps) {
        await stage.act(step)
        await stage.check(step)
      }
    })
  }
})

// They stop the clock, so they run one after the other.
describe("the scenarios of tokens", { timeout }, () => {
  for (const [title, { steps }] of scenarios.filter(([, { steps }]) => steps[0]!.read)) {
    it(title, (t) =>
      runReads(
        t,
        steps.map(({ read }) => read!),
      ),
    )
  }
})
