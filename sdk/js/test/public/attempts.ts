// Servers whose runs continue. Each can freeze, and a test ends its leases, so that no test waits for a time.
import { jsonSchema, stepCountIs, streamText, type ToolSet, type UIMessageChunk } from "ai"
import { MockLanguageModelV3 } from "ai/test"
import {
  type AttemptInfo,
  type ChatsOptions,
  createChats,
  createRuns,
  type GenerateRun,
  Mainstem,
  type Runs,
  type RunsOptions,
} from "../../src/adapters/ai-sdk.ts"
import type { ConnectionOptions } from "../../src/index.ts"
import { apiKey, connect, urls } from "./cluster.ts"
import { message, summary, switchable } from "./pages.ts"
import { readableOf, unlessAborted } from "./streams.ts"
import { aborted, all, deferred, unique, until } from "./support.ts"

/** The package that a server runs. */
export const today = { createChats, createRuns, Mainstem }
export type Package = typeof today

export class Server {
  readonly errors: unknown[] = []
  readonly chats
  readonly runs: Runs
  /** The requests of tabs. */
  readonly routes = switchable((url, init) => {
    const request = new Request(new URL(url as string, "http://localhost"), init)
    return unlessAborted(this.chats.handle(request, this.runs, { data: { user: "ann" } }), init!.signal!)
  })
  /** The server freezes before the first request for which this returns `true`. */
  freezesAt: ((request: string, init: RequestInit) => boolean) | undefined
  isFrozen = false
  isLeaving = false
  readonly #thawed = deferred()
  readonly #work: Promise<unknown>[] = []

  constructor(
    site: Site,
    generate: GenerateRun,
    options: Partial<ChatsOptions>,
    own: Partial<RunsOptions>,
    sdk = today,
  ) {
    const send: typeof fetch = async (url, init = {}) => {
      const body =
        init.body instanceof ArrayBuffer ? Buffer.from(init.body).toString() : ((init.body as string | null) ?? "")
      if (this.freezesAt?.(`${init.method ?? "GET"} ${url as string} ${body}`, init)) this.freeze()
      if (this.isFrozen) await this.#thawed.promise
      const response = await (site.connection.fetch ?? fetch)(url, init)
      if (this.isFrozen) await this.#thawed.promise
      return response
    }
    const background = {
      onError: (error: unknown) => this.errors.push(error),
      waitUntil: (done: Promise<unknown>) => this.#work.push(done),
    }
    const mainstem = new sdk.Mainstem({
      url: urls,
      token: apiKey,
      ...site.connection,
      fetch: send,
      sharedRequests: false,
    })
    this.chats = sdk.createChats(mainstem, {
      ...(sdk !== today && { history: true as never, context: "store" }),
      leaseSeconds: 120,
      prefix: site.prefix,
      ...background,
      ...options,
    })
    this.runs = sdk.createRuns(this.chats, generate, {
      folder: site.folder,
      onAttempt: (info) => site.attempts.push(info),
      ...own,
    })
  }

  freeze(): void {
    this.isFrozen = true
    this.freezesAt = undefined
    this.routes.fail()
  }

  handOver(graceSeconds: number): Promise<void> {
    this.isLeaving = true
    return this.runs.handOver({ graceSeconds })
  }

  /** Lets the server go on, and waits until it has no run. */
  async thaw(): Promise<void> {
    this.isFrozen = false
    this.#thawed.resolve()
    await this.runs.idle()
  }

  async close(): Promise<void> {
    await Promise.all([this.runs.handOver({ graceSeconds: 0 }), this.thaw()])
    await Promise.all(this.#work)
  }
}

/** An application with one chat. */
export class Site {
  readonly id = "c"
  readonly prefix = `sites/${unique()}/`
  readonly folder = `runs/${unique()}/`
  readonly attempts: AttemptInfo[] = []
  readonly servers: Server[] = []
  readonly connection: Partial<ConnectionOptions>
  readonly mainstem: Mainstem
  readonly chats
  /** A balancer that prefers the oldest server that is alive. */
  readonly fetch: typeof fetch = (url, init) => {
    const server = this.servers.find(({ isFrozen }) => !isFrozen)
    return server ? server.routes.fetch(url, init) : Promise.reject(new TypeError("fetch failed"))
  }

  constructor(connection: Partial<ConnectionOptions> = {}) {
    this.connection = connection
    this.mainstem = connect(connection)
    this.chats = createChats(this.mainstem, { prefix: this.prefix })
  }

  add(generate: GenerateRun, options: Partial<ChatsOptions> = {}, own: Partial<RunsOptions> = {}, sdk = today): Server {
    const server = new Server(this, generate, options, own, sdk)
    this.servers.push(server)
    return server
  }

  /** Adds a server that continues the runs of the others. */
  async start(...args: Parameters<Site["add"]>): Promise<Server> {
    const server = this.add(...args)
    await server.runs.start()
    return server
  }

  /** Sends a user message without a tab, and returns the ID of its run. */
  async ask(server: Server, text = "q", overlap?: "wait" | "steer"): Promise<string> {
    const answerId = unique()
    await this.post(server, { messages: [message(text)], mainstem: { answerId }, tone: "dry" }, overlap)
    return answerId
  }

