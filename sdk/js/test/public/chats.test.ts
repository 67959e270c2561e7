// Chats that several tabs and servers share.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { createUIMessageStream, type UIMessageChunk } from "ai"
import { createChats, type GenerateRun } from "../../src/adapters/ai-sdk.ts"
import { InvalidRequestError } from "../../src/index.ts"
import { setTimes } from "../times.ts"
import { connect } from "./cluster.ts"
import {
  Agent,
  approve,
  expire,
  message,
  openServer,
  plain,
  question,
  routesOf,
  say,
  summary,
  switchable,
} from "./pages.ts"
import { sleep, within } from "./streams.ts"
import { aborted, all, deferred, gatedFetch, hangingStore, range, streamOf, timeout, unique, until } from "./support.ts"

const mainstem = connect()
const reader = openServer().chats
const texts = async (id: string) => summary((await reader.history(id)).messages)
const shows = (device: { page: { messages: Parameters<typeof summary>[0] } }, ...want: string[]) =>
  until(`the messages ${want.join()}`, () => summary(device.page.messages).join() === want.join())

describe("a history that can be trusted", { concurrency: true, timeout }, () => {
  for (const storedOnly of [false, true]) {
    it(`reports a full disk to the page${storedOnly ? ", with storedOnly" : ""}`, async () => {
      const [id, agent] = [unique(), new Agent()]
      let isFull = true
      const send: typeof fetch = (url, init) =>
        isFull && (init?.body || init?.method === "PUT")
          ? Promise.resolve(new Response(null, { status: 507 }))
          : fetch(url, init)
      const { chats, idle } = openServer({ storedOnly }, { fetch: send })
      const page = agent.open(id, routesOf(chats, agent.generate))
      await page.sendMessage({ text: "a" })
      await idle()
      assert.deepEqual([page.status, summary(page.messages), await texts(id)], ["error", ["a"], []])
      isFull = false
      await page.sendMessage({ text: "b" })
      await idle()
      assert.deepEqual(await texts(id), ["b", "re b"])
    })
  }

  it("carries out an approval once if several servers get it at the same time", async () => {
    const [id, agent] = [unique(), new Agent()]
    const first = agent.open(id, routesOf(openServer().chats, agent.generate))
    await first.sendMessage({ text: "pay" })
    await until("the end", async () => (await texts(id)).length === 2)
    const pages = range(0, 4).map(() => agent.open(id, routesOf(openServer().chats, agent.generate), first.messages))
    await Promise.all(pages.map((page) => approve(page)))
    assert.deepEqual([agent.calls.length, pages.filter(({ error }) => /has changed/.test(`${error}`)).length], [1, 3])
  })

  it(`runs no finished tool again in a page that resumes`, async () => {
    const [id, agent, gate] = [unique(), new Agent(), deferred()]
    const { chats, idle } = openServer()
    const call = (toolCallId: string, toolName = "look"): UIMessageChunk => ({
      type: "tool-input-available",
      toolCallId,
      toolName,
      input: { a: 1 },
    })
    const failure: UIMessageChunk = { type: "tool-output-error", toolCallId: "2", errorText: "no" }
    const routes = routesOf(chats, (_, messages) =>
      messages.length === 1 ? streamOf(call("1")) : streamOf(call("2", "other"), failure, gate.promise, ...say("done")),
    )
    const page = agent.open(id, routes)
    const sent = page.sendMessage({ text: "q" })
    await shows({ page }, "q", "output-available output-error")
    await until("the stored error", async () => (await mainstem.info((await chats.lastAnswer(id))!))?.nextIndex === 3)
    const reloaded = agent.open(id, routes, (await reader.history(id)).messages)
    const resumed = reloaded.resumeStream()
    await shows({ page: reloaded }, "q", "output-available output-error")
    gate.resolve()
    await Promise.all([sent, resumed]).then(idle)
    assert.deepEqual([plain(reloaded.messages), agent.calls], [plain(page.messages), ["1"]])
    assert.deepEqual(plain((await reader.history(id)).messages), plain(page.messages))
  })

  it("equals the page if a stream has data before its start, and several IDs", async () => {
    const [id, { chats, idle }] = [unique(), openServer()]
    const generate: GenerateRun = () =>
      createUIMessageStream({
        execute({ writer }) {
          for (const data of [1, 2]) writer.write({ type: "data-step", id: "s", data })
          writer.write({ type: "data-toast", data: "x", transient: true })
          writer.merge(
            streamOf<UIMessageChunk>(
              { type: "start", messageId: "other", messageMetadata: { at: new Date(0) } },
              ...say("a"),
            ),
          )
        },
      })
    const page = new Agent().open(id, routesOf(chats, generate))
    await page.sendMessage({ text: "q" }).then(idle)
    assert.deepEqual([plain((await reader.history(id)).messages), page.messages.length], [plain(page.messages), 2])
  })

  it("gives generate a history that ends with its approval", async () => {
    const [id, agent, { chats }] = [unique(), new Agent(), openServer()]
    const generate: GenerateRun = async (signal, _, run) =>
      agent.generate(signal, (await chats.history(id)).messages, run)
    const page = agent.open(id, routesOf(chats, generate))
    await page.sendMessage({ text: "pay" })
    await approve(page)
    assert.deepEqual([summary(page.messages), agent.calls.length], [["pay", "output-available re done"], 1])
  })

  for (const gainsPart of [false, true]) {
    const result = gainsPart ? "is refused if the answer gains a part" : "gets its later results"
    it(`lets an approval wait for the running answer, and ${result}`, async () => {
      const [id, gate, first, second] = [unique(), deferred(), openServer(), openServer()]
      const call = (toolCallId: string) => ({ toolCallId, input: {} })
      const name = await first.chats.start(question(id, "q"), () =>
        streamOf<UIMessageChunk>(
          { type: "start", messageId: "a" },
          { type: "tool-input-available", toolName: "pay", ...call("1") },
          { type: "tool-input-available", toolName: "look", ...call("2") },
          { type: "tool-approval-request", toolCallId: "1", approvalId: "p" },
          gate.promise,
          { type: "tool-output-available", toolCallId: "2", output: "seen" },
          ...(gainsPart ? say("more") : []),
        ),
      )
      await until("the request", async () => (await mainstem.info(name))?.nextIndex === 4)
      const approved = message("a", "assistant")
      approved.parts = [
        { type: "tool-pay", state: "approval-responded", approval: { id: "p", approved: true }, ...call("1") },
        { type: "tool-look", state: "input-available", ...call("2") },
      ]
      const prompts: string[][] = []
      const routes = routesOf(second.chats, (_, messages) => {
        prompts.push(summary(messages))
        return streamOf<UIMessageChunk>({ type: "tool-output-available", toolCallId: "1", output: "paid" })
      })
      const body = JSON.stringify({ id, messages: [message("q"), approved] })
      const response = await routes("/", { method: "POST", body })
      assert.deepEqual([(await mainstem.info(name))!.closed, prompts], [false, []])
      gate.resolve()
      assert.match(await response.text(), gainsPart ? /has changed/ : /paid/)
      await Promise.all([first.idle(), second.idle()])
      const { messages, outcomes } = await reader.history(id)
      assert.deepEqual(prompts, gainsPart ? [] : [["q", "approval-responded output-available"]])
      const stored = gainsPart ? "approval-requested output-available more" : "output-available output-available"
      assert.deepEqual([summary(messages), outcomes], [["q", stored], undefined])
    })
  }

  it(`gives the model no step that a stop has left with only reasoning`, async () => {
    const [id, { chats, idle }] = [unique(), openServer()]
    const think = (id: string): UIMessageChunk[] => [
      { type: "start-step" },
      { type: "reasoning-start", id },
      { type: "reasoning-delta", id, delta: id },
    ]
    const answers = [think("r1"), [...think("r2"), ...say("a2"), ...think("r3"), ...say("")], say("a3")]
    let prompt: string[] = []
    const generate: GenerateRun = (_, messages) => {
      prompt = summary(messages)
      return streamOf<UIMessageChunk>(...answers.shift()!, { type: "abort" })
    }
    for (const text of ["q1", "q2", "q3"]) {
      const { messages } = await chats.history(id)
      await chats.start({ id, messages: [...messages, message(text)] }, generate).then(idle)
    }
    assert.deepEqual(prompt, ["q1", "q2", "r2 a2", "q3"])
    assert.deepEqual(await texts(id), ["q1", "r1", "q2", "r2 a2 r3 ", "q3", "a3"])
  })

  it("answers a question that passes over an approval, and does not run the tool", async () => {
    const [id, agent] = [unique(), new Agent()]
    const page = agent.open(id, routesOf(openServer({}).chats, agent.generate))
    for (const text of ["pay", "no"]) await page.sendMessage({ text })
    assert.deepEqual([summary(page.messages), agent.calls], [["pay", "approval-requested", "no", "re no"], []])
  })

  it("shows an answer as lost while its server is cut off, and whole when the server is back", async () => {
    setTimes({ storeWaitMs: 50 })
    const [id, nodes, gate] = [unique(), switchable(), deferred()]
    const { chats, idle } = openServer({}, { fetch: nodes.fetch, retrySeconds: Infinity })
    const response = await chats.answer(question(id, "q"), () => streamOf(...say("a"), gate.promise, ...say("b")))
    const name = await until("the run", () => reader.lastAnswer(id))
    await until("the tokens", async () => (await mainstem.info(name))?.nextIndex === 4)
    nodes.fail()
    await expire(name)
    const lost = await reader.history(id)
    assert.deepEqual([summary(lost.messages), Object.values(lost.outcomes!)], [["q", "a"], ["lost"]])
    gate.resolve()
    await response.text()
    nodes.recover()
    await idle()
    const whole = await reader.history(id)
    assert.deepEqual([summary(whole.messages), whole.outcomes], [["q", "a b"], undefined])
  })

  it("leaves nothing of an answer whose log is created after the erase of its user", async () => {
    setTimes(hangingStore)
    const [user, gate] = [`${unique()}/`, deferred()]
    const slow: typeof fetch = async (url, init) => (
      (url as string).endsWith("/log") && (await gate.promise),
      fetch(url, init)
    )
    const { chats, idle } = openServer({ prefix: `${user}chats/` }, { fetch: slow })
    const asked = chats.answer(question("c", "private"), (signal) => streamOf(...say("a"), aborted(signal)))
    await until("the stream", async () => (await all(mainstem.list(user))).length)
    await mainstem.deletePrefix(user, { erase: true })
    gate.resolve()
    await asked.then(idle)
    assert.deepEqual(await all(mainstem.list(user)), [])
  })

  it("leaves nothing of an answer of the same client, however late its stream is created", async () => {
    setTimes(hangingStore)
    const [user, erased] = [`${unique()}/`, deferred()]
    // The creation takes longer than an erase with its second look.
    const slow: typeof fetch = async (url, init) => {
      if (init?.method === "PUT") await within(2000, erased.promise)
      return fetch(url, init)
    }
    const [client, work] = [connect({ fetch: slow }), [] as Promise<unknown>[]]
    const options = { prefix: `${user}chats/`, onError() {}, waitUntil: work.push.bind(work) }
    await createChats(client, options).answer(question("c", "private"), () => streamOf(...say("a"), erased.promise))
    await client.deletePrefix(user, { erase: true })
    erased.resolve()
    await Promise.all(work)
    assert.deepEqual(await all(mainstem.list(user)), [])
  })

  it("leaves nothing of an answer that reaches the nodes before the second look of an erase", async () => {
    setTimes(hangingStore)
    const [user, gate] = [`${unique()}/`, gatedFetch()]
    const { chats, idle } = openServer({ prefix: `${user}chats/` }, { fetch: gate.fetch })
    const asked = chats.answer(question("c", "private"), () => streamOf(...say("a")))
    const erasing: typeof fetch = async (url, init) => {
      if ((url as string).includes("dry_run")) await (gate.open(), asked.then(idle))
      return fetch(url, init)
    }
    assert.equal((await connect({ fetch: erasing }).deletePrefix(user, { erase: true })).deleted, 2)
    assert.deepEqual(await all(mainstem.list(user)), [])
  })

  it("leaves nothing of an answer that reaches the nodes after an erase with a block, and keeps other answers", async () => {
    const [root, gate] = [unique(), gatedFetch()]
    const statuses = ["é", "other"].map(async (user) => {
      const { chats, idle } = openServer({ prefix: `${root}/${user}/chats/` }, { fetch: gate.fetch })
      const { status } = await chats.answer(question("c", "private"), () => streamOf(...say("a")))
      return idle().then(() => status)
    })
    await mainstem.deletePrefix(`${root}/%c3%a9/`, { erase: true, blockSeconds: 600 })
    gate.open()
    assert.deepEqual(await Promise.all(statuses), [409, 200])
    const users = (await all(mainstem.list(`${root}/`))).map(({ name }) => name.split("/")[1])
    assert.deepEqual(new Set(users), new Set(["other"]))
  })

  it("shows nothing of a deleted chat that a cache still has", async () => {
    const [id, cache] = [unique(), new Map<unknown, Response>()]
    const caching: typeof fetch = async (url, init) => {
      const response = cache.get(url)?.clone() ?? (await fetch(url, init))
      if (!response.headers.get("Cache-Control")?.includes("max-age")) return response
      return (cache.set(url, response), response.clone())
    }
    const { chats } = openServer({}, { fetch: caching })
    for (const text of ["deleted", "new"]) {
      await chats.delete(id)
      await chats.addMessages(
        id,
        range(0, 200).map((i) => message(`q${i}`, "user", text)),
      )
      assert.deepEqual(summary((await chats.history(id, { before: "1" })).messages), [text, text])
    }
  })

  it("opens and continues a chat that has a tool call without a state", async () => {
    const [id, { chats, errors, idle }] = [unique(), openServer({})]
    await chats.addMessages(id, [
      { id: "a", role: "assistant", parts: [{ type: "tool-call", toolCallId: "c" } as never] },
    ])
    await (await chats.answer(question(id, "q"), () => streamOf(...say("a")))).text()
    await idle()
    assert.deepEqual([await texts(id), errors], [["", "q", "a"], []])
  })

  it("names a damaged entry, lists the other chats, and deletes the damaged one", async () => {
    const head = { type: "state", state: { head: 0 } }
    const logs = [
      [{ foreign: true }],
      [{ type: "state", state: null }],
      [{ type: "state", state: { head: 0, waiting: 5 } }],
      ...[null, { type: "message" }, { type: "end" }, { type: "large", pieces: [1] }].map((entry) => [entry, head]),
    ]
    const prefix = `${unique()}/`
    const { chats, errors } = openServer({ prefix })
    await chats.addMessages("whole", [message("q")])
    for (const entries of logs) {
      await mainstem.appendAll(`${prefix}c/log`, entries, { create: true })
      await assert.rejects(chats.history("c"))
      assert.match(`${errors.at(-1) as Error}`, /Entry 0 of .* is not part of a chat/)
      assert.deepEqual((await chats.list()).chats.map(({ state }) => state).sort(), ["failed", "idle"])
      await chats.delete("c")
      assert.equal(await mainstem.info(`${prefix}c/log`), undefined)
    }
  })

  it("refuses an ID that is too long for the stream of an answer before the model starts", async () => {
    const { chats, errors, idle } = openServer()
    const longest = `${unique()}@*`.padEnd(1024 - "chats//answers/".length - crypto.randomUUID().length, "x")
    for (const id of [`${longest}x`, "é".repeat(170)]) {
      await assert.rejects(
        chats.answer(question(id, "q"), () => assert.fail()),
        /The ID is too long/,
      )
      await assert.rejects(
        createChats(mainstem, { prefix: "chats/" }).answer(question(id, "q"), () => assert.fail()),
        { status: 414 },
      )
    }
    await chats.start(question(longest, "q"), () => streamOf(...say("a"))).then(idle)
    assert.deepEqual([await texts(longest), errors], [["q", "a"], []])
  })

  it("rejects wrong options and arguments", async () => {
    const id = unique()
    for (const options of [{}, { prefix: "a/", overlap: "queue" }]) {
      assert.throws(() => createChats(mainstem, options as never), InvalidRequestError)
    }
    await reader.addMessages(id, [message("q")])
    const calls = [
      () => reader.history(id, { before: "1" }),
      () => reader.history(id, { branch: "x" }),
      () => reader.openBranch(id, "7"),
      () => reader.addMessages(id, [{ id: "q", parts: [] } as never]),
      () => reader.deleteMessages(id, "q" as never),
    ]
    for (const call of calls) await assert.rejects(call, InvalidRequestError)
    assert.equal((await reader.serve(id, new Request("http://localhost/?answer=a&from=x"))).status, 400)
    assert.equal((await reader.serve(id, new Request("http://localhost/?answer=..", { method: "DELETE" }))).status, 400)
    assert.equal((await reader.serve(id, new Request("http://localhost/?before=x~y"))).status, 400)
    await assert.rejects(reader.history("x".repeat(2000)), /The ID is too long/)
  })
})

