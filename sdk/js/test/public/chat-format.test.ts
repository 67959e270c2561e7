// What a chat stores: its costs, its limits, and the chats of earlier releases.
import assert from "node:assert/strict"
import { before, describe, it } from "node:test"
import type { UIMessage, UIMessageChunk } from "ai"
import type * as adapter from "../../src/adapters/ai-sdk.ts"
import { type Chats, createChats } from "../../src/adapters/ai-sdk.ts"
import { apiKey, connect, importRelease, urls } from "./cluster.ts"
import {
  Agent,
  answer,
  approve,
  message,
  messageOf,
  openServer,
  plain,
  question,
  routesOf,
  say,
  stepsOfEachKind,
  summary,
} from "./pages.ts"
import { aborted, all, deferred, range, streamOf, timeout, unique, until } from "./support.ts"

const mainstem = connect()
const texts = async (chats: Chats, id: string, options?: adapter.PageOptions) =>
  summary((await chats.history(id, options)).messages)

describe("the format of chats", { concurrency: true, timeout }, () => {
  /** Returns the last messages of a chat, and what a new server needs to read them. */
  async function open(id: string) {
    const cost = { requests: 0, bytes: 0 }
    const counting: typeof fetch = async (url, init) => {
      const response = await fetch(url, init)
      cost.requests++
      cost.bytes += (await response.clone().arrayBuffer()).byteLength
      return response
    }
    return { last: (await texts(openServer({}, { fetch: counting }).chats, id)).slice(-3), ...cost }
  }

  function assertAlike([short, long]: { requests: number; bytes: number }[]) {
    const isAlike = long!.requests <= 1.5 * short!.requests && long!.bytes <= 1.5 * short!.bytes
    assert.ok(isAlike, JSON.stringify({ short, long }))
  }

  it("opens a chat of 5,000 turns like one of 50, also after an edit of an early question", async () => {
    const turn = (i: number, n = 5 * i) => [
      { type: "message", parent: i ? n - 2 : undefined, message: message(`q${i}`) },
      { type: "run", parent: n, id: `r${i}`, format: "ai-sdk" },
      { type: "state", write: unique(), state: { head: n + 1, run: { id: `r${i}`, entry: n + 1 } } },
      { type: "end", parent: n + 1, outcome: "finished", messageId: `a${i}`, events: say(`a${i}`) },
      { type: "state", write: unique(), state: { head: n + 3, run: { id: `r${i}` } } },
    ]
    async function costs(turns: number) {
      const [id, { chats, idle }] = [unique(), openServer()]
      // To save time, the turns that no read needs share their appends.
      for (let i = 0, count; i < turns; i += count) {
        count = i >= 50 && i < turns - 50 ? 100 : 2
        await mainstem.appendAll(
          `chats/${id}/log`,
          range(i, i + count).flatMap((i) => turn(i)),
          { create: true },
        )
      }
      const whole = await open(id)
      assert.deepEqual(whole.last, [`a${turns - 2}`, `q${turns - 1}`, `a${turns - 1}`])
      await chats.start({ id, messages: [message("q30", "user", "edited")], messageId: "q30" }, answer("new"))
      await idle()
      const edited = await open(id)
      assert.deepEqual(edited.last, ["a29", "edited", "new"])
      return { whole, edited }
    }
    const results = await Promise.all([costs(50), costs(5000)])
    assertAlike(results.map(({ whole }) => whole))
    assertAlike(results.map(({ edited }) => edited))
  })

  it("opens a chat whose appends an export has joined", async () => {
    const [id, copy, { chats }, messages] = [
      unique(),
      unique(),
      openServer(),
      range(0, 500).map((i) => message(`q${i}`)),
    ]
    await chats.addMessages(id, messages)
    const entries = await all(mainstem.messages(`chats/${id}/log`, { live: false }))
    for (const part of [entries.splice(0, 250), entries])
      await mainstem.appendAll(`chats/${copy}/log`, part, { create: true })
    await chats.addMessages(
      copy,
      range(0, 100).map((i) => message(`new${i}`)),
    )
    assert.deepEqual((await texts(chats, copy, { limit: 1000 })).slice(0, 500), summary(messages))
    assert.deepEqual(await texts(chats, copy, { before: "20", limit: 2 }), ["q19", "q20"])
  })

  it("imports a long chat at two servers at once", async () => {
    const [id, messages] = [unique(), range(0, 400).map((i) => message(`q${i}`))]
    await Promise.all([1, 2].map(() => openServer().chats.addMessages(id, messages)))
    assert.deepEqual(await texts(openServer().chats, id, { limit: 1000 }), summary(messages))
  })

  it("stores each step of an agent once", async () => {
    const [id, { chats, idle }] = [unique(), openServer()]
    const messages = [message("q"), { id: "a", role: "assistant", parts: [] } as UIMessage]
    for (const i of range(0, 10)) {
      const call = { toolCallId: `${i}`, input: {} }
      const events = streamOf<UIMessageChunk>(
        { type: "start", messageId: "a" },
        { type: "tool-input-available", toolName: "t", ...call },
      )
      await chats.start({ id, messages: i ? messages : messages.slice(0, 1) }, () => events)
      await idle()
      messages[1]!.parts.push({ type: "tool-t", state: "output-available", output: "x".repeat(20_000), ...call })
    }
    const [log] = await all(mainstem.list(`chats/${id}/log`))
    assert.ok(log!.size_bytes < 200_000, `${log!.size_bytes} bytes`)
    assert.deepEqual(plain((await chats.history(id)).messages[1]!.parts.slice(0, 9)), messages[1]!.parts.slice(0, 9))
  })

  it("does not store all deleted IDs again with each deletion", async () => {
    const [id, { chats }, ids] = [unique(), openServer(), range(0, 400).map((i) => `q${i}`)]
    await chats.addMessages(id, ["q0", "q199", "q399", "kept"].map(messageOf))
    for (let i = 0; i < ids.length; i += 10) await chats.deleteMessages(id, ids.slice(i, i + 10))
    const entries = await all(mainstem.messages<{ ids?: string[] }>(`chats/${id}/log`, { live: false }))
    const stored = entries.flatMap(({ ids = [] }) => ids).length
    assert.ok(stored <= 5 * ids.length, `${stored} IDs`)
    assert.deepEqual(await texts(chats, id), ["kept"])
  })

  it("keeps a question and an answer that exceed the largest request", async () => {
    const tooLarge = () => Promise.resolve(Response.json({ reason: "BODY_TOO_LARGE" }, { status: 413 }))
    const send: typeof fetch = (url, init) =>
      new Blob([(init?.body as string) ?? ""]).size > 2 ** 20 ? tooLarge() : fetch(url, init)
    const [id, { chats, idle }] = [unique(), openServer({}, { fetch: send })]
    const text = '😀"x'.repeat(200_000)
    await (await chats.answer({ id, messages: [message("q", "user", text)] }, answer(text))).text()
    await idle()
    assert.ok((await texts(openServer().chats, id)).join() === `${text},${text}`)
  })

  it("opens and continues a chat whose beginning a retention has removed", async () => {
    const [id, { chats, errors, idle }] = [unique(), openServer()]
    const name = `chats/${id}/log`
    const ask = (ids: string[], text: string, more = {}) =>
      chats.start({ id, messages: ids.map(messageOf), ...more }, answer(text)).then(idle)
    const end = async () => (await mainstem.info(name))!.offset
    const trim = (offset: string) =>
      mainstem.fetch(mainstem.url(name), { method: "PATCH", headers: { "Stream-Earliest-Offset": offset } })
    await ask(["q1"], "a1")
    await ask(["q1"], "again", { trigger: "regenerate-message" })
    await chats.deleteMessages(id, ["q1"])
    const offset = await end()
    await ask(["q2"], "a2")
    await ask(["q2"], "a3", { trigger: "regenerate-message" })
    await trim(offset)
    const { before } = await chats.history(id, { limit: 1 })
    assert.deepEqual([await texts(chats, id), await texts(chats, id, { before })], [["q2", "a3"], []])
    assert.deepEqual(summary((await chats.branches(id)).map(({ message }) => message)), ["a2"])

    const last = await end()
    await chats.rename(id, "kept")
    await trim(last)
    await chats.rename(id, "empty")
    await ask(["q4"], "a4")
    assert.deepEqual(await texts(chats, id), ["q4", "a4"])
    await trim(await end())
    await ask(["q5"], "a5")
    assert.deepEqual([await texts(chats, id), errors], [["q5", "a5"], []])
  })

  for (const ending of ["ends", "is stopped"]) {
    it(`continues a chat if a retention has removed its waiting messages and the start of a run that ${ending}`, async () => {
      const [id, gate, first, second] = [unique(), deferred(), openServer(), openServer({ overlap: "wait" })]
      const name = `chats/${id}/log`
      const events = (signal: AbortSignal) => streamOf(...say("a1"), Promise.race([gate.promise, aborted(signal)]))
      await first.chats.start(question(id, "q1"), events)
      await second.chats.addMessages(id, [message("note")])
      await second.chats.start(question(id, "q2"), answer("a2"))
      const headers = { "Stream-Earliest-Offset": (await mainstem.info(name))!.offset }
      await second.chats.rename(id, "kept")
      await mainstem.fetch(mainstem.url(name), { method: "PATCH", headers })
      const { messages, waiting, answerId } = await second.chats.history(id)
      assert.deepEqual([messages, waiting, !!answerId], [[], undefined, true])
      await second.chats.stop(id, { answerId: "another" })
      if (ending === "ends") gate.resolve()
      else await second.chats.stop(id, { answerId: answerId })
      await Promise.all([first.idle(), second.idle()])
      assert.deepEqual([await texts(second.chats, id), first.errors, second.errors], [["q2", "a2"], [], []])
    })
  }

  it("records a run as lost if a retention has removed the beginning of its stream", async () => {
    const [id, { chats }] = [unique(), openServer()]
    const [run, state] = [`chats/${id}/answers/r`, { head: 0, run: { id: "r", entry: 0 } }]
    const log = [
      { type: "run", id: "r", format: "sse" },
      { type: "state", write: "w", state },
    ]
    await mainstem.appendAll(`chats/${id}/log`, log, { create: true })
    await mainstem.append(run, "first", { create: true })
    const headers = { "Stream-Earliest-Offset": (await mainstem.info(run))!.offset }
    await mainstem.stop(run, "second")
    await mainstem.fetch(mainstem.url(run), { method: "PATCH", headers })
    const { messages, outcomes } = await chats.history(id)
    assert.deepEqual([summary(messages), outcomes], [["second"], { r: "lost" }])
  })

  it("removes the TTL of a chat that gets a history", async () => {
    const [id, { chats, idle }] = [unique(), openServer()]
    const state = { type: "state", write: "w", state: { temporary: true } }
    await mainstem.append(`chats/${id}/log`, state, { create: { ttlSeconds: 86_400 } })
    const ttl = async () => (await all(mainstem.list(`chats/${id}/log`)))[0]!.ttl_seconds
    assert.equal(await ttl(), 86_400)
    await chats.start(question(id, "q2"), answer("a2"))
    await idle()
    assert.deepEqual([await ttl(), await texts(chats, id)], [undefined, ["q2", "a2"]])
  })
})

