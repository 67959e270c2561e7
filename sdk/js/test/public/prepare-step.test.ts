// @tier release
// What `prepareStep` gets and keeps when another server continues its run.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { jsonSchema, type ModelMessage, type PrepareStepFunction, stepCountIs, streamText, type ToolSet } from "ai"
import { streamText as streamText5 } from "ai-5"
import { streamText as streamText6 } from "ai-6"
import { MockLanguageModelV3 } from "ai/test"
import { z } from "zod"
import type { GenerateRun, RunsOptions } from "../../src/adapters/ai-sdk.ts"
import { type Site, withSite } from "./attempts.ts"
import { textsOf } from "./hidden-notes.ts"
import { readableOf } from "./streams.ts"
import { aborted, deferred, streamOf, timeout, until } from "./support.ts"

type Prepare = PrepareStepFunction<ToolSet>

class Price {
  cents(): number {
    return 5
  }
}

const typed = () => ({
  at: new Date(7),
  url: new URL("http://a/"),
  map: new Map([[1, new Set([Uint8Array.of(2), NaN])]]),
})

interface Setup {
  output?: () => unknown
  stream?: unknown
  runs?: Partial<RunsOptions>
}

/** Runs an answer of five steps, alone or with a hand-over in its second and third one. `make` runs in each attempt. */
async function answer(site: Site | undefined, make: () => Prepare, setup: Setup) {
  const { output = typed, stream = streamText, runs } = setup
  const [ledger, prompts] = [[] as string[], [] as unknown[]]
  const left: Promise<void>[] = []
  // What the folder has before the last step ends.
  let stored = ""
  const model = new MockLanguageModelV3({
    doStream: ({ prompt, toolChoice, providerOptions, tools }) => {
      const n = prompts.push(JSON.parse(JSON.stringify({ prompt, providerOptions, tools })))
      const toolName = toolChoice?.type === "tool" ? toolChoice.toolName : "look"
      const usage = { inputTokens: { total: 1 }, outputTokens: { total: 1 } }
      const parts = [
        { type: "response-metadata", id: `r${n}` },
        { type: "source", sourceType: "url", id: `s${n}`, url: "http://a/" },
        ...(n < 5 ? [{ type: "tool-call", toolCallId: `c${n}`, toolName, input: "{}" }] : []),
        {
          type: "finish",
          usage,
          finishReason: { unified: n < 5 ? "tool-calls" : "stop" },
          providerMetadata: { x: { n } },
        },
      ]
      return Promise.resolve({
        stream: readableOf(async function* () {
          if (site && n === 5) stored = (await textsOf(site.mainstem, site.prefix)).join()
          yield* parts as never[]
        }),
      })
    },
  })
  const toolOf = (name: string) => ({
    inputSchema: jsonSchema({ type: "object" }),
    execute() {
      if ([2, 3].includes(ledger.push(name)) && site) left.push(site.servers[left.length]!.handOver(600))
      return output()
    },
  })
  const tools: ToolSet = { look: toolOf("look"), ticket: toolOf("ticket") }
  const loop = (options: object) =>
    (stream as typeof streamText)({ model, stopWhen: stepCountIs(9), onError() {}, ...options } as never)
  if (!site) {
    await loop({ tools, prepareStep: make(), prompt: "q" }).consumeStream()
    return { ledger, prompts }
  }
  const generate: GenerateRun = async (_, __, run) => loop(await run.prepare({ tools, prepareStep: make() }))
  const id = await site.ask(site.add(generate, {}, runs))
  for (const i of [0, 1]) {
    await until("the hand-over", async () => left.length > i || !(await site.leases()).length)
    await left[i]
    await site.start(generate, {}, runs)
  }
  const { outcomes } = await site.ended()
  return { ledger, prompts, id, stored, outcomes, errors: site.servers.flatMap(({ errors }) => errors.map(String)) }
}

async function compare(site: Site, make: () => Prepare, setup: Setup = {}) {
  const { id, stored, outcomes, errors, ...got } = await answer(site, make, setup)
  assert.deepEqual([got, outcomes, errors], [await answer(undefined, make, setup), undefined, []])
  return { id: id!, stored: stored! }
}

const user = (content: string): ModelMessage => ({ role: "user", content })
const ticket = { toolChoice: { type: "tool", toolName: "ticket" } } as const

