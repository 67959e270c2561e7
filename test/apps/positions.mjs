// @ts-check
// A tab follows each position with the official client and with a plain EventSource, and the module of the guide
// loads older pages. The node has another origin and needs a token. Usage:
//   node positions.mjs NODE_ORIGIN TOKEN
import assert from "node:assert/strict"
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { createServer } from "node:http"
import { setTimeout as sleep } from "node:timers/promises"
import { build } from "esbuild"
import { openPage } from "./chromium.mjs"

const [origin, token] = process.argv.slice(2)
const url = `${origin}/streams/chat`, authorization = `Bearer ${token}`

/** @type {(method: string, body: unknown, headers?: Record<string, string>, target?: string) => Promise<void>} */
async function send(method, body, headers = {}, target = url) {
  const response = await fetch(target, {
    method, body: JSON.stringify(body), headers: { authorization, "Content-Type": "application/json", ...headers },
  })
  assert.ok(response.ok, await response.text())
}

const client = await build({
  stdin: { contents: `export { stream } from "@durable-streams/client"`, resolveDir: process.cwd() },
  bundle: true, globalName: "official", write: false,
})
const guide = readFileSync(new URL("../../docs/guides/long-streams.md", import.meta.url), "utf8")
const history = await build({
  stdin: {
    contents: guide.split("```js file=history.js")[1].split("```")[0]
      .replace(`"http://127.0.0.1:4437"`, `"${origin}", token: "${token}"`).replaceAll(`"chat"`, `"long"`),
    resolveDir: process.cwd(),
  },
  alias: { "@mainstem/sdk/browser": "../../sdk/js/src/browser.ts" },
  nodePaths: ["node_modules"], bundle: true, format: "esm", write: false,
})
const dashboard = await build({
  stdin: { contents: `export { Reader } from "../../sdk/js/src/browser.ts"`, resolveDir: process.cwd() },
  nodePaths: ["node_modules"], bundle: true, globalName: "mainstem", write: false,
})
/** @type {Record<string, string>} */
const pages = {
  "/dashboard": `<script>${dashboard.outputFiles[0].text}
    var rows = [], failures = []
    // The client retries after a timeout, which would hide a request that has stalled.
    const watched = (url, init) => fetch(url, init).catch((error) => {
      if (init.signal.reason?.message === "timeout") failures.push(url)
      throw error
    })
    const reader = new mainstem.Reader({ url: "${origin}", token: "${token}", fetch: watched })
    async function show(i) {
      for await (const value of reader.messages("status/" + i, { from: { tail: 1 } })) rows.push(value)
    }
    for (let i = 0; i < 20; i++) show(i).catch((error) => failures.push(String(error)))</script>`,
  "/": `<script>${client.outputFiles[0].text}
    var received = {}
    async function follow(url, token, offset) {
      const list = (reader) => (received[offset + " " + reader] = [])
      const plain = list("EventSource")
      new EventSource(url + "?" + new URLSearchParams({ token, offset, live: "sse" }))
        .addEventListener("data", ({ data }) => plain.push(...JSON.parse(data)))
      for (const live of ["sse", "long-poll"]) {
        const messages = list(live)
        const response = await official.stream({ url, offset, live, headers: { Authorization: "Bearer " + token } })
        response.subscribeJson((batch) => void messages.push(...batch.items))
      }
    }</script>`,
  "/guide": `<button id="older">Older</button><div id="messages"></div>
    <script type="module">${history.outputFiles[0].text}</script>`,
}
const server = createServer((request, response) => response.writeHead(200, { "Content-Type": "text/html" }).end(pages[request.url ?? ""]))
await once(server.listen(0, "127.0.0.1"), "listening")
const site = `http://localhost:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`

await send("PUT", [0, 1])
await send("POST", [2, 3], { "Stream-Checkpoint": "answer" })
await sleep(5) // Times have a resolution of one millisecond.
await send("POST", [4])
const [{ time }] = await (await fetch(`${url}?before=now&limit=1&view=appends&token=${token}`)).json()
const firstMessages = { "tail:1": 4, "index:3": 2, [`time:${time.replace("Z", "+00:00")}`]: 4, "checkpoint:answer": 2 }
let next = 5
for (const [offset, first] of Object.entries(firstMessages)) { // A page has at most six connections to the node.
  const page = await openPage(site)
  await page.evaluate(`follow(${JSON.stringify(url)}, "${token}", "${offset}")`)
  for (const appends of [false, true]) {
    if (appends) await send("POST", [next++])
    await page.waitForFunction(`Object.values(received).every((list) => list.at(-1) === ${next - 1})`, null, { polling: 20 })
  }
  const want = Array.from({ length: next - first }, (_, i) => first + i)
  assert.deepEqual(Object.values(await page.evaluate("received")), [want, want, want], offset)
  await page.close()
}

// More reads than the tab has connections start at once, and each needs a preflight.
const numbers = Array.from({ length: 20 }, (_, i) => i)
for (const i of numbers) await send("PUT", [i], {}, `${origin}/v1/stream/status/${i}`)
const board = await openPage(`${site}/dashboard`)
await board.waitForFunction("rows.length === 20 || failures.length", null, { polling: 20 })
assert.deepEqual(await board.evaluate("[failures, rows.sort((a, b) => a - b)]"), [[], numbers])
await board.close()

const texts = Array.from({ length: 160 }, (_, i) => `message ${i}`), long = `${origin}/v1/stream/long`
await send("PUT", [], {}, long)
for (let i = 0; i < texts.length; i += 20) await send("POST", texts.slice(i, i + 20).map((text) => ({ text })), {}, long)
const chat = await openPage(`${site}/guide`), items = chat.locator("#messages p")
await items.last().waitFor()
assert.deepEqual(await items.allTextContents(), texts.slice(100))
await send("POST", { text: "live" }, {}, long)
await items.nth(60).waitFor()
for (const count of [121, 161]) {
  await chat.locator("#older").click()
  await items.nth(count - 1).waitFor()
}
assert.ok(await chat.locator("#older").isHidden())
assert.deepEqual(await items.allTextContents(), [...texts, "live"])
console.log("all checks passed")
