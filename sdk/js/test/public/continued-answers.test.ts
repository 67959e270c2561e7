// The action continueAnswer and the state isPaused. The scenarios of chats have the rules for the stored steps.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { APICallError, stepCountIs, type UIMessageChunk } from "ai"
import type { GenerateRun } from "../../src/adapters/ai-sdk.ts"
import { type Site, withSite, Worker } from "./attempts.ts"
import { Device, handlerOf, loseRequest, loseResponse, once } from "./devices.ts"
import { say, summary } from "./pages.ts"
import { aborted, deferred, timeout, until } from "./support.ts"

const firstStep = "step 1 output-available"
const whole = `${firstStep} step 2 output-available done`

function withTabs(test: (site: Site, open: (send?: typeof fetch) => Device) => Promise<void>) {
  return withSite(async (site) => {
    const tabs: Device[] = []
    const open = (send = site.fetch) => tabs[tabs.push(new Device(send, { id: site.id })) - 1]!
    await test(site, open).finally(() => tabs.forEach((tab) => tab.close()))
  })
}

/** Returns a worker whose model fails this number of times in its second step. */
function failingWorker(count: number): Worker {
  const worker = new Worker()
  worker.onStep = (step) => (step === 2 && count-- > 0 ? Promise.reject(new Error("overloaded")) : Promise.resolve())
  return worker
}

