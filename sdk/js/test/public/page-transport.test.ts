// The tabs with useChat and the list: what they receive, what they keep, and how they work across releases.
import assert from "node:assert/strict"
import { execFileSync } from "node:child_process"
import { cpSync, mkdirSync, symlinkSync } from "node:fs"
import { join } from "node:path"
import { before, describe, it, type TestContext } from "node:test"
import { setTimeout as sleep } from "node:timers/promises"
import type { FileUIPart } from "ai"
import { build } from "esbuild"
import * as today from "../../src/adapters/ai-sdk.ts"
import { setTimes } from "../times.ts"
import { apiKey, directory, importRelease, urls } from "./cluster.ts"
import { Device, handlerOf, loseRequest, loseResponse, once, recording } from "./devices.ts"
import { Agent, approve, message, openPage, openServer, routesOf, say, summary, switchable } from "./pages.ts"
import { aborted, deferred, streamOf, timeout, unique, until } from "./support.ts"

function follow(t: TestContext, agent: Agent, id: string, transport: today.SharedChatTransport) {
  const page = agent.open(id, transport)
  const device = { page, transport, state: undefined as today.SharedState | undefined }
  const close = transport.follow({
    id,
    setMessages: (update) => (page.messages = update(page.messages)),
    onChange: (state) => (device.state = state),
  })
  t.after(close)
  const shows = (...want: string[]) =>
    until(want.join(), () => device.state && summary(page.messages).join() === want.join())
  const rests = (...want: string[]) =>
    until("the end", async () => (await shows(...want)) && !device.state!.isAnswering)
  return Object.assign(device, { close, shows, rests })
}

const transportOf = (send: typeof fetch) => new today.SharedChatTransport({ fetch: send })

