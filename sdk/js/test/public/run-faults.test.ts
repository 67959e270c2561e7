// Runs that outlast their surroundings: a model that fails, a neighbour that crashes, a full server, a stalled store.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { setTimeout as sleep } from "node:timers/promises"
import { createAnthropic } from "@ai-sdk/anthropic"
import { createOpenAI } from "@ai-sdk/openai"
import {
  APICallError,
  createUIMessageStream,
  DefaultChatTransport,
  jsonSchema,
  stepCountIs,
  streamText,
  type UIMessageChunk,
} from "ai"
import { MockLanguageModelV3 } from "ai/test"
import { streamText as streamText6 } from "ai-6"
import { createRuns, type GenerateRun } from "../../src/adapters/ai-sdk.ts"
import { setTimes } from "../times.ts"
import { type Server, type Site, withSite, Worker } from "./attempts.ts"
import { urls } from "./cluster.ts"
import { Device } from "./devices.ts"
import { answer, message, openPage, say, summary } from "./pages.ts"
import { readableOf } from "./streams.ts"
import { aborted, all, deferred, timeout, unique, until, withLimits } from "./support.ts"

const whole = ["q", "step 1 output-available step 2 output-available done"]
const retrying = { modelRetrySeconds: 3000 }
const call: UIMessageChunk = { type: "tool-input-available", toolCallId: "c", toolName: "work", input: {} }

// With the default, a pause lasts until the test ends it.
const failure = (statusCode = 529, seconds = 1000) =>
  new APICallError({
    message: "Try later",
    url: "http://127.0.0.1/",
    requestBodyValues: {},
    statusCode,
    responseHeaders: { "retry-after": `${seconds}` },
  })

const paused = (site: Site) =>
  until("the pause", async () => (await site.leases()).find(({ labels, closed }) => labels?.paused && !closed))

async function endPause(site: Site): Promise<void> {
  await site.expire((await paused(site)).name)
}

/** Returns a function that throws in its first attempt, and otherwise answers. */
const failingOnce = (): GenerateRun => {
  let hasFailed = false
  return async function* (_, messages) {
    if (hasFailed) return yield* say(`to ${messages.at(-1)!.id}`)
    hasFailed = true
    yield* [{ type: "start-step" } as const, ...say("half")]
    await Promise.reject(failure())
  }
}

