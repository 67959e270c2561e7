// The handler responds as sdk/chat-routes.json specifies. sdk/chat-routes.md explains this file.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import type { UIMessage, UIMessageChunk } from "ai"
import routes from "../../../chat-routes.json" with { type: "json" }
import { type ChatsOptions, createChats } from "../../src/adapters/ai-sdk.ts"
import { path } from "../../src/index.ts"
import { setTimes } from "../times.ts"
import { connect } from "./cluster.ts"
import { question } from "./pages.ts"
import { aborted, streamOf, timeout, unique } from "./support.ts"

interface Store {
  messages?: boolean
  isAnswering?: boolean
  log?: unknown[]
  isBlocked?: boolean
  fails?: { status: number; reason?: string; reads?: boolean }
}

interface Case {
  store: string
  request: string
  headers?: Record<string, string>
  body?: unknown
  text?: string
  hex?: string
  ask?: object
  reason?: string
  status?: number
  says?: string
  only?: string
}

const { reasons, stores, cases } = routes as unknown as {
  reasons: Record<string, { status: number }>
  stores: Record<string, Store>
  cases: Record<string, Case>
}
const mainstem = connect()
const api = "http://app.test/api/chat"
const finish = () => streamOf<UIMessageChunk>({ type: "finish" })
const expand = (text: string) => text.replace(/<(\d+) (.)>/g, (_, count: string, one: string) => one.repeat(+count))

function failing({ status, reason, reads }: NonNullable<Store["fails"]>): typeof fetch {
  return async (url, init) => (reads || init?.method ? Response.json({ reason }, { status }) : fetch(url, init))
}

/** Returns chats in a state, and the function that ends their work. */
async function prepare(store: Store) {
  const work: Promise<unknown>[] = []
  const prefix = `${unique()}/`
  const options: ChatsOptions = {
    prefix,
    pageTools: [],
    maxFileBytes: 1000,
    maxContextBytes: 200_000,
  }
  Object.assign(options, { onError() {}, waitUntil: work.push.bind(work) })
  const chats = createChats(mainstem, options)
  if (store.messages) await chats.addMessages("c", routes.messages as UIMessage[])
  if (store.log) await mainstem.appendAll(`${prefix}c/log`, store.log, { create: true })
  if (store.isBlocked) await mainstem.deletePrefix(prefix, { blockSeconds: 3600 })
  if (store.isAnswering) await chats.start(question("c", "q"), (signal) => streamOf<UIMessageChunk>(aborted(signal)))
  const client = store.fails ? connect({ fetch: failing(store.fails), retrySeconds: 0 }) : mainstem
  async function end() {
    if (store.isAnswering) await chats.stop("c")
    await Promise.all(work)
  }
  return { chats: createChats(client, options), end }
}

function requestOf({ request, headers, body, text, hex, ask }: Case): Request {
  const [method, url] = expand(request).replace("API", api).split(" ")
  const fields = ask && Object.entries({ ...routes.ask, ...ask }).filter(([, value]) => value !== null)
  const content = text ?? JSON.stringify(fields ? Object.fromEntries(fields) : body)
  const init = { method, headers: { "Content-Type": "application/json", ...headers } }
  return new Request(url!, { ...init, body: hex ? Buffer.from(hex, "hex") : content && expand(content) })
}

describe("the specification of the routes", { concurrency: 8, timeout }, () => {
  for (const [name, one] of Object.entries(cases).filter(([, { only }]) => only !== "python")) {
    it(name, async () => {
      setTimes({ expectedMs: 50 })
      const { chats, end } = await prepare(stores[one.store]!)
      const response = await chats.handle(requestOf(one), finish, { api: "/api/chat", maxBodyBytes: 256 * 1024 })
      const text = await response.text()
      await end()
      const reason = response.headers.get("Mainstem-Reason") ?? undefined
      assert.deepEqual([response.status, reason], [one.status ?? reasons[one.reason!]!.status, one.reason], text)
      assert.ok(text.includes(one.says ?? ""), text)
    })
  }

  it("names the account of its folder, and accepts it", async () => {
    const chats = createChats(mainstem, { prefix: path`users/${routes.account.user}/chats/` })
    for (const url of [`${api}?mainstem-account=`, `${api}/c/stream?after=&mainstem-account=`]) {
      const view = (await (await chats.handle(new Request(url), finish)).json()) as { account: string }
      assert.equal(view.account, routes.account.is)
      assert.equal((await chats.handle(new Request(url + view.account), finish)).status, 200)
    }
  })

  it("refuses the message of another account in a route that has parsed the body", async () => {
    const { chats } = await prepare({})
    const response = await chats.answer({ ...question("c", "q"), mainstem: { account: "other" } }, finish)
    assert.deepEqual([response.status, (await chats.list()).chats], [403, []])
  })

  it("gives each ID its own chat", async () => {
    const { chats, end } = await prepare({})
    const send = (request: string, more?: Partial<Case>) =>
      chats.handle(requestOf({ store: "", request, ...more }), finish)
    for (const id of routes.ids) {
      const url = `API/${encodeURIComponent(id)}/stream`
      const uploaded = (await (await send(`PUT ${url}?mainstem-file`, { text: id })).json()) as object
      const parts = [{ type: "file", mediaType: "text/plain", ...uploaded }]
      await (await send("POST API", { ask: { id, messages: [{ id: "q", role: "user", parts }] } })).text()
      const page = (await (await send(`GET ${url}?after=`)).json()) as { messages: [{ parts: [{ url: string }] }] }
      assert.equal(await (await send(`GET ${new URL(page.messages[0].parts[0].url, api).href}`)).text(), id)
    }
    await end()
    assert.deepEqual((await chats.list()).chats.map(({ id }) => id).sort(), routes.ids.toSorted())
  })

  it("gives a download its name and its charset", async () => {
    const { chats, end } = await prepare({})
    const send = (request: string, more?: Partial<Case>) =>
      chats.handle(requestOf({ store: "", request, ...more }), finish)
    for (const [i, { type, filename, responds }] of routes.downloads.entries()) {
      const url = `API/${i}/stream?mainstem-file`
      const uploaded = await send(`PUT ${url}`, { text: "x", headers: { "Content-Type": type } })
      const part = { type: "file", mediaType: "text/plain", filename, ...((await uploaded.json()) as { url: string }) }
      await (
        await send("POST API", { ask: { id: `${i}`, messages: [{ id: "q", role: "user", parts: [part] }] } })
      ).text()
      const { headers } = await send(`GET ${url}=${part.url.split(":")[1]}`)
      for (const [header, value] of Object.entries(responds)) assert.equal(headers.get(header), expand(value))
    }
    await end()
  })
})
