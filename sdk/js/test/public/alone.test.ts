// @tier release
// Runs each scenario with a framework alone and with its adapter, and compares what the tabs and the application
// observe. Workflow is missing, because it has no streams without a world.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { inspect } from "node:util"
import { connect, environments } from "./cluster.ts"
import { type Application, frameworks, isStored, type Model, type Settings } from "./frameworks.ts"
import { aborted, all, collect, deferred, failingFetch, slowFetch, timeout, unique, until } from "./support.ts"

type Framework = keyof typeof frameworks
type Role = "asker" | "joiner" | "stopper"

interface Stage {
  id: string
  application: (role: Role) => Application
  /** Waits until other servers can find the answer. */
  stored: () => Promise<unknown>
}

// The user who asks gets these tokens from the store.
const readsStore = new Set<Framework>(["Workflow"])
const compared = (Object.keys(frameworks) as Framework[]).filter((framework) => framework !== "Workflow")

function read(tokens: AsyncIterable<string>) {
  const { values, ended } = collect(tokens)
  let failure: Error | undefined
  void ended.then((error) => (failure = error))
  return {
    reach: (text: string) =>
      until(`the text ${text}`, () => values.join("") === text || (failure && assert.fail(failure))),
    result: async () => ({ error: (await ended)?.message, text: values.join("") }),
  }
}

/** Runs a model that pauses after two tokens. A second tab joins, and `during` ends the pause. */
async function withPause({ id, application, stored }: Stage, during: (resume: (error?: Error) => void) => unknown) {
  const gate = deferred<Error | undefined>()
  const hasEnded = deferred<boolean>()
  const model: Model = async function* (signal) {
    yield* ["a", "b"]
    const error = await Promise.race([gate.promise, aborted(signal)])
    hasEnded.resolve(signal.aborted)
    if (error) throw error
    if (!signal.aborted) yield "c"
  }
  const asker = read(application("asker").ask(id, model))
  await asker.reach("ab")
  await stored()
  const joiner = read(application("joiner").resume(id))
  await joiner.reach("ab")
  await during(gate.resolve)
  return { pages: [await asker.result(), await joiner.result()], isAborted: await hasEnded.promise }
}

const scenarios = {
  "a whole answer": (stage: Stage) => withPause(stage, (resume) => resume()),
  "a model that fails": (stage: Stage) => withPause(stage, (resume) => resume(new Error("overloaded"))),
  "a stop": (stage: Stage) => withPause(stage, () => stage.application("stopper").stop(stage.id)),
  async "a reload"({ id, application, stored }: Stage) {
    const gate = deferred()
    const model: Model = async function* () {
      yield "a"
      await gate.promise
      yield "b"
    }
    for await (const token of application("asker").ask(id, model)) if (token) break
    await stored()
    const reloaded = read(application("joiner").resume(id))
    await reloaded.reach("a")
    gate.resolve()
    return reloaded.result()
  },
}

// The original package never ends a stream whose source has failed. The AI SDK uses it when it is alone.
const isDefined = (framework: Framework, scenario: string) =>
  scenario !== "a model that fails" || !/AI SDK|resumable-stream/.test(framework)

/** Returns the streams of an answer with their content. They show whether the writer or the reader has failed. */
async function streamsOf(prefix: string, id: string) {
  const mainstem = connect()
  const entries = (await all(mainstem.list(prefix))).filter(({ name }) => name.includes(id))
  const contentOf = async (name: string) => (await mainstem.fetch(`${mainstem.url(name)}?offset=-1`)).text()
  return Promise.all(entries.map(async (entry) => ({ ...entry, content: await contentOf(entry.name) })))
}

function observe(
  framework: Framework,
  scenario: (stage: Stage) => Promise<unknown>,
  where?: typeof environments.plain,
) {
  const id = unique()
  const observed: Record<string, unknown[]> = {}
  const prefix = where?.prefix
  const application = (role: Role) => {
    const settings: Settings = {
      leaseSeconds: 60,
      prefix,
      observe: (who, what) => (observed[`${who} of the ${role}`] ??= []).push(what),
      onError: (error) => (observed.onError ??= []).push(error),
    }
    return frameworks[framework](where && connect({ fetch: slowFetch(where.latencyMs) }), settings)
  }
  const stored = () => until("the stored answer", () => !where || isStored(connect(), framework, prefix, id))
  return scenario({ id, application, stored }).then(
    (result) => ({ result, observed }),
    async (cause: unknown) => {
      const streams = where ? await streamsOf(where.prefix, id).catch(String) : {}
      throw new Error(inspect({ prefix, observed, streams }, { depth: 4 }), { cause })
    },
  )
}

/** Checks that the start chunks of both tabs have the same message ID, and returns the observations without it. */
function withoutMessageId({ result, observed }: Awaited<ReturnType<typeof observe>>) {
  const ids: unknown[] = []
  const pages = ["page of the asker", "page of the joiner"].map((page) => {
    const [{ messageId, ...start }, ...rest] = observed[page] as [{ messageId?: unknown }, ...unknown[]]
    ids.push(messageId)
    return [page, [start, ...rest]] as const
  })
  assert.ok(ids[0], "The answer has no message ID.")
  assert.equal(ids[1], ids[0])
  return { result, observed: { ...observed, ...Object.fromEntries(pages) } }
}

for (const [title, scenario] of Object.entries(scenarios)) {
  describe(`alone and with the adapter: ${title}`, { concurrency: true, timeout }, () => {
    for (const framework of compared.filter((name) => isDefined(name, title))) {
      it(framework, async () => {
        const adapted = Object.values(environments).map((where) => observe(framework, scenario, where))
        const [want, ...others] = await Promise.all([observe(framework, scenario), ...adapted])
        // A callback can follow the end of the response.
        const calls = ({ observed }: typeof want) => observed["application of the asker"]?.length ?? 0
        await until("the callbacks", () => others.every((got) => calls(got) >= calls(want)))
        // A stored message needs an ID, so the adapter adds one where the AI SDK alone leaves that to each tab.
        for (const got of others) assert.deepEqual(framework === "AI SDK" ? withoutMessageId(got) : got, want)
      })
    }
  })
}

describe("all nodes fail during an answer", { concurrency: true, timeout }, () => {
  async function ask(framework: Framework, storedOnly: boolean) {
    const nodes = failingFetch()
    const errors: unknown[] = []
    const settings = { leaseSeconds: 60, storedOnly, onError: (error: unknown) => errors.push(error) }
    const application = frameworks[framework](connect({ fetch: nodes.fetch, retrySeconds: 0 }), settings)
    const gate = deferred()
    const model: Model = async function* () {
      yield "a"
      await gate.promise
      yield "b"
      await until("onError", () => errors.length)
      yield* ["c", "d"]
    }
    const page = read(application.ask(unique(), model))
    await page.reach("a")
    nodes.fail()
    gate.resolve()
    const result = await page.result()
    assert.match(String(errors[0]), /No node responds at http/)
    return result
  }

  for (const framework of compared.filter((name) => !readsStore.has(name))) {
    it(`${framework}: the user who asks gets every token`, async () => {
      assert.deepEqual(await ask(framework, false), { error: undefined, text: "abcd" })
    })

    it(`${framework}: with storedOnly, the user gets an error that names no node`, async () => {
      const { text, error } = await ask(framework, true)
      assert.equal(text, "a")
      assert.match(error!, /^The answer is (not available|incomplete)/)
      assert.doesNotMatch(error!, /[\d/]|mainstem/i)
    })
  }
})