describe("a deploy that replaces the package of 0ad1fcd", { concurrency: true, timeout }, () => {
  let released: typeof adapter
  before(async () => {
    released = await importRelease("0ad1fcd")
  })

  function setUp(prefix = "chats/") {
    const [agent, work] = [new Agent(), [] as Promise<unknown>[]]
    const options = {
      prefix,
      history: true as never, // The old package needs it.
      leaseSeconds: 60,
      onError: assert.ifError,
      waitUntil: (done: Promise<unknown>) => work.push(done),
    }
    agent.receipt = "paid" // The old package cuts an answer at a URL.
    const old = released.createChats(new released.Mainstem({ url: urls, token: apiKey }), options)
    const today = createChats(connect(), options)
    const routes = {
      o: routesOf(old, (signal, messages) => agent.generate(signal, messages, { steer: (steering) => steering })),
      n: routesOf(today, agent.generate),
    }
    return { id: unique(), agent, old, today, routes, idle: () => Promise.all(work) }
  }

  for (const servers of ["oooooooon", "ononononn"]) {
    it(`loses no message if old and new servers take turns as in ${servers}`, async () => {
      const { id, agent, today, routes, idle } = setUp(`${unique()}/`)
      let server: "o" | "n"
      const page = agent.open(id, (url, init) => routes[server](url, init))
      for (const [i, step] of stepsOfEachKind(page).entries()) {
        server = servers[i] as "o" | "n"
        await step()
        await idle()
        // In the first scenario, a new server sees the chat only at its end.
        if (servers.startsWith("oo") && i < 7) continue
        // The list or the next user message finds the first turn of an old server in a chat that a new one has begun.
        if (servers.startsWith("no") && i === 1) await today.list()
        assert.deepEqual(plain((await today.history(id)).messages), plain(page.messages), `step ${i}`)
      }
      assert.equal(agent.calls.length, 2)
    })
  }

  for (const server of ["o", "n"] as const) {
    it(`hides nothing if an old server has loaded the tab that asks at "${server}"`, async () => {
      const { id, agent, old, today, routes, idle } = setUp()
      await agent.open(id, routes.o).sendMessage({ text: "one" }).then(idle)
      await agent
        .open(id, routes.n, (await today.history(id)).messages)
        .sendMessage({ text: "two" })
        .then(idle)
      await agent
        .open(id, routes[server], (await old.history(id)).messages)
        .sendMessage({ text: "three" })
        .then(idle)
      assert.deepEqual(await texts(today, id), ["one", "re one", "two", "re two", "three", "re three"])
    })
  }

  it("shows an answer once if a tab loads before an old server has stored its user message", async () => {
    const { id, today, idle } = setUp()
    const send: typeof fetch = async (url, init) => {
      const isQuestion = init?.method === "POST" && (url as string).endsWith("/messages") && !page
      if (isQuestion) page = await texts(today, id)
      return fetch(url, init)
    }
    let page: string[] | undefined
    const work: Promise<unknown>[] = []
    const options = {
      prefix: "chats/",
      history: true as never,
      leaseSeconds: 60,
      waitUntil: (done: Promise<unknown>) => work.push(done),
    }
    const old = released.createChats(new released.Mainstem({ url: urls, token: apiKey, fetch: send }), options)
    await old.start(question(id, "q1"), answer("a1"))
    await Promise.all(work).then(idle)
    assert.deepEqual([page, await texts(today, id)], [[], ["q1", "a1"]])
  })

  it("lists the chats of old servers in their order, and shows what these add", async () => {
    const { agent, today, routes, idle } = setUp(`${unique()}/`)
    const pages = ["pay", "two", "three"].map((id) => agent.open(id, routes.o))
    for (const page of pages) await page.sendMessage({ text: page.id }).then(idle)
    const rows = async () => (await today.list()).chats.map(({ title, state }) => `${title} ${state}`)
    const first = await today.list()
    assert.deepEqual([await today.list(), await rows()], [first, ["three idle", "two idle", "pay needs-approval"]])
    await today.rename("pay", "paid")
    await approve(pages[0]!).then(idle)
    assert.deepEqual(await rows(), ["paid idle", "three idle", "two idle"])
  })

  it("resumes, stops and replaces the answer of an old server, and takes its cursor", async () => {
    const { id, old, today, idle } = setUp()
    const endless = (text: string) => (signal: AbortSignal) => streamOf(...say(text), aborted(signal))
    const stored = (name: string) => until("the tokens", async () => (await mainstem.info(name))?.nextIndex === 4)
    await old.start(question(id, "q1"), endless("a1")).then(stored)
    assert.equal((await today.history(id)).isAnswering, true)
    const resumed = await today.resume(id)
    await today.stop(id)
    assert.match(await resumed.text(), /"a1".*"abort"/s)
    await idle()
    await old.start(question(id, "q2"), endless("a2")).then(stored)
    await today.start(question(id, "q3"), endless("a3")).then(stored)
    await old.start(question(id, "q4"), answer("a4"))
    await until("the last answer", async () => (await texts(today, id)).at(-1) === "a4")
    await idle()
    assert.deepEqual(await texts(today, id), ["q1", "a1", "q2", "a2", "q3", "a3", "q4", "a4"])
    assert.deepEqual(await texts(today, id, { before: (await old.history(id, { limit: 2 })).before }), ["q1", "a1"])
  })
})