describe("a page with SharedChatTransport", { concurrency: true, timeout }, () => {
  it("stops its own question and its own edit before generate returns", async (t) => {
    const [id, signals] = [unique(), [] as AbortSignal[]]
    const generate: today.GenerateAnswer = async (signal) => (signals.push(signal), await aborted(signal), streamOf())
    const device = follow(t, new Agent(), id, transportOf(routesOf(openServer({ context: "store" }).chats, generate)))
    for (const text of ["question", "edit"]) {
      await until("the chat", () => device.state && !device.state.isAnswering)
      const sent = device.page.sendMessage({ text, messageId: device.page.messages[0]?.id })
      await until("the request", () => device.state!.isAnswering)
      await device.transport.stop()
      await sent
    }
    await until("the outcome", () => Object.values(device.state!.outcomes).join() === "stopped")
    assert.ok(signals.every(({ aborted }) => aborted))
  })

  it("repeats an approval while the network is away, and offers it again after a refusal", async (t) => {
    const [id, agent] = [unique(), new Agent()]
    const routes = routesOf(openServer().chats, agent.generate)
    const faults: (() => Promise<Response>)[] = []
    const device = follow(
      t,
      agent,
      id,
      transportOf((url, init) => (init?.method === "POST" && faults.shift()?.()) || routes(url, init)),
    )
    await device.page.sendMessage({ text: "pay" })
    await until(
      "the stored answer",
      () => Object.keys(device.state!.times ?? {}).length === 2 && !device.state!.isAnswering,
    )
    faults.push(() => Promise.resolve(new Response("Sign in.", { status: 401 })))
    await approve(device.page)
    assert.deepEqual([device.page.status, summary(device.page.messages)], ["error", ["pay", "approval-requested"]])
    faults.push(loseRequest, loseRequest)
    await approve(device.page)
    assert.deepEqual([summary(device.page.messages), agent.calls.length], [["pay", "output-available re done"], 1])
  })

  it("reports a turn that is not stored, and keeps it until the next question brings it", async (t) => {
    const [id, agent] = [unique(), new Agent()]
    let isFull = false
    const send: typeof fetch = (url, init) =>
      isFull && (init?.body || init?.method === "PUT")
        ? Promise.resolve(new Response(null, { status: 507 }))
        : fetch(url, init)
    const { chats, idle } = openServer({}, { fetch: send })
    const device = follow(t, agent, id, transportOf(routesOf(chats, agent.generate)))
    await device.page.sendMessage({ text: "one" }).then(idle)
    isFull = true
    await device.page.sendMessage({ text: "two" }).then(idle)
    await until("the error", () => /not stored/.test(`${device.state!.error}`))
    isFull = false
    await chats.rename(id, "title")
    await chats.addMessages(id, [message("note", "assistant")])
    await device.shows("one", "re one", "note", "two", "re two")
    await device.page.sendMessage({ text: "three" }).then(idle)
    await until("the end of the error", () => !device.state!.error)
    assert.deepEqual(summary((await chats.history(id)).messages).slice(-4), ["two", "re two", "three", "re three"])
  })

  it("starts no second model for the result of a tool whose response is lost", async (t) => {
    const [id, agent, { chats, idle }] = [unique(), new Agent(), openServer()]
    const routes = routesOf(chats, agent.generate)
    let posts = 0
    const send: typeof fetch = (url, init) =>
      init?.method === "POST" && ++posts === 2 ? loseResponse(() => routes(url, init)) : routes(url, init)
    const device = follow(t, agent, id, transportOf(send))
    await device.page.sendMessage({ text: "look" })
    await device.rests("look", "output-available re done").then(idle)
    assert.equal(posts, 2)
  })

  it("reports and keeps a continuation that is not stored", async (t) => {
    const [id, agent] = [unique(), new Agent()]
    let [isFull, posts] = [false, 0]
    const send: typeof fetch = (url, init) =>
      isFull && (init?.body || init?.method === "PUT")
        ? Promise.resolve(new Response(null, { status: 507 }))
        : fetch(url, init)
    const { chats, idle } = openServer({}, { fetch: send })
    const routes = routesOf(chats, agent.generate)
    const device = follow(
      t,
      agent,
      id,
      transportOf(async (url, init) => {
        if (init?.method === "POST" && ++posts === 2) isFull = !!(await idle())
        return routes(url, init)
      }),
    )
    await device.page.sendMessage({ text: "look" })
    await until("the error", () => /not stored/.test(`${device.state!.error}`))
    assert.deepEqual(summary(device.page.messages), ["look", "output-available re done"])
    await idle()
  })

  it("with onToolCall, takes over an open call, and claims its own", async (t) => {
    setTimes({ claimMs: 500 })
    const [id, agent, { chats, idle }] = [unique(), new Agent(), openServer()]
    const record = recording(handlerOf(chats, agent.generate))
    await (await chats.answer({ id, messages: [message("look")] }, agent.generate)).text()
    const calls: string[] = []
    const onToolCall = ({ toolCall }: { toolCall: { toolCallId: string } }) => void calls.push(toolCall.toolCallId)
    const transport = transportOf(record.fetch)
    const page = openPage({ id, transport, onToolCall })
    t.after(transport.follow({ id, setMessages: (update) => (page.messages = update(page.messages)), onToolCall }))
    await until("the open call", () => calls.length)
    await page.addToolOutput({ tool: "look", toolCallId: calls[0]!, output: "seen" })
    await page.sendMessage()
    await page.sendMessage({ text: "look again" })
    const claims = () =>
      record.requests.filter(({ method, body }) => method === "PATCH" && (body as string).includes(calls[1]!))
    await until("the renewed claim", () => claims().length > 1).then(idle)
    assert.deepEqual(
      [summary(page.messages), calls.length],
      [["look", "output-available re done", "look again", "input-available"], 2],
    )
  })

  it("carries nothing from one chat to the next", async (t) => {
    const [ids, agent, gate, { chats, idle }] = [[unique(), unique()] as const, new Agent(), deferred(), openServer()]
    agent.gate = gate.promise
    const transport = transportOf(routesOf(chats, agent.generate))
    await chats.addMessages(ids[1], [message("other")])
    const first = follow(t, agent, ids[0], transport)
    const sent = first.page.sendMessage({ text: "slow" })
    await first.shows("slow", "re ")
    first.close()
    const [second, { state }] = [follow(t, agent, ids[1], transport), first]
    assert.equal(second.state?.isAnswering, false)
    await second.shows("other")
    await transport.stop()
    gate.resolve()
    await sent.then(idle)
    assert.deepEqual([summary(first.page.messages), summary(second.page.messages)], [["slow", "re slow"], ["other"]])
    assert.equal(first.state, state)
  })
})

