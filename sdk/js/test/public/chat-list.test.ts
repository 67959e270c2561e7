// The list of chats on the server and in a tab.
import assert from "node:assert/strict"
import { describe, it, type TestContext } from "node:test"
import { ChatList, type ChatListState, type Chats, type ListedChat } from "../../src/adapters/ai-sdk.ts"
import { InvalidRequestError, NotFoundError, path } from "../../src/index.ts"
import { connect } from "./cluster.ts"
import { Agent, answer, approve, expire, message, openServer, question, routesOf, say, switchable } from "./pages.ts"
import { aborted, range, streamOf, timeout, unique, until } from "./support.ts"

const mainstem = connect()
const rows = (chats: ListedChat[] = []) => chats.map(({ id, title, state }) => `${id} ${title} ${state}`)

const kindsOfNodes: Record<string, typeof fetch> = {
  "today's nodes": fetch,
  "older nodes": (url, init) => {
    const headers = new Headers(init?.headers)
    headers.delete("Stream-Labels")
    return fetch(url, { ...init, headers })
  },
}

function follow(t: TestContext, chats: Chats, limit?: number) {
  const network = switchable((url, init) => chats.serveList(new Request(`http://localhost${url as string}`, init)))
  const page = { list: new ChatList({ user: null, fetch: network.fetch, limit }), state: {} as ChatListState, network }
  t.after(page.list.follow((state) => (page.state = state)))
  const shows = (...want: string[]) =>
    until(want.join(), () => page.state.chats && rows(page.state.chats).join() === want.join())
  return Object.assign(page, { shows })
}

describe("the list of chats", { concurrency: true, timeout }, () => {
  for (const [nodes, send] of Object.entries(kindsOfNodes)) {
    it(`follows titles and states with ${nodes}`, async (t) => {
      const [prefix, agent] = [path`${unique()}/${"ä@example.com"}/`, new Agent()]
      const open = () => openServer({ prefix }, { fetch: send, retrySeconds: Infinity })
      const [{ chats, errors, idle }, sidebar] = [open(), follow(t, open().chats)]
      await sidebar.shows()
      const page = agent.open("a/ü*", routesOf(chats, agent.generate))
      await page.sendMessage({ text: "pay \n now" })
      await sidebar.shows("a/ü* pay now needs-approval")
      await approve(page)
      await sidebar.list.rename("a/ü*", " <b>Rent</b> & 5% ")
      const paid = "a/ü* <b>Rent</b> & 5% idle"
      await sidebar.shows(paid)

      // This server dies, and nobody opens its chat.
      const network = switchable(send)
      const dying = openServer({ prefix }, { fetch: network.fetch, retrySeconds: 0 })
      const name = await dying.chats.start(question("b", "q"), (signal) => streamOf(...say("a"), aborted(signal)))
      await sidebar.shows("b q running", paid)
      network.fail()
      await expire(name)
      await sidebar.shows("b q failed", paid)

      await page.sendMessage({ text: "fail" })
      await sidebar.shows("a/ü* <b>Rent</b> & 5% failed", "b q failed")
      await sidebar.list.remove("a/ü*")
      await sidebar.shows("b q failed")
      await idle()
      assert.deepEqual(errors.map(String), ["Error: overloaded"])
    })
  }

  it("returns each chat once in pages, with one request for a page", async (t) => {
    const prefix = `${unique()}/`
    let requests = 0
    const { chats } = openServer({ prefix }, { fetch: (url, init) => (requests++, fetch(url, init)) })
    await Promise.all(range(0, 7).map((i) => chats.addMessages(`c~${i}`, [message(`q${i}`)])))
    for (const name of ["x", "x/y/log", "%FF/log"]) await mainstem.create(prefix + name)
    await chats.stop("none")
    const { chats: whole } = await chats.list()
    assert.deepEqual(
      whole.map(({ time }) => time),
      whole
        .map(({ time }) => time)
        .sort()
        .reverse(),
    )
    assert.deepEqual(
      rows(whole).sort(),
      range(0, 7).map((i) => `c~${i} q${i} idle`),
    )

    const pages = []
    requests = 0
    for (let before: string | undefined = ""; before !== undefined; { before } = pages.at(-1)!) {
      pages.push(await chats.list({ before, limit: 3 }))
    }
    assert.deepEqual([pages.flatMap((page) => page.chats), pages.length, requests], [whole, 3, 3])

    const sidebar = follow(t, chats, 4)
    await sidebar.shows(...rows(whole).slice(0, 4))
    assert.equal(sidebar.state.hasMore, true)
    sidebar.list.loadMore()
    await sidebar.shows(...rows(whole))
    assert.equal(sidebar.state.hasMore, false)
  })

  it("continues after a break of the network", async (t) => {
    const { chats } = openServer({ prefix: `${unique()}/` })
    const sidebar = follow(t, chats)
    await sidebar.shows()
    sidebar.network.fail()
    await chats.addMessages("c", [message("q")])
    await until("the error", () => sidebar.state.error)
    sidebar.network.recover()
    await sidebar.shows("c q idle")
    assert.equal(sidebar.state.error, undefined)
  })

  it("cuts a long question between two characters", async () => {
    const prefix = `${unique()}/`
    const { chats, idle } = openServer({ prefix })
    await chats.start({ id: "c", messages: [message("q", "user", `\ud800${"😀".repeat(1000)}`)] }, answer("a"))
    await idle()
    assert.deepEqual(rows((await chats.list()).chats), [`c \ufffd${"😀".repeat(63)} idle`])
  })

  it("reports a damaged chat, and shows the others", async () => {
    const prefix = `${unique()}/`
    const { chats, errors } = openServer({ prefix })
    await chats.addMessages("c", [message("q")])
    await mainstem.append(`${prefix}damaged/log`, "text", { create: true })
    assert.deepEqual(rows((await chats.list()).chats).sort(), ["c q idle", "damaged  failed"])
    assert.match(String(errors), /is not part of a chat/)
  })

  it("rejects wrong arguments, and creates no chat for a title", async () => {
    const { chats } = openServer({ prefix: `${unique()}/` })
    await chats.addMessages("c", [message("q")])
    const calls = [
      ...["", " ", "ü".repeat(129), "\ud800", 5 as never].map((title) => () => chats.rename("c", title)),
      ...[{ limit: 0 }, { limit: NaN }, { before: "c" }].map((options) => () => chats.list(options)),
    ]
    for (const call of calls) await assert.rejects(call, InvalidRequestError)
    await assert.rejects(chats.rename("none", "t"), NotFoundError)
    const requests = [
      ["GET", "limit=x"],
      ["DELETE", ""],
      ["PATCH", "id=c", "{"],
      ["PATCH", "id=none", '{"title":"t"}'],
      ["PUT", ""],
    ]
    const send = ([method, query, body]: string[]) =>
      chats.serveList(new Request(`http://localhost/?${query}`, { method, body }))
    assert.deepEqual(
      (await Promise.all(requests.map(send))).map(({ status }) => status),
      [400, 400, 400, 404, 405],
    )
    assert.deepEqual(rows((await chats.list()).chats), ["c q idle"])
  })
})