describe("a run whose model fails", { concurrency: 4, timeout }, () => {
  const plain = (stream: unknown) => (options: object) =>
    (stream as typeof streamText)({ ...options, maxRetries: 0 } as never)
  const wrapped = (options: object, stream: unknown = streamText) =>
    createUIMessageStream({ execute: ({ writer }) => writer.merge(plain(stream)(options).toUIMessageStream()) })
  for (const [name, stream] of Object.entries({ streamText: plain(streamText), "a wrapper": wrapped })) {
    it(
      `pauses without a process, and goes on from its steps, with ${name}`,
      withSite(async (site) => {
        const [worker, errors] = [new Worker(), [failure(), failure(429, 1100)]]
        worker.onStep = (step) => (step === 2 && errors.length ? Promise.reject(errors.shift()!) : Promise.resolve())
        const generate = worker.generateWith(stream as unknown as typeof streamText)
        const first = site.add(generate, {}, { ...retrying, maxAttempts: 1 })
        await site.ask(first)
        await first.runs.idle()
        const leaseOf = async (name: string) =>
          (await site.mainstem.fetch(site.mainstem.url(name), { method: "HEAD" })).headers.get("Stream-Lease")
        const names = [(await paused(site)).name, (await site.chats.lastAnswer(site.id))!]
        assert.deepEqual(await Promise.all(names.map(leaseOf)), ["1000", "1600"])
        await first.runs.start()
        await endPause(site)
        await endPause(site)
        assert.deepEqual([(await site.ended()).texts, worker.calls], [whole, ["c1", "c2"]])
        const records = (await site.records()) as { mainstem?: string; type?: string; seconds?: number }[]
        assert.equal(records.filter(({ type }) => type === "tool-output-available").length, 2, "no copy")
        const pauses = records.flatMap(({ mainstem, type, seconds }) =>
          mainstem === "pause" || type === "error" ? [seconds] : [],
        )
        assert.deepEqual(
          [pauses, site.attempts.map(({ cause }) => cause), first.errors.length],
          [[1000, 1100], ["retry", "retry"], 2],
        )
      }),
    )
  }

  it(
    "continues by itself without prepare, and keeps the response of a plain useChat",
    withSite(async (site) => {
      let calls = 0
      const model = new MockLanguageModelV3({ doStream: () => Promise.reject(failure(503, 0)) })
      const generate: GenerateRun = () =>
        calls++ ? answer("a")() : streamText({ model, prompt: "q", maxRetries: 0, onError() {} })
      await site.start(generate, {}, retrying)
      const page = openPage({ id: site.id, transport: new DefaultChatTransport({ fetch: site.fetch }) })
      await page.sendMessage({ text: "q" })
      assert.deepEqual([summary(page.messages), page.error, calls], [["q", "a"], undefined, 2])
    }),
  )

  it(
    "stores no copy and no empty step if its calls fail before their first token",
    withSite(async (site) => {
      const generate: GenerateRun = async function* (_, __, { attempt }) {
        if (attempt === 1) yield* [{ type: "start-step" } as const, ...say("one"), { type: "finish-step" } as const]
        yield { type: "start-step" }
        if (attempt < 3) await Promise.reject(failure())
        yield* say("two")
      }
      await site.ask(await site.start(generate, {}, retrying))
      await endPause(site)
      await endPause(site)
      const { messages, attempts } = await site.ended()
      const kinds = (await site.records()).flatMap(({ mainstem }) => mainstem ?? [])
      assert.deepEqual(
        [messages[1]!.parts.map(({ type }) => type).join(), Object.values(attempts!), kinds.join()],
        ["step-start,text,step-start,text", [3], "job,pause,retry,pause,retry"],
      )
    }),
  )

  it(
    "takes back half a response in the tab",
    withSite(async (site) => {
      await site.start(failingOnce(), {}, retrying)
      const device = new Device(site.fetch, { id: site.id })
      try {
        void device.chat.send({ text: "q" })
        await endPause(site)
        await device.rests(...(await site.ended()).texts)
        assert.match(summary(device.state.messages)[1]!, /^to \S+$/)
      } finally {
        device.close()
      }
    }),
  )

  const breaks = [
    ["a broken connection", streamText],
    ["a broken connection", streamText6],
    ["an error in the stream", streamText6],
  ] as const
  for (const [fault, stream] of breaks) {
    it(
      `lets a running tool finish after ${fault}, with version ${stream === streamText ? 7 : 6}`,
      withSite(async (site) => {
        const [started, failed, runs] = [deferred(), deferred<unknown>(), [] as unknown[]]
        const execute = async (_: unknown, { abortSignal }: { abortSignal?: AbortSignal }) => {
          started.resolve()
          await failed.promise
          abortSignal?.throwIfAborted()
          return `did ${runs.push(0)}`
        }
        async function* parts() {
          yield { type: "tool-call", toolCallId: "c", toolName: "work", input: "{}" } as const
          const usage = { inputTokens: {}, outputTokens: {} }
          yield { type: "finish", finishReason: { unified: "tool-calls" }, usage } as never
          await started.promise
          if (fault === "a broken connection") throw new TypeError("terminated")
          yield { type: "error", error: { type: "overloaded_error", message: "Overloaded" } } as const
        }
        const model = new MockLanguageModelV3({ doStream: () => Promise.resolve({ stream: readableOf(parts) }) })
        const tools = { work: { inputSchema: jsonSchema({ type: "object" }), execute } }
        const generate: GenerateRun = async (_, __, run) => {
          if (run.attempt > 1) return answer("done")()
          return wrapped(
            { model, onError: failed.resolve, stopWhen: stepCountIs(9), ...(await run.prepare({ tools })) },
            stream,
          )
        }
        await site.ask(await site.start(generate, {}, retrying))
        const { texts, outcomes } = await site.ended()
        assert.deepEqual([texts[1], outcomes, runs.length], ["output-available done", undefined, 1])
      }),
    )
  }

  const sending = (...events: object[]) => ({
    baseURL: "http://127.0.0.1:9/v1",
    apiKey: "dummy",
    fetch: () => Promise.resolve(new Response(events.map((event) => `data: ${JSON.stringify(event)}\n\n`).join(""))),
  })
  const anthropic = sending(
    { type: "message_start", message: { id: "m", usage: { input_tokens: 1 } } },
    { type: "content_block_start", index: 0, content_block: { type: "text", text: "" } },
    { type: "content_block_delta", index: 0, delta: { type: "text_delta", text: "half" } },
  )
  const responses = sending(
    { type: "response.output_item.added", output_index: 0, item: { type: "message", id: "m" } },
    { type: "response.output_text.delta", item_id: "m", delta: "half" },
  )
  const completions = sending({ choices: [{ index: 0, delta: { content: "half" } }] })
  for (const [name, model, options, want] of [
    ["Anthropic", createAnthropic(anthropic)("claude-sonnet-4-5"), retrying, "whole"],
    ["Anthropic without an event", createAnthropic(sending())("claude-sonnet-4-5"), retrying, "whole"],
    ["Anthropic without a retry", createAnthropic(anthropic)("claude-sonnet-4-5"), { modelRetrySeconds: 0 }, "half"],
    ["the Responses API", createOpenAI(responses).responses("gpt-5"), retrying, "whole"],
    ["Chat Completions", createOpenAI(completions).chat("gpt-5"), retrying, "half"],
  ] as const) {
    it(
      `ends ${want} after a response without an end, from ${name}`,
      withSite(async (site) => {
        const generate: GenerateRun = async (_, __, run) =>
          run.attempt > 1
            ? answer("whole")()
            : streamText({ model, onError() {}, ...(await run.prepare({ tools: {} })) })
        await site.ask(await site.start(generate, {}, options))
        assert.deepEqual((await site.ended()).texts, ["q", want])
      }),
    )
  }

  const endings: Record<string, [Error, UIMessageChunk[], object]> = {
    "without the option": [failure(), [], {}],
    "after an error that stays": [failure(401), [], retrying],
    "after an error of a tool": [failure(), [call], retrying],
    "if the provider asks for too long a pause": [failure(429, 3001), [], retrying],
    "if the provider asks for over an hour": [failure(429, 3601), [], { modelRetrySeconds: 9000 }],
  }
  for (const [name, [error, events, options]] of Object.entries(endings)) {
    it(
      `fails ${name}`,
      withSite(async (site) => {
        const generate = async function* () {
          yield* events
          await Promise.reject(error)
        }
        const server = site.add(generate, {}, options)
        await site.ask(server)
        assert.deepEqual(Object.values((await site.ended()).outcomes!), ["failed"])
        assert.deepEqual(await until("the error", () => server.errors[0]), error)
      }),
    )
  }

  it(
    "fails when its pauses add up to the option",
    withSite(async (site) => {
      const generate = () => Promise.reject(failure())
      await site.ask(await site.start(generate, {}, { modelRetrySeconds: 1999 }))
      await endPause(site)
      assert.deepEqual([(await site.ended()).outcomes, site.attempts.length], [{ q: "failed" }, 1])
    }),
  )

  const events: Record<string, [(site: Site, server: Server) => Promise<unknown>, string[]]> = {
    "a stop": [(site) => site.chats.stop(site.id), ["q", "half"]],
    "a deletion": [(site) => site.chats.delete(site.id), []],
    "a new message": [(site, server) => site.ask(server, "r"), ["q", "half", "r", "to r"]],
    "a waiting message": [(site, server) => site.ask(server, "r", "wait"), ["q", "to q", "r", "to r"]],
    "a hand-over": [(_, server) => server.handOver(0), ["q", "to q"]],
  }
  for (const [name, [act, want]] of Object.entries(events)) {
    it(
      `takes ${name} during its pause`,
      withSite(async (site) => {
        const generate = failingOnce()
        // A waiting message must not keep the only seat from the run for which it waits.
        const server = await site.start(generate, {}, { ...retrying, maxRuns: 1 })
        await site.ask(server)
        await server.runs.idle()
        await act(site, server)
        if (server.isLeaving) await site.start(generate)
        await endPause(site)
        assert.deepEqual((await site.ended()).texts, want)
      }),
    )
  }
})

