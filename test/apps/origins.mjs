// Uses a node with default settings from a page on localhost and from a foreign page. Usage:
//   node origins.mjs NODE_ORIGIN
import assert from "node:assert/strict"
import { once } from "node:events"
import { createServer } from "node:http"
import { chromium } from "playwright-core"

const [origin] = process.argv.slice(2)
const site = createServer((_, response) => response.writeHead(200, { "Content-Type": "text/html" }).end("<p>page"))
await once(site.listen(0, "127.0.0.1"), "listening")

// Both pages come from loopback, so only the node can stop the foreign one. Playwright's routes would turn the cache off.
const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM,
  args: ["--host-resolver-rules=MAP site.example 127.0.0.1, MAP node.test 127.0.0.1", "--no-proxy-server"],
})
async function open(host) {
  const page = await browser.newPage()
  await page.goto(`http://${host}:${site.address().port}/`)
  return page
}

const url = `${origin}/v1/stream/script`
const local = await open("localhost")
const reads = await local.evaluate(async (url) => {
  const write = (method, body) => fetch(url, { method, body, headers: { "Content-Type": "text/javascript" } })
  const read = async (offset) => (await fetch(`${url}?offset=${offset}`)).text()
  const tail = (await write("PUT", "a")).headers.get("Stream-Next-Offset")
  const reads = [await read(-1), await read(tail)]
  await write("POST", "b")
  reads.push(await read(-1), await read(tail))
  await write("DELETE")
  await write("PUT", "window.secret = 1;")
  return [...reads, await read(-1)]
}, url)
assert.deepEqual(reads, ["a", "", "ab", "b", "window.secret = 1;"])

async function abilities(url) {
  const works = (request) => request.then((response) => response.ok, () => false)
  const script = Object.assign(document.createElement("script"), { src: url })
  await new Promise((resolve) => document.head.append(Object.assign(script, { onload: resolve, onerror: resolve })))
  await fetch(`${url}-text`, { method: "POST", mode: "no-cors", body: location.hostname }) // needs no preflight
  return {
    script: window.secret === 1,
    read: await works(fetch(url)),
    list: await works(fetch(new URL("/v1/streams", url))),
    delete: await works(fetch(url, { method: "DELETE" })),
  }
}
await fetch(`${url}-text`, { method: "PUT", headers: { "Content-Type": "text/plain" } })
const foreign = await open("site.example")
for (const host of ["127.0.0.1", "node.test"]) { // Only the first gets the header Sec-Fetch-Site.
  const got = await foreign.evaluate(abilities, url.replace("127.0.0.1", host))
  assert.deepEqual(got, { script: false, read: false, list: false, delete: false })
}
assert.deepEqual(await local.evaluate(abilities, url), { script: true, read: true, list: true, delete: true })
assert.equal(await (await fetch(`${url}-text`)).text(), "localhost")

await browser.close()
site.close()
console.log("all checks passed")
