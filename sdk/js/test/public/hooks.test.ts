// The hook without a renderer: its bundle gets the functions below in place of React. The tests of the examples use
// React.
import assert from "node:assert/strict"
import { symlinkSync } from "node:fs"
import { join } from "node:path"
import { it } from "node:test"
import { build } from "esbuild"
import type * as hooks from "../../src/adapters/react.ts"
import { directory } from "./cluster.ts"
import { handlerOf, loseRequest, memory, recording } from "./devices.ts"
import { Agent, message, openServer, summary } from "./pages.ts"
import type * as renderer from "./renderer.ts"
import { deferred, timeout, unique, until } from "./support.ts"

let bundle: ReturnType<typeof buildBundle> | undefined
const load = () => (bundle ??= buildBundle())

async function buildBundle() {
  const [root, outfile] = [join(import.meta.dirname, "../.."), join(directory, "hooks/bundle.mjs")]
  const stdin = { contents: 'export * from "./src/adapters/react.ts"; export { mount } from "react"', resolveDir: root }
  await build({
    stdin,
    outfile,
    alias: { react: join(root, "test/public/renderer.ts") },
    external: ["ai"],
    bundle: true,
    format: "esm",
  })
  symlinkSync(join(root, "node_modules"), join(directory, "hooks/node_modules"))
  return (await import(outfile)) as typeof hooks & typeof renderer
}

it("useSharedChat takes the latest options, and carries nothing to another ID", { timeout }, async (t) => {
  const { mount, useSharedChat } = await load()
  const [first, second, agent, gate, { chats, idle }] = [unique(), unique(), new Agent(), deferred(), openServer()]
  agent.gate = gate.promise
  await chats.addMessages(second, [message("other")])
  const record = recording(handlerOf(chats, agent.generate))
  const Chat = ({ id, model }: { id: string; model: string }) =>
    useSharedChat({ id, user: null, fetch: record.fetch, body: { model } })
  const page = mount(Chat, { id: first, model: "small" })
  t.after(page.unmount)
  const shows = (text: string) =>
    until(text, () => `${page.result.status} ${summary(page.result.messages).join()}` === text)

  await shows("ready ")
  const { send } = page.result
  page.render({ id: first, model: "large" })
  assert.deepEqual([page.result.send, page.result.status], [send, "ready"])
  await send({ text: "slow" })
  await shows("streaming slow,re ")
  await page.result.setMetadata({ large: "x".repeat(300) })
  assert.equal(page.result.failed.length, 1)

  const pinned = page.result.setMetadata({ pin: true })
  page.render({ id: second, model: "tiny" })
  const { status, messages, error, failed, pending, metadata } = page.result
  assert.deepEqual([status, messages, error, failed, pending, metadata], ["loading", [], undefined, [], [], {}])
  await shows("ready other")
  await page.result.stop()
  gate.resolve()
  await Promise.all([pinned, idle()])
  page.render({ id: first, model: "tiny" })
  await shows("ready slow,re slow")
  const bodies = record.requests
    .filter(({ method }) => method === "POST")
    .map(({ body }) => JSON.parse(body as string) as { model: string })
  assert.deepEqual([bodies.map(({ model }) => model), page.result.metadata], [["large"], { pin: true }])
})

/** Returns a tab whose cookie selects the folder of its user. Its writes are lost until `isOnline` is set. */
async function openTab() {
  const [id, agent] = [unique(), new Agent()]
  const servers = { ada: openServer({ prefix: `${unique()}/` }), bob: openServer({ prefix: `${unique()}/` }) }
  await servers.ada.chats.addMessages(id, [message("secret")])
  const tab = { id, servers, cookie: "ada" as keyof typeof servers, isOnline: false, writes: [] as string[] }
  const send: typeof fetch = (url, init) => {
    if (init?.method) tab.writes.push(tab.cookie)
    return init?.method && !tab.isOnline
      ? loseRequest()
      : handlerOf(servers[tab.cookie].chats, agent.generate)(url, init)
  }
  return Object.assign(tab, { fetch: send })
}

for (const change of ["with the same chat", "with another chat", "after a reload"]) {
  it(`useSharedChat gives the next user of a tab nothing of the previous one, ${change}`, { timeout }, async (t) => {
    const { mount, useSharedChat } = await load()
    const [tab, values] = [await openTab(), new Map<string, string>()]
    const ada = { id: tab.id, user: "ada", fetch: tab.fetch, storage: memory(values) }
    const page = mount(useSharedChat, ada)
    t.after(page.unmount)
    await until("the history", () => page.result.messages.length)
    const { send } = page.result
    const sent = send({ text: "unsent" })
    await until("the lost request", () => page.result.isReconnecting)

    const storage = change === "after a reload" ? memory(new Map(values)) : ada.storage
    Object.assign(tab, { cookie: "bob", isOnline: true })
    page.render({ ...ada, user: "bob", id: change === "with another chat" ? unique() : tab.id })
    if (storage !== ada.storage) {
      page.render({ ...ada, user: "bob", id: unique(), storage })
      page.render({ ...ada, user: "bob", storage })
    }
    const shown = () => [summary(page.result.messages), page.result.pending, page.result.failed]
    assert.deepEqual(shown(), [[], [], []])
    assert.deepEqual([await sent, await send({ text: "late" })], [false, false])
    await until("the empty chat", () => page.result.status === "ready")
    assert.deepEqual([shown(), tab.writes.includes("bob")], [[[], [], []], false])

    tab.cookie = "ada"
    page.render({ ...ada, storage })
    if (storage === ada.storage) assert.equal(await page.result.failed[0]!.retry(), true)
    await until(
      "the answer",
      () => page.result.status === "ready" && summary(page.result.messages).join() === "secret,unsent,re unsent",
    )
    await tab.servers.ada.idle()
  })
}

it("useSharedChat keeps to its user if another tab changes the cookie", { timeout }, async (t) => {
  const { mount, useSharedChat } = await load()
  const tab = Object.assign(await openTab(), { isOnline: true })
  const ada = { id: tab.id, user: "ada", fetch: tab.fetch, storage: memory() }
  const page = mount(useSharedChat, ada)
  t.after(page.unmount)
  await until("the history", () => page.result.messages.length)

  tab.cookie = "bob"
  assert.equal(await page.result.setMetadata({ pin: true }), false)
  page.render({ ...ada, id: unique() })
  assert.equal(await page.result.send({ text: "draft" }), false)
  assert.match(page.result.failed[0]!.error.message, /^Another user has signed in/)
  assert.deepEqual((await tab.servers.bob.chats.list()).chats, [])

  tab.cookie = "ada"
  assert.equal(await page.result.failed[0]!.retry(), true)
  await until("the answer", () => summary(page.result.messages).join() === "draft,re draft")
  await tab.servers.ada.idle()
})

it("useChatList gives the next user of a tab nothing of the previous one", { timeout }, async (t) => {
  const { mount, useChatList } = await load()
  const tab = await openTab()
  const page = mount(useChatList, { user: "ada", fetch: tab.fetch })
  t.after(page.unmount)
  await until("the list", () => page.result.chats?.length)
  tab.cookie = "bob"
  page.render({ user: "bob", fetch: tab.fetch })
  assert.equal(page.result.chats, undefined)
  await until("the empty list", () => page.result.chats?.length === 0)
})
