// The cost of one user: the bytes of requests, contexts and pages, and the live reads of polls.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import type { UIMessage } from "ai"
import {
  type Chats,
  type ChatsOptions,
  createChats,
  type GenerateRun,
  type HandleOptions,
  type HistoryPage,
} from "../../src/adapters/ai-sdk.ts"
import { setTimes } from "../times.ts"
import { connect } from "./cluster.ts"
import { Device, handlerOf } from "./devices.ts"
import { poll, requestOf } from "./followers.ts"
import { answer, message, openServer, say } from "./pages.ts"
import { deferred, range, streamOf, timeout, unique, until } from "./support.ts"

const idsOf = (messages: UIMessage[]) => messages.map(({ id }) => id).join(" ")
const large = (id: string, bytes = 10_000) => message(id, "user", "x".repeat(bytes))
const turns = (count: number) => range(0, count).flatMap((i) => [large(`q${i}`), message(`a${i}`, "assistant")])

function open(options: Partial<ChatsOptions> = {}) {
  const { chats, idle } = openServer({ prefix: `${unique()}/`, ...options })
  async function post(body: string, generate: GenerateRun = answer("fine"), more?: HandleOptions) {
    return chats.handle(new Request("http://localhost/api/chat", { method: "POST", body }), generate, more)
  }
  const ask = (last: UIMessage, generate?: GenerateRun, more?: HandleOptions) =>
    post(JSON.stringify({ id: "c", messages: [last] }), generate, more)
  /** Returns the user messages that the model of a new one gets. */
  async function promptOf(last: UIMessage, loadsOlder = false) {
    let prompt = ""
    const generate: GenerateRun = async (_, messages, run) => {
      prompt = idsOf((loadsOlder ? await run.loadOlder() : messages).filter(({ role }) => role === "user"))
      if (run.hasOlder) prompt = `… ${prompt}`
      return answer("fine")()
    }
    await (await ask(last, generate)).text()
    await idle()
    return prompt
  }
  return { chats, idle, post, ask, promptOf }
}

async function refusalOf(response: Response) {
  return [response.status, response.headers.get("Mainstem-Reason"), /\d+ \w+/.exec(await response.text())?.[0]]
}

