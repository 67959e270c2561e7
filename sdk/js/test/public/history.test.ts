// The history of the adapter for the AI SDK, with the chat class that useChat uses.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { convertToModelMessages, DefaultChatTransport, type UIMessage, type UIMessageChunk } from "ai"
import { type ChatRequest, createChats, type GenerateRun } from "../../src/adapters/ai-sdk.ts"
import { ConflictError, InvalidRequestError } from "../../src/index.ts"
import { setTimes } from "../times.ts"
import { connect, environments } from "./cluster.ts"
import { answer, message, openPage, plain, question, say, summary } from "./pages.ts"
import {
  aborted,
  all,
  deafModel,
  deferred,
  gatedFetch,
  hangingStore,
  range,
  slowFetch,
  streamOf,
  timeout,
  unique,
  until,
} from "./support.ts"

const toolCall: UIMessageChunk = { type: "tool-input-available", toolCallId: "c", toolName: "search", input: {} }

const untilStream = (folder: string) => until("the stream", async () => (await all(connect().list(folder))).length)

function onlyForLog(send: typeof fetch): typeof fetch {
  return (url, init) => (new URL(url as string).pathname.endsWith("/log") ? send : fetch)(url, init)
}

function setUp({ prefix, latencyMs } = environments.plain, send = slowFetch(latencyMs)) {
  const id = unique()
  const work: Promise<unknown>[] = []
  const options = { prefix, leaseSeconds: 60, onError: assert.ifError }
  const chats = createChats(connect({ fetch: send }), {
    ...options,
    waitUntil: (done) => work.push(done),
  })
  const other = createChats(connect(), options)
  const model: { generate: GenerateRun } = { generate: answer("") }
  const handle: typeof fetch = (_, init) =>
    init?.method === "POST"
      ? chats.answer(JSON.parse(init.body as string) as ChatRequest, model.generate)
      : other.resume(id, { ended: true })
  const open = (messages?: UIMessage[]) =>
    openPage({ id, messages, transport: new DefaultChatTransport({ fetch: handle }) })
  const page = open()
  /** Runs a request of the tab, and checks that a reload shows the same messages. */
  async function step(generate: GenerateRun, request: () => Promise<void>) {
    model.generate = generate
    await request()
    await Promise.all(work)
    assert.deepEqual(plain((await other.history(id)).messages), plain(page.messages))
  }
  return { id, chats, other, model, page, open, step, idle: () => Promise.all(work) }
}

