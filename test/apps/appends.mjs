// @ts-check
// Appends with fetch and with the package, in Node.js and in Chromium, and checks that the fast path serves the
// appends. The pages have another origin than the nodes. Usage:
//   node appends.mjs COUNT ORIGIN=TOKEN...
import assert from "node:assert/strict"
import { once } from "node:events"
import { createServer } from "node:http"
import { runInThisContext } from "node:vm"
import { build } from "esbuild"
import { openPage } from "./chromium.mjs"

const [count, ...nodes] = process.argv.slice(2)
const bundle = await build({
  entryPoints: ["../../sdk/js/src/mainstem.ts"], nodePaths: ["node_modules"], bundle: true, globalName: "sdk", write: false,
})
const script = `${bundle.outputFiles[0].text}
  async function withFetch(origin, token) {
    const url = origin + "/v1/stream/" + crypto.randomUUID()
    const headers = { "Content-Type": "application/json", ...(token && { Authorization: "Bearer " + token }) }
    await fetch(url, { method: "PUT", headers })
    const cache = globalThis.process ? "no-store" : "default" // Node.js then adds Pragma, and Chromium preflights.
    for (let i = 0; i < ${count}; i++) await (await fetch(url, { method: "POST", headers, cache, body: "1" })).text()
  }
  async function withPackage(origin, token) {
    const writer = await new sdk.Mainstem({ url: origin, ...(token && { token }) }).writer(crypto.randomUUID())
    for (let i = 0; i < ${count}; i++) await writer.write(i)
    await writer.close()
  }`
const server = createServer((_, response) => response.setHeader("Content-Type", "text/html").end())
await once(server.listen(0, "127.0.0.1"), "listening")
const page = await openPage(`http://localhost:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`)
await page.addScriptTag({ content: script })
runInThisContext(script)

/** @type {(origin: string, token: string) => Promise<number>} */
async function fastRequests(origin, token) {
  const response = await fetch(`${origin}/metrics`, { headers: token ? { Authorization: `Bearer ${token}` } : {} })
  return Number(/^mainstem_http_fast_path_requests_total\S* (\S+)$/m.exec(await response.text())?.[1])
}

/** @type {Record<string, (code: string) => Promise<unknown>>} */
const runtimes = { "Node.js": runInThisContext, Chromium: (code) => page.evaluate(code) }
for (const [origin, token] of nodes.map((node) => node.split("="))) {
  for (const [runtime, run] of Object.entries(runtimes)) {
    for (const client of ["withFetch", "withPackage"]) {
      const before = await fastRequests(origin, token)
      await run(`${client}("${origin}", "${token}")`)
      const fast = (await fastRequests(origin, token)) - before
      console.log(`${runtime} ${client}, ${token ? "with" : "no"} token: ${fast} of ${count} appends were fast`)
      assert.ok(fast > 0)
    }
  }
}
console.log("all checks passed")