describe("idle pages", { timeout }, () => {
  for (const hasFocus of [true, false]) {
    it(`receive no message and no title again ${hasFocus ? "with" : "without"} the focus, also after a break`, async (t) => {
      const document = Object.assign(new EventTarget(), { hidden: false, hasFocus: () => hasFocus })
      const globals = { document, addEventListener() {}, removeEventListener() {} }
      Object.assign(globalThis, globals)
      t.mock.method(performance, "getEntriesByType", () => [{ nextHopProtocol: "http/1.1" }])
      const [id, agent, { chats }] = [unique(), new Agent(), openServer({ prefix: `${unique()}/`, pollSeconds: 0.2 })]
      const photo: FileUIPart = {
        type: "file",
        mediaType: "image/png",
        url: `data:image/png;base64,${"A".repeat(400_000)}`,
      }
      await chats.addMessages(id, [{ id: "q", role: "user", parts: [photo, { type: "text", text: "secret" }] }])
      const network = switchable(handlerOf(chats, agent.generate))
      const records = [recording(network.fetch), recording(network.fetch), recording(network.fetch)] as const
      const [device, page] = [new Device(records[0].fetch, { id }), follow(t, agent, id, transportOf(records[1].fetch))]
      let list: today.ChatListState | undefined
      t.after(new today.ChatList({ fetch: records[2].fetch }).follow((state) => (list = state)))
      t.after(() => device.close())
      t.after(() => Object.keys(globals).forEach((name) => Reflect.deleteProperty(globalThis, name)))
      await Promise.all([device.rests("secret"), page.rests("secret"), until("the list", () => list?.chats?.length)])

      for (const record of records) Object.assign(record, { requests: [], received: "" })
      await until("two requests", () => records.every(({ requests }) => requests.length >= 2))
      assert.deepEqual(
        new Set(records.flatMap(({ requests }) => requests.map(({ url }) => url.includes("wait=0")))),
        new Set([!hasFocus]),
      )
      const errors = () => [device.state.error, page.state!.error, list!.error]
      network.fail()
      await until("the break", () => errors().every((error) => error))
      network.recover()
      await until("the connection", () => errors().every((error) => !error))
      assert.deepEqual(
        records.map(({ received }) => received),
        ["", "", ""],
      )

      await device.chat.send({ text: "thanks" })
      await Promise.all([device.rests("secret", "thanks", "re thanks"), page.rests("secret", "thanks", "re thanks")])
      for (const { received } of records) assert.ok(received.length < 20_000, `${received.length} bytes`)

      document.hidden = true
      document.dispatchEvent(new Event("visibilitychange"))
      await chats.addMessages(id, [message("later")])
      await sleep(1500) // A tab that still followed would ask within a second.
      assert.deepEqual([device.texts.length, page.page.messages.length], [3, 3])
      document.hidden = false
      document.dispatchEvent(new Event("visibilitychange"))
      await Promise.all([device, page].map((one) => one.rests("secret", "thanks", "re thanks", "later")))
    })
  }
})

it("a deletion in the list ends the repetitions of its tab", { timeout }, async (t) => {
  Object.assign(globalThis, { document: new EventTarget() })
  const [id, { chats }] = [unique(), openServer()]
  const routes = handlerOf(chats, new Agent().generate)
  const device = new Device(routes, { id })
  t.after(() => (device.close(), Reflect.deleteProperty(globalThis, "document")))
  once(device, async () => (await new today.ChatList({ fetch: routes }).remove(id), loseRequest()))
  assert.deepEqual(
    [await device.chat.send({ text: "secret" }), device.state.failed, device.hasSavedActions],
    [false, [], false],
  )
})

