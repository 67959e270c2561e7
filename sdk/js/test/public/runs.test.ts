// Runs that outlive their server: what the next attempt keeps, who takes it, and the hand-over.
import assert from "node:assert/strict"
import { once } from "node:events"
import { createServer } from "node:http"
import { text as textOf } from "node:stream/consumers"
import { describe, it } from "node:test"
import {
  createUIMessageStream,
  experimental_createSteering,
  jsonSchema,
  type ModelMessage,
  simulateReadableStream,
  streamText,
  ToolLoopAgent,
  type UIMessageChunk,
} from "ai"
import { MockLanguageModelV3 } from "ai/test"
import { streamText as streamText5 } from "ai-5"
import { streamText as streamText6 } from "ai-6"
import { z } from "zod"
import { createChats, createRuns, type GenerateRun } from "../../src/adapters/ai-sdk.ts"
import { createToken, PermissionError } from "../../src/index.ts"
import { type Server, type Site, withSite, Worker } from "./attempts.ts"
import { apiKey, connect, freeAddresses, privateKey, startNode, urls } from "./cluster.ts"
import { answer, question, say, summary } from "./pages.ts"
import { aborted, all, streamOf, timeout, unique, until } from "./support.ts"

const unknownText = "The server stopped while this tool was running. It is unknown whether the call took effect."
const whole = ["q", "step 1 output-available step 2 output-available done"]
const call = (toolCallId: string): UIMessageChunk => ({
  type: "tool-input-available",
  toolCallId,
  toolName: "work",
  input: {},
})
const result = (toolCallId: string, output: unknown = "ok"): UIMessageChunk => ({
  type: "tool-output-available",
  toolCallId,
  output,
})
const frozen = (server: Server) => until("the freeze", () => server.isFrozen)

/** Starts a run that waits in its second tool. */
async function inTool(site: Site, worker = new Worker()) {
  const [first, gate] = [site.add(worker.generate), worker.at("tool 2")]
  const runId = await site.ask(first)
  await gate.reached
  return { worker, first, gate, runId }
}