describe("prepareStep after a hand-over", { concurrency: 4, timeout }, () => {
  for (const [version, stream] of Object.entries({ 6: streamText6, 7: streamText })) {
    it(
      `gets the metadata and the values of earlier steps in version ${version}`,
      withSite(async (site) => {
        const prepareStep: Prepare = ({ steps }) => {
          for (const { toolResults } of steps) assert.deepEqual(toolResults[0]!.output, typed())
          const seen = steps.map((step) => [step.providerMetadata!.x!.n!, step.response.id, step.sources[0]!.id])
          return { providerOptions: { x: { seen } } }
        }
        await compare(site, () => prepareStep, { stream })
      }),
    )

    it(
      `has the variables of its step 0, and forces no tool again, in version ${version}`,
      withSite(async (site) => {
        const make = (): Prepare => {
          let plan: { tools: string[] } | undefined
          return ({ stepNumber, messages }) => {
            if (stepNumber) return { activeTools: plan!.tools }
            plan = { tools: ["look"] }
            return { ...ticket, messages: [user("first"), ...messages] }
          }
        }
        await compare(site, make, { stream })
      }),
    )
  }

  it(
    "keeps its summaries without another call, and no tab gets them",
    withSite(async (site) => {
      const calls: number[] = []
      const make =
        (): Prepare =>
        ({ stepNumber, messages }) => {
          const count = calls.filter((number) => number === stepNumber).length
          calls.push(stepNumber)
          if (stepNumber === 4) calls.length = 0
          if (stepNumber === 2) messages.at(-1)!.providerOptions = { x: { cache: true } }
          return { instructions: `secret ${count}`, messages: [user(`secret ${stepNumber} ${count}`), ...messages] }
        }
      const numbers: number[] = []
      const { id, stored } = await compare(site, () => (step) => (numbers.push(step.stepNumber), make()(step)))
      assert.deepEqual(numbers.slice(0, -5), [0, 1, 0, 2, 0, 3, 4])
      assert.equal(stored.split("secret 1 0").length, 2)
      const shown = await (
        await site.fetch(`/api/chat/${site.id}/stream?answer=${id}&from=0`, { signal: AbortSignal.timeout(timeout) })
      ).text()
      assert.deepEqual([shown.includes('"mainstem":"step"'), shown.includes("secret")], [true, false])
    }),
  )

  it(
    "is called again for a context and for large messages, which are not stored",
    withSite(async (site) => {
      const prepareStep: Prepare = ({ stepNumber, messages, runtimeContext }) => {
        if (stepNumber === 1) return { runtimeContext: { key: "secret" } }
        if (stepNumber === 2) return { messages: [user("secret".repeat(50_000)), ...messages] }
        return { providerOptions: { x: { context: JSON.stringify(runtimeContext) } } }
      }
      const { stored } = await compare(site, () => prepareStep)
      assert.deepEqual([stored.includes('"c4"'), stored.includes("secret")], [true, false])
    }),
  )

  for (const [name, suffixOf] of Object.entries({ equal: () => "", changing: String })) {
    it(
      `stores few of its long and ${name} instructions`,
      withSite(async (site) => {
        const prepareStep: Prepare = ({ stepNumber }) =>
          stepNumber < 3 ? { instructions: `rules${" ".repeat(3000)}${suffixOf(stepNumber)}` } : {}
        const { stored } = await compare(site, () => prepareStep)
        assert.equal(stored.split("rules").length - 1, name === "equal" ? 1 : 2)
      }),
    )
  }

  it(
    "stores no large document that it adds, but a long summary",
    withSite(async (site) => {
      const prepareStep: Prepare = ({ stepNumber, messages }) => {
        if (stepNumber === 3) return { messages: [user("summary".padEnd(20_000))] }
        return stepNumber < 3 ? { messages: [user(`document ${stepNumber}`.padEnd(20_000)), ...messages] } : {}
      }
      const { stored } = await compare(site, () => prepareStep)
      assert.deepEqual(stored.match(/document \d|summary/g), ["summary"])
    }),
  )

  it(
    "is not called as step 0 after a failure of the network",
    withSite(async (site) => {
      const prepareStep: Prepare = ({ stepNumber }) => {
        if (stepNumber === 3) throw new TypeError("fetch failed", { cause: new Error("ECONNRESET") })
        return {}
      }
      const { ledger, outcomes } = await answer(site, () => prepareStep, { runs: { modelRetrySeconds: 0 } })
      assert.deepEqual([ledger.length, Object.values(outcomes!)], [3, ["failed"]])
    }),
  )

  it(
    "is called for the same step after a failure of the network and a pause",
    withSite(async (site) => {
      let failures = 0
      const prepareStep: Prepare = ({ stepNumber }) => {
        if (stepNumber === 3 && !failures++) throw new TypeError("fetch failed", { cause: new Error("ECONNRESET") })
        return { providerOptions: { x: { stepNumber } } }
      }
      const { ledger, prompts, stored, outcomes } = await answer(site, () => prepareStep, {})
      const alone = await answer(undefined, () => prepareStep, {})
      assert.deepEqual([{ ledger, prompts }, outcomes], [alone, undefined])
      assert.ok(stored!.includes('"mainstem":"pause"'))
    }),
  )

  const needy: Record<string, () => Prepare> = {
    "a method of a result":
      () =>
      ({ steps }) =>
        void (steps.at(-1)?.toolResults[0]!.output as Price | undefined)?.cents(),
    "a variable of a later step": () => {
      let plan: { tools: string[] } | undefined
      return ({ stepNumber }) => {
        if (stepNumber === 1) plan = { tools: ["look"] }
        return stepNumber ? { activeTools: plan!.tools } : {}
      }
    },
    "a summary in a variable": () => {
      let summary: string | undefined
      return ({ stepNumber }) => {
        if (stepNumber === 1) summary = "short"
        return stepNumber ? { messages: [user(summary!)] } : {}
      }
    },
  }
  for (const [name, make] of Object.entries(needy)) {
    it(
      `fails the answer if it lacks ${name}, and forces no tool again`,
      withSite(async (site) => {
        const forcing =
          (own = make()): Prepare =>
          async (step) => ({ ...(await own(step)), ...(!step.stepNumber && ticket) })
        const { ledger, outcomes } = await answer(site, forcing, { output: () => new Price() })
        assert.deepEqual([ledger, Object.values(outcomes!)], [["ticket", "look"], ["failed"]])
      }),
    )
  }

  it(
    "ends the run with the error of its own guardrail",
    withSite(async (site) => {
      const guard: Prepare = ({ steps }) => {
        if (steps.length > 2) throw new Error("Too many steps.")
        return {}
      }
      const { ledger, outcomes } = await answer(site, () => guard, {})
      assert.deepEqual([ledger.length, Object.values(outcomes!)], [3, ["failed"]])
    }),
  )
})

