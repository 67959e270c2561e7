// Each deploy has servers of the previous release and of today, which continue each other's runs.
import assert from "node:assert/strict"
import { execFileSync } from "node:child_process"
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { after, before, describe, it } from "node:test"
import { type Package, today, withSite, Worker } from "./public/attempts.ts"
import { Device } from "./public/devices.ts"
import { Clerk } from "./public/hidden-notes.ts"
import { message, summary } from "./public/pages.ts"
import { type Script, ScriptedAgent } from "./public/scripts.ts"
import { timeout, until } from "./public/support.ts"

const root = join(import.meta.dirname, "../../..")
// The release restores neither the number of a step nor a call that has not started.
const script: Script = { steps: [["reasoning", "look"], ["text", "pay"], ["refund"], ["text"]] }
const whole = "step 1 output-available step 2 output-available done"
const cases = [
  ["hand-over", "tool call_1_1_1"],
  ["crash", "tool call_1_0_1"],
  ["crash", "tool call_1_2_0"],
] as const

const directory = mkdtempSync(join(tmpdir(), "mainstem-release-"))
after(() => rmSync(directory, { recursive: true, force: true }))

async function packageOf(commit: string, version: string): Promise<Package> {
  const folder = mkdtempSync(join(directory, version))
  const archive = join(folder, "source.tar")
  execFileSync("git", ["archive", "-o", archive, `${commit}:sdk/js`, "src", "package.json"], { cwd: root })
  execFileSync("tar", ["-xf", archive], { cwd: folder })
  symlinkSync(join(root, "sdk/js/node_modules"), join(folder, "node_modules"))
  assert.ok(readFileSync(join(folder, "package.json"), "utf8").includes(`"version": "${version}"`))
  return (await import(join(folder, "src/adapters/ai-sdk.ts"))) as Package
}

describe("servers of 0.4.0 and of today", { concurrency: 4, timeout }, () => {
  let old: Package

  before(async () => (old = await packageOf("224a57c2", "0.4.0")))

  // Version 0.4.0 cannot find the hidden instructions of step 1, so it asks for them again.
  for (const [first, asked] of Object.entries({ "0.4.0": [0, 1, 2, 0, 3], today: [0, 1, 2, 0, 1, 3] })) {
    it(
      `continue a run of ${first} with the instructions of prepareStep`,
      withSite(async (site) => {
        const clerk = new Clerk()
        await clerk.crashOn(site, site.add(clerk.generate, {}, {}, first === "today" ? today : old))
        const second = await site.start(clerk.generate, {}, {}, first === "today" ? old : today)
        assert.equal((await site.ended()).outcomes, undefined)
        assert.deepEqual([clerk.hasSecret, clerk.asked, second.errors], [true, asked, []])
      }),
    )
  }
})