describe("a run that can continue", { concurrency: 4, timeout: 3 * timeout }, () => {
  for (const [version, stream] of [
    [7, streamText],
    [6, streamText6 as unknown as typeof streamText],
  ] as const) {
    it(
      `stores each result before the next step, with version ${version}`,
      withSite(async (site) => {
        const [worker, stored] = [new Worker(), [] as number[]]
        worker.onStep = async () =>
          void stored.push((await site.records()).filter(({ type }) => type === "tool-output-available").length)
        const server = site.add(worker.generateWith(stream))
        await site.ask(server)
        const { texts, attempts } = await site.ended()
        assert.deepEqual([texts, attempts, stored, server.errors], [whole, undefined, [0, 1, 2], []])
      }),
    )

    it(
      `repeats an idempotent call with its parsed input, with version ${version}`,
      withSite(async (site) => {
        const worker = Object.assign(new Worker(), { input: { day: "2027-01-01" }, idempotent: ["work"] })
        worker.inputSchema = z.object({ day: z.string().transform((text) => new Date(text)) })
        const { first } = await inTool(site, worker)
        const second = await site.start(worker.generateWith(stream))
        await site.crash(first)
        const { texts, messages } = await site.ended()
        assert.deepEqual([texts, worker.prompts.slice(2), second.errors], [whole, [["did c1", "did c2"]], []])
        assert.deepEqual(worker.inputs, Array(3).fill({ day: new Date("2027-01-01") }))
        assert.equal(messages[1]!.parts.filter(({ type }) => type === "step-start").length, 3)
      }),
    )

    it(
      `tells the model of an interrupted call, and fences the thawed server, with version ${version}`,
      withSite(async (site) => {
        const worker = new Worker()
        const [first, gate, generate] = [
          site.add(worker.generateWith(stream)),
          worker.at("tool 2"),
          worker.generateWith(stream),
        ]
        const answerId = await site.ask(first)
        await gate.reached
        const seen: unknown[] = []
        const second = await site.start((signal, messages, run) => {
          seen.push(run.chat, run.attempt, run.data, run.body.tone, summary(messages))
          return generate(signal, messages, run)
        })
        await site.crash(first)
        const before = await site.ended()
        gate.open()
        await first.thaw()
        assert.deepEqual(await site.ended(), before)
        assert.deepEqual(
          [before.texts[1], before.attempts],
          ["step 1 output-available step 2 output-error done", { [answerId]: 2 }],
        )
        assert.deepEqual([worker.calls, worker.prompts[2], second.errors], [["c1", "c2"], ["did c1", unknownText], []])
        const chat = site.prefix + site.id
        assert.deepEqual(seen, [chat, 2, { user: "ann" }, "dry", ["q", "step 1 output-available step 2 output-error"]])
        const interrupted = [{ toolCallId: "c2", toolName: "work", input: {} }]
        assert.deepEqual(site.attempts, [{ chat, answerId, attempt: 2, cause: "lost", interrupted }])
      }),
    )
  }

  const withOptions = (more: object, stream = streamText) =>
    ((options: object) => stream({ ...options, ...more } as never)) as typeof streamText
  const rules = {
    needsApproval: [true, streamText, "approval-requested"],
    "needsApproval of version 6": [true, streamText6 as unknown as typeof streamText, "approval-requested"],
    toolApproval: [false, withOptions({ toolApproval: { work: "user-approval" } }), "approval-requested"],
    "a denial": [false, withOptions({ toolApproval: () => "denied" }), "output-denied"],
    "a prepareStep that replaces that of prepare": [true, withOptions({ prepareStep: undefined }), "output-error"],
  } as const
  for (const [rule, [needsApproval, stream, state]] of Object.entries(rules)) {
    it(
      `does not run an idempotent call that was stored without its approval, with ${rule}`,
      withSite(async (site) => {
        const first = site.add(async function* (signal) {
          yield* [{ type: "start-step" } as const, call("c1")]
          await aborted(signal)
        })
        await site.ask(first)
        await site.stores('"toolCallId":"c1"')
        await site.crash(first)
        const worker = Object.assign(new Worker(), { needsApproval, idempotent: ["work"] })
        await site.start(worker.generateWith(stream))
        assert.deepEqual([(await site.ended()).texts[1]!.split(" ")[0], worker.calls], [state, []])
      }),
    )
  }

  const agent = (({ messages, abortSignal, ...rest }: { messages: []; abortSignal: AbortSignal }) =>
    new ToolLoopAgent(rest as never).stream({ messages, abortSignal })) as unknown as typeof streamText
  for (const [name, stream] of Object.entries({
    "a ToolLoopAgent": agent,
    "an automatic approval": withOptions({ toolApproval: () => "approved" }),
  })) {
    it(
      `repeats an idempotent call with ${name}`,
      withSite(async (site) => {
        const worker = Object.assign(new Worker(), { idempotent: ["work"] })
        const [first, gate] = [site.add(worker.generateWith(stream)), worker.at("tool 1")]
        await site.ask(first)
        await gate.reached
        if (stream !== agent) await site.stores("tool-approval-response")
        await site.crash(first)
        await site.start(worker.generateWith(stream))
        assert.deepEqual([(await site.ended()).texts, worker.calls], [whole, ["c1", "c1", "c2"]])
        assert.deepEqual(worker.prompts, [[], ["did c1"], ["did c1", "did c2"]])
      }),
    )
  }

  it(
    "repeats two of three open calls of a step, and gives the model each call once",
    withSite(async (site) => {
      for (const [specificationVersion, stream] of [
        ["v3", streamText],
        ["v2", streamText5 as unknown as typeof streamText],
      ] as const) {
        const first = site.add(async function* (signal) {
          yield* [
            { type: "start-step" } as const,
            call("a"),
            result("a"),
            call("b"),
            { ...call("c"), toolName: "pay" },
            call("d"),
          ]
          await aborted(signal)
        })
        await site.ask(first)
        await site.stores('"toolCallId":"d"')
        await site.crash(first)
        let seen: unknown
        const doStream = ({
          prompt,
        }: {
          prompt: { content: { toolCallId?: string; output?: { value: string } }[] }[]
        }) => {
          seen = prompt
            .slice(1)
            .map(({ content }) => content.map(({ toolCallId, output }) => output?.value ?? toolCallId))
          return Promise.reject(new Error("enough"))
        }
        const model = { specificationVersion, provider: "test", modelId: "test", supportedUrls: {}, doStream } as never
        const work = {
          inputSchema: z.object({}),
          execute: (_: unknown, { toolCallId }: { toolCallId: string }) => `did ${toolCallId}`,
        }
        const second = await site.start(async (_, __, run) => {
          const options = await run.prepare({ tools: { work, pay: work }, idempotent: ["work"] })
          return stream({ model, stopWhen: () => false, onError() {}, ...options })
        })
        await site.ended()
        assert.deepEqual(seen, [
          ["a", "b", "c", "d"],
          ["ok", "did b", unknownText, "did d"],
        ])
        await Promise.all([first.close(), second.close()])
        await site.chats.delete(site.id)
      }
    }),
  )

  it(
    "leaves the call of a browser's tool open, and passes a malformed input as an object",
    withSite(async (site) => {
      const first = site.add(async function* (signal) {
        yield { type: "start-step" }
        yield {
          type: "tool-input-error",
          toolCallId: "bad",
          toolName: "work",
          input: '{"k": oops',
          errorText: "no JSON",
        }
        yield* [call("server"), { ...call("browser"), toolName: "locate" }]
        await aborted(signal)
      })
      await site.ask(first)
      await site.stores("locate")
      await site.crash(first)
      let inputs: unknown
      const second = await site.start(async (_, __, run) => {
        const inputSchema = z.object({})
        const options = await run.prepare({
          tools: { work: { inputSchema, execute: () => "ran" }, locate: { inputSchema } },
        })
        inputs = (options.messages[1]!.content as { input: unknown }[]).map(({ input }) => input)
        return streamText({ model: new MockLanguageModelV3(), stopWhen: () => false, ...options })
      })
      const { texts, outcomes } = await site.ended()
      assert.deepEqual(
        [texts[1], outcomes ?? {}, inputs, second.errors],
        ["output-error output-error input-available", {}, [{}, {}, {}], []],
      )
    }),
  )

  it(
    "does not repeat a call whose input the schema would change again",
    withSite(async (site) => {
      const worker = Object.assign(new Worker(), { input: { price: 1 }, idempotent: ["work"] })
      worker.inputSchema = z.object({ price: z.number().transform((dollars) => dollars * 100) })
      const { first } = await inTool(site, worker)
      const second = await site.start(worker.generate)
      await site.crash(first)
      assert.deepEqual(
        [(await site.ended()).texts[1], worker.calls],
        ["step 1 output-available step 2 output-error done", ["c1", "c2"]],
      )
      assert.match(String(second.errors), /is not repeated/)
    }),
  )

  // The server freezes before the request that has this text.
  const points = {
    '"text-start"': { text: whole[1], calls: ["c1", "c2"] },
    '"tool-input-available","toolCallId":"c2"': { text: whole[1], calls: ["c1", "c2"] },
    "did c1": { text: "step 1 output-error step 2 output-available done", calls: ["c1", "c2"] },
    '"finish"': { text: whole[1], calls: ["c1", "c2"] },
    '"type":"end"': { text: whole[1], calls: ["c1", "c2"] },
    DELETE: { text: whole[1], calls: ["c1", "c2"] },
  }
  for (const [point, want] of Object.entries(points)) {
    it(
      `continues after a crash before ${point}`,
      withSite(async (site) => {
        const worker = new Worker()
        const first = site.add(worker.generate)
        first.freezesAt = (request) => request.includes(point)
        await site.ask(first)
        await frozen(first)
        await site.crash(first)
        await site.start(worker.generate)
        await site.ended()
        assert.equal((await site.chats.list()).chats[0]!.state, "idle")
        await first.thaw()
        assert.deepEqual({ text: (await site.ended()).texts[1], calls: worker.calls }, want)
      }),
    )
  }

  for (const point of ['"mainstem":"job"', '"type":"run"']) {
    it(
      `starts no model after a crash before ${point}`,
      withSite(async (site) => {
        const [worker, first] = [new Worker(), site.add(answer("a"))]
        first.freezesAt = (request) => request.includes(point)
        const asked = site.ask(first).catch(() => {})
        await frozen(first)
        await site.crash(first)
        await site.start(worker.generate)
        assert.deepEqual([(await site.ended()).texts, worker.prompts], [[], []])
        await first.thaw()
        await asked
      }),
    )
  }

  for (const point of ['"mainstem":"attempt"', "DELETE", '"tool-output-error"']) {
    it(
      `gets a third server if the second crashes before ${point}`,
      withSite(async (site) => {
        const { worker, first } = await inTool(site)
        const second = await site.start(worker.generate)
        second.freezesAt = (request) => request.includes(point)
        await site.crash(first)
        await frozen(second)
        await site.crash(second)
        await site.start(worker.generate)
        const before = await site.ended()
        await Promise.all([first.thaw(), second.thaw()])
        assert.deepEqual(await site.ended(), before)
        assert.deepEqual(
          [before.texts[1], worker.calls],
          ["step 1 output-available step 2 output-error done", ["c1", "c2"]],
        )
      }),
    )
  }

  it(
    "has one of three takers, and repeats an idempotent call with its ID",
    withSite(async (site) => {
      const { worker, first } = await inTool(site)
      worker.idempotent = ["work"]
      await Promise.all([1, 2, 3].map(() => site.start(worker.generate)))
      const last = worker.at("text 3")
      await site.crash(first)
      await last.reached
      assert.equal((await site.chats.list()).chats[0]!.attempt, 2)
      last.open()
      assert.deepEqual([(await site.ended()).texts, worker.calls, site.attempts.length], [whole, ["c1", "c2", "c2"], 1])
      assert.deepEqual(
        [worker.prompts.at(-1), (await site.chats.list()).chats[0]!.attempt],
        [["did c1", "did c2"], undefined],
      )
    }),
  )

  it(
    "goes on if the response to its attempt is lost",
    withSite(async (site) => {
      const { worker, first } = await inTool(site)
      let isLost = false
      site.connection.fetch = async (url, init) => {
        const response = await fetch(url, init)
        if (isLost || typeof init?.body !== "string" || !init.body.includes('"mainstem":"attempt"')) return response
        isLost = true
        throw new TypeError("fetch failed")
      }
      await site.start(worker.generate)
      await site.crash(first)
      assert.deepEqual(
        [(await site.ended()).texts[1], isLost],
        ["step 1 output-available step 2 output-error done", true],
      )
    }),
  )

  it(
    "knows its own lease stream if the response to the election is lost",
    withSite(async (site) => {
      const { worker, first } = await inTool(site)
      await first.runs.handOver({ graceSeconds: 0 })
      let isLost = false
      site.connection.fetch = async (url, init) => {
        const response = await fetch(url, init)
        if (isLost || init?.method !== "PUT" || !(url as string).endsWith(".2")) return response
        isLost = true
        throw new TypeError("fetch failed")
      }
      await site.start(worker.generate)
      await site.ended()
      assert.deepEqual([isLost, site.attempts.map(({ attempt, cause }) => [attempt, cause])], [true, [[2, "handover"]]])
    }),
  )

  it(
    "fails at the limit of attempts, which a hand-over after a step does not use",
    withSite(async (site) => {
      const generate: GenerateRun = async function* (signal, _, { attempt }) {
        yield* [call(`c${attempt}`), result(`c${attempt}`, `r${attempt}`)]
        await aborted(signal)
      }
      let server = site.add(generate)
      const runId = await site.ask(server)
      for (const attempt of [1, 2, 3, 4]) {
        await site.stores(`"r${attempt}"`)
        await (attempt <= 2 ? server.runs.handOver({ graceSeconds: 0 }) : site.crash(server))
        server = await site.start(generate, {}, { maxAttempts: 2 })
      }
      const { outcomes, attempts } = await site.ended()
      assert.deepEqual([outcomes, attempts], [{ [runId]: "failed" }, { [runId]: 4 }])
      assert.match(JSON.stringify((await site.records()).at(-1)), /has stopped in 2 attempts/)
      await site.servers[3]!.thaw()
      assert.deepEqual((await site.ended()).outcomes, outcomes)
    }),
  )

  it(
    "fails after hand-overs without a step",
    withSite(async (site) => {
      let server = site.add(async function* (signal) {
        yield* say("a")
        await aborted(signal)
      })
      const generate = server.runs
      await site.ask(server)
      for (const attempt of [1, 2]) {
        await until("the attempt", () => site.attempts.length === attempt - 1)
        await server.runs.handOver({ graceSeconds: 0 })
        server = await site.start(generate, {}, { maxAttempts: 2 })
      }
      assert.deepEqual([Object.values((await site.ended()).outcomes!), site.attempts.length], [["failed"], 1])
    }),
  )

  it(
    "labels each lease stream with the time in which a server must take it",
    withSite(async (site) => {
      const { worker, first } = await inTool(site)
      const labels = async () => (await site.leases()).map(({ labels }) => labels?.take_within)
      assert.deepEqual(await labels(), ["120"])
      const last = worker.at("text 3")
      await site.crash(first)
      await site.start(worker.generate, {}, { deadlineSeconds: 201 })
      await last.reached
      assert.deepEqual(await labels(), ["51"])
    }),
  )

  it(
    "deletes its own lease stream if a blocked chat has gone with its stop",
    withSite(async (site) => {
      const { first } = await inTool(site)
      first.freezesAt = (request) => /^GET \S+\/answers\/\S+offset=now $/.test(request)
      await site.chats.stop(site.id)
      await frozen(first)
      await site.chats.delete(site.id, { blockSeconds: 600 })
      await first.thaw()
      assert.deepEqual([await site.leases(), first.errors], [[], []])
    }),
  )

  it(
    "ends as lost if the folder of the leases is blocked during the election",
    withSite(async (site) => {
      const { worker, first, runId } = await inTool(site)
      const second = await site.start(worker.generate)
      second.freezesAt = (request) => request.startsWith("PUT")
      await site.crash(first)
      await frozen(second)
      await site.mainstem.deletePrefix(site.folder, { blockSeconds: 600 })
      await second.thaw()
      assert.deepEqual([(await site.ended()).outcomes, second.errors], [{ [runId]: "lost" }, []])
    }),
  )

  const endings: Record<string, (site: Site) => Promise<unknown>> = {
    stop: (site: Site) => site.chats.stop(site.id),
    delete: (site: Site) => site.chats.delete(site.id),
    erase: (site: Site) => site.mainstem.deletePrefix(site.prefix, { erase: true }),
  }
  for (const [name, end] of Object.entries(endings)) {
    for (const moment of ["before", "during", "after"]) {
      it(
        `does not go on after a ${name} ${moment} the takeover`,
        withSite(async (site) => {
          const { worker, first, runId } = await inTool(site)
          const [second, last] = [site.add(worker.generate), worker.at("text 3")]
          await site.crash(first)
          if (moment === "before") await end(site)
          if (moment === "during") second.freezesAt = (request) => request.includes('"mainstem":"attempt"')
          await second.runs.start()
          if (moment !== "before") await (moment === "during" ? frozen(second) : last.reached).then(() => end(site))
          await Promise.all([second.thaw(), first.thaw()])
          const { outcomes } = await site.ended()
          assert.equal(worker.prompts.length, moment === "after" ? 3 : 2)
          if (name === "stop") assert.deepEqual(outcomes, { [runId]: "stopped" })
          else assert.deepEqual(await all(site.mainstem.list(site.prefix)), [])
        }),
      )
    }
  }

  it(
    "keeps what a generator has saved, its file and a large result, also if the copy is cut",
    withSite(async (site) => {
      const large = "x".repeat(300_000)
      const seen: unknown[] = []
      const generate: GenerateRun = async function* (signal, messages, run) {
        if (run.attempt > 1) {
          seen.push(
            ...messages
              .at(-1)!
              .parts.map((part) => ("url" in part ? part.url : "output" in part ? part.output === large : part.type)),
          )
          return yield* [result("c2"), ...say("rest")]
        }
        yield* [
          { type: "file", mediaType: "image/png", url: "data:image/png;base64,AAAA" } as const,
          call("c1"),
          result("c1", large),
          call("c2"),
        ]
        yield* say("saved")
        await run.save()
        yield* say("unsaved")
        await aborted(signal)
      }
      const first = site.add(generate)
      await site.ask(first)
      await site.stores("unsaved")
      const second = await site.start(generate)
      second.freezesAt = (request) => request.includes('"saved"')
      await site.crash(first)
      await frozen(second)
      await site.crash(second)
      await site.start(generate)
      const { texts, messages } = await site.ended()
      assert.deepEqual(
        [texts[1], seen],
        ["output-available output-available saved rest", ["data:image/png;base64,AAAA", true, false, "text"]],
      )
      assert.match(JSON.stringify(messages[1]!.parts[0]), /mainstem-file:/)
    }),
  )

  it(
    "does not let a thawed generator run a call that the store lacks",
    withSite(async (site) => {
      const ran: number[] = []
      const generate: GenerateRun = async function* (_, __, { attempt }) {
        yield call("c1")
        ran.push(await Promise.resolve(attempt))
        yield result("c1")
      }
      const first = site.add(generate)
      first.freezesAt = (request) => request.includes("tool-input-available")
      await site.ask(first)
      await frozen(first)
      await site.crash(first)
      await site.start(generate)
      await site.ended()
      await first.thaw()
      assert.deepEqual(ran, [2])
    }),
  )

  it(
    "keeps a waiting message, and passes a discarded steering message again",
    withSite(async (site) => {
      const steered: string[] = []
      const generate: GenerateRun = async function* (signal, messages, run) {
        if (messages.at(-1)!.id === "later") return yield* say(summary(messages).join())
        const ids: string[] = []
        run.steer({ steer: (_, { id }) => (ids.push(id), steered.push(`${run.attempt} ${id}`)) })
        for (const id of run.attempt === 1 ? ["s1", "s2"] : ["s2"]) {
          await until(id, () => ids.includes(id))
          yield { type: "steering-message", id, parts: [{ type: "text", text: id }] }
          if (id === "s1") await run.save()
        }
        if (run.attempt === 1) await aborted(signal)
      }
      const first = site.add(generate)
      await site.ask(first)
      for (const text of ["s1", "s2"]) await site.ask(first, text, "steer")
      await site.ask(first, "later", "wait")
      await site.stores('"s2"')
      await site.crash(first)
      await site.start(generate)
      assert.deepEqual((await site.ended()).texts, ["q", "(s1) (s2)", "later", "q,(s1) (s2),later"])
      assert.deepEqual(steered, ["1 s1", "1 s2", "2 s2"])
    }),
  )

  it(
    "passes the preliminary results of a streaming tool, and fails at tools that are not prepared",
    withSite(async (site) => {
      const outputs: unknown[] = []
      const server = site.add(async function* (_, __, run) {
        const execute = async function* () {
          yield* await Promise.resolve([1, 2])
        }
        const { tools } = await run.prepare({ tools: { work: { inputSchema: jsonSchema({}), execute } } })
        const running = all(
          (tools.work.execute as (...args: unknown[]) => AsyncIterable<number>)({}, { toolCallId: "c" }),
        )
        yield call("c")
        outputs.push(...(await running))
      })
      await site.ask(server)
      await site.ended()
      const careless = site.add(() => ({
        toUIMessageStream: () => streamOf(call("a"), result("a"), call("b"), result("b")),
      }))
      await site.ask(careless, "q2")
      assert.deepEqual(Object.values((await site.ended()).outcomes!), ["failed"])
      assert.deepEqual([outputs, server.errors, careless.errors.length], [[1, 2], [], 1])
      assert.match(String(careless.errors[0]), /run\.prepare/)
    }),
  )
})