/** Answers in the chats of a site. Each run waits until the test lets it end. */
class Chats {
  /** The chat and the attempt of each call. */
  readonly calls: string[] = []
  readonly #ends = new Map<string, () => void>()
  readonly #site: Site

  constructor(site: Site) {
    this.#site = site
  }

  readonly generate: GenerateRun = async (signal, [first], { attempt }) => {
    this.calls.push(`${first!.id}${attempt}`)
    await Promise.race([new Promise<void>((end) => this.#ends.set(first!.id, end)), aborted(signal)])
    return answer("a")()
  }

  ask(server: Server, id: string): Promise<void> {
    return this.#site.post(server, { id, messages: [message(id)], mainstem: { answerId: unique() } })
  }

  /** Waits for a number of calls, and returns the chat of the last one. */
  async called(count: number): Promise<string> {
    return (await until(`${count} calls`, () => this.calls[count - 1]))[0]!
  }

  end(id: string): void {
    this.#ends.get(id)!()
  }

  async outcomeOf(id: string): Promise<string> {
    return Object.values((await this.#site.chats.history(id)).outcomes ?? {})[0] ?? "finished"
  }
}

const closedLeases = (site: Site, count: number) =>
  until(`${count} closed leases`, async () => (await site.leases()).filter(({ closed }) => closed).length === count)

/** Returns a list that gets the chat of each run whose deadline the server renews without an attempt. */
function renewalsOf(server: Server): string[] {
  const chats: string[] = []
  server.freezesAt = (request, { headers }) => {
    const sent = Object.fromEntries(new Headers(headers))
    // A heartbeat has the will, and an append its producer.
    const isRenewal = sent["stream-lease"] === "600" && !sent["stream-will"] && !sent["producer-id"]
    if (request.startsWith("POST") && isRenewal) chats.push(/(\w+)\/answers/.exec(request)![1]!)
    return false
  }
  return chats
}

/** Leaves a started run without a server. */
async function strand(site: Site, id = site.id): Promise<void> {
  const server = site.add(answer("a"))
  await server.handOver(0)
  await new Chats(site).ask(server, id)
  await server.runs.idle()
}

describe("the runs of one server", { concurrency: 4, timeout }, () => {
  it(
    "fail only if they crash alone, and wait for their turn with a renewed deadline",
    withSite(async (site) => {
      const [chats, options] = [new Chats(site), { maxAttempts: 2 }]
      const shared = async () => (await site.leases()).map(({ labels }) => labels?.shared)
      let server = site.add(chats.generate)
      for (const id of "ab") await chats.ask(server, id)
      await chats.called(2)
      await site.crash(server)
      server = await site.start(chats.generate, {}, options)
      await chats.called(4)
      assert.deepEqual(await shared(), ["true", "true"])
      await site.crash(server)

      server = site.add(chats.generate, {}, options)
      const renewed = renewalsOf(server)
      await server.runs.start()
      const guilty = await chats.called(5)
      await until("the renewal", () => renewed.length)
      assert.deepEqual([chats.calls.length, (await shared()).sort()], [5, ["true", undefined]])
      await site.crash(server)

      await site.start(chats.generate, {}, options)
      const harmless = await chats.called(6)
      chats.end(harmless)
      await site.ended()
      assert.deepEqual([await chats.outcomeOf(guilty), await chats.outcomeOf(harmless)], ["failed", "finished"])
    }),
  )

  for (const isLong of [false, true]) {
    it(
      `take turns after their third crash${isLong ? ", but not for long" : ""}`,
      withSite(async (site) => {
        setTimes({ spreadMs: 0, ...(isLong && { backlogMs: 200 }) })
        const chats = new Chats(site)
        let server = site.add(chats.generate)
        let renewed: string[] = []
        for (const id of "ab") await chats.ask(server, id)
        for (const count of [2, 4, 6]) {
          await chats.called(count)
          await site.crash(server)
          assert.deepEqual(renewed.slice(), [])
          server = site.add(chats.generate)
          renewed = renewalsOf(server)
          await server.runs.start()
        }
        const first = await chats.called(7)
        if (!isLong) {
          await until("the second run", () => renewed.length || chats.calls[7])
          assert.equal(chats.calls.length, 7)
          chats.end(first)
        }
        assert.notEqual(await chats.called(8), first)
      }),
    )
  }

  it(
    "are not blamed for a crash beside a first attempt",
    withSite(async (site) => {
      const [chats, options] = [new Chats(site), { maxAttempts: 2 }]
      await strand(site, "a")
      const server = await site.start(chats.generate, {}, options)
      await chats.called(1)
      await chats.ask(server, "x")
      await chats.called(2)
      await site.crash(server)
      await site.start(answer("a"), {}, options)
      await site.ended()
      assert.equal(await chats.outcomeOf("a"), "finished")
    }),
  )

  it(
    "use up no attempt while they wait for another run",
    withSite(async (site) => {
      const generate = failingOnce()
      let server = site.add(generate, {}, retrying)
      await site.ask(server)
      await server.runs.idle()
      await site.ask(server, "r", "wait")
      for (const count of [1, 2]) {
        if (count === 1) await server.handOver(0)
        else {
          server.freeze()
          await site.expire((await site.leases()).find(({ name }) => name.endsWith(".2"))!.name)
        }
        server = await site.start(generate, {}, { maxAttempts: 1 })
        await until("the takeover", () => site.attempts.length === count || server.errors.length)
      }
      await endPause(site)
      assert.deepEqual((await site.ended()).texts, ["q", "to q", "r", "to r"])
      assert.equal((await site.records()).filter((record) => "waited" in record).length, 2)
    }),
  )

  it(
    "use up their attempts once they no longer wait",
    withSite(async (site) => {
      const chats = new Chats(site)
      const first = site.add(chats.generate)
      await site.ask(first, "q", "wait")
      await chats.called(1)
      await first.handOver(0)
      await site.start(answer("a"), {}, { maxAttempts: 1 })
      assert.deepEqual(Object.values((await site.ended()).outcomes ?? {}), ["failed"])
    }),
  )

  it(
    "go before new ones once they have started, and keep their deadline on a full server",
    withSite(async (site) => {
      setTimes({ backlogMs: 100 })
      const chats = new Chats(site)
      const server = await site.start(chats.generate, {}, { maxRuns: 1 })
      const renewed = renewalsOf(server)
      for (const id of "ab") await chats.ask(server, id)
      await strand(site, "c")
      await until("two renewals", () => renewed.length > 1)
      for (const count of [1, 2, 3]) chats.end(await chats.called(count))
      assert.deepEqual([chats.calls, new Set(renewed)], [["a1", "c2", "b1"], new Set("c")])
    }),
  )

  it(
    "leave the folder after a stop during a pause",
    withSite(async (site) => {
      setTimes({ backlogMs: 100 })
      await site.ask(await site.start(failingOnce(), {}, retrying))
      await paused(site)
      await site.chats.stop(site.id)
      assert.deepEqual([Object.values((await site.ended()).outcomes!), site.attempts], [["stopped"], []])
    }),
  )

  it(
    "are at most maxRuns, and the others begin in their order, with their first attempt",
    withSite(async (site) => {
      const chats = new Chats(site)
      const server = await site.start(chats.generate, {}, { maxRuns: 1, maxAttempts: 1 })
      for (const [index, id] of [..."abcde"].entries()) {
        await chats.ask(server, id)
        await closedLeases(site, index)
      }
      await site.chats.stop("c")
      for (const count of [1, 2, 3, 4]) {
        const id = await chats.called(count)
        assert.equal(chats.calls.length, count)
        chats.end(id)
      }
      await site.ended()
      assert.deepEqual([chats.calls, site.attempts, server.errors], [["a1", "b1", "d1", "e1"], [], []])
      assert.deepEqual([await chats.outcomeOf("c"), await chats.outcomeOf("e")], ["stopped", "finished"])
    }),
  )

  it(
    "reach their tabs through a server that answers none",
    withSite(async (site) => {
      const web = await site.start(() => assert.fail("a model has started"), {}, { maxRuns: 0 })
      await site.start(new Worker().generate)
      const page = openPage({ id: "plain", transport: new DefaultChatTransport({ fetch: site.fetch }) })
      const device = new Device(site.fetch, { id: site.id })
      try {
        await Promise.all([page.sendMessage({ text: "q" }), device.chat.send({ text: "q" })])
        await device.rests(...whole)
      } finally {
        device.close()
      }
      assert.deepEqual([summary(page.messages), page.error, web.errors], [whole, undefined, []])
      assert.deepEqual((await site.records())[1], { mainstem: "attempt", number: 1, kept: 0 })
      assert.equal((await site.ended()).attempts, undefined)
    }),
  )

  it(
    "refuse wrong options, and keep the type of the cause",
    withSite(async ({ chats, folder }) => {
      for (const wrong of [{ maxRuns: -1 }, { maxRuns: 1.5 }, { modelRetrySeconds: NaN }]) {
        assert.throws(() => createRuns(chats, answer("a"), { folder, ...wrong }), new RegExp(Object.keys(wrong)[0]!))
      }
      await createRuns(chats, answer("a"), { folder, maxRuns: 0, modelRetrySeconds: 0 }).idle()
    }),
  )
})

describe("a run whose store is away", { concurrency: 4, timeout }, () => {
  const impatient = () => Promise.resolve({ retrySeconds: 0 })

  /** Lets the first request that `isDue` selects fail at each node. */
  function failAt(site: Site, isDue: (request: string) => boolean): { count: number } {
    const failures = { count: 0 }
    let failing: string | undefined
    site.connection.fetch = (url, init) => {
      const body = init?.body instanceof ArrayBuffer ? Buffer.from(init.body).toString() : (init?.body as string)
      const request = `${(url as string).replace(/^.*?\/v1/, "")} ${body}`
      failing ??= isDue(request) ? request : undefined
      if (request !== failing || failures.count === urls.length) return fetch(url, init)
      failures.count++
      return Promise.reject(new TypeError("fetch failed"))
    }
    return failures
  }

  it(
    "lets the server start, which then continues runs",
    withSite(async (site) => {
      const first = site.add(answer("a"))
      await first.handOver(0)
      await site.ask(first)
      await first.runs.idle()
      site.connection.fetch = () => Promise.reject(new TypeError("fetch failed"))
      const second = await site.start(answer("a"))
      assert.match(String(second.errors[0]), /keeps trying/)
      site.connection.fetch = fetch
      assert.deepEqual((await site.ended()).texts, ["q", "a"])
    }, impatient),
  )

  it(
    "does not let a server start whose URL leads elsewhere",
    withSite(async (site) => {
      site.connection.fetch = () => Promise.resolve(new Response("Welcome"))
      await assert.rejects(site.start(answer("a")), /not from Mainstem/)
    }),
  )

  it(
    "does not let a server start whose TLS fails",
    withSite(async (site) => {
      site.connection.url = urls[0]!.replace("http:", "https:")
      await assert.rejects(site.start(answer("a")), { name: "WrongUrlError" })
    }, impatient),
  )

  it(
    "loses its closed lease stream after a failed deletion, also on a full server",
    withSite(async (site) => {
      setTimes({ backlogMs: 100 })
      const chats = new Chats(site)
      let failures = 0
      site.connection.fetch = (url, init) =>
        init?.method === "DELETE" && (url as string).includes(".new") && failures++ < urls.length
          ? Promise.reject(new TypeError("fetch failed"))
          : fetch(url, init)
      await chats.ask(site.add(chats.generate, {}, { maxRuns: 0 }), "a")
      const server = await site.start(chats.generate, {}, { maxRuns: 1 })
      await chats.called(1)
      await closedLeases(site, 0)
      assert.deepEqual([chats.calls, server.errors.length > 0], [["a1"], true])
    }, impatient),
  )

  it(
    "is continued if a delayed append arrives during the takeover",
    withSite(async (site) => {
      await strand(site)
      assert.equal((await site.records()).length, 1)
      const server = site.add(answer("a"))
      server.freezesAt = (request) => /^GET \S+\/answers\/\S+before=/.test(request)
      await server.runs.start()
      await until("the freeze", () => server.isFrozen)
      await site.mainstem.append((await site.chats.lastAnswer(site.id))!, { type: "start" })
      await server.thaw()
      assert.deepEqual((await site.ended()).texts, ["c", "a"])
    }),
  )

  it(
    "gets another attempt if the files for its model cannot be read",
    withSite(async (site) => {
      const parts = [await site.chats.addFile(site.id, new Blob(["x"], { type: "image/png" }))]
      const server = await site.start(answer("a"))
      const failures = failAt(site, (request) => request.includes("cursor=0."))
      await site.post(server, { messages: [{ id: "q", role: "user", parts }], mainstem: { answerId: unique() } })
      const { texts, outcomes } = await site.ended()
      assert.deepEqual([texts[1], outcomes, failures.count > 0], ["a", undefined, true])
    }, impatient),
  )

  it(
    "leaves its end to another server",
    withSite(async (site) => {
      const server = site.add(answer("a"))
      failAt(site, (request) => request.includes('"type":"end"'))
      await site.ask(server)
      await server.runs.idle()
      const states = async () =>
        (await all(site.mainstem.list(site.prefix))).flatMap(({ labels }) => labels?.state ?? [])
      assert.deepEqual(await states(), ["running"])
      await server.runs.start()
      await until("the end of the leases", async () => !(await site.leases()).length)
      assert.deepEqual(await states(), ["idle"])
    }, impatient),
  )

  it(
    "begins again if its first leases end before its record",
    withSite(async (site) => {
      const server = site.add(answer("a"))
      server.freezesAt = (request) => request.includes('"mainstem":"job"')
      const asked = server.chats.start({ id: site.id, messages: [message("q")] }, server.runs)
      await until("the freeze", () => server.isFrozen)
      for (const { name } of [...(await site.leases()), ...(await all(site.mainstem.list(site.prefix)))])
        await site.expire(name)
      await Promise.all([server.thaw(), asked])
      const { texts, outcomes } = await site.ended()
      assert.deepEqual([texts, outcomes, server.errors], [["q", "a"], undefined, []])
    }),
  )

  it(
    "begins again if its lease stream is gone when its record arrives",
    withSite(async (site) => {
      site.connection.fetch = async (url, init) => {
        const response = await fetch(url, init)
        if (!(await new Response(init?.body).text()).includes('"mainstem":"job"')) return response
        site.connection.fetch = fetch
        // Another server does this if it has found the stream of the run empty.
        for (const { name } of await site.leases()) await site.mainstem.delete(name)
        return sleep(2100, response)
      }
      const server = await site.start(answer("a"), { leaseSeconds: 2 })
      await server.chats.start({ id: site.id, messages: [message("q")] }, server.runs)
      await server.runs.idle()
      assert.deepEqual((await site.ended()).texts, ["q", "a"])
    }),
  )

  it(
    "leaves a tool to the next attempt if its lease ends while it stores the start",
    withSite((site) =>
      withLimits([2, 16], async (leaseSeconds) => {
        const [worker, back, id] = [new Worker(), deferred(), `c${leaseSeconds}`]
        let isAway = false
        site.connection.fetch = async (url, init) => {
          if (isAway && init?.method === "POST" && (url as string).includes(site.folder)) await back.promise
          if (!worker.calls.length && (await new Response(init?.body).text()).includes('"started"')) {
            isAway = true
            await until("the end of the lease", async () => (await site.leases()).every(({ closed }) => closed))
            await sleep(100) // The clock of the writer can have started a little later.
            isAway = false
          }
          return fetch(url, init)
        }
        const first = site.add(worker.generate, { leaseSeconds })
        await site.post(first, { id, messages: [message("q")] })
        await first.runs.idle().finally(back.resolve)
        assert.deepEqual(worker.calls, [])
        site.connection.fetch = fetch
        await site.start(worker.generate)
        await site.ended()
        assert.deepEqual([summary((await site.chats.history(id)).messages), worker.calls], [whole, ["c1", "c2"]])
      }),
    ),
  )

  it(
    "does not take the wait for the silence of its model",
    withSite(async (site) => {
      setTimes({ beatMs: 20 })
      await withLimits([1, 8], async (silenceSeconds) => {
        const generate = async function* () {
          yield* await Promise.resolve([call, ...say("a")])
        }
        const server = site.add(generate, { silenceSeconds })
        server.freezesAt = (request) => request.includes("tool-input-available")
        const runId = await site.ask(server, `q${silenceSeconds}`)
        await until("the freeze", () => server.isFrozen)
        await sleep(silenceSeconds * 1200)
        await server.thaw()
        assert.deepEqual([(await site.ended()).outcomes?.[runId], server.errors], [undefined, []])
      })
    }),
  )
})
