// Follows one stream in the pages of two guides, while the Go test restores the node and resends the lost message.
// Usage: node restored-pages.mjs NODE_ORIGIN
import assert from "node:assert/strict"
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { createServer } from "node:http"
import { build } from "esbuild"
import { openPage } from "./chromium.mjs"

const [origin] = process.argv.slice(2)
const entryPoints = ["../../examples/notifications/page.mjs"]
const { outputFiles } = await build({ entryPoints, bundle: true, format: "esm", write: false })
const view = readFileSync("../../docs/guides/rails.md", "utf8").split("show.html.erb %>")[1].split("```")[0]
const bodies = {
  "/api/token": "unused",
  "/feed": `<body data-nodes="${origin}" data-user="ada"><ul></ul><script type="module">${outputFiles[0].text}</script>`,
  "/rails": view.replace("<%= @stream_url %>", `${origin}/v1/stream/users/ada/notifications?a=b`),
}
const server = createServer((request, response) => response.setHeader("Content-Type", "text/html").end(bodies[request.url]))
await once(server.listen(0, "127.0.0.1"), "listening")
const feed = await openPage(`http://127.0.0.1:${server.address().port}/feed`)
const rails = await openPage(`http://127.0.0.1:${server.address().port}/rails`)
for (const page of [feed, rails]) await page.getByText("two").waitFor()
console.log("the pages are live")

await feed.getByText("three").waitFor()
assert.deepEqual(await feed.locator("li").allTextContents(), ["three", "two", "one"])
await rails.getByRole("alert").waitFor()
console.log("all checks passed")