describe("a repetition", { concurrency: 4, timeout }, () => {
  const step: UIMessageChunk = { type: "start-step" }
  const inputSchema = z.looseObject({})
  const approval = (toolCallId: string): UIMessageChunk[] => [
    { type: "tool-approval-request", approvalId: "a", toolCallId },
    { type: "tool-approval-response", approvalId: "a", approved: true },
  ]

  interface Case {
    kept?: UIMessageChunk[]
    /** The number of steps in which the model calls work, always with the ID c. */
    calls?: number
    needsApproval?: boolean
    steers?: boolean
    stream?: unknown
    options?: object
    prepareStep?: (step: { messages: ModelMessage[]; stepNumber: number }) => object
    /** The application writes an empty step after `prepare`, and waits until it is stored or not. */
    ownStep?: "stored" | "written"
  }

  /**
   * Continues a run after the kept events. It returns the inputs of work, and the texts and results of the prompts and
   * the answer.
   */
  async function resume(
    site: Site,
    { kept = [call("c")], calls = 0, needsApproval = false, steers, stream = streamText, ...more }: Case,
  ) {
    const first = site.add(async function* (signal, _, run) {
      yield* [step, ...kept]
      await run.save()
      await aborted(signal)
    })
    await site.ask(first)
    await site.stores('"saved"')
    if (steers) await site.ask(first, "s", "steer")
    await site.crash(first)
    const [inputs, prompts] = [[] as unknown[], [] as string[]]
    const short = (text: string) => (text.endsWith(unknownText) ? "unknown" : text)
    const doStream = ({ prompt }: { prompt: { content: { text?: string; output?: { value: string } }[] }[] }) => {
      prompts.push(
        prompt
          .flatMap(({ content }) => content.flatMap(({ text, output }) => text ?? output?.value ?? []))
          .map(short)
          .join(),
      )
      const parts =
        prompts.length > calls ? [] : [{ type: "tool-call", toolCallId: "c", toolName: "work", input: "{}" }]
      const end = {
        type: "finish",
        finishReason: stream === streamText5 ? "stop" : { unified: "stop" },
        usage: { inputTokens: {}, outputTokens: {} },
      }
      return Promise.resolve({ stream: simulateReadableStream({ chunks: [...parts, end] }) })
    }
    const model = {
      specificationVersion: stream === streamText5 ? "v2" : "v3",
      provider: "test",
      modelId: "test",
      supportedUrls: {},
      doStream,
    } as never
    const tools = {
      work: { inputSchema, needsApproval, execute: (input: unknown) => `did ${inputs.push(input)}` },
      pay: { inputSchema, execute: () => "paid" },
      locate: { inputSchema, needsApproval: true },
    }
    const second = await site.start((_, __, run) =>
      createUIMessageStream({
        async execute({ writer }) {
          const steering = steers ? { experimental_steering: run.steer(experimental_createSteering()) } : {}
          const prepared = await run.prepare({
            tools,
            idempotent: ["work"],
            prepareStep: (step) => more.prepareStep?.(step),
          })
          if (more.ownStep) for (const event of [step, { type: "finish-step" } as const]) writer.write(event)
          if (more.ownStep === "stored") await site.stores("finish-step")
          const options = { model, stopWhen: () => false, onError() {}, ...steering, ...more.options, ...prepared }
          writer.merge((stream as typeof streamText)(options).toUIMessageStream())
        },
      }),
    )
    const parts = (await site.ended()).messages[1]!.parts as { state?: string; output?: string; errorText?: string }[]
    const stored = parts
      .flatMap(({ state, output, errorText }) => output ?? errorText ?? state ?? [])
      .map(short)
      .join()
    return { inputs, prompts, stored, errors: second.errors.length }
  }

  const notRepeated = { inputs: [], prompts: ["q,unknown"], stored: "unknown", errors: 0 }
  const cases: Record<string, [Case, Partial<Awaited<ReturnType<typeof resume>>>?]> = {
    "a callback changes its input": [
      { options: { experimental_refineToolInput: { work: () => ({ km: 1000 }) } } },
      { errors: 1 },
    ],
    "its tool is not active": [{ options: { activeTools: ["pay"] } }],
    "prepareStep disables its tool": [{ prepareStep: () => ({ activeTools: ["pay"] }) }],
    "a steering message waits": [{ steers: true, needsApproval: true }, { prompts: ["q,unknown,s"] }],
    "the application has stored a step": [{ ownStep: "stored" }],
    "it is approved, and the application has stored a step": [
      { kept: [call("c"), ...approval("c")], needsApproval: true, ownStep: "stored" },
    ],
    "it is an approved call of the browser": [
      { kept: [{ ...call("c"), toolName: "locate" } as UIMessageChunk, ...approval("c")] },
    ],
  }
  for (const [name, [setup, want]] of Object.entries(cases)) {
    it(
      `keeps the error of a call if ${name}`,
      withSite(async (site) => assert.deepEqual(await resume(site, setup), { ...notRepeated, ...want })),
    )
  }

  it(
    "has one outcome if a step of the application is on its way",
    withSite(async (site) => {
      const { inputs, prompts, stored } = await resume(site, { ownStep: "written" })
      const outcome = inputs.length ? "did 1" : "unknown"
      assert.deepEqual([prompts, stored], [[`q,${outcome}`], outcome])
    }),
  )

  for (const [version, stream] of [
    [7, streamText],
    [6, streamText6],
    [5, streamText5],
  ] as const) {
    it(
      `keeps an earlier error with the same ID in each prompt, with version ${version}`,
      withSite(async (site) => {
        const error = { type: "tool-output-error", toolCallId: "c", errorText: unknownText } as const
        const kept = [
          { ...call("c"), toolName: "pay" },
          error,
          { type: "finish-step" },
          step,
          call("c"),
        ] as UIMessageChunk[]
        const { prompts } = await resume(site, { kept, calls: 2, stream })
        assert.deepEqual(prompts, ["q,unknown,did 1", "q,unknown,did 1,did 2", "q,unknown,did 1,did 2,did 3"])
      }),
    )
  }

  it(
    "applies the messages of prepareStep for the first step to the model, and not to the repetition",
    withSite(async (site) => {
      const prepareStep: Case["prepareStep"] = ({ messages, stepNumber }) => {
        const content = JSON.stringify(messages).includes("did 1") ? "summary" : "early summary"
        return stepNumber ? {} : { messages: [{ role: "user", content }] }
      }
      const { prompts } = await resume(site, { prepareStep, calls: 1 })
      assert.deepEqual(prompts, ["early summary,did 1", "early summary,did 1,did 2"])
    }),
  )
})