describe("the bytes of a chat", { concurrency: true, timeout }, () => {
  it("limit the context, whose beginning then stays for several turns", async () => {
    const { chats, promptOf } = open({ maxContextBytes: 68_000 })
    await chats.addMessages("c", turns(5))
    const prompts = []
    for (const i of range(5, 9)) prompts.push(await promptOf(large(`q${i}`)))
    prompts.push(await promptOf(large("book", 67_000)), await promptOf(large("next"), true))
    assert.deepEqual(prompts, [
      "q0 q1 q2 q3 q4 q5",
      "… q2 q3 q4 q5 q6",
      "… q2 q3 q4 q5 q6 q7",
      "… q4 q5 q6 q7 q8",
      "… book",
      "… book next",
    ])
  })

  it("limit pages to whole turns, and each message is in one of them", async () => {
    const { chats } = open({ maxContextBytes: 25_000 })
    await chats.addMessages("c", [...turns(3), large("book", 200_000), message("reply", "assistant"), large("last")])
    const pages = [(await poll(chats, "c")) as unknown as HistoryPage]
    for (let before; (before = pages.at(-1)!.before);) {
      pages.push((await (await chats.serve("c", requestOf({ before }))).json()) as HistoryPage)
    }
    assert.deepEqual(
      pages.map(({ messages }) => idsOf(messages)),
      ["last", "book reply", "q1 a1 q2 a2", "q0 a0"],
    )
    const ofOldTab = (await (await chats.serve("c", requestOf({ after: "" }))).json()) as HistoryPage
    assert.deepEqual([idsOf(ofOldTab.messages), idsOf((await chats.history("c")).messages)], ["last", "last"])
  })

  it("have a limit by default, and count the memory of objects", async () => {
    const { chats, promptOf } = open()
    // Each counts as 12.8 MB, so a walk also drops entries that it needs again.
    const dense = (id: string) => message(id, "user", "[".repeat(400_000))
    await chats.addMessages("c", ["q0", "q1", "q2"].map(dense))
    assert.equal(await promptOf(message("q3")), "… q3")
    const [page, history] = [(await poll(chats, "c"))!, await chats.history("c")]
    assert.deepEqual([page.messages[0]!.id, history.messages[0]!.id], ["q3", "q3"])
  })

  it("let the hook load each page, and keep them when a turn fills a page", async (t) => {
    const { chats } = open({ maxContextBytes: 25_000 })
    await chats.addMessages("c", turns(4))
    const routes = handlerOf(chats, answer("y".repeat(30_000)))
    const tab = new Device(routes, { id: "c" })
    t.after(() => tab.close())
    await until("the last page", () => tab.state.hasOlder)
    assert.equal(idsOf(tab.state.messages), "q2 a2 q3 a3")
    await tab.chat.loadOlder()
    assert.equal(await tab.chat.send({ text: "more" }), true)
    await until("the end of the answer", () => tab.state.status === "ready")
    assert.deepEqual([tab.state.messages.length, tab.state.hasOlder], [10, false])
  })

  it("refuse a user message beyond the context, before check and the store", async () => {
    const { chats, ask } = open({ maxContextBytes: 1000 })
    const [last, check] = [message("q", "user", "é".repeat(500)), () => assert.fail("The message has reached check.")]
    assert.deepEqual(await refusalOf(await ask(last, undefined, { check })), [413, "BODY_TOO_LARGE", "1000 bytes"])
    await assert.rejects(chats.answer({ id: "c", messages: [last] }, answer("fine")), /more than 1000 bytes/)
    assert.deepEqual((await chats.list()).chats, [])
  })

  it("refuse a body with too many objects before it is parsed", async () => {
    const response = await open().post("[".repeat(262_145), undefined, { maxBodyBytes: 2 ** 20 })
    assert.deepEqual(await refusalOf(response), [413, "BODY_TOO_LARGE", "262144 objects"])
  })

  it("count escaped brackets, which the output of a tool can have", async () => {
    const response = await open().post("\\u007b\\u005B".repeat(131_073), undefined, { maxBodyBytes: 2 ** 21 })
    assert.deepEqual(await refusalOf(response), [413, "BODY_TOO_LARGE", "262144 objects"])
  })

  it("count the memory of short strings", async () => {
    const response = await open().post('"",'.repeat(524_289), undefined, { maxBodyBytes: 2 ** 21 })
    assert.deepEqual(await refusalOf(response), [413, "BODY_TOO_LARGE", "524288 strings"])
    const last: UIMessage = { id: "q", role: "user", parts: [{ type: "data-x", data: range(0, 100).map(() => "") }] }
    assert.equal((await open({ maxContextBytes: 1000 }).ask(last)).status, 413)
  })

  it("limit the results that a browser adds to one answer, and the chat goes on", async () => {
    const { chats, ask, idle } = open({ maxContextBytes: 25_000, pageTools: ["read"] })
    const call = (i: number) => ({ type: "tool-read", toolCallId: `t${i}`, input: {} }) as const
    const parts: UIMessage["parts"] = range(0, 3).map((i) => ({ ...call(i), state: "input-available" }))
    await chats.addMessages("c", [message("q"), { id: "a", role: "assistant", parts }])
    const responses = []
    for (const i of range(0, 3)) {
      const stored = (await chats.history("c")).messages.at(-1)!
      stored.parts[i] = { ...call(i), state: "output-available", output: "x".repeat(10_000) }
      responses.push(await ask(stored))
      if (i < 2) await responses[i]!.text()
      await idle()
    }
    assert.deepEqual([responses[0]!.status, responses[1]!.status], [200, 200])
    assert.deepEqual(await refusalOf(responses[2]!), [413, "BODY_TOO_LARGE", "25000 bytes"])
    assert.match(await (await ask(message("next"))).text(), /fine/)
  })

  it("limit the messages that wait", async () => {
    const [{ chats, ask, idle }, gate] = [open({ maxContextBytes: 25_000, overlap: "wait" }), deferred()]
    await ask(message("q0"), () => streamOf(...say("a"), gate.promise))
    for (const id of ["q1", "q2"]) await ask(large(id))
    assert.equal((await ask(large("q3"))).status, 409)
    assert.equal(idsOf((await chats.history("c")).waiting!), "q1 q2")
    gate.resolve()
    await idle()
  })

  it("limit the files of a model, and count a text with its escapes", async () => {
    const { chats, ask } = open({ maxContextBytes: 5000, maxFileBytes: 4000, commonFiles: false })
    const kindsWith = async (...contents: [string, string][]) => {
      const files = contents.map(([text, type]) => chats.addFile("c", new File([text], "f", { type })))
      let kinds = ""
      const generate: GenerateRun = (_, messages) => {
        kinds = messages.flatMap(({ role, parts }) => (role === "user" ? parts.map(({ type }) => type) : [])).join(" ")
        return answer("fine")()
      }
      await (await ask({ id: unique(), role: "user", parts: await Promise.all(files) }, generate)).text()
      return kinds
    }
    const lines = (line: string): [string, string] => [line.repeat(2000), "text/plain"]
    assert.equal(await kindsWith(lines("a\n"), lines("b\n")), "file file")
    assert.equal(await kindsWith(lines("c\n")), "text file file")
    assert.equal(await kindsWith(["\x01".repeat(2000), "text/plain"]), "text text text file")
  })

  it("have options that are checked", () => {
    for (const options of [{ maxContextBytes: 0 }, { maxLiveReads: NaN }]) {
      assert.throws(
        () => createChats(connect(), { prefix: "chats/", ...options }),
        new RegExp(Object.keys(options)[0]!),
      )
    }
  })
})

