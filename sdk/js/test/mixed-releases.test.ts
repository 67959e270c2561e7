// @tier release
// Each deploy has servers of the previous release and of today, which continue each other's runs.
import assert from "node:assert/strict"
import { execFileSync } from "node:child_process"
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { after, before, describe, it } from "node:test"
import { type Package, today, withSite, Worker } from "./public/attempts.ts"
import { Clerk } from "./public/hidden-notes.ts"
import { type Script, ScriptedAgent } from "./public/scripts.ts"
import { timeout, until } from "./public/support.ts"

const root = join(import.meta.dirname, "../../..")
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

describe("servers of 0.8.0 and of today", { concurrency: 4, timeout }, () => {
  let old: Package

  before(async () => (old = await packageOf("cd8817d4", "0.8.0")))

  for (const isUpgrade of [true, false]) {
    it(
      `continue a run of ${isUpgrade ? "0.8.0" : "today"} with the instructions of prepareStep`,
      withSite(async (site) => {
        const clerk = new Clerk()
        await clerk.crashOn(site, site.add(clerk.generate, {}, {}, isUpgrade ? old : today))
        const second = await site.start(clerk.generate, {}, {}, isUpgrade ? today : old)
        assert.equal((await site.ended()).outcomes, undefined)
        assert.deepEqual([clerk.hasSecret, clerk.asked, second.errors], [true, [0, 1, 2, 0, 3], []])
      }),
    )

    for (const [fault, point] of cases) {
      it(
        `continue a run of ${isUpgrade ? "0.8.0" : "today"} after a ${fault} in ${point}`,
        withSite(async (site) => {
          const [agent, oracle] = [new ScriptedAgent("anthropic", script), new ScriptedAgent("anthropic", script)]
          const [first, second] = (isUpgrade ? [old, today] : [today, old]).map((sdk) =>
            site.add(agent.generate, {}, {}, sdk),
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
    "let 0.8.0 continue a run after its pause",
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
    "let 0.8.0 continue a run whose last attempt has no copy",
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
    "let 0.8.0 continue a run that was reserved",
    withSite(async (site) => {
      const [worker, attempts] = [new Worker(), [] as string[]]
      function on(server: string): typeof worker.generate {
        return (signal, messages, run) => (
          attempts.push(`${run.attempt} ${server}`),
          worker.generate(signal, messages, run)
        )
      }
      const former = site.add(on("0.8.0"), {}, {}, old)
      await site.ask(site.add(on("web"), {}, { maxRuns: 0 }))
      await until("the reservation", async () => (await site.leases())[0]?.closed)
      assert.equal((await former.chats.history(site.id)).isAnswering, true)
      const gate = worker.at("tool 1")
      const current = await site.start(on("today"))
      await gate.reached
      const left = current.handOver(600)
      gate.open()
      await left
      await former.runs.start()
      const { outcomes, texts } = await site.ended()
      assert.deepEqual([outcomes, texts, worker.calls], [undefined, ["q", whole], ["c1", "c2"]])
      assert.deepEqual([attempts, former.errors, current.errors], [["1 today", "2 0.8.0"], [], []])
    }),
  )
})