describe("the hand-over", { concurrency: 4, timeout }, () => {
  it(
    "leaves a run without a running tool at once, without an abort in its stream",
    withSite(async (site) => {
      const worker = new Worker()
      const [first, gate] = [await site.start(worker.generate), worker.at("text 2")]
      await site.ask(first)
      await gate.reached
      await first.runs.handOver({ graceSeconds: 0 })
      assert.deepEqual(
        [
          (await site.leases()).map(({ close_reason }) => close_reason),
          (await site.chats.history(site.id)).isAnswering,
        ],
        [["request"], true],
      )
      await site.start(worker.generate)
      assert.deepEqual(
        [(await site.ended()).texts, worker.calls, site.attempts[0]!.cause, first.errors],
        [whole, ["c1", "c2"], "handover", []],
      )
      assert.ok(!(await site.records()).some(({ type }) => type === "abort"))
    }),
  )

  for (const graceSeconds of [600, 0]) {
    it(
      graceSeconds ? "lets a tool finish" : "interrupts a tool after the grace",
      withSite(async (site) => {
        const { worker, first, gate } = await inTool(site)
        await site.start(worker.generate)
        const left = first.runs.handOver({ graceSeconds })
        if (graceSeconds) gate.open()
        await left
        const state = graceSeconds ? "output-available" : "output-error"
        assert.deepEqual(
          [(await site.ended()).texts[1], worker.calls],
          [`step 1 output-available step 2 ${state} done`, ["c1", "c2"]],
        )
        assert.deepEqual(
          site.attempts.map(({ interrupted }) => interrupted.length),
          [graceSeconds ? 0 : 1],
        )
      }),
    )
  }

  it(
    "stores a later request and a waiting one, and starts no model for them",
    withSite(async (site) => {
      const first = site.add(() => assert.fail("a model has started"))
      await first.runs.handOver()
      await site.ask(first)
      await site.ask(first, "later", "wait")
      await first.runs.idle()
      await site.start(answer("a"))
      assert.deepEqual([(await site.ended()).texts, first.errors], [["q", "a", "later", "a"], []])
    }),
  )

  it(
    "reaches a function through its webhook",
    withSite(async (site) => {
      const { worker, first, gate } = await inTool(site)
      const [second, [address]] = [site.add(worker.generate), await freeAddresses(1)]
      const hook = createServer((request, response) => {
        void textOf(request).then(async (body) => {
          const headers = { "Webhook-Signature": request.headers["webhook-signature"] as string }
          const reply = await second.runs.handleWake(
            new Request("http://localhost/", { method: "POST", headers, body }),
          )
          response.writeHead(reply.status).end(await reply.text())
        })
      }).listen(Number(address!.split(":")[1]), "127.0.0.1")
      await once(hook, "listening")
      const [url, headers] = [
        `${urls[0]}/v1/stream/__ds/subscriptions/${unique()}`,
        { Authorization: `Bearer ${apiKey}`, "Content-Type": "application/json" },
      ]
      try {
        const body = JSON.stringify({
          type: "webhook",
          pattern: `${site.folder}*`,
          wake_on: ["close"],
          webhook: { url: `http://${address}/` },
        })
        assert.equal((await fetch(url, { method: "PUT", headers, body })).status, 201)
        const left = first.runs.handOver()
        gate.open()
        await left
        assert.deepEqual([(await site.ended()).texts, site.attempts.length], [whole, 1])
        assert.equal((await second.runs.handleWake(new Request(url, { method: "POST", body: "{}" }))).status, 401)
      } finally {
        await fetch(url, { method: "DELETE", headers })
        hook.close().closeAllConnections()
      }
    }),
  )
})

