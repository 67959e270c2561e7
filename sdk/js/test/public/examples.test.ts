// @tier release
// Runs each example in TypeScript on the pages of the package, and checks its results.
import assert from "node:assert/strict"
import { describe, it, type TestContext } from "node:test"
import { Agent as MastraAgent } from "@mastra/core/agent"
import type { DurableAgentStreamResult } from "@mastra/core/agent/durable"
import type { StreamResponse } from "@durable-streams/client"
import { fetchServerSentEvents } from "@tanstack/ai-client"
import type { World } from "@workflow/world"
import type { UIMessage } from "ai"
import type { ResumableStreamContext } from "assistant-stream/resumable"
import {
  type ChatHandler,
  type Chats,
  createChatHandler,
  createChats,
  type Runs,
  SharedChat,
} from "../../src/adapters/ai-sdk.ts"
import { MainstemPubSub } from "../../src/adapters/mastra.ts"
import { createResumableStreamContext } from "../../src/adapters/resumable-stream.ts"
import { createStreams } from "../../src/adapters/workflow.ts"
import {
  AuthenticationError,
  createToken,
  InvalidRequestError,
  Mainstem,
  path,
  PermissionError,
} from "../../src/index.ts"
import { type Reader, UnavailableError } from "../../src/browser.ts"
import { connect, privateKey, urls } from "./cluster.ts"
import { testReceiver } from "./database-recipe.ts"
import { testSteering, testSubagent, testSummary } from "./handler-recipes.ts"
import { userOf } from "./handler-tools.ts"
import { handlerOf } from "./devices.ts"
import { examples, isSnippet, runExample } from "./examples.ts"
import { durableAgent, isStored, languageModel, tanstackTokens, textAdapter } from "./frameworks.ts"
import { testOwnLoop } from "./own-loop-example.ts"
import { Agent, answer, message, openServer, question, routesOf, summary } from "./pages.ts"
import { testClaudeExample, testOpenAIExample } from "./session-examples.ts"
import { valuesOf } from "./streams.ts"
import { aborted, all, collect, deferred, range, streamOf, timeout, unique, until } from "./support.ts"
import { testCredits, testUsage } from "./usage-recipe.ts"

// React components need a browser, so only their types are checked.
const components = [
  "guides/chats.md: Show the chat in the browser",
  "guides/chats.md: List and rename chats",
  "guides/chats.md: Edit a message, and switch between versions",
  "guides/chats.md: Continue an incomplete answer",
  "guides/chats.md: Ask before a tool runs",
  "guides/chats.md: Run a tool in the browser",
  "guides/chats.md: What happens after a failure",
  "guides/ai.md: Show a stream in the browser",
  "guides/resumable.md: useChat with the chat handler",
]

type Run = <T>(given: Record<string, unknown>) => Promise<T>
type Handlers = Record<string, (request: Request) => Promise<Response>>

const tested: string[] = []
function example(name: string, test: (run: Run, t: TestContext) => Promise<void>) {
  tested.push(name)
  it(name, { timeout }, (t) => {
    // The examples have the default lease, and a busy machine can stand still for longer.
    const { writer } = Mainstem.prototype as { writer: (this: Mainstem, name: string, options: object) => unknown }
    t.mock.method(Mainstem.prototype, "writer", function (this: Mainstem, name: string, options: object) {
      return writer.call(this, name, { ...options, leaseSeconds: 600 })
    })
    return test((given) => runExample(name, given), t)
  })
}

/** Returns a `fetch` that calls the handler of each method. */
function fetchOf(handlers: Handlers): typeof fetch {
  return (url, init) => {
    const request = new Request(new URL(url as string, "http://localhost"), init)
    return handlers[request.method]!(request)
  }
}

const requestOf = (body: object) =>
  new Request("http://localhost/api/chat", { method: "POST", body: JSON.stringify(body) })

