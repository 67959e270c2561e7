// @tier release
// Each call of the model gets what the AI SDK alone would give it, whatever happens to the server.
// docs/chat-behaviour.md links to the exceptions.
// The soak tier adds random scripts, and tries each fault at each point.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { setTimes } from "../times.ts"
import { type Site, withSite } from "./attempts.ts"
import type { ProviderName } from "./providers.ts"
import { type Script, ScriptedAgent, scriptOf } from "./scripts.ts"
import { deferred, range, timeout } from "./support.ts"

type Fault = "hand-over" | "hand-over without grace" | "crash" | "crash before"

const seeds = process.env.TIER === "soak" ? 10 : 0

// Each lease, grace and limit of a request outlasts the test, so only the fault can end an attempt.
const longSeconds = (2 * timeout) / 1000
const options = { leaseSeconds: longSeconds } as const
const limits = ["contactMs", "silenceMs", "liveSilenceMs", "outageMs", "patienceMs"] as const

const scripts: [ProviderName, Script][] = [
  [
    "anthropic",
    {
      steps: [["reasoning", "search", "shoot", "wipe"], ["invalid"], ["refund", "look"], ["search", "text"]],
      later: [["reasoning", "shoot", "wipe"]],
      forces: true,
      carries: true,
    },
  ],
  [
    "openai",
    { steps: [["reasoning", "search", "look", "fail"], ["pay", "shoot"], ["text"]], stop: "count", isSequential: true },
  ],
  ["anthropic", { steps: [["pay"], ["look"], ["pay"], ["text"]], stop: "tokens" }],
  ["openai", { steps: [["pay", "refund", "pay"], ["text"]], isSequential: true }],
  ...range(1, seeds + 1).map((seed): [ProviderName, Script] => [
    seed % 2 ? "anthropic" : "openai",
    scriptOf(seed * 7919),
  ]),
]

// The faults of the first four scripts that run below the soak tier.
const usual: [Fault, string][][] = [
  [
    ["hand-over", "model 0 2"],
    ["hand-over without grace", "model 0 5"],
    ["crash", "tool call_1_0_4"],
    ["crash", "model 2 2"],
    ["crash", "tool call_1_2_1"],
    ["hand-over", "tool call_1_2_0"],
  ],
  [
    ["crash", "tool call_1_0_2"],
    ["hand-over", "tool call_1_1_0"],
    ["crash before", '"type":"finish"'],
  ],
  [
    ["crash", "tool call_1_0_0"],
    ["crash", "model 1 0"],
  ],
  [["crash", "tool call_1_0_0"]],
]

/** Runs the script with a fault. For "crash before", the point is a text in a request to the store. */
async function disturb(site: Site, agent: ScriptedAgent, fault: Fault, point: string) {
  const first = site.add(agent.generate, options)
  const gate = agent.at(point)
  const frozen = deferred()
  if (fault === "crash before") first.freezesAt = (request) => request.includes(point) && (frozen.resolve(), true)
  const second = site.add(agent.generate, options)
  const history = agent.converse(site)
  const missed = history.then(() => assert.fail(`The script has ended without the point ${point}.`))
  await Promise.race([fault === "crash before" ? frozen.promise : gate.reached, missed])
  if (fault.startsWith("crash")) await site.crash(first)
  else {
    const left = first.handOver(fault === "hand-over" ? longSeconds : 0)
    if (fault === "hand-over") gate.open()
    await left
  }
  await second.runs.start()
  assert.deepEqual([(await history).outcomes, second.errors, agent.provider.refusals], [undefined, [], []])
}

// The list of differences has this: if a step waits for an approval, its calls after the interrupted one never start.
function besideApproval({ steps, isSequential }: Script, point: string) {
  const [, step, cut] = /^tool call_1_(\d)_(\d)$/.exec(point) ?? []
  const names = steps[Number(step)] ?? []
  const waits = !!isSequential && names.includes("refund") && names[Number(cut)] !== "refund"
  return (toolCallId: string) => {
    const index = Number(toolCallId.split(`call_1_${step}_`)[1])
    return waits && index > Number(cut) && names[index] !== "refund"
  }
}

async function compare(site: Site, [name, script]: [ProviderName, Script], fault: Fault, point: string) {
  const [agent, oracle] = [new ScriptedAgent(name, script), new ScriptedAgent(name, script)]
  await disturb(site, agent, fault, point)
  const cutsTools = fault !== "hand-over" && !point.startsWith("model")
  const interrupted = site.attempts.flatMap((attempt) => attempt.interrupted)
  const repeated = interrupted.filter(({ toolCallId }) => agent.ledger.filter((id) => id === toolCallId).length > 1)
  oracle.interrupted = interrupted.filter((call) => !repeated.includes(call)).map(({ toolCallId }) => toolCallId)
  if (cutsTools) oracle.unstarted = besideApproval(script, point)
  await oracle.alone()

  // Whatever differs, only the idempotent tool runs twice, and only for a call that was interrupted.
  const twice = agent.ledger.filter((id, i) => agent.ledger.indexOf(id) < i)
  assert.deepEqual(twice.sort(), repeated.map(({ toolCallId }) => toolCallId).sort())
  assert.ok(repeated.every(({ toolName }) => toolName === "look"))
  if (!cutsTools) assert.deepEqual(interrupted, [])

  // Only an unfinished call of the model is made again.
  const prompts = agent.provider.prompts.map((prompt) => JSON.stringify(prompt))
  const again = fault === "hand-over" ? -1 : prompts.findIndex((prompt, i) => prompt === prompts[i - 1])
  assert.deepEqual(
    agent.provider.prompts.filter((_, i) => i !== again),
    oracle.provider.prompts,
  )
  assert.deepEqual(agent.ledger.sort(), [...oracle.ledger, ...repeated.map(({ toolCallId }) => toolCallId)].sort())
}

async function allFaultsOf(name: ProviderName, script: Script) {
  const { points, ledger } = await new ScriptedAgent(name, script).alone()
  const kinds: Fault[] = ["hand-over", "hand-over without grace", "crash"]
  const requests = ['"type":"finish"', ...(ledger.length ? ['"mainstem":"started"'] : [])]
  return [
    ...points.flatMap((point) => kinds.map((fault) => [fault, point] as const)),
    ...requests.map((point) => ["crash before", point] as const),
  ]
}

// After a wait, these tests would follow those that kill the nodes. In the soak tier, this file runs alone. The wait
// precedes the first test, because --test-force-exit ends the process when no known test is left.
const faults = seeds ? await Promise.all(scripts.map(([name, script]) => allFaultsOf(name, script))) : usual

for (const [index, [name, script]] of scripts.entries()) {
  describe(`the prompts of script ${index} with ${name}`, { concurrency: 4 }, () => {
    setTimes(Object.fromEntries(limits.map((name) => [name, longSeconds * 1000])))
    for (const [fault, point] of faults[index]!) {
      const test = (site: Site) => compare(site, [name, script], fault, point)
      it(`are those of the AI SDK alone after a ${fault} ${point}`, { timeout }, withSite(test))
    }
  })
}
