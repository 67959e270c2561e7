// Opens the pages of the manual behind proxies, and a page that uses a cookie and a plain EventSource without
// a proxy. The Go test stops and starts the nodes. Usage:
//   node pages.mjs PAGE_ADDRESS NODE_ORIGIN TOKEN
import assert from "node:assert/strict"
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { createServer, request as forward } from "node:http"
import { pipeline } from "node:stream"
import { build } from "esbuild"
import { openPage } from "./chromium.mjs"
import { until } from "./expect.mjs"

const [address, origin, token] = process.argv.slice(2)
const authorization = `Bearer ${token}`, json = { "Content-Type": "application/json" }
const file = (path) => readFileSync(new URL(`../../${path}`, import.meta.url), "utf8")
const block = (path, start) => file(path).split(start)[1].split("```")[0]

// startProxy answers 502 while the node is down, with the CORS header that lets a page see the status.
async function startProxy() {
  const proxy = { failures: 0 }
  const server = createServer((request, response) => {
    const options = { method: request.method, headers: { ...request.headers, authorization }, agent: false }
    request.pipe(forward(origin + request.url, options, (answer) => {
      pipeline(answer, response.writeHead(answer.statusCode, answer.headers), () => {})
    }).on("error", () => {
      if (response.headersSent) return response.destroy()
      proxy.failures++
      response.writeHead(502, { "Access-Control-Allow-Origin": "*" }).end()
    }))
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  return Object.assign(proxy, { origin: `http://127.0.0.1:${server.address().port}` })
}

const proxies = await Promise.all(Array.from({ length: 4 }, startProxy))
const [web, tutorial, rails, react] = proxies.map((proxy) => proxy.origin)
const follow = await build({
  stdin: {
    contents: block("docs/guides/ai.md", "```js file=follow.js").replace("http://127.0.0.1:4437", react),
    resolveDir: process.cwd(),
  },
  bundle: true, globalName: "guide", write: false,
})
const pages = {
  [`/web?stream=${web}/v1/stream/answer`]: file("examples/web/index.html"),
  "/tutorial": block("docs/tutorial.md", "```html file=chat.html").replace("http://127.0.0.1:4437", tutorial),
  "/rails": block("docs/guides/rails.md", "show.html.erb %>").replace("<%= @stream_url %>", `${rails}/v1/stream/chat?a=b`),
  "/react": `<p id="messages"></p><script>${follow.outputFiles[0].text}
    guide.follow("chat", (all) => messages.append(...all.map((m) => m.text)), new AbortController().signal)
    </script>`,
  "/plain": `<p id="messages"></p><script>
    const events = new EventSource("${origin}/v1/stream/chat?offset=-1&live=sse", { withCredentials: true })
    events.addEventListener("data", ({ data }) => messages.append(...JSON.parse(data).map((m) => m.text)))
    var withoutEvents = 0, isEmpty = false
    events.onopen = () => (isEmpty = true)
    events.addEventListener("control", () => (isEmpty = false))
    events.onerror = () => (withoutEvents += isEmpty, isEmpty = false)
    </script>`,
}
await once(createServer((request, response) => {
  response.writeHead(200, { "Content-Type": "text/html", "Set-Cookie": `session=${token}` }).end(pages[request.url])
}).listen(address.split(":")[1], "127.0.0.1"), "listening")

const bodies = (text) => ({ chat: JSON.stringify({ text }), answer: JSON.stringify(text) })
for (const [name, body] of Object.entries(bodies("one"))) {
  const response = await fetch(`${origin}/v1/stream/${name}`, { method: "PUT", headers: { ...json, authorization }, body })
  assert.equal(response.status, 201)
}
const tabs = await Promise.all(Object.keys(pages).map((path) => openPage(`http://${address}${path}`)))
const plain = tabs.at(-1)

async function expectText(want) {
  for (const tab of tabs) {
    const list = tab.locator("#answer, #messages")
    await list.filter({ hasText: want.at(-1) }).waitFor()
    assert.equal(await list.textContent(), want.join(""), tab.url())
  }
}

await expectText(["one"])
console.log("the pages are live")
await until("a 502 for each page", () => proxies.every((proxy) => proxy.failures > 0))
console.log("the pages got 502")
await plain.waitForFunction("withoutEvents > 0", null, { polling: 50 })
console.log("the EventSource got a temporary error")

// The appends need the cookie and a preflight. Producer headers make their repetition safe.
const headers = { ...json, baggage: "a=b", "sentry-trace": "1", "Producer-Id": "p", "Producer-Epoch": "0", "Producer-Seq": "0" }
for (const [name, body] of Object.entries(bodies("two"))) {
  const append = () => plain.evaluate(([url, options]) => fetch(url, options).then((response) => response.status),
    [`${origin}/v1/stream/${name}`, { method: "POST", credentials: "include", headers, body }])
  let status
  while ((status = await append()) === 503) await plain.waitForTimeout(200)
  assert.ok(status === 200 || status === 204, `got ${status}`)
}
await expectText(["one", "two"])

// Without the proxy, the URL has no valid credential, like one that has expired.
pages["/refused"] = pages["/rails"].replace(rails, origin)
assert.ok(await tabs[Object.keys(pages).indexOf("/rails")].locator("#refused").isHidden())
await (await openPage(`http://${address}/refused`)).getByRole("alert").waitFor()

// * is in the list too. It permits a page of another origin to send requests, but not with a cookie.
const other = await openPage(`http://${address.replace("127.0.0.1", "localhost")}/`)
const read = (credentials) => other.evaluate(([url, credentials]) => fetch(url, { credentials })
  .then((response) => response.status, (error) => error.name), [`${origin}/v1/stream/chat`, credentials])
assert.deepEqual([await read("omit"), await read("include")], [401, "TypeError"])
console.log("all checks passed")