describe("servers of 0.3.0 and of today", { concurrency: 4, timeout }, () => {
  let old: Package

  before(async () => (old = await packageOf("82e47314", "0.3.0")))

  it(
    "report an answer whose runs and chats are of different releases",
    withSite(async (site) => {
      const [former, current] = [old, today].map((sdk) => site.add(new Worker().generate, {}, {}, sdk))
      await (await former!.chats.answer({ id: "a", messages: [message("q")] }, current!.runs)).text()
      await (await current!.chats.answer({ id: "b", messages: [message("q")] }, former!.runs)).text()
      assert.match(current!.errors.join("\n"), /^Error: A wrapper has called .*\nError: .* Install only one version.*$/)
    }),
  )

  it(
    "continue a stopped answer only on a server of today, and both show it",
    withSite(async (site) => {
      const worker = new Worker()
      const [earlier] = [old, today].map((sdk) => site.add(worker.generate, {}, {}, sdk))
      const tab = new Device(site.fetch, { id: site.id })
      try {
        worker.at("text 2")
        await tab.chat.send({ text: "q" })
        await tab.shows("q", "step 1 output-available step ")
        await tab.chat.stop()
        await tab.rests("q", "step 1 output-available step ")
        assert.equal(await tab.chat.continueAnswer(), false)
        assert.match(tab.state.error!.message, /The server is too old/)
        site.servers.reverse()
        assert.equal(await tab.state.failed[0]!.retry(), true)
        await tab.rests("q", "step 1 output-available step 2 output-available done")
        const { messages, outcomes } = await earlier!.chats.history(site.id)
        assert.deepEqual([summary(messages), outcomes, worker.calls], [tab.texts, undefined, ["c1", "c2"]])
      } finally {
        tab.close()
      }
    }),
  )

  for (const isUpgrade of [true, false]) {
    for (const [fault, point] of cases) {
      it(
        `continue a run of ${isUpgrade ? "0.3.0" : "today"} after a ${fault} in ${point}`,
        withSite(async (site) => {
          const [agent, oracle] = [new ScriptedAgent("anthropic", script), new ScriptedAgent("anthropic", script)]
          const [first, second] = (isUpgrade ? [old, today] : [today, old]).map((sdk) =>
            site.add(agent.generate, { context: "store" }, {}, sdk),
          )
          const gate = agent.at(point)
          const history = agent.converse(site)
          await gate.reached
          const left = fault === "crash" ? site.crash(first!) : first!.handOver(600)
          if (fault === "hand-over") gate.open()
          await left
          await second!.runs.start()
          const { messages, outcomes } = await history
          assert.deepEqual([outcomes, second!.errors, site.attempts.length], [undefined, [], 1])
          assert.deepEqual((await second!.chats.history(site.id)).messages, messages)

          const cut = fault === "crash" ? point.replace("tool ", "") : ""
          const isRepeated = cut === "call_1_0_1"
          oracle.interrupted = isRepeated ? [] : [cut]
          await oracle.alone()
          const distinct = ({ provider }: ScriptedAgent) => [
            ...new Set(provider.prompts.map((prompt) => JSON.stringify((prompt as { messages: unknown }).messages))),
          ]
          assert.deepEqual(distinct(agent), distinct(oracle))
          assert.deepEqual(agent.ledger, [...(isRepeated ? [cut] : []), ...oracle.ledger])
        }),
      )
    }
  }

  it(
    "let 0.3.0 continue a run after its pause",
    withSite(async (site) => {
      const worker = new Worker()
      const overloaded = Object.assign(new Error("Overloaded"), { statusCode: 529 })
      worker.onStep = () => (worker.prompts.length === 2 ? Promise.reject(overloaded) : Promise.resolve())
      const first = site.add(worker.generate, {}, { modelRetrySeconds: 600 })
      const second = await site.start(worker.generate, {}, {}, old)
      await site.ask(first)
      await site.stores('"mainstem":"pause"')
      const { outcomes, texts, messages } = await site.ended()
      assert.deepEqual([outcomes, texts, worker.calls], [undefined, ["q", whole], ["c1", "c2"]])
      assert.deepEqual([site.attempts.map(({ attempt }) => attempt), second.errors], [[2], []])
      assert.deepEqual((await second.chats.history(site.id)).messages, messages)
    }),
  )

  it(
    "let 0.3.0 continue a run whose last attempt has no copy",
    withSite(async (site) => {
      const worker = new Worker()
      const overloaded = Object.assign(new Error("Overloaded"), { statusCode: 529 })
      worker.onStep = () => (worker.prompts.length === 2 ? Promise.reject(overloaded) : Promise.resolve())
      const gate = worker.at("text 3")
      const first = await site.start(worker.generate, {}, { modelRetrySeconds: 600 })
      await site.ask(first)
      await gate.reached
      await site.stores('"mainstem":"retry"')
      await site.crash(first)
      const second = await site.start(worker.generate, {}, {}, old)
      const { outcomes, texts } = await site.ended()
      assert.deepEqual([outcomes, texts, worker.calls, second.errors], [undefined, ["q", whole], ["c1", "c2"], []])
    }),
  )

  it(
    "leave a reservation to a server of today, whose run 0.3.0 continues",
    withSite(async (site) => {
      const [worker, attempts] = [new Worker(), [] as string[]]
      function on(server: string): typeof worker.generate {
        return (signal, messages, run) => (
          attempts.push(`${run.attempt} ${server}`),
          worker.generate(signal, messages, run)
        )
      }
      const former = await site.start(on("0.3.0"), {}, {}, old)
      await site.ask(site.add(on("web"), {}, { maxRuns: 0 }))
      await until("the reservation", async () => (await site.leases())[0]?.closed)
      assert.equal((await former.chats.history(site.id)).isAnswering, true)
      const gate = worker.at("tool 1")
      const current = await site.start(on("today"))
      await gate.reached
      const left = current.handOver(600)
      gate.open()
      await left
      const { outcomes, texts } = await site.ended()
      assert.deepEqual([outcomes, texts, worker.calls], [undefined, ["q", whole], ["c1", "c2"]])
      assert.deepEqual([attempts, former.errors, current.errors], [["1 today", "2 0.3.0"], [], []])
    }),
  )
})