describe("tabs and servers of different releases", { concurrency: true, timeout }, () => {
  let release: typeof today
  before(async () => void (release = await importRelease("76d0d314")))

  for (const name of ["pages of 0.2.0 with today's server", "today's pages with a server of 0.2.0"]) {
    it(`lets ${name} follow, approve, edit, stop and rename`, async (t) => {
      const [pages, servers] = name.startsWith("today") ? [today, release] : [release, today]
      const [id, agent, work] = [unique(), new Agent(), [] as Promise<unknown>[]]
      const options = { history: true, prefix: `${unique()}/`, leaseSeconds: 60, waitUntil: work.push.bind(work) }
      const chats = servers.createChats(new servers.Mainstem({ url: urls, token: apiKey }), options)
      const routes = servers === today ? handlerOf(chats, agent.generate) : routesOf(chats, agent.generate)
      const open = () => follow(t, agent, id, new pages.SharedChatTransport({ fetch: routes }))
      const [laptop, phone] = [open(), open()]
      const list = new pages.ChatList({
        fetch: (url, init) => chats.serveList(new Request(`http://localhost${url as string}`, init)),
      })
      let rows = ""
      t.after(list.follow((state) => (rows = `${state.chats?.map(({ title, state }) => `${title} ${state}`).join()}`)))

      await laptop.page.sendMessage({ text: "look" })
      await phone.rests("look", "output-available re done")
      await phone.page.sendMessage({ text: "pay", messageId: phone.page.messages[0]!.id })
      await laptop.rests("pay", "approval-requested")
      await list.rename(id, "Rent")
      await until("the list", () => rows === "Rent needs-approval")
      await approve(laptop.page)
      const sent = laptop.page.sendMessage({ text: "slow" })
      await phone.shows("pay", "output-available re done", "slow", "re ")
      await phone.transport.stop()
      await sent
      for (const device of [laptop, phone]) {
        await until(
          "the outcome",
          () => Object.values(device.state!.outcomes).join() === "stopped" && !device.state!.error,
        )
      }
      assert.equal(agent.calls.length, 2)
      await Promise.all(work)
    })
  }

  it("keeps SharedChat from asking a server of 0.2.0, whose model would get only the new message", async (t) => {
    const [id, agent, { chats, idle }] = [unique(), new Agent(), openServer()]
    let routes = routesOf(
      release.createChats(new release.Mainstem({ url: urls, token: apiKey }), { history: true }),
      agent.generate,
    )
    await chats.addMessages(id, [message("one")])
    const device = new Device((...args) => routes(...args), { id })
    t.after(() => device.close())
    await device.rests("one")
    const sent = device.chat.send({ text: "two" })
    await until("the error", () => /too old/.test(`${device.state.error}`))
    routes = handlerOf(chats, agent.generate)
    assert.equal(await sent, true)
    await device.rests("one", "two", "re two").then(idle)
    assert.deepEqual(agent.questions, ["one", "two"])
  })

  it("lets a tab of 0.2.0 show and continue a chat with a stored file", async (t) => {
    const [id, { chats, idle }] = [unique(), openServer()]
    let prompt = ""
    const routes = handlerOf(chats, (_, messages) => ((prompt = JSON.stringify(messages)), streamOf(...say("nice"))))
    const [device, old] = [
      new Device(routes, { id }),
      follow(t, new Agent(), id, new release.SharedChatTransport({ fetch: routes })),
    ]
    t.after(() => device.close())
    await device.chat.send({ text: "photo", files: [new File(["bytes"], "a.png", { type: "image/png" })] })
    await old.rests("photo", "nice")
    assert.equal(await (await routes((old.page.messages[0]!.parts[0] as FileUIPart).url)).text(), "bytes")
    await old.page.sendMessage({ text: "thanks" }).then(idle)
    await device.rests("photo", "nice", "thanks", "nice")
    assert.deepEqual([prompt.includes(btoa("bytes")), device.state.versions], [true, {}])
  })
})

it("a program with useChatList needs no package ai, in Node.js and in a bundle", { timeout }, async () => {
  const [root, project] = [join(import.meta.dirname, "../.."), join(directory, "without-ai")]
  mkdirSync(join(project, "node_modules"), { recursive: true })
  symlinkSync(join(root, "node_modules/react"), join(project, "node_modules/react"))
  for (const name of ["src", "package.json"]) cpSync(join(root, name), join(project, name), { recursive: true })
  const contents = 'import { useChatList } from "./src/adapters/react.ts"; console.log(typeof useChatList)'
  assert.equal(
    execFileSync(process.execPath, ["--input-type=module", "-e", contents], { cwd: project, encoding: "utf8" }),
    "function\n",
  )
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: project },
    bundle: true,
    format: "esm",
    write: false,
  })
  assert.doesNotMatch(outputFiles[0]!.text, /mainstem-outbox/)
})