describe("continueAnswer", { concurrency: 4, timeout: 2 * timeout }, () => {
  it(
    "keeps the cut step as a version on all tabs, and starts one model for two clicks and two tabs",
    withTabs(async (site, open) => {
      const worker = new Worker()
      const routes = handlerOf(site.chats, worker.generate)
      const [laptop, phone] = [open(routes), open(routes)]
      worker.at("text 2")
      await laptop.chat.send({ text: "q" })
      await laptop.shows("q", `${firstStep} step `)
      await laptop.chat.stop()
      await phone.rests("q", `${firstStep} step `)
      await laptop.rests("q", `${firstStep} step `)
      const { id } = phone.state.messages[1]!

      const gate = worker.at("tool 2")
      const clicks = [laptop, laptop, phone].map(({ chat }) => chat.continueAnswer())
      assert.deepEqual([laptop.state.status, laptop.state.pending.length], ["submitted", 1])
      assert.deepEqual(await Promise.all(clicks), [true, true, true])
      for (const tab of [laptop, phone, open(routes)]) {
        await tab.shows("q", `${firstStep} step 2 input-available`)
        assert.deepEqual([tab.state.outcomes, tab.state.error, tab.state.failed], [{}, undefined, []])
      }
      gate.open()
      for (const tab of [laptop, phone]) await tab.rests("q", whole)
      assert.deepEqual(
        [phone.state.messages[1]!.id, phone.state.versions, worker.calls],
        [id, { [id]: { index: 1, count: 2 } }, ["c1", "c2"]],
      )
      assert.equal(worker.prompts.length, 4)

      assert.equal(await phone.chat.continueAnswer(), false)
      assert.match(phone.state.error!.message, /does not end with an incomplete answer/)

      await phone.chat.showVersion(id, 0)
      await laptop.rests("q", `${firstStep} step `)
      assert.deepEqual(laptop.state.outcomes, { [id]: "stopped" })
    }),
  )

  it(
    "follows a stop at once, also if fetch cannot read an empty response after its request",
    withTabs(async (site, open) => {
      const worker = new Worker()
      site.add(worker.generate)
      const tab = open(async (url, init) => {
        const response = await site.fetch(url, init)
        const text = () => Promise.resolve("").finally(() => init?.signal?.throwIfAborted())
        return response.status === 204 ? Object.assign(response, { text }) : response
      })
      worker.at("text 2")
      await tab.chat.send({ text: "q" })
      await tab.shows("q", `${firstStep} step `)
      assert.deepEqual([await tab.chat.stop(), await tab.chat.continueAnswer()], [true, true])
      await tab.rests("q", whole)
    }),
  )

  it(
    "outlasts a crash of the run that continues",
    withTabs(async (site, open) => {
      const worker = failingWorker(1)
      const first = site.add(worker.generate, {}, { modelRetrySeconds: 0 })
      const tab = open()
      await tab.chat.send({ text: "q" })
      await tab.rests("q", firstStep)
      const gate = worker.at("text 3")
      await tab.chat.continueAnswer()
      await gate.reached
      await site.crash(first)
      await site.start(worker.generate)
      await tab.rests("q", whole)
      assert.deepEqual(
        [worker.calls, worker.prompts.at(-1)],
        [
          ["c1", "c2"],
          ["did c1", "did c2"],
        ],
      )
    }),
  )

  it(
    "gives the loop of a run its position back",
    withTabs(async (site, open) => {
      const [worker, numbers] = [failingWorker(1), [] as number[]]
      const own = {
        stopWhen: stepCountIs(2),
        prepareStep: (step: { stepNumber: number }) => void numbers.push(step.stepNumber),
      }
      site.add(
        (signal, messages, run) =>
          worker.generate(signal, messages, { ...run, prepare: (options) => run.prepare({ ...options, ...own }) }),
        {},
        { modelRetrySeconds: 0 },
      )
      const tab = open()
      await tab.chat.send({ text: "q" })
      await tab.rests("q", firstStep)
      await tab.chat.continueAnswer()
      await tab.rests("q", `${firstStep} step 2 output-available`)
      // The function is asked for step 0 again, because its result can hold for the later steps.
      assert.deepEqual([numbers, worker.prompts.length], [[0, 1, 0, 1], 3])
    }),
  )

  it(
    "does not run an approved call again whose outcome is unknown",
    withTabs(async (site, open) => {
      const worker = Object.assign(new Worker(), { needsApproval: true })
      site.add(worker.generate)
      const tab = open()
      await tab.chat.send({ text: "q" })
      await tab.rests("q", "step 1 approval-requested")
      const gate = worker.at("tool 1")
      await tab.chat.approve(tab.state.messages[1]!.parts.find((part) => "toolCallId" in part)!.approval!.id, true)
      await gate.reached
      await tab.chat.stop()
      await tab.rests("q", "step 1 output-error")
      await tab.chat.continueAnswer()
      await tab.rests("q", "step 1 output-error done")
      assert.deepEqual(worker.calls, ["c1"])
      assert.match(worker.prompts.at(-1)!.join(), /It is unknown whether the call took effect/)
    }),
  )

  it(
    "keeps what a run has saved, which its end does not show",
    withTabs(async (site, open) => {
      const prompts: string[][] = []
      site.add(async function* (_, messages, run) {
        if (prompts.push(summary(messages)) > 1) return yield* say("three")
        yield* say("one")
        await run.save()
        yield* say("two")
        yield { type: "error", errorText: "overloaded" }
      })
      const tab = open()
      await tab.chat.send({ text: "q" })
      await tab.rests("q", "one two")
      await tab.chat.continueAnswer()
      await tab.rests("q", "one three")
      assert.deepEqual(prompts, [["q"], ["q", "one"]])
    }),
  )

  it(
    "keeps a tool that has followed an error, also without the stream of the run",
    withTabs(async (site, open) => {
      const pay = (toolCallId: string): UIMessageChunk[] => [
        { type: "tool-input-available", toolCallId, toolName: "pay", input: {} },
        { type: "tool-output-available", toolCallId, output: "paid" },
      ]
      const server = site.add(async function* (_, messages) {
        const first: UIMessageChunk[] = [...pay("a"), { type: "error", errorText: "overloaded" }, ...pay("b")]
        yield* await Promise.resolve(messages[1] ? say(`after ${messages[1].parts.length}`) : first)
      })
      await site.ask(server)
      await site.ended()
      await site.mainstem.delete((await site.chats.lastAnswer(site.id))!)
      const tab = open()
      await tab.rests("q", "output-available")
      await tab.chat.continueAnswer()
      await tab.rests("q", "output-available output-available after 2")
    }),
  )

  it(
    "continues once after a lost response and a reload, also if the model fails again",
    withTabs(async (site, open) => {
      const worker = failingWorker(2)
      let tab = open(handlerOf(site.chats, worker.generate))
      await tab.chat.send({ text: "q" })
      await tab.rests("q", firstStep)
      const sent = deferred()
      tab.onWrite = (send) => {
        tab.onWrite = loseRequest
        return loseResponse(send).finally(() => (tab.network.fail(), sent.resolve()))
      }
      void tab.chat.continueAnswer()
      await sent.promise
      await until(
        "the failure",
        async () => worker.prompts.length === 3 && !(await site.chats.history("c")).isAnswering,
      )
      const earlier = tab
      tab = earlier.reload()
      try {
        await tab.rests("q", firstStep)
        assert.deepEqual([worker.prompts.length, tab.state.failed, tab.hasSavedActions], [3, [], false])
        await tab.chat.continueAnswer()
        await tab.rests("q", whole)
        assert.deepEqual(worker.calls, ["c1", "c2"])
      } finally {
        tab.close()
      }
    }),
  )

  it(
    "answers a user message whose answer has no message, and fails in a stale tab",
    withTabs(async (site, open) => {
      let count = 0
      const generate: GenerateRun = async function* (signal) {
        if (count++ === 0) return void (await aborted(signal))
        yield* [...say(`a${count}`), { type: "error", errorText: "overloaded" }]
      }
      const tab = open(handlerOf(site.chats, generate))
      await tab.chat.send({ text: "q" })
      await until("the model", () => count === 1)
      await tab.chat.stop()
      await tab.rests("q")
      assert.equal(await tab.chat.continueAnswer(), true)
      await tab.rests("q", "a2")

      once(tab, async (send) => {
        await site.chats.addMessages(site.id, [{ id: "n", role: "user", parts: [{ type: "text", text: "later" }] }])
        return send()
      })
      assert.equal(await tab.chat.continueAnswer(), false)
      assert.deepEqual([count, tab.texts], [2, ["q", "a2", "later"]])
      assert.match(tab.state.failed[0]!.error.message, /The chat has changed/)
    }),
  )
})