/** Returns the chats of users, whose one client shows its open live reads. */
function openUsers(options: Partial<ChatsOptions> = {}, room = Infinity) {
  const [folder, live, tabs] = [unique(), new Set<{ url: string }>(), [] as AbortController[]]
  const counted: typeof fetch = (url, init) => {
    const read = { url: decodeURIComponent(url as string) }
    if (read.url.includes("live=")) {
      if (live.size >= room) return Promise.resolve(Response.json({ reason: "TOO_MANY_LIVE_READERS" }, { status: 429 }))
      live.add(read)
    }
    init?.signal?.addEventListener("abort", () => live.delete(read))
    return fetch(url, init)
  }
  const mainstem = connect({ fetch: counted })
  const chatsOf = (user: string) => createChats(mainstem, { prefix: `${folder}/${user}/`, ...options })
  const readsOf = (user: string) => [...live].filter(({ url }) => url.includes(`${folder}/${user}/`)).length
  // Polls as a tab does, until it gets a change.
  async function follow(serve: (request: Request) => Promise<Response>, query: Record<string, string>) {
    const { signal } = tabs[tabs.push(new AbortController()) - 1]!
    while (!signal.aborted) {
      const response = await serve(new Request(requestOf({ changes: "1", ...query }), { signal }))
      if (response.status === 200) return (await response.json()) as { metadata?: object; chats?: unknown[] }
    }
  }
  async function create(chats: Chats, id: string) {
    await chats.addMessages(id, [message("q")])
    const after = (await poll(chats, id))!.position
    return () => follow((request) => chats.serve(id, request), { after })
  }
  return { chatsOf, readsOf, follow, create, tabs }
}

