// One object serves the routes and the runs, and no answer loses its attempts silently.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { createChats, type GenerateRun, type Runs } from "../../src/adapters/ai-sdk.ts"
import { withSite, Worker } from "./attempts.ts"
import { message } from "./pages.ts"
import { all, timeout } from "./support.ts"

const url = "http://localhost/api/chat"
const post = (id = "c") => new Request(url, { method: "POST", body: JSON.stringify({ id, messages: [message("q")] }) })

describe("runs.handle", { concurrency: true, timeout }, () => {
  it(
    "keeps the users apart, and another server continues with the data",
    withSite(async (site) => {
      const [worker, users] = [new Worker(), [] as unknown[]]
      const agent: GenerateRun = (signal, messages, run) => (
        users.push(run.data),
        worker.generate(signal, messages, run)
      )
      const [first, second] = [site.add(agent), await site.start(agent)]
      const [ann, bob] = [{ prefix: `${site.prefix}ann/` }, { prefix: `${site.prefix}bob/` }]
      const gate = worker.at("text 2")
      const refused = await first.runs.handle(post(), { ...bob, check: () => new Response(null, { status: 402 }) })
      const response = await first.runs.handle(post(), { ...ann, data: "ann" })
      await gate.reached
      await first.handOver(0)
      await response.text()
      await site.ended()

      const idsOf = async (user: typeof ann) => {
        const { chats } = (await (await second.runs.handle(new Request(url), user)).json()) as {
          chats: { id: string }[]
        }
        return chats.map(({ id }) => id)
      }
      assert.deepEqual([refused.status, await idsOf(ann), await idsOf(bob)], [402, ["c"], []])
      const { outcomes } = await createChats(site.mainstem, ann).history("c")
      assert.deepEqual([outcomes, users, worker.calls], [undefined, ["ann", "ann"], ["c1", "c2"]])
      assert.deepEqual([first.errors, second.errors], [[], []])
    }),
  )

  it(
    "has no default for the prefix",
    withSite(async (site) => {
      const { runs } = site.add(new Worker().generate)
      for (const options of [undefined, {}, { prefix: undefined }, { prefix: "" }, { prefix: `${site.prefix}1` }]) {
        for (const request of [post(), new Request(url)]) {
          const failure = { name: "InvalidRequestError", message: /option prefix is missing/ }
          await assert.rejects(runs.handle(request, options as { prefix: string }), failure)
        }
      }
      assert.deepEqual(await all(site.mainstem.list(site.prefix)), [])
    }),
  )
})

describe("a wrapper around runs", { concurrency: true, timeout }, () => {
  const wrappers: Record<string, (runs: Runs, onCall: () => void) => GenerateRun> = {
    function:
      (runs, onCall) =>
      (...args) => (onCall(), runs(...args)),
    "function with their methods": (runs, onCall) => Object.assign(wrappers.function!(runs, onCall), runs),
    proxy: (runs, onCall) =>
      new Proxy(runs, { apply: (_, __, args: Parameters<GenerateRun>) => (onCall(), runs(...args)) }),
  }
  for (const [name, wrap] of Object.entries(wrappers)) {
    it(
      `answers as a ${name}, and is reported once`,
      withSite(async (site) => {
        const { chats, runs, errors } = site.add(new Worker().generate)
        let calls = 0
        const wrapper = wrap(runs, () => calls++)
        for (const id of ["a", "b"]) assert.match(await (await chats.handle(post(id), wrapper)).text(), /"finish"/)
        assert.deepEqual([calls, errors.length], [2, 1])
        assert.match(String(errors[0]), /no other one continues them. Call runs.handle, and move the code/)
      }),
    )
  }

  it(
    "is not reported within other runs",
    withSite(async (site) => {
      const inner = site.add(new Worker().generate)
      const outer = site.add((signal, messages, run) => inner.runs(signal, messages, { ...run }))
      await site.ask(outer)
      assert.deepEqual([(await site.ended()).outcomes, inner.errors, outer.errors], [undefined, [], []])
    }),
  )
})