describe("history", { concurrency: true, timeout }, () => {
  for (const [title, environment] of Object.entries(environments)) {
    it(`follows user messages, regenerations, edits and tool results, ${title}`, async () => {
      const { id, other, page, step } = setUp(environment)
      assert.deepEqual(await other.history(id), { messages: [], before: undefined, isAnswering: false })
      for (const i of [1, 2, 3]) await step(answer(`a${i}`), () => page.sendMessage({ text: `q${i}` }))
      await step(answer("a3 again"), () => page.regenerate())
      await step(answer("a2 again"), () => page.regenerate({ messageId: page.messages[3]!.id }))
      await step(
        () => streamOf<UIMessageChunk>({ type: "start" }, toolCall),
        () => page.sendMessage({ text: "q4" }),
      )
      await page.addToolOutput({ tool: "search", toolCallId: "c", output: "found" })
      await step(answer("a4"), () => page.sendMessage())
      assert.deepEqual(summary(page.messages), ["q1", "a1", "q2", "a2 again", "q4", "output-available a4"])
      await step(answer("a5"), () => page.sendMessage({ text: "q1 edited", messageId: page.messages[0]!.id }))
      assert.deepEqual(summary(page.messages), ["q1 edited", "a5"])
    })
  }

  it("has the user message during its answer, and a reloaded tab gets the answer even if it ends first", async () => {
    const { id, other, model, page, open, idle } = setUp()
    const gate = deferred()
    model.generate = () => streamOf<UIMessageChunk>({ type: "start" }, ...say("a"), gate.promise, ...say("b"))
    const sent = page.sendMessage({ text: "q" })
    const { messages } = await until("the question", () => other.history(id).then((got) => got.isAnswering && got))
    assert.deepEqual(summary(messages), ["q"])
    gate.resolve()
    await sent.then(idle)
    const reloaded = open(messages)
    await reloaded.resumeStream()
    assert.deepEqual(plain(reloaded.messages), plain(page.messages))
  })

  it("gives a tab that reloads during a continued answer the whole message", async () => {
    const { id, other, model, page, open, step, idle } = setUp()
    // Without the chunk start, the tab and the history must still agree on the ID.
    const first = () => streamOf<UIMessageChunk>({ type: "data-note", data: 1 }, ...say("one"), toolCall)
    await step(first, () => page.sendMessage({ text: "q" }))
    await page.addToolOutput({ tool: "search", toolCallId: "c", output: "found" })
    const gate = deferred()
    model.generate = () => streamOf<UIMessageChunk>({ type: "start" }, gate.promise, ...say("two"))
    const sent = page.sendMessage()
    const { messages } = await until("the turn", () => other.history(id).then((got) => got.isAnswering && got))
    gate.resolve()
    await sent.then(idle)
    const reloaded = open(messages)
    await reloaded.resumeStream()
    assert.deepEqual(summary(reloaded.messages), ["q", "one output-available two"])
    assert.deepEqual(plain(reloaded.messages), plain(page.messages))
  })

  it("stores a tool result that arrives with the next user message, and joins deltas", async () => {
    const { page, step } = setUp()
    await step(
      () => streamOf<UIMessageChunk>({ type: "start" }, toolCall),
      () => page.sendMessage({ text: "q1" }),
    )
    await page.addToolOutput({ tool: "search", toolCallId: "c", output: "found" })
    const [start, delta, end] = say("a") as [UIMessageChunk, UIMessageChunk, UIMessageChunk]
    await step(
      () => streamOf(start, delta, delta, delta, end),
      () => page.sendMessage({ text: "q2" }),
    )
    assert.deepEqual(summary(page.messages), ["q1", "output-available", "q2", "aaa"])
  })

  for (const order of ["132", "213", "321"]) {
    it(`orders three running user messages as the log does, if they reach the nodes in the order ${order}`, async () => {
      const [{ id, other }, servers] = [setUp(), range(0, 3).map(() => gatedFetch())]
      const started = servers.map((nodes, i) => {
        const { chats, idle } = setUp(environments.plain, nodes.fetch)
        const name = chats.start(question(id, `q${i + 1}`), (signal) => streamOf(...say(`a${i + 1}`), aborted(signal)))
        return { nodes, name, idle }
      })
      const runs = [...order].map((digit) => started[Number(digit) - 1]!)
      for (const { nodes, name } of runs) {
        nodes.open()
        const stream = await name
        await until("the tokens", async () => (await connect().info(stream))?.nextIndex === 4)
      }
      for (const { idle } of runs.slice(0, 2)) await idle()
      assert.deepEqual([await other.lastAnswer(id), (await other.history(id)).isAnswering], [await runs[2]!.name, true])
      await other.stop(id)
      await runs[2]!.idle()
      const got: string[] = []
      let before: string | undefined
      do {
        const page = await other.history(id, { before, limit: 1 })
        got.unshift(...summary(page.messages))
        before = page.before
      } while (before)
      assert.deepEqual(
        got,
        [...order].flatMap((digit) => [`q${digit}`, `a${digit}`]),
      )
    })
  }

  it("resumes, stops and continues a chat in the layout of the release d9fb790", async () => {
    const [{ id, chats, other, idle }, mainstem] = [setUp(), connect()]
    async function answerAsReleased() {
      const [answerId, create] = [unique(), { ttlSeconds: 86_400 }]
      const name = `plain/${id}/answers/${answerId}`
      await mainstem.appendAll(name, say("old"), { create })
      await mainstem.append(`plain/${id}/answers`, answerId, { create })
      return name
    }
    await answerAsReleased()
    const resumed = await other.resume(id)
    await other.stop(id)
    assert.match(await resumed.text(), /"old".*"abort"/s)
    for (const text of ["a1", "a2"]) {
      const old = await answerAsReleased()
      await chats.start(question(id, `q${text}`), answer(text))
      await idle()
      assert.deepEqual((await all(mainstem.messages(old))).at(-1), { type: "abort" })
      assert.match(await (await other.resume(id, { ended: true })).text(), new RegExp(`"${text}"`))
    }
  })

  it("renews a history that can have a TTL from a rule", async () => {
    setTimes({ ruleTtlMs: 1000 })
    let isRenewed = false
    const { id, chats, idle } = setUp(environments["with rules"], (url, init) => {
      isRenewed ||= (url as string).endsWith("/log?offset=now")
      return fetch(url, init)
    })
    const renewed = until("the renewal", () => isRenewed).then(() => {})
    await chats.start(question(id, "q"), () => streamOf<UIMessageChunk>(renewed))
    await renewed.then(idle)
  })

  for (const how of ["at its own server", "at another server", "with a block"]) {
    it(`deletes a chat whose first user message has not reached the log, ${how}`, async () => {
      setTimes(hangingStore)
      const nodes = gatedFetch()
      const send = how === "at another server" ? onlyForLog(nodes.fetch) : nodes.fetch
      const { id, chats, other, idle } = setUp(environments["with rules"], send)
      const asked = chats.answer(question(id, "secret"), (signal) => streamOf(...say("a"), aborted(signal)))
      if (how === "at another server") await untilStream(`ruled/${id}/`).then(() => other.delete(id))
      if (how === "with a block") await other.delete(id, { blockSeconds: 600 })
      const deleted = how === "at its own server" && chats.delete(id)
      nodes.open()
      await Promise.all([deleted, asked])
      await idle()
      assert.deepEqual(await all(connect().list(`ruled/${id}/`)), [])
      assert.equal(await connect().unblockPrefix(`ruled/${id}/`), how === "with a block")
      await chats.start(question(id, "q"), answer("a"))
      await idle()
      assert.deepEqual(summary((await other.history(id)).messages), ["q", "a"])
    })
  }

  it("refuses a user message that the history of a deleted chat with a fork cannot take", async () => {
    const [id, mainstem] = [unique(), connect()]
    const chats = createChats(mainstem, { prefix: "chats/", leaseSeconds: 60, onError() {} })
    await mainstem.create(`chats/${id}/log`)
    await mainstem.create(unique(), { headers: { "Stream-Forked-From": `/v1/stream/chats/${id}/log` } })
    await chats.delete(id)
    await assert.rejects(
      chats.answer(question(id, "q"), () => assert.fail()),
      ConflictError,
    )
  })

  it("gives a tool call that a stop has interrupted a result", async () => {
    const { id, other, model, page, idle } = setUp()
    model.generate = (signal) => streamOf<UIMessageChunk>({ type: "start" }, toolCall, aborted(signal))
    const sent = page.sendMessage({ text: "q1" })
    await until("the question", async () => (await other.history(id)).isAnswering)
    await other.stop(id)
    await sent.then(idle)
    assert.deepEqual(summary((await other.history(id)).messages), ["q1", "output-error"])
    const given = deferred<UIMessage[]>()
    model.generate = (_, messages) => (given.resolve(messages), answer("a2")())
    await page.sendMessage({ text: "q2" })
    const roles = (await convertToModelMessages(await given.promise)).map(({ role }) => role)
    assert.deepEqual(roles, ["user", "assistant", "tool", "user"])
    await idle()
  })

  it("keeps the order when a user message stops the answer before it, and stores a repeated request once", async () => {
    const { id, chats, other, idle } = setUp()
    const request = (text: string) => question(id, text)
    const name = await chats.start(request("q1"), (signal) => streamOf<UIMessageChunk>(...say("cut"), aborted(signal)))
    await until("the tokens", async () => (await connect().info(name))?.nextIndex === 4)
    await chats.start(request("q2"), answer("first"))
    await chats.start(request("q2"), answer("second"))
    await idle()
    assert.deepEqual(summary((await other.history(id)).messages), ["q1", "cut", "q2", "second"])
  })

  it("returns each message of the release 0ad1fcd once in pages, and takes the answer of a dead server from its stream", async () => {
    const { id, other } = setUp()
    const mainstem = connect()
    const turn = (i: number, more = {}) => ({ turn: `t${i}`, message: message(`q${i}`, "user"), ...more })
    const reply = (i: number, text = `a${i}`) => ({ replyTo: `t${i}`, message: message(text, "assistant") })
    // Each reply comes 40 turns late. The last turn replaces 10, and has no reply.
    const entries = range(0, 140).flatMap((i) => [...(i < 100 ? [turn(i)] : []), ...(i >= 40 ? [reply(i - 40)] : [])])
    entries.push(turn(90, { turn: "dead", replaces: true }))
    while (entries.length) await mainstem.appendAll(`plain/${id}/messages`, entries.splice(0, 25), { create: true })
    await mainstem.appendAll(`plain/${id}/answers/dead`, say("part"), { create: true })
    await mainstem.stop(`plain/${id}/answers/dead`, { type: "error", errorText: "lost" })
    const got: string[] = []
    let before: string | undefined
    do {
      const page = await other.history(id, { before, limit: 13 })
      got.unshift(...summary(page.messages))
      before = page.before
    } while (before)
    assert.deepEqual(got, [...range(0, 90).flatMap((i) => [`q${i}`, `a${i}`]), "q90", "part"])
  })

  it("deletes a chat during an answer, which does not bring it back", async () => {
    setTimes(deafModel)
    const { id, chats, idle } = setUp(environments["with rules"])
    const gate = deferred()
    const messages: UIMessage[] = [{ id: "q", role: "user", parts: [] }]
    await chats.start({ id, messages }, () => streamOf<UIMessageChunk>(...say("a"), gate.promise))
    await chats.delete(id)
    gate.resolve()
    await idle()
    assert.deepEqual(await all(connect().list(`ruled/${id}/`)), [])
  })

  it("rejects a request without messages before the model starts", async () => {
    const { id, chats } = setUp()
    const invalid = [
      id,
      null,
      { id },
      { id, messages: [] },
      { id, messages: [null] },
      { id, messages: [{ id: "q", parts: [1] }] },
      { id, messages: [{ id: "q", role: "system", parts: [] }] },
      question("\ud800", "q"),
    ]
    for (const body of invalid)
      await assert.rejects(
        chats.answer(body as never, () => assert.fail()),
        InvalidRequestError,
      )
  })
})
