// The class behind useSharedChat.
import assert from "node:assert/strict"
import { randomBytes } from "node:crypto"
import { describe, it, type TestContext } from "node:test"
import { type FileUIPart, UI_MESSAGE_STREAM_HEADERS, type UIMessageChunk } from "ai"
import {
  type ChatsOptions,
  type GenerateRun,
  type HandleOptions,
  SharedChat,
  type SharedChatOptions,
} from "../../src/adapters/ai-sdk.ts"
import { type ConnectionOptions, InvalidRequestError } from "../../src/index.ts"
import { setTimes } from "../times.ts"
import { Device, handlerOf, loseRequest, loseResponse, memory, once, recording } from "./devices.ts"
import { Agent, expire, message, openServer, plain, say, summary, switchable } from "./pages.ts"
import { unlessAborted } from "./streams.ts"
import { aborted, deferred, range, streamOf, timeout, unique, until } from "./support.ts"

interface Setup {
  generate?: GenerateRun
  chats?: Partial<ChatsOptions>
  handle?: HandleOptions
  connection?: Partial<ConnectionOptions>
}

function setUp(t: TestContext, setup: Setup = {}) {
  const [id, agent, gate] = [unique(), new Agent(), deferred()]
  agent.gate = gate.promise
  const server = openServer(setup.chats, setup.connection)
  const runs: string[] = []
  const generate: GenerateRun = (...args) => (runs.push(args[2].answerId), (setup.generate ?? agent.generate)(...args))
  const routes = handlerOf(server.chats, generate, setup.handle)
  const keep = (device: Device) => (t.after(() => device.close()), device)
  const look = (_: unknown, { toolCallId }: { toolCallId: string }) => (agent.calls.push(toolCallId), "seen")
  const open = (options: Partial<SharedChatOptions> = {}, send = routes) =>
    keep(new Device(send, { id, tools: { look }, ...options }))
  const reload = (device: Device) => keep(device.reload())
  const stored = async () => summary((await server.chats.history(id)).messages)
  t.after(() => gate.resolve())
  return { ...server, id, agent, gate, runs, routes, open, reload, stored }
}

const approvalsOf = ({ state }: Device) =>
  state.messages.at(-1)!.parts.flatMap((part) => ("toolCallId" in part && part.approval ? [part.approval.id] : []))
const call = (toolCallId: string, toolName: string): UIMessageChunk => ({
  type: "tool-input-available",
  toolCallId,
  toolName,
  input: {},
})