const wrongRequests = () =>
  ["", "{", "null", "[]", "{}", '{"id":"c","messages":[null]}'].map(
    (body) => new Request("http://localhost/api/chat", { method: "POST", body }),
  )

/** Returns a model that waits between its two tokens, until the gate opens or its signal is aborted. */
function pausing(gate = new Promise<void>(() => {})) {
  return async function* (signal: AbortSignal) {
    yield "Hello"
    await Promise.race([gate, aborted(signal)])
    if (!signal.aborted) yield " world"
  }
}

const greeting = () => valuesOf(streamOf("Hello", " world"))
const textOf = async (bytes: ReadableStream<Uint8Array> | null) => new Response(bytes).text()
const stored = (name: string) => all(connect().messages(name, { live: false }))
const historyOf = async (chats: Chats, id: string) => summary((await chats.history(id)).messages)

describe("the examples of the manual", () => {
  it("each has a test, or is a component or a snippet", () => {
    const whole = [...examples.keys()].filter((name) => tested.includes(name) || !isSnippet(name))
    assert.deepEqual(whole.sort(), [...tested, ...components].sort())
  })

  example("guides/attachments.md: Use files on the server", async (run) => {
    const { file, whole } = await run<{ file: Blob; whole: UIMessage[] }>({
      chats: openServer().chats,
      id: unique(),
      messageId: "m",
    })
    assert.deepEqual([file.type, await file.text()], ["text/csv", "a,b"])
    assert.deepEqual(whole[0]!.parts, [
      { type: "file", mediaType: "text/csv", filename: "report.csv", url: "data:text/csv;base64,YSxi" },
    ])
  })

  example("guides/attachments.md: Refuse a file", async (run, t) => {
    const { handler } = await run<{ handler: ChatHandler }>({ mainstem: connect(), userOf: unique })
    t.after(handler.handOver)
    const upload = async (type: string) => {
      const init = { method: "PUT", body: new Blob(["1"], { type }) }
      return (await handler(new Request("http://localhost/api/chat/c/stream?mainstem-file", init))).status
    }
    assert.deepEqual([await upload("image/png"), await upload("application/zip")], [200, 415])
  })

  example("javascript.md: `rawJson`", async (run) => {
    const [mainstem, streamName] = [connect(), unique()]
    await mainstem.create(streamName)
    await run({ mainstem, streamName })
    const response = await mainstem.fetch(mainstem.url(streamName))
    assert.equal(await response.text(), '[{"user":1234567890123456789}]')
  })

  example("guides/database.md: Bill each model call", testUsage)

  example("guides/database.md: Deduct a credit", testCredits)

  example("guides/database.md: 2. Run the consumers", testReceiver)

  example("guides/database.md: When a chat is deleted", async (run, t) => {
    const [id, deleted, user] = [`${unique()}:/+`, [] as string[][], "user:42"]
    const handler = createChatHandler(connect(), { user: () => user, agent: () => assert.fail() })
    t.after(handler.handOver)
    const chats = handler.chatsOf(user)
    const db = { deleteChat: (...ids: string[]) => deleted.push(ids) }
    const send = (method: string, route: string) =>
      run({ handler, db, user, request: new Request(`http://localhost/api/chat${route}`, { method }) })
    await chats.addMessages(id, [message("q")])
    const escaped = encodeURIComponent(id)
    await send("DELETE", `/${escaped}/stream?id=${escaped}`)
    await send("DELETE", `/${escaped}/stream/?id=${escaped}`)
    await send("DELETE", "")
    assert.deepEqual(deleted, [])
    await send("DELETE", `?id=${escaped}`)
    assert.deepEqual([deleted, await historyOf(chats, id)], [[["user:42", id]], []])
    // A request with the ID of its answer waits for the log, also on a slow machine.
    const stale = { ...question(id, "stale"), mainstem: { answerId: unique() } }
    assert.equal((await chats.answer(stale, () => assert.fail())).status, 409)
    await chats.addMessages(`${id}2`, [message("q")])
    await send("DELETE", `/?id=${escaped}2`)
    assert.deepEqual(deleted[1], ["user:42", `${id}2`])
  })

  example("javascript-chats.md: `SharedChat`", async (run, t) => {
    const { chats, idle } = openServer()
    const [toNodes, routes] = [fetch, handlerOf(chats, new Agent().generate)]
    t.mock.method(globalThis, "fetch", ((url, init) =>
      ((url as string).startsWith("/") ? routes : toNodes)(url, init)) as typeof fetch)
    let shown: UIMessage[] = []
    t.after(
      (
        await run<{ unsubscribe: () => void }>({
          id: unique(),
          user: "ada",
          show: (messages: UIMessage[]) => (shown = messages),
        })
      ).unsubscribe,
    )
    await until("the answer", () => summary(shown).join() === "Hi,re Hi").then(idle)
  })

  example("javascript.md: Connect", async (run) => {
    const id = unique()
    const { mainstem, streamName } = await run<{ mainstem: Mainstem; streamName: string }>({ user: "a/b", id })
    assert.equal(streamName, `users/a%2Fb/notes/${id}`)
    assert.equal(mainstem.url(streamName), connect({ url: urls[0] }).url(streamName))
    await mainstem.append(streamName, "note", { create: true })
    assert.deepEqual(await stored(streamName), ["note"])
  })

  example("javascript.md: Read", async (run) => {
    const [mainstem, streamName, end, shown] = [connect(), unique(), new AbortController(), [] as unknown[]]
    for (const old of [range(0, 10), range(10, 60)]) await mainstem.appendAll(streamName, old, { create: true })
    const show = (messages: number[]) => {
      shown.push(messages)
      if (shown.length === 1) void mainstem.append(streamName, 60)
      else end.abort()
    }
    await run({ reader: connect(), streamName, signal: end.signal, show })
    assert.deepEqual(shown, [range(10, 60), [60]])
  })

  example("javascript.md: Write", async (run) => {
    const [mainstem, complete, failed, stopped] = [connect(), unique(), unique(), unique()]
    await run({ mainstem, streamName: complete, callModel: greeting })
    assert.deepEqual(await stored(complete), ["Hello", " world"])

    await assert.rejects(
      run({ mainstem, streamName: failed, callModel: () => assert.fail("overloaded") }),
      /overloaded/,
    )
    assert.deepEqual(await stored(failed), [{ error: "The answer is incomplete." }])

    const callModel = async ({ signal }: { signal: AbortSignal }) => {
      await Promise.all([connect().stop(stopped), aborted(signal)])
      return greeting()
    }
    await run({ mainstem, streamName: stopped, callModel })
    assert.deepEqual(await stored(stopped), [])
    for (const name of [complete, failed]) assert.equal((await mainstem.info(name))?.closed, true)
  })

  example("javascript.md: Tokens for browsers", async (run) => {
    const user = unique()
    const [own, other] = [`users/${user}/notes/1`, `users/${user}2/notes/1`]
    for (const name of [own, other]) await connect().append(name, "note", { create: true })
    const response = await fetchOf(await run({ privateKey, path, user }))("/api/token")
    const page = connect({ token: await response.text() })
    assert.deepEqual((await page.page(own)).messages, ["note"])
    await assert.rejects(page.page(other), PermissionError)
    await assert.rejects(page.append(own, "change"), PermissionError)
  })

  example("javascript.md: Renew a token", async (run) => {
    const name = unique()
    await connect().append(name, "note", { create: true })
    const text = await createToken({ privateKey, streams: name })
    const open = (status: number) =>
      run<{ reader: Reader; token: () => Promise<string> }>({ url: urls, fetch: () => new Response(text, { status }) })
    assert.deepEqual((await (await open(200)).reader.page(name)).messages, ["note"])
    await assert.rejects((await open(401)).reader.page(name), AuthenticationError)
    await assert.rejects((await open(502)).token(), UnavailableError)
  })

  example("javascript.md: TanStack AI", async (run) => {
    const [runId, adapter] = [unique(), textAdapter(greeting, new AbortController().signal)]
    const open = async () =>
      fetchServerSentEvents("/api/chat", { fetchClient: fetchOf(await run({ mainstem: connect(), adapter })) })
    const asked = (await open()).connect([{ role: "user", content: "Hi" }], {}, undefined, { runId, threadId: "t" })
    assert.equal((await all(tanstackTokens(asked))).join(""), "Hello world")
    await until("the stream", () => isStored(connect(), "TanStack AI", undefined, runId))
    assert.equal((await all(tanstackTokens((await open()).joinRun(runId)))).join(""), "Hello world")
    const { POST } = await run<Handlers>({ mainstem: connect(), adapter })
    for (const request of wrongRequests()) assert.equal((await POST!(request)).status, 400)
  })

  example("javascript.md: resumable-stream", async (run) => {
    const [mainstem, model, work] = [connect(), languageModel(pausing()), [] as Promise<unknown>[]]
    const given = { mainstem, model, after: work.push.bind(work) }
    const { streamId, response } = await run<{ streamId: string; response: Response }>(given)
    await until("the stream", () => mainstem.info(`resumable-stream/${streamId}`))
    const other = createResumableStreamContext(connect())
    const resumed = collect(valuesOf((await other.resumeExistingStream(streamId))!))
    await until("the resumed token", () => resumed.values.join("").includes('"delta":"Hello"'))
    await other.stopStream(streamId)
    assert.match(await response.text(), /"delta":"Hello".*"type":"abort"/s)
    assert.deepEqual([await resumed.ended, model.doStreamCalls[0]!.abortSignal!.aborted], [undefined, true])
    assert.ok((await Promise.all(work)).length)
  })

  example("javascript.md: assistant-ui", async (run) => {
    const [id, work] = [unique(), [] as Promise<unknown>[]]
    const open = () => run<{ context: ResumableStreamContext }>({ mainstem: connect(), after: work.push.bind(work) })
    assert.equal(await textOf(await (await open()).context.run(id, () => new Response("Hello").body!)), "Hello")
    assert.ok((await Promise.all(work)).length)
    assert.equal(await textOf(await (await open()).context.resume(id)), "Hello")
  })

  example("javascript.md: Vercel Workflow", async (run) => {
    const [runId, world] = [unique(), { runs: {}, streams: {} }]
    const { runs, streams } = (await run<{ createWorld: () => World }>({ mainstem: connect(), world })).createWorld()
    assert.equal(runs, world.runs)
    await streams.write(runId, "answer", "Hello")
    await streams.close(runId, "answer")
    assert.equal(await textOf(await createStreams(connect()).get(runId, "answer")), "Hello")
  })

  example("javascript.md: Mastra", async (run) => {
    const gate = deferred()
    const model = languageModel(pausing(gate.promise)) as never
    const researcher = new MastraAgent({ id: "writer", name: "Writer", instructions: "Write.", model })
    const { output } = await run<DurableAgentStreamResult>({ mainstem: connect(), researcher })
    const observed = await durableAgent(new MainstemPubSub(connect()), () => assert.fail()).observe(output.runId)
    gate.resolve()
    assert.deepEqual(await Promise.all([output.text, observed.output.text]), ["Hello world", "Hello world"])
  })

  example("guides/chats.md: Store a chat", async (run, t) => {
    const [id, user, model] = [unique(), unique(), languageModel(pausing())]
    const { handler } = await run<{ handler: ChatHandler }>({ model, userOf })
    t.after(handler.handOver)
    const routesFor =
      (user = ""): typeof fetch =>
      (url, init) => {
        const request = new Request(new URL(url as string, "http://localhost"), init)
        request.headers.set("User", user)
        return handler(request)
      }
    const laptop = new SharedChat({ user: null, id, fetch: routesFor(user) })
    const phone = new SharedChat({ user: null, id, fetch: routesFor(user) })
    const other = new SharedChat({ user: null, id, fetch: routesFor(unique()) })
    for (const chat of [laptop, phone, other]) t.after(chat.subscribe(() => {}))
    assert.equal(await laptop.send({ text: "Hi" }), true)
    await until("the token", () => [laptop, phone].every(({ state }) => summary(state.messages).join() === "Hi,Hello"))
    assert.equal(await phone.stop(), true)
    await until("the end", () =>
      [laptop, phone].every(({ state }) => Object.values(state.outcomes).join() === "stopped"),
    )
    await until("the end of the model", () => model.doStreamCalls[0]!.abortSignal!.aborted)
    await until("the chat of the other user", () => other.state.status === "ready")
    assert.deepEqual([summary(laptop.state.messages), other.state.messages], [["Hi", "Hello"], []])
    assert.equal((await routesFor()("/api/chat", { method: "GET" })).status, 401)
  })

  example("javascript-chats.md: `chats.handle`", async (run) => {
    const [id, { chats, idle }] = [unique(), openServer()]
    const handlers = await run<Handlers>({ chats, model: languageModel(greeting) })
    assert.equal((await handlers.POST!(requestOf({ ...question(id, "Free"), plan: "free" }))).status, 402)
    await (await handlers.POST!(requestOf(question(id, "Hi")))).text().then(idle)
    assert.deepEqual(await historyOf(chats, id), ["Hi", "Hello world"])
  })

  example("comment: `answer` in ai-sdk.ts", async (run) => {
    const { chats, idle } = openServer()
    const respond = async (request: Request) =>
      (await run<{ response: Response }>({ chats, request, generate: answer("a"), InvalidRequestError })).response
    for (const request of wrongRequests()) assert.equal((await respond(request)).status, 400)
    assert.match(await (await respond(requestOf(question(unique(), "Hi")))).text(), /"delta":"a"/)
    await idle()
  })

  example("guides/chats.md: Store a pin or a vote", async (run) => {
    const [id, { chats }] = [unique(), openServer()]
    await chats.addMessages(id, [message("a")])
    const chat = new SharedChat({ user: null, id, fetch: routesOf(chats, () => assert.fail()) })
    const stored: unknown[] = []
    const setMetadata: typeof chat.setMetadata = async (...args) => {
      const isStored = await chat.setMetadata(...args)
      stored.push((await chats.history(id)).metadata?.pinned)
      return isStored
    }
    await run({ chat: { setMetadata }, messageId: "a" })
    assert.deepEqual(
      [stored, (await chats.history(id)).messageMetadata],
      [[true, true, undefined], { a: { vote: "up" } }],
    )
  })

  example("guides/chats.md: Refuse a message", async (run, t) => {
    const [id, count] = [unique(), { checks: 0, models: 0 }]
    const model = languageModel(() => (count.models++, greeting()))
    const hasCredit = (user: string) => (count.checks++, Promise.resolve(user === "ada"))
    const { handler } = await run<{ handler: ChatHandler }>({ mainstem: connect(), model, userOf, hasCredit })
    t.after(handler.handOver)
    const chats = handler.chatsOf("ada")
    const ask = async (user: string, body: object) => {
      const response = await handler(new Request(requestOf(body), { headers: { User: user } }))
      await response.text().then(handler.runs.idle)
      return response.status
    }
    const repeated = { ...question(id, "one"), mainstem: { answerId: "the-same-id-for-all" } }
    assert.deepEqual(
      [await ask("ada", repeated), await ask("ada", repeated), count],
      [200, 200, { checks: 2, models: 1 }],
    )
    assert.deepEqual([await ask("bob", question(id, "two")), count], [429, { checks: 3, models: 1 }])
    assert.deepEqual(await historyOf(chats, id), ["one", "Hello world"])
  })

  example("comment: `branches` in ai-sdk.ts", async (run) => {
    const [id, agent, { chats, idle }] = [unique(), new Agent(), openServer()]
    const page = agent.open(id, routesOf(chats, agent.generate))
    await page.sendMessage({ text: "one" }).then(idle)
    await page.sendMessage({ text: "edit", messageId: page.messages[0]!.id }).then(idle)
    assert.deepEqual(await historyOf(chats, id), ["edit", "re edit"])
    const { messages } = await run<{ messages: UIMessage[] }>({ chats, id })
    assert.deepEqual(summary(messages), ["one", "re one"])
    assert.deepEqual(await historyOf(chats, id), ["one", "re one"])
  })

  example("guides/chats.md: Send a message during an answer", testSteering)
  example("javascript-chats.md: Summarise a long chat", testSummary)
  example("javascript-chats.md: Run a subagent", testSubagent)

  example("javascript-chats.md: Runs that continue", async (run) => {
    const [id, mainstem] = [unique(), connect()]
    const chats = createChats(mainstem, { prefix: `users/${id}/chats/` })
    const { POST, runs } = await run<{ POST: Handlers[string]; runs: Runs }>({
      mainstem,
      user: id,
      model: languageModel(greeting),
    })
    await (await POST(requestOf(question(id, "Hi")))).text()
    await until("the answer", async () => !(await chats.history(id)).isAnswering)
    await runs.handOver()
    assert.deepEqual(await historyOf(chats, id), ["Hi", "Hello world"])
  })

  example("javascript-chats.md: Tools in your own loop", testOwnLoop)

  example("guides/sessions.md: Claude Agent SDK", testClaudeExample)
  example("guides/sessions.md: OpenAI Agents SDK", testOpenAIExample)

  example("guides/resumable.md: Your route in JavaScript", async (run) => {
    const [id, model, saved] = [unique(), languageModel(pausing()), [] as unknown[]]
    const handlers = await run<Handlers>({
      model,
      userOf: (request: Request) => request.headers.get("User"),
      addQuestion: () => question(id, "Hi"),
      addMessage: (...args: unknown[]) => saved.push(args),
    })
    const url = `/api/chat/${id}/stream`
    const routes = (url: string, init: RequestInit, user = "ada") =>
      fetchOf(handlers)(url, { ...init, headers: { User: user } })
    for (const method of ["POST", "GET", "DELETE"]) assert.equal((await routes(url, { method }, "")).status, 401)
    const asked = await routes("/api/chat", { method: "POST" })
    assert.equal((await routes(url, { method: "GET" }, "bob")).status, 204)
    let resumed = new Response()
    await until("the answer", async () => (resumed = await routes(url, { method: "GET" })).body !== null)
    const events = resumed.body!.pipeThrough(new TextDecoderStream()).getReader()
    for (let text = ""; !text.includes("Hello");) text += (await events.read()).value ?? assert.fail(text)
    await routes(url, { method: "DELETE" })
    while (!(await events.read()).done);
    assert.match(await asked.text(), /"Hello".*"type":"abort"/s)
    await until("the end of the model", () => model.doStreamCalls[0]!.abortSignal!.aborted)
    assert.match(JSON.stringify(await until("the stored answer", () => saved[0])), /"ada".*"Hello"/)
  })

  example("guides/ai.md: HTTP/2 and broken responses", async (run) => {
    const [mainstem, streamName] = [connect(), unique()]
    await mainstem.append(streamName, "Hello", { create: true })
    const { response } = await run<{ response: StreamResponse<string> }>({ reader: connect(), streamName })
    await mainstem.stop(streamName, " world")
    assert.deepEqual(await all(response.jsonStream()), ["Hello", " world"])
  })
})