describe("the polls of tabs", { concurrency: true, timeout }, () => {
  it("share one live read for a chat, also after the first tab has left", async () => {
    const { chatsOf, readsOf, create, tabs } = openUsers()
    const [first, ...others] = range(0, 20).map(await create(chatsOf("ada"), "c"))
    await until("the read", () => readsOf("ada"))
    tabs[0]!.abort()
    await first
    await until("the next read", () => readsOf("ada"))
    await poll(chatsOf("ada"), "c")
    assert.equal(readsOf("ada"), 1)
    await chatsOf("ada").setMetadata("c", { seen: true })
    for (const view of await Promise.all(others)) assert.deepEqual(view?.metadata, { seen: true })
    await until("the end of the read", () => !readsOf("ada"))
  })

  it("share one live read for a list, and check it when the prefix has none left", async () => {
    setTimes({ beatMs: 200 })
    const { chatsOf, readsOf, follow } = openUsers({ maxLiveReads: 2 })
    const { serveList, addMessages } = chatsOf("ada")
    const { position } = (await (await serveList(requestOf({}))).json()) as { position: string }
    const pollWith = (limit: number) => follow(serveList, { after: position, limit: `${limit}` })
    const views = [1, 1, 1].map(pollWith)
    await until("the read", () => readsOf("ada"))
    await serveList(requestOf({}))
    assert.equal(readsOf("ada"), 1)
    views.push(...[2, 3, 4].map(pollWith))
    await until("the second read", () => readsOf("ada") >= 2)
    await serveList(requestOf({}))
    assert.equal(readsOf("ada"), 2)
    await addMessages("c", [message("q")])
    for (const view of await Promise.all(views)) assert.equal(view?.chats?.length, 1)
  })

  it("count the tabs that read a running answer, each of which gets all of it", async () => {
    const { chatsOf, readsOf } = openUsers({ maxLiveReads: 2 })
    const [chats, gate, answerId] = [chatsOf("ada"), deferred(), "r".repeat(16)]
    const body = { id: "c", messages: [message("q")], mainstem: { answerId } }
    const ask = () => chats.answer(body, () => streamOf(...say("early"), gate.promise, ...say("late")))
    const own = (await ask()).text()
    await until("the read of the run", () => readsOf("ada"))
    const ways = [ask, () => chats.resume("c"), () => chats.serve("c", requestOf({ answer: answerId, from: "0" }))]
    const texts = range(0, 9).map(() => "")
    const tabs = texts.map(async (_, i) => {
      for await (const text of (await ways[i % 3]!()).body!.pipeThrough(new TextDecoderStream())) texts[i] += text
    })
    await until("the first events", () => texts.every((text) => text.includes("early")))
    await poll(chats, "c")
    assert.ok(readsOf("ada") <= 3, `${readsOf("ada")} live reads`)
    gate.resolve()
    await Promise.all([own, ...tabs])
    for (const text of texts) assert.deepEqual(text.match(/"delta":"\w+/g), ['"delta":"early', '"delta":"late'])
  })

  it("borrow live reads beyond the share of their prefix, until a node lacks room", async () => {
    const { chatsOf, readsOf, create } = openUsers({}, 37)
    const ids = [["bob", "c"], ...range(0, 34).map((i) => ["ada", `c${i}`]), ["eve", "c"]] as [string, string][]
    const follows = await Promise.all(ids.map(([user, id]) => create(chatsOf(user), id)))
    const views = follows.slice(0, -1).map((follow) => follow())
    await until("the reads", () => readsOf("ada") === 34 && readsOf("bob") === 1)
    const [gate, body] = [deferred(), { id: "answer", messages: [message("q")] }]
    const own = await chatsOf("ada").answer(body, () => streamOf(...say("early"), gate.promise, ...say("late")))
    const texts = [own.text(), (await chatsOf("ada").resume("answer")).text()]
    await until("the reads of the answer", () => readsOf("ada") === 36)

    views.push(follows.at(-1)!())
    // One read is that of the run.
    await until("room for another prefix", () => readsOf("ada") <= 33 && readsOf("eve"))
    gate.resolve()
    for (const text of texts) assert.deepEqual((await text).match(/"delta":"\w+/g), ['"delta":"early', '"delta":"late'])
    await Promise.all(ids.map(([user, id]) => chatsOf(user).setMetadata(id, { id })))
    assert.deepEqual(
      (await Promise.all(views)).map((view) => view?.metadata),
      ids.map(([, id]) => ({ id })),
    )
  })
})