// With all tests at once, each wait on a busy machine lasts as long as the whole suite.
describe("SharedChat", { concurrency: 8, timeout: 2 * timeout }, () => {
  it("shows each action at once, and on all pages, and sends only the new message", async (t) => {
    const { open, routes, agent } = setUp(t)
    const record = recording(routes)
    const [laptop, phone] = [open({ body: () => ({ model: "small" }) }, record.fetch), open()]
    assert.equal(laptop.state.status, "loading")
    const sent = laptop.chat.send({ text: "one" })
    assert.deepEqual(
      [laptop.texts, laptop.state.status, laptop.state.pending.map(({ type }) => type)],
      [["one"], "submitted", ["send"]],
    )
    assert.equal(await sent, true)
    await laptop.rests("one", "re one")
    const [first] = laptop.state.messages
    await laptop.chat.send({ text: "two" }, { body: { tone: "dry" } })
    for (const device of [laptop, phone]) await device.rests("one", "re one", "two", "re two")
    const body = JSON.parse(record.requests.findLast(({ method }) => method === "POST")!.body as string) as Record<
      string,
      never
    >
    assert.deepEqual(
      [summary(body.messages!), body.model, body.tone, agent.questions],
      [["two"], "small", "dry", ["one", "two"]],
    )
    assert.equal(laptop.state.messages[0], first)

    const question = phone.state.messages[2]!.id
    void phone.chat.edit(question, { text: "three" })
    assert.deepEqual(phone.texts, ["one", "re one", "three"])
    for (const device of [laptop, phone]) await device.rests("one", "re one", "three", "re three")
    assert.equal(await laptop.chat.regenerate(), true)
    const versions = ({ state }: Device) =>
      state.messages.map(({ id }) => Object.values(state.versions[id] ?? {}).join("/")).join()
    for (const device of [laptop, phone]) await until("the versions", () => versions(device) === ",,1/2,1/2")
    await laptop.rests("one", "re one", "three", "re three")
    assert.equal(await laptop.chat.showVersion(question, 0), true)
    for (const device of [laptop, phone]) await device.rests("one", "re one", "two", "re two")
    assert.deepEqual([versions(phone), phone.state.error, laptop.hasSavedActions], [",,0/2,", undefined, false])
  })

  it("keeps the order of actions, and an edit that restores the stored question", async (t) => {
    const { open, stored } = setUp(t)
    const page = open()
    await page.chat.send({ text: "a" })
    await page.rests("a", "re a")
    const { id } = page.state.messages[0]!
    once(page, loseRequest)
    assert.deepEqual(await Promise.all([page.chat.edit(id, { text: "b" }), page.chat.edit(id, { text: "a" })]), [
      true,
      true,
    ])
    await page.rests("a", "re a")
    assert.deepEqual([await stored(), page.state.versions[id]], [["a", "re a"], { index: 2, count: 3 }])
  })

  for (const [name, fault] of Object.entries({ request: loseRequest, response: loseResponse })) {
    it(`repeats a question and an approval after a lost ${name}, and each has one effect`, async (t) => {
      const { open, agent, runs, stored } = setUp(t)
      const page = open()
      once(page, fault)
      assert.equal(await page.chat.send({ text: "pay" }), true)
      await page.rests("pay", "approval-requested")
      once(page, fault)
      assert.equal(await page.chat.approve(approvalsOf(page)[0]!, true), true)
      await page.rests("pay", "output-available re done")
      assert.deepEqual([await stored(), agent.calls.length, runs.length, page.state.failed], [page.texts, 1, 2, []])
    })
  }

  it("does not repeat an action that has arrived, which check would refuse after the last credit", async (t) => {
    let credits = 0
    const check = () => (credits-- > 0 ? undefined : new Response("No credit.", { status: 429 }))
    const { open, routes, runs, idle } = setUp(t, { handle: { check } })
    // After a failure of the network, the request that waits for changes can be later than the repetition.
    let delay = deferred()
    t.after(() => delay.resolve())
    const page = open({}, async (url, init) => {
      const response = await routes(url, init)
      if (!/[?&]after=[^&]/.test(url as string) || (url as string).includes("wait=0") || !response.body) return response
      const text = await response.text()
      await unlessAborted(delay.promise, init!.signal!)
      return new Response(text, response)
    })
    const withLastCredit = async (act: () => Promise<boolean>, ...want: string[]) => {
      ;[credits, delay] = [1, deferred()]
      once(page, (send) =>
        send()
          .then((response) => response.text())
          .then(idle)
          .then(loseRequest),
      )
      assert.equal(await act(), true, want.join())
      delay.resolve()
      await page.rests(...want)
      assert.deepEqual([page.state.error, page.state.failed, credits], [undefined, [], 0])
    }
    await withLastCredit(() => page.chat.send({ text: "one" }), "one", "re one")
    await withLastCredit(() => page.chat.regenerate(), "one", "re one")
    await withLastCredit(() => page.chat.edit(page.state.messages[0]!.id, { text: "pay" }), "pay", "approval-requested")
    await withLastCredit(() => page.chat.approve(approvalsOf(page)[0]!, true), "pay", "output-available re done")
    assert.equal(runs.length, 4)
  })

  it("undoes an approval that cannot be sent, and still offers it after a reload", async (t) => {
    const { open, reload, agent } = setUp(t)
    let page = open({ retrySeconds: 0 })
    await page.chat.send({ text: "pay" })
    await page.rests("pay", "approval-requested")
    once(page, loseRequest)
    const approved = page.chat.approve(approvalsOf(page)[0]!, true)
    assert.deepEqual(page.texts, ["pay", "approval-responded"])
    assert.equal(await approved, false)
    assert.deepEqual(
      [page.texts, page.state.status, `${page.state.error}`],
      [["pay", "approval-requested"], "error", "TypeError: fetch failed"],
    )
    page = reload(page)
    await page.rests("pay", "approval-requested")
    assert.deepEqual([page.state.failed.map(({ type }) => type), agent.calls], [["results"], []])
    assert.equal(await page.state.failed[0]!.retry(), true)
    await page.rests("pay", "output-available re done")
    assert.deepEqual([page.state.status, page.state.failed, agent.calls.length], ["ready", [], 1])
  })

  it("shows a refusal with its text, and an edit that would hide unseen messages as failed", async (t) => {
    const check = ({ isOver }: Record<string, unknown>) =>
      isOver ? new Response("Your plan is used up.", { status: 429 }) : undefined
    const { open, stored } = setUp(t, { handle: { check } })
    const [laptop, phone] = [open(), open()]
    assert.equal(await laptop.chat.send({ text: "no" }, { body: { isOver: true } }), false)
    const [failed] = laptop.state.failed
    assert.deepEqual(
      [laptop.texts, laptop.state.error?.message, summary([failed!.message!])],
      [[], "Your plan is used up.", ["no"]],
    )
    failed!.discard()
    assert.deepEqual([laptop.state.failed, laptop.state.error, laptop.hasSavedActions], [[], undefined, false])

    await laptop.chat.send({ text: "one" })
    for (const device of [laptop, phone]) await device.rests("one", "re one")
    phone.network.fail()
    const edited = phone.chat.edit(phone.state.messages[0]!.id, { text: "new" })
    await until("the repetition", () => phone.state.isReconnecting)
    await laptop.chat.send({ text: "two" })
    await laptop.rests("one", "re one", "two", "re two")
    phone.network.recover()
    assert.equal(await edited, false)
    await phone.rests(...(await stored()))
    assert.match(`${phone.state.error}`, /has changed/)
  })

  it("sends a question again after a reload, and drops a failure that has arrived after all", async (t) => {
    const { open, reload, runs } = setUp(t)
    let page = open()
    page.network.fail()
    void page.chat.send({ text: "one" })
    page = reload(page)
    assert.deepEqual(page.texts, ["one"])
    await page.rests("one", "re one")
    page.options.retrySeconds = 0
    once(page, (send) => loseResponse(send).finally(() => page.network.fail()))
    await page.chat.send({ text: "two" })
    page.network.recover()
    await page.rests("one", "re one", "two", "re two")
    assert.deepEqual([page.state.failed, runs.length], [[], 2])
  })

  it("shows a question as failed if the store is full, or if the backend answers without it", async (t) => {
    let isFull = true
    const send: typeof fetch = (url, init) =>
      isFull && (init?.body || init?.method === "PUT")
        ? Promise.resolve(new Response(null, { status: 507 }))
        : fetch(url, init)
    const { open, runs } = setUp(t, { connection: { fetch: send } })
    const page = open()
    assert.equal(await page.chat.send({ text: "one" }), false)
    assert.match(`${page.state.error}`, /no room/)
    isFull = false
    const events = [{ type: "start" }, ...say("perfect"), { type: "finish" }].map(
      (event) => `data: ${JSON.stringify(event)}\n\n`,
    )
    once(page, () =>
      Promise.resolve(new Response(`${events.join("")}data: [DONE]\n\n`, { headers: UI_MESSAGE_STREAM_HEADERS })),
    )
    assert.equal(await page.state.failed[0]!.retry(), false)
    assert.deepEqual(
      [page.texts, runs, page.state.error?.message],
      [[], [], "The server has not stored the message. Send it again."],
    )
    assert.equal(await page.state.failed[0]!.retry(), true)
    await page.rests("one", "re one")
  })

  it("stores a question after an outage of the store that has taken the ID of its run", async (t) => {
    let isAway = true
    const send: typeof fetch = (url, init) =>
      isAway && init?.body && (url as string).endsWith("/log")
        ? Promise.resolve(new Response(null, { status: 503 }))
        : fetch(url, init)
    const { open, runs } = setUp(t, { connection: { fetch: send, retrySeconds: 0 } })
    const page = open()
    once(page, (send) => send().finally(() => (isAway = false)))
    assert.equal(await page.chat.send({ text: "one" }), true)
    await page.rests("one", "re one")
    assert.equal(runs.length, 1)
  })

  it("stops an answer before generate returns, and before its request has arrived", async (t) => {
    const { open, runs, stored } = setUp(t, { generate: async (signal) => (await aborted(signal), streamOf()) })
    const page = open()
    void page.chat.send({ text: "one" })
    await until("the model", () => runs.length)
    assert.equal(await page.chat.stop(), true)
    await page.rests("one")

    const [held, release] = [deferred(), deferred()]
    once(page, async (send) => (held.resolve(), await release.promise, send()))
    const sent = page.chat.send({ text: "two" })
    await held.promise
    assert.equal(await page.chat.stop(), true)
    release.resolve()
    assert.equal(await sent, true)
    await page.rests("one", "two")
    assert.deepEqual(
      [await stored(), Object.values(page.state.outcomes), runs.length],
      [["one", "two"], ["stopped", "stopped"], 1],
    )
  })

  it("continues an answer after a break, and shows the error of a model and of a dead server", async (t) => {
    const nodes = switchable()
    const { id, open, gate, agent } = setUp(t, { connection: { fetch: nodes.fetch, retrySeconds: 0 } })
    const reader = openServer().chats
    const [laptop, phone] = [open(), open({}, handlerOf(reader, agent.generate))]
    void laptop.chat.send({ text: "slow" })
    for (const device of [laptop, phone]) {
      await device.shows("slow", "re ")
      assert.equal(device.state.status, "streaming")
      device.network.fail()
      await until("the break", () => device.state.isReconnecting)
    }
    gate.resolve()
    for (const device of [laptop, phone]) device.network.recover()
    for (const device of [laptop, phone]) await device.rests("slow", "re slow")

    await laptop.chat.send({ text: "fail" })
    await until(
      "the error",
      () => laptop.state.status === "error" && laptop.state.error!.message.includes("is incomplete"),
    )

    const end = deferred()
    agent.gate = end.promise
    t.after(() => end.resolve())
    void laptop.chat.edit(laptop.state.messages[0]!.id, { text: "slow again" })
    await phone.shows("slow again", "re ")
    nodes.fail()
    await expire((await reader.lastAnswer(id))!)
    await until(
      "the lost answer",
      () => phone.state.status === "error" && Object.values(phone.state.outcomes).join() === "lost",
    )
    nodes.recover()
  })

  it("shows a waiting question on all pages, and stops only the running answer", async (t) => {
    const { open } = setUp(t, { chats: { overlap: "wait" } })
    const [laptop, phone] = [open(), open()]
    void laptop.chat.send({ text: "slow" })
    await phone.shows("slow", "re ")
    assert.equal(await phone.chat.send({ text: "next" }), true)
    for (const device of [laptop, phone])
      await until("the question", () => summary(device.state.waiting).join() === "next")
    assert.deepEqual(phone.texts, ["slow", "re "])
    await phone.chat.stop()
    for (const device of [laptop, phone]) await device.rests("slow", "re ", "next", "re next")
  })

  it("runs a tool of the page once, whichever pages are open", async (t) => {
    const { open, agent } = setUp(t)
    const pages = [open(), open(), open()]
    await pages[0]!.chat.send({ text: "look" })
    for (const page of pages) await page.rests("look", "output-available re done")
    assert.equal(agent.calls.length, 1)
  })

  it("takes over the call of a page that is gone, and only sends a result that it has from before a reload", async (t) => {
    setTimes({ claimMs: 500 })
    const { open, reload, agent } = setUp(t)
    const [begun, ended] = [deferred(), deferred()]
    t.after(() => ended.resolve()) // A running tool keeps the process alive.
    const gone = open({ tools: { look: () => (begun.resolve(), ended.promise) } })
    await gone.chat.send({ text: "look" })
    await begun.promise
    let page = open()
    const statuses: number[] = []
    const lost = deferred()
    page.onWrite = async (send, { method }) => {
      if (method === "POST") return (lost.resolve(), loseRequest())
      const response = await send()
      return (statuses.push(response.status), response)
    }
    await until("the refused claim", () => statuses.includes(409))
    assert.deepEqual([agent.calls, page.state.status], [[], "streaming"])
    gone.close()
    // The claim expires after 15 seconds, although the new tab keeps asking for it.
    await lost.promise
    page = reload(page)
    await page.rests("look", "output-available re done")
    assert.equal(agent.calls.length, 1)
  })

  it("sends the responses to all calls of a step together, also the error of a tool", async (t) => {
    setTimes({ claimMs: 50 })
    const prompts: string[] = []
    const approval = (toolCallId: string): UIMessageChunk => ({
      type: "tool-approval-request",
      toolCallId,
      approvalId: `p${toolCallId}`,
    })
    const generate: GenerateRun = (_, messages) => {
      if (messages.length === 1) return streamOf(call("1", "pay"), approval("1"), call("2", "ask"), call("3", "look"))
      prompts.push(summary(messages)[1]!)
      return streamOf<UIMessageChunk>({ type: "tool-output-denied", toolCallId: "1" })
    }
    const { open, reload } = setUp(t, { generate })
    let page = open({ tools: { look: () => Promise.reject(new Error("No camera.")) } })
    await page.chat.send({ text: "q" })
    await page.rests("q", "approval-requested input-available input-available")
    void page.chat.approve("p1", false, "too much")
    page = reload(page)
    await page.shows("q", "approval-responded input-available input-available")
    assert.equal(await page.chat.addToolOutput({ toolCallId: "2", output: new Date(0) }), true)
    await page.rests("q", "output-denied output-available output-error")
    assert.deepEqual(prompts, ["approval-responded output-available output-error"])
    assert.match(JSON.stringify(page.state.messages), /too much.*1970.*No camera/)
  })

  it("shows a response as failed if another page has decided otherwise", async (t) => {
    const { open, agent } = setUp(t)
    const [laptop, phone] = [open(), open()]
    await laptop.chat.send({ text: "pay" })
    for (const device of [laptop, phone]) await device.rests("pay", "approval-requested")
    phone.network.fail()
    const denied = phone.chat.approve(approvalsOf(phone)[0]!, false)
    await laptop.chat.approve(approvalsOf(laptop)[0]!, true)
    await laptop.rests("pay", "output-available re done")
    phone.network.recover()
    assert.equal(await denied, false)
    await phone.rests("pay", "output-available re done")
    assert.deepEqual([phone.state.failed.length, agent.calls.length], [1, 1])
  })

  it("stops a tool of the page, and starts no model for its error", async (t) => {
    const { open, runs } = setUp(t)
    const signal = deferred<AbortSignal>()
    const page = open({ tools: { look: (_, { abortSignal }) => (signal.resolve(abortSignal), aborted(abortSignal)) } })
    await page.chat.send({ text: "look" })
    const abortSignal = await signal.promise
    await page.chat.stop()
    await page.rests("look", "output-error")
    assert.deepEqual([abortSignal.aborted, runs.length, page.state.failed], [true, 1, []])
  })

  it("sends each page at most 20 kB for a short turn after a photo, and keeps the photo in an edit", async (t) => {
    let prompt = ""
    const generate: GenerateRun = (_, messages) => ((prompt = JSON.stringify(messages)), streamOf(...say("nice")))
    const { id, open, routes } = setUp(t, { generate })
    const [photo, records] = [
      randomBytes(3_000_000).fill("ffd8ff", 0, 3, "hex"),
      [recording(routes), recording(routes)],
    ]
    const [laptop, phone] = records.map((record) => open({}, record.fetch)) as [Device, Device]
    const fileOf = ({ state }: Device) => state.messages[0]!.parts[0] as FileUIPart
    const sent = laptop.chat.send({
      text: "photo",
      files: [new File([photo], "a.jpg", { type: "image/jpeg" }), new File([], "")],
    })
    assert.match(fileOf(laptop).url, /^blob:/)
    await sent
    for (const device of [laptop, phone]) await device.rests("photo", "nice")
    await laptop.chat.send({ text: "thanks" })
    for (const device of [laptop, phone]) await device.rests("photo", "nice", "thanks", "nice")
    for (const { received } of records) assert.ok(received.length < 20_000, `${received.length} bytes`)

    await phone.chat.edit(phone.state.messages[0]!.id, { text: "again" })
    await laptop.rests("again", "nice")
    assert.ok(prompt.includes(photo.toString("base64")))
    assert.deepEqual(
      [fileOf(laptop).url.split("=")[0], fileOf(laptop).filename],
      [`/api/chat/${id}/stream?mainstem-file`, "a.jpg"],
    )
    assert.ok(photo.equals(Buffer.from(await (await phone.chat.loadFile(fileOf(phone).url)).arrayBuffer())))
  })

  it("says so if a reload has lost the files of a question", (t) => {
    const { open, reload } = setUp(t)
    let page = open()
    page.network.fail()
    void page.chat.send({ text: "photo", files: [new Blob(["x"])] })
    page = reload(page)
    assert.deepEqual([page.texts, page.state.failed[0]!.message!.parts], [[], [{ type: "text", text: "photo" }]])
    assert.match(`${page.state.error}`, /Attach them again/)
  })

  it("does not repeat a question whose only file a reload has lost", async (t) => {
    const { open, reload } = setUp(t)
    const page = open()
    page.network.fail()
    void page.chat.send({ files: [new Blob(["x"])] })
    const next = reload(page)
    assert.deepEqual([await next.state.failed[0]!.retry(), next.state.failed.length], [false, 1])
  })

  it("goes on with an upload, and keeps the order of actions, if the user leaves the chat and returns", async (t) => {
    const { id, chats, open, runs } = setUp(t, { generate: () => streamOf(...say("nice")) })
    const [page, held, release] = [open(), deferred(), deferred()]
    once(page, async (send) => (held.resolve(), await release.promise, send()))
    const sent = page.chat.send({ text: "photo", files: [new File(["x"], "a.png", { type: "image/png" })] })
    await held.promise
    page.revisit()
    assert.deepEqual([page.texts, page.state.failed], [["photo"], []])
    release.resolve()
    await page.rests("photo", "nice")
    assert.deepEqual([await sent, page.state.messages[0]!.parts[0]!.type, runs.length], [true, "file", 1])

    once(page, loseRequest)
    const pinned = page.chat.setMetadata({ pin: true })
    await until("the repetition", () => page.state.isReconnecting)
    page.revisit()
    await Promise.all([pinned, page.chat.setMetadata({ pin: false })])
    assert.deepEqual((await chats.history(id)).metadata, { pin: false })
  })

  it("does not bring back a deleted chat with a repetition", async (t) => {
    const { id, chats, open, runs, stored } = setUp(t)
    const page = open()
    await page.chat.send({ text: "one" })
    await page.rests("one", "re one")
    once(page, async () => (await chats.delete(id), loseRequest()))
    assert.equal(await page.chat.send({ text: "two" }), false)
    assert.deepEqual([page.state.error?.message, await stored(), runs.length], ["The chat has been deleted.", [], 1])
  })

  it("confirms a repeated question that an edit of another page has moved to a branch", async (t) => {
    const { open, runs, routes } = setUp(t)
    const [laptop, phone] = [open(), open()]
    await laptop.chat.send({ text: "one" })
    for (const device of [laptop, phone]) await device.rests("one", "re one")
    once(phone, async (_, { method, body }) => {
      phone.network.fail()
      await (await routes("/api/chat", { method, body })).text()
      await laptop.rests("one", "re one", "two", "re two")
      await laptop.chat.edit(laptop.state.messages[0]!.id, { text: "new" })
      await laptop.rests("new", "re new")
      phone.network.recover()
      return loseRequest()
    })
    assert.deepEqual([await phone.chat.send({ text: "two" }), runs.length], [true, 3])
  })

  it("stores metadata from before the first question with it, and refuses an edit of only the metadata", async (t) => {
    const { id, chats, open } = setUp(t)
    const page = open()
    assert.deepEqual([await page.chat.setMetadata({ model: "small" }), page.state.metadata], [true, { model: "small" }])
    await page.chat.send({ text: "one", metadata: 1 })
    await page.rests("one", "re one")
    assert.deepEqual([(await chats.history(id)).metadata, page.state.failed], [{ model: "small" }, []])
    assert.equal(await page.chat.edit(page.state.messages[0]!.id, { metadata: 2 }), false)
  })

  it("shows the failure of a regeneration's model as that of the answer", async (t) => {
    const page = setUp(t, { generate: () => Promise.reject(new Error("No key.")) }).open()
    await page.chat.send({ text: "one" })
    await until("the failure", () => page.state.status === "error")
    assert.deepEqual([await page.chat.regenerate(), page.state.failed], [true, []])
  })

  it("sends an approval without the rest of its answer", async (t) => {
    let prompt = ""
    const long = "x".repeat(50_000)
    const generate: GenerateRun = (_, messages) =>
      messages.length > 1
        ? ((prompt = JSON.stringify(messages)),
          streamOf<UIMessageChunk>({ type: "tool-output-denied", toolCallId: "1" }))
        : streamOf<UIMessageChunk>(...say(long), call("1", "pay"), {
            type: "tool-approval-request",
            toolCallId: "1",
            approvalId: "p",
          })
    const { open, routes } = setUp(t, { generate })
    const record = recording(routes)
    const page = open({}, record.fetch)
    await page.chat.send({ text: "q" })
    await page.rests("q", `${long} approval-requested`)
    await page.chat.approve("p", false)
    await page.rests("q", `${long} output-denied`)
    assert.ok((record.requests.findLast(({ method }) => method === "POST")!.body as string).length < 1000)
    assert.ok(prompt.includes(long))
  })

  it("lets the user decide after maxToolRounds, and gives up its claim if the user discards the results", async (t) => {
    const { open, runs, agent } = setUp(t, {
      generate: () => streamOf<UIMessageChunk>({ type: "start-step" }, call(unique(), "look")),
    })
    let signal!: AbortSignal
    const page = open({
      maxToolRounds: 2,
      tools: { look: (_, call) => ((signal = call.abortSignal), agent.calls.push("look")) },
    })
    await page.chat.send({ text: "q" })
    for (const count of [3, 5]) {
      await until("the limit", () => page.state.failed.length && page.state.status === "error")
      assert.deepEqual([runs.length, agent.calls.length, signal.aborted], [count, count, false])
      if (count === 3) await page.state.failed[0]!.retry()
    }
    page.state.failed[0]!.discard()
    assert.equal(signal.aborted, true)
  })

  it("keeps older messages, and follows their deletion and metadata", async (t) => {
    const { id, chats, open } = setUp(t)
    const texts = range(0, 30).map((i) => `q${i}`)
    await chats.addMessages(
      id,
      texts.map((text) => message(text)),
    )
    const [laptop, phone] = [open({ messages: [message("q29")] }), open()]
    assert.deepEqual([laptop.texts, laptop.state.status], [["q29"], "loading"])
    await laptop.rests(...texts.slice(5))
    assert.deepEqual([laptop.state.hasOlder, await laptop.chat.loadOlder(), laptop.state.hasOlder], [true, true, false])
    await chats.deleteMessages(id, ["q1"])
    await laptop.rests("q0", ...texts.slice(2))

    const changes = [
      phone.chat.setMetadata({ pin: true, old: 1 }),
      phone.chat.setMetadata({ vote: 1 }, "q0"),
      phone.chat.setMetadata({ old: null }),
    ]
    const want = JSON.stringify([{ pin: true }, { q0: { vote: 1 } }])
    const metadataOf = ({ state }: Device) => JSON.stringify([state.metadata, state.messageMetadata])
    assert.equal(metadataOf(phone), want)
    assert.deepEqual(await Promise.all(changes), [true, true, true])
    await until("the metadata", () => metadataOf(laptop) === want)
    assert.equal(await laptop.chat.setMetadata({ large: "x".repeat(300) }), false)
    assert.equal(metadataOf(laptop), want)
    await chats.delete(id)
    await laptop.rests()
    assert.equal(metadataOf(laptop), "[{},{}]")
  })

  it("reports tokens at most once for each throttle, and all else at once", async (t) => {
    const [tokens, end] = [deferred(), deferred()]
    const deltas = range(0, 50).map((): UIMessageChunk => ({ type: "text-delta", id: "t", delta: "x" }))
    const toast: UIMessageChunk = { type: "data-toast", data: 1, transient: true }
    const generate = () =>
      streamOf<UIMessageChunk>({ type: "text-start", id: "t" }, tokens.promise, ...deltas, toast, end.promise)
    const { open } = setUp(t, { generate })
    const data: unknown[] = []
    const [slow, fast] = [open({ throttle: 2000, onData: (part) => data.push(part.data) }), open()]
    await slow.chat.send({ text: "q" })
    for (const device of [slow, fast]) await device.shows("q", "")
    const reports = [slow, fast].map(({ chat }) => {
      const texts = new Set<string | undefined>()
      t.after(chat.subscribe(({ messages }) => texts.add(summary(messages)[1])))
      return texts
    })
    tokens.resolve()
    await until("the last token", () => reports.every((texts) => texts.has("x".repeat(50))))
    end.resolve()
    await slow.rests("q", "x".repeat(50))
    assert.ok(reports[0]!.size < 20, `${reports[0]!.size} reports`)
    assert.deepEqual([reports[1]!.size, data], [51, [1]])
  })

  it("takes status 204 with the body that Chromium gives it", async (t) => {
    const page = setUp(t).open()
    await page.chat.send({ text: "one" })
    once(page, async (send, { signal }) => {
      const body = new ReadableStream({
        start: (queue) => signal!.addEventListener("abort", () => queue.error(signal!.reason)),
      })
      return Object.defineProperty(new Response(body), "status", { value: (await send()).status })
    })
    assert.equal(await page.chat.setMetadata({ pin: true }), true)
  })

  it("keeps the options of an action and of its tool results when its handle has left", async (t) => {
    const { id, routes, idle } = setUp(t)
    const [record, upload, logins] = [recording(routes), deferred(), new Set<unknown>()]
    const fetch: typeof routes = async (url, init) => {
      if (init?.method === "PUT") await upload.promise
      if (init?.method === "PUT" || init?.method === "POST") logins.add(new Headers(init.headers).get("Authorization"))
      return record.fetch(url, init)
    }
    const options = { id, user: null, fetch, storage: memory() }
    const title = new SharedChat({ ...options, headers: { Authorization: "title" }, tools: { look: () => "seen" } })
    const panel = new SharedChat({ ...options, headers: { Authorization: "panel" }, body: { model: "private" } })
    t.after(title.subscribe(() => {}))
    const close = panel.subscribe(() => {})
    const photo = new File([Buffer.from("ffd8ff", "hex")], "a.jpg", { type: "image/jpeg" })
    const sent = panel.send({ text: "look", files: [photo] })
    close()
    upload.resolve()
    assert.equal(await sent, true)
    const posts = () => record.requests.filter(({ method }) => method === "POST")
    await until("the result", () => posts().length > 1 && title.state.status === "ready")
    await idle()
    const models = posts().map(({ body }) => (JSON.parse(body as string) as { model?: string }).model)
    assert.deepEqual([models, [...logins]], [["private", "private"], ["panel"]])
  })

  it("finds a tool in any handle of the chat", async (t) => {
    const { agent, open, idle } = setUp(t)
    const page = open()
    const sender = new SharedChat({ ...page.options, tools: { other: () => "" } })
    t.after(sender.subscribe(() => {}))
    await sender.send({ text: "look" })
    await until("the result", () => agent.calls.length && page.state.status === "ready")
    await idle()
    assert.equal(agent.calls.length, 1)
  })

  it("repeats a failed action with its own body and the current login", async (t) => {
    const { open, idle } = setUp(t)
    const page = open({ headers: { Authorization: "fresh" } })
    const panel = new SharedChat({ ...page.options, headers: { Authorization: "expired" }, body: { model: "private" } })
    const requests: unknown[] = []
    page.onWrite = async (send, { headers, body }) => {
      const login = new Headers(headers).get("Authorization")
      requests.push([login, (JSON.parse(body as string) as { model?: string }).model])
      return login === "fresh" ? send() : new Response(null, { status: 401 })
    }
    const close = panel.subscribe(() => {})
    assert.equal(await panel.send({ text: "one" }), false)
    close()
    assert.equal(await page.state.failed[0]!.retry(), true)
    await idle()
    assert.deepEqual(requests, [
      ["expired", "private"],
      ["fresh", "private"],
    ])
  })

  it("finishes an action without a subscriber, and shows wrong calls as errors", async (t) => {
    const { id, routes, stored, idle } = setUp(t)
    const chat = new SharedChat({ user: null, id, fetch: routes })
    assert.equal(await chat.send({ text: "one" }), true)
    await idle()
    assert.deepEqual(await stored(), ["one", "re one"])
    assert.deepEqual([await chat.send({ text: " " }), chat.state.error], [false, undefined])
    const calls = [
      () => chat.send("text" as never),
      () => chat.edit("none", { text: "a" }),
      () => chat.regenerate("none"),
      () => chat.approve("none", true),
      () => chat.showVersion("none", 1),
    ]
    for (const call of calls) assert.deepEqual([await call(), chat.state.error?.name], [false, "InvalidRequestError"])
    assert.deepEqual(plain(chat.state.failed), [])
    assert.throws(() => new SharedChat({ user: null, id: "" }), InvalidRequestError)
    assert.throws(() => new SharedChat({ id, user: {} as never }), InvalidRequestError)
  })
})

// It runs alone, because a file that the store takes too long for keeps its data URL.
it("SharedChat receives only the reference of a file that the model generates", { timeout }, async (t) => {
  const image = randomBytes(1_000_000)
  const chunk = {
    type: "file",
    mediaType: "image/png",
    url: `data:image/png;base64,${image.toString("base64")}`,
  } as const
  const { id, open, routes } = setUp(t, { generate: () => streamOf<UIMessageChunk>(chunk, ...say("here")) })
  const records = [recording(routes), recording(routes)]
  const devices = records.map((record) => open({}, record.fetch))
  await devices[0]!.chat.send({ text: "draw" })
  for (const device of devices) {
    await device.rests("draw", "here")
    const { url } = device.state.messages[1]!.parts[0] as FileUIPart
    assert.ok(image.equals(Buffer.from(await (await device.chat.loadFile(url)).arrayBuffer())))
  }
  for (const { received } of records) assert.ok(!received.includes(chunk.url.slice(0, 100)))

  const events = await (await routes(`/api/chat/${id}/stream`)).text()
  assert.match(events, new RegExp(`"url":"/api/chat/${id}/stream\\?mainstem-file=[\\da-f]{64}"`))
})