describe("the steps before a crash", { concurrency: 4, timeout }, () => {
  const ends = {
    v2: { usage: { inputTokens: 7, outputTokens: 3, totalTokens: 10 }, finishReason: "tool-calls" },
    v3: { usage: { inputTokens: { total: 7 }, outputTokens: { total: 3 } }, finishReason: { unified: "tool-calls" } },
  }
  // Version 5 can start a tool before the end of the response, so its crash comes later.
  for (const [version, stream, specificationVersion, place, hasStopWhen] of [
    [7, streamText, "v3", "tool", true],
    [6, streamText6, "v3", "tool", true],
    [5, streamText5, "v2", "model", true],
    [7, streamText, "v3", "model", false],
  ] as const) {
    it(
      `keep their tokens and metadata if the ${place} is running, in version ${version}`,
      withSite(async (site) => {
        const [reached, seen] = [deferred(), [] as unknown[]]
        const generate: GenerateRun = async (signal, _, run) => {
          const pass = async (point: string) => {
            if (run.attempt > 1 || point !== place) return
            reached.resolve()
            await aborted(signal)
          }
          async function* parts(isFirst: boolean) {
            if (!isFirst) await pass("model")
            yield { type: "response-metadata", id: "r" }
            if (isFirst) yield { type: "tool-call", toolCallId: "c", toolName: "look", input: "{}" }
            yield { type: "finish", ...ends[specificationVersion], providerMetadata: { x: { n: 1 } } }
          }
          const doStream = ({ prompt }: { prompt: unknown[] }) =>
            Promise.resolve({ stream: readableOf(() => parts(prompt.length === 1)) })
          const model = { specificationVersion, provider: "test", modelId: "test", supportedUrls: {}, doStream }
          const execute = () => pass("tool").then(() => new Date(7))
          const tools: ToolSet = { look: { inputSchema: z.object({}), execute } }
          const prepareStep: Prepare = ({ steps }) => {
            for (const { usage, providerMetadata, response, toolResults } of run.attempt > 1 ? steps : [])
              seen.push(usage.totalTokens, providerMetadata, response.id, toolResults[0]?.output)
            return {}
          }
          const limit = { stopWhen: stepCountIs(2) }
          const options = await run.prepare({ tools, prepareStep, ...(hasStopWhen && limit) })
          return (stream as typeof streamText)({ model: model as never, onError() {}, ...limit, ...options })
        }
        const first = site.add(generate)
        await site.ask(first)
        await reached.promise
        await site.crash(first)
        await site.start(generate)
        await site.ended()
        assert.deepEqual(seen, [10, { x: { n: 1 } }, "r", place === "model" ? new Date(7) : undefined])
      }),
    )
  }
})

describe("a model that falls back on another one", { timeout }, () => {
  it(
    "has the names of that one in its step and in the store",
    withSite(async (site) => {
      const usage = { inputTokens: { total: 7 }, outputTokens: { total: 3 } }
      const model = {
        specificationVersion: "v3",
        provider: "first",
        modelId: "large",
        supportedUrls: {},
        doStream() {
          Object.assign(this, { provider: "second", modelId: "small" })
          return Promise.resolve({ stream: streamOf({ type: "finish", usage, finishReason: { unified: "stop" } }) })
        },
      }
      const seen: unknown[] = []
      const generate: GenerateRun = async (_, __, run) =>
        streamText({
          model: model as never,
          onStepEnd: (step) => void seen.push(step.model),
          ...(await run.prepare({ stopWhen: stepCountIs(2) })),
        })
      const id = await site.ask(site.add(generate))
      await site.ended()
      const stored = (await site.records(id)).flatMap((record) => ("model" in record ? [record.model] : []))
      const names = { provider: "second", modelId: "small" }
      assert.deepEqual([seen, stored], [[names], [names]])
    }),
  )
})