describe("isPaused", { timeout }, () => {
  for (const endsAtPause of [false, true]) {
    it(
      `comes without an error if the first response ${endsAtPause ? "ends at the pause" : "goes on"}`,
      withTabs(async (site, open) => {
        const generate: GenerateRun = async function* (_, __, run) {
          yield* say(`try ${run.attempt}`)
          if (run.attempt > 1) return
          await run.save()
          yield* say("half")
          throw new TypeError("terminated")
        }
        await site.start(generate, {}, { modelRetrySeconds: 3000 })
        const transform = (bytes: Uint8Array, output: TransformStreamDefaultController) => {
          output.enqueue(bytes)
          if (Buffer.from(bytes).includes('"pause"')) output.terminate()
        }
        const tab = open(async (url, init) => {
          const response = await site.fetch(url, init)
          if (!endsAtPause || init?.method !== "POST") return response
          return new Response(response.body!.pipeThrough(new TransformStream({ transform })), response)
        })
        const errors: Error[] = []
        const unsubscribe = tab.chat.subscribe(({ error }) => error && errors.push(error))
        await tab.chat.send({ text: "q" })
        await tab.rests("q", "try 1 try 2").finally(unsubscribe)
        assert.deepEqual(errors, [])
      }),
    )
  }

  it(
    "lasts until the next attempt or a stop, for the sender and for a later tab",
    withTabs(async (site, open) => {
      const gate = deferred()
      const generate: GenerateRun = async function* (_, __, { attempt }) {
        yield* say(`try ${attempt}`)
        if (attempt > 1) await gate.promise
        const responseHeaders = { "retry-after": "1000" }
        throw new APICallError({ message: "", url: "", requestBodyValues: {}, statusCode: 529, responseHeaders })
      }
      await site.start(generate, {}, { modelRetrySeconds: 3000 })
      const tabs = [open()]
      const paused = () => until("the pause", () => tabs.every(({ state }) => state.isPaused))
      await tabs[0]!.chat.send({ text: "q" })
      await paused()
      tabs.push(open())
      await paused()
      const lease = await until("the lease", async () => (await site.leases()).find(({ labels }) => labels?.paused))
      await site.expire(lease.name)
      for (const tab of tabs) {
        await tab.shows("q", "try 2")
        assert.deepEqual([tab.state.isPaused, tab.state.status, tab.state.error], [false, "streaming", undefined])
      }
      gate.resolve()
      await paused()
      await tabs[1]!.chat.stop()
      for (const tab of tabs) await tab.rests("q", "try 2")
      assert.ok(!tabs.some(({ state }) => state.isPaused))
    }),
  )
})