  async post(server: Server, fields: object, overlap?: "wait" | "steer"): Promise<void> {
    const body = { id: this.id, ...fields }
    const request = new Request("http://localhost/api/chat", { method: "POST", body: JSON.stringify(body) })
    const response = await server.chats.handle(request, server.runs, { data: { user: "ann" }, overlap })
    if (!response.ok) throw new Error(`${response.status} ${await response.text()}`)
    await response.body!.cancel()
  }

  leases() {
    return all(this.mainstem.list(this.folder))
  }

  /** Freezes a server, and does what the nodes do at the end of all leases. */
  async crash(server: Server): Promise<void> {
    server.freeze()
    for (const { name } of await this.leases()) await this.expire(name)
  }

  /** Does what the nodes do at the end of a lease. */
  async expire(name: string): Promise<void> {
    const init = { method: "POST", headers: { "Stream-Closed": "true", "Stream-Close-Reason": "lease_expired" } }
    await (await this.mainstem.fetch(this.mainstem.url(name), init)).text()
  }

  async records(runId?: string): Promise<(UIMessageChunk & { mainstem?: string })[]> {
    const name = runId ? `${this.prefix}${this.id}/answers/${runId}` : await this.chats.lastAnswer(this.id)
    return name ? all(this.mainstem.messages(name, { live: false })) : []
  }

  /** Waits until the stream of the last run has this text. */
  stores(text: string): Promise<unknown> {
    return until(`the store to have ${text}`, async () => JSON.stringify(await this.records()).includes(text))
  }

  /** Waits until no run needs a server, and returns the history. */
  async ended() {
    await until("the end of the leases", async () => !(await this.leases()).length)
    const page = await this.chats.history(this.id)
    return { ...page, texts: summary(page.messages) }
  }

  async close(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.close()))
  }
}

/** Runs a test with a new site. */
export function withSite(test: (site: Site) => Promise<void>, connection?: () => Promise<Partial<ConnectionOptions>>) {
  return async () => {
    const site = new Site(await connection?.())
    await test(site).finally(() => site.close())
  }
}

/** A model that says "step N" and calls the tool work twice, and then says "done". */
export class Worker {
  /** The calls that have started. */
  readonly calls: string[] = []
  /** The results in each prompt. */
  readonly prompts: string[][] = []
  /** The first attempt that reaches one of these points waits there: "text N" or "tool N". */
  readonly gates = new Map<
    string,
    { reached: ReturnType<typeof deferred<void>>; open: ReturnType<typeof deferred<void>> }
  >()
  idempotent: "work"[] = []
  needsApproval: boolean | (() => Promise<boolean>) = false
  inputSchema: ToolSet[string]["inputSchema"] = jsonSchema({ type: "object" })
  /** The model sends this input, and the tool has got these. */
  input = {}
  readonly inputs: unknown[] = []
  onStep: ((step: number) => Promise<void>) | undefined

  /** Returns a gate at a point. */
  at(point: string): { reached: Promise<void>; open: () => void } {
    const gate = { reached: deferred(), open: deferred() }
    this.gates.set(point, gate)
    return { reached: gate.reached.promise, open: gate.open.resolve }
  }

  readonly generate = this.generateWith(streamText)

  generateWith(stream: typeof streamText): GenerateRun {
    return async (signal, _, run) => {
      const execute = async (input: unknown, { toolCallId }: { toolCallId: string }) => {
        this.inputs.push(input)
        this.calls.push(toolCallId)
        await this.#pass(`tool ${toolCallId.slice(1)}`, signal)
        return `did ${toolCallId}`
      }
      const tools = {
        work: { inputSchema: this.inputSchema, execute, needsApproval: this.needsApproval },
      } satisfies ToolSet
      const model = new MockLanguageModelV3({
        doStream: ({ prompt }) => Promise.resolve({ stream: readableOf(() => this.#parts(prompt, signal)) }),
      })
      return stream({
        model,
        stopWhen: stepCountIs(9),
        onError() {},
        ...(await run.prepare({ tools, idempotent: this.idempotent })),
      })
    }
  }

  async #pass(point: string, signal: AbortSignal): Promise<void> {
    const gate = this.gates.get(point)
    this.gates.delete(point)
    gate?.reached.resolve()
    await Promise.race([gate?.open.promise, aborted(signal)])
    signal.throwIfAborted()
  }

  async *#parts(prompt: { role: string; content: unknown }[], signal: AbortSignal) {
    const parts = prompt.flatMap(({ content }) => content as { type: string; output: { value: string } }[])
    const results = parts.filter(({ type }) => type === "tool-result").map(({ output }) => output.value)
    this.prompts.push(results)
    const step = results.length + 1
    const isLast = step > (this.needsApproval ? 1 : 2)
    await this.onStep?.(step)
    yield { type: "text-start", id: "t" } as const
    yield { type: "text-delta", id: "t", delta: isLast ? "do" : "step " } as const
    await this.#pass(`text ${step}`, signal)
    yield { type: "text-delta", id: "t", delta: isLast ? "ne" : `${step}` } as const
    yield { type: "text-end", id: "t" } as const
    if (!isLast)
      yield { type: "tool-call", toolCallId: `c${step}`, toolName: "work", input: JSON.stringify(this.input) } as const
    const tokens = { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0, text: 1, reasoning: 0 }
    const finishReason = { unified: isLast ? "stop" : "tool-calls", raw: "stop" } as const
    yield { type: "finish", finishReason, usage: { inputTokens: tokens, outputTokens: tokens } } as const
  }
}
