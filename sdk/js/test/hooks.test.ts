// The hook without a renderer: its bundle gets the functions below in place of React. The tests of the examples use React.
import assert from "node:assert/strict"
import { symlinkSync } from "node:fs"
import { join } from "node:path"
import { it } from "node:test"
import { build } from "esbuild"
import type * as hooks from "../src/adapters/react.ts"
import { directory } from "./cluster.ts"
import { handlerOf, recording } from "./devices.ts"
import { Agent, message, openServer, summary } from "./pages.ts"
import type * as renderer from "./renderer.ts"
import { deferred, timeout, unique, until } from "./support.ts"

async function load() {
  const [root, outfile] = [join(import.meta.dirname, ".."), join(directory, "hooks/bundle.mjs")]
  const stdin = { contents: 'export * from "./src/adapters/react.ts"; export { mount } from "react"', resolveDir: root }
  await build({ stdin, outfile, alias: { react: join(root, "test/renderer.ts") }, external: ["ai"], bundle: true, format: "esm" })
  symlinkSync(join(root, "node_modules"), join(directory, "hooks/node_modules"))
  return (await import(outfile)) as typeof hooks & typeof renderer
}

it("useSharedChat takes the latest options, and carries nothing to another ID", { timeout }, async (t) => {
  const { mount, useSharedChat } = await load()
  const [first, second, agent, gate, { chats, idle }] = [unique(), unique(), new Agent(), deferred(), openServer()]
  agent.gate = gate.promise
  await chats.addMessages(second, [message("other")])
  const record = recording(handlerOf(chats, agent.generate))
  const Chat = ({ id, model }: { id: string; model: string }) => useSharedChat({ id, fetch: record.fetch, body: { model } })
  const page = mount(Chat, { id: first, model: "small" })
  t.after(page.unmount)
  const shows = (text: string) => until(text, () => `${page.result.status} ${summary(page.result.messages).join()}` === text)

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
  const bodies = record.requests.filter(({ method }) => method === "POST").map(({ body }) => JSON.parse(body as string) as { model: string })
  assert.deepEqual([bodies.map(({ model }) => model), page.result.metadata], [["large"], { pin: true }])
})