describe("a question during an answer", { concurrency: true, timeout }, () => {
  async function setUp(overlap: "wait" | "steer", connection = {}) {
    const [id, agent, gate] = [unique(), new Agent(), deferred()]
    agent.gate = gate.promise
    const first = openServer({}, connection)
    const name = await first.chats.start(question(id, "slow"), agent.generate)
    await until("the first word", async () => JSON.stringify((await mainstem.page(name)).messages).includes("re "))
    const ask = (text: string, server = openServer({ overlap })) =>
      server.chats.answer(question(id, text), agent.generate)
    return { id, agent, gate, name, ask }
  }

  it("waits, and the questions of several servers get their answers in order", async () => {
    const { id, agent, gate, ask } = await setUp("wait")
    const responses = [await ask("one"), await ask("two")]
    assert.deepEqual(summary((await reader.history(id)).waiting!), ["one", "two"])
    gate.resolve()
    assert.match((await Promise.all(responses.map((response) => response.text())))[1]!, /"two"/)
    const got = await until("the end", () =>
      reader.history(id).then((page) => !page.isAnswering && summary(page.messages)),
    )
    // On a busy machine, the second user message can take the first one along.
    assert.deepEqual(
      got.filter((text) => text !== "re one"),
      ["slow", "re slow", "one", "two", "re two"],
    )
    assert.deepEqual(agent.questions, ["slow", "one", "two"])
  })

  it("steers the answer on another server, and a repeated request adds nothing", async () => {
    const steered = deferred()
    const [id, agent, first] = [unique(), new Agent(), openServer()]
    agent.gate = steered.promise
    await first.chats.start(question(id, "slow"), (signal, messages, run) =>
      agent.generate(signal, messages, {
        steer: (steering) => (
          run.steer({ steer: (...args) => (steering.steer(...args), steered.resolve()) }),
          steering
        ),
      }),
    )
    for (let i = 0; i < 2; i++) {
      await (await openServer({ overlap: "steer" }).chats.answer(question(id, "left"), () => assert.fail())).text()
      assert.deepEqual(await texts(id), ["slow", "re slow (left) re left"])
    }
  })

  it("gets its own answer if the server of the run dies", async () => {
    const nodes = switchable()
    const { id, name, ask, gate } = await setUp("steer", { fetch: nodes.fetch, retrySeconds: 0 })
    nodes.fail()
    const response = await ask("one")
    await expire(name)
    assert.match(await response.text(), /"one"/)
    await until("the end", async () => (await texts(id)).join() === "slow,re ,one,re one")
    gate.resolve()
  })

  it("is answered with the next question if its own server dies", async () => {
    setTimes({ precedenceMs: 50 })
    const nodes = switchable()
    const { id, agent, gate, ask } = await setUp("wait")
    await ask("one", openServer({ overlap: "wait" }, { fetch: nodes.fetch, retrySeconds: 0 }))
    nodes.fail()
    gate.resolve()
    await until("the end", async () => (await texts(id)).join() === "slow,re slow,one")
    await (await ask("two")).text()
    await until("the answer", async () => (await texts(id)).join() === "slow,re slow,one,two,re two")
    assert.deepEqual(agent.questions, ["slow", "one", "two"])
  })

  it("outlasts a stop of the answer before it, which a second stop of that answer does not change", async () => {
    const { id, ask } = await setUp("wait")
    const { answerId } = await reader.history(id)
    const response = await ask("slow too")
    await reader.stop(id)
    const next = await until("the next answer", () =>
      reader.history(id).then((page) => page.answerId !== answerId && page.answerId),
    )
    await reader.stop(id, { answerId: answerId })
    assert.deepEqual([(await reader.history(id)).answerId, response.headers.get("Mainstem-Answer")], [next, next])
    await reader.stop(id, { answerId: next })
    assert.match(await response.text(), /"abort"/)
  })

  it("outlasts a stop before its request, although the nodes respond late to each write", async () => {
    const [id, agent] = [unique(), new Agent()]
    const send: typeof fetch = async (url, init) => {
      const response = await fetch(url, init)
      if (init?.method === "POST") await sleep(300)
      return response
    }
    const { chats, idle } = openServer({}, { fetch: send })
    const page = agent.open(id, routesOf(chats, agent.generate))
    await reader.stop(id)
    await page.sendMessage({ text: "a" })
    await idle()
    assert.deepEqual(await texts(id), ["a", "re a"])
  })
})