describe("the limits of runs", { concurrency: 4, timeout }, () => {
  it("names a missing right at the start", async () => {
    const scopes = ["read", "append", "create", "delete"] as const
    for (const missing of [...scopes, undefined]) {
      const token = await createToken({
        privateKey,
        streams: ["runs/**", "chats/**"],
        scopes: scopes.filter((scope) => scope !== missing),
      })
      const runs = createRuns(createChats(connect({ token }), { prefix: "chats/" }), answer("a"), {
        folder: `runs/${unique()}/`,
      })
      const error = await runs.start().catch((error: unknown) => error)
      await runs.handOver()
      assert.equal(error instanceof PermissionError && /^Runs need the scopes/.test(error.message), !!missing, missing)
    }
  })

  it(
    "names a missing right for the folder at the first message, without a start",
    withSite(async (site) => {
      const token = await createToken({
        privateKey,
        streams: ["sites/**"],
        scopes: ["read", "append", "create", "delete"],
      })
      const errors: unknown[] = []
      const chats = createChats(connect({ token }), {
        prefix: site.prefix,
        onError: (error) => errors.push(error),
      })
      const runs = createRuns(chats, answer("a"), { folder: site.folder })
      const body = JSON.stringify({
        id: site.id,
        messages: [{ id: "q", role: "user", parts: [{ type: "text", text: "q" }] }],
      })
      const response = await chats.handle(new Request("http://localhost/api/chat", { method: "POST", body }), runs)
      await response.body!.cancel()
      await until("the error", () => errors.length).finally(() => runs.idle())
      assert.match(String(errors[0]), /^PermissionError: PUT runs\/.* permission create/)
    }),
  )

  it(
    "names a missing right for the chats at the start",
    withSite(async (site) => {
      const token = await createToken({
        privateKey,
        streams: ["runs/**"],
        scopes: ["read", "append", "create", "delete"],
      })
      const create = (options: object) => {
        const chats = createChats(connect({ token }), {
          prefix: "chats/",
          ...options,
        })
        return createRuns(chats, answer("a"), { folder: site.folder })
      }
      await assert.rejects(create({ prefix: site.prefix }).start(), /Runs need the scopes .* for sites\//)
    }),
  )

  it(
    "refuses wrong options, and too much data",
    withSite(async (site) => {
      const create = (options: object) => () =>
        createRuns(createChats(site.mainstem, { prefix: "chats/" }), answer("a"), {
          folder: "r/",
          ...options,
        })
      assert.throws(create({ folder: "r" }), /folder/)
      assert.throws(create({ maxAttempts: 0 }), /maxAttempts/)
      assert.throws(create({ deadlineSeconds: 5 }), /deadlineSeconds/)
      assert.throws(
        () =>
          createRuns(createChats(site.mainstem, { prefix: "chats/", ttlSeconds: 60 }), answer("a"), { folder: "r/" }),
        /ttlSeconds/,
      )
      const { chats, runs } = site.add(answer("a"))
      await assert.rejects(chats.answer(question("c", "q"), runs, { data: "x".repeat(17_000) }), /data has more than/)
    }),
  )

  it(
    "lets prepare and save work in an ordinary run",
    withSite(async (site) => {
      const worker = new Worker()
      const generate: GenerateRun = async (...args) => (await args[2].save(), worker.generate(...args))
      const server = site.add(generate)
      await (await server.chats.answer(question(site.id, "q"), generate)).text()
      await server.close() // The response can end before the store has the answer, and this run has no lease stream.
      assert.deepEqual((await site.ended()).texts, whole)
      assert.ok((await site.records()).every(({ mainstem }) => !mainstem))
    }),
  )

  it(
    "fails without a tool if the quota is full, also in a takeover",
    withSite(
      async (site) => {
        const ran: unknown[] = []
        const generate: GenerateRun = async function* (signal, messages) {
          const isLarge = messages.at(-1)!.id === "large"
          yield { ...call("c"), input: "x".repeat(isLarge ? 200_000 : 60_000) } as UIMessageChunk
          ran.push(isLarge)
          await aborted(signal)
        }
        const first = site.add(generate)
        await site.ask(first)
        await until("the call", () => ran.length)
        await site.crash(first)
        const second = await site.start(generate)
        assert.deepEqual([Object.values((await site.ended()).outcomes!), site.attempts], [["failed"], []])
        await site.chats.delete(site.id)
        await site.ask(second, "large")
        assert.deepEqual([Object.values((await site.ended()).outcomes!), ran], [["failed"], [false]])
      },
      async () => ({ url: await startNode({ DS_STREAMS__QUOTAS: '[{folders = "sites/*/", max_bytes = "100KiB"}]' }) }),
    ),
  )
})
