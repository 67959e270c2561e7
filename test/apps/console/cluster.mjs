import assert from "node:assert/strict"
import { once } from "node:events"
import { createServer } from "node:http"
import { sleep } from "../expect.mjs"
import {
  adminToken, click, enter, env, finish, inspect, mainstem, nodes, open, page, see, send, texts,
} from "./browser.mjs"

let generation = 0
const webhook = createServer(async (request, response) => {
  generation = (await new Response(request).json().catch(() => ({ generation }))).generation
  response.writeHead(502).end()
}).listen(0, "127.0.0.1")
await once(webhook, "listening")
const producer = (seq, id = "checkout") => ({ "Producer-Id": id, "Producer-Epoch": 0, "Producer-Seq": seq })
const get = async (url) => (await fetch(url)).json()

for (const name of ["shop/orders", "chat/general", "sensors/berlin", "wakes", "numbers"]) await send("PUT", name)
await send("PUT", "answer-42", { delta: "Hello" }, { "Stream-Lease": 3600, "Stream-TTL": 86400 })
await send("PUT", "build.log", "ok\n".repeat(9000), { "Content-Type": "text/plain", "Stream-Closed": "true" })
await send("PUT", "__ds/subscriptions/billing",
  { type: "webhook", pattern: "shop/*", webhook: { url: `http://127.0.0.1:${webhook.address().port}/` } })
await send("PUT", "__ds/subscriptions/search-index", { type: "pull-wake", pattern: "chat/*", wake_stream: "wakes" })
await send("POST", "shop/orders", Array.from({ length: 10 }, (_, i) => ({ order: 1001 + i,
  status: ["placed", "paid", "shipped"][i % 3], city: ["Lisbon", "Osaka", "Nairobi", "Toronto"][i % 4],
  total: 19.5 + (i * 37) % 120 })), producer(0))
await mainstem("backup", "create", `${env.SCRATCH}/backups`, "--quiet")
assert.match(await mainstem("stream", "producers", "shop/orders"), /"checkout" +0 +0/)
const report = await mainstem("doctor", "--on-server", "--json").catch((error) => error.stdout)
assert.equal(JSON.parse(report).findings.find((f) => f.check === "backup").level, "ok")

// Only the other nodes have readers and writers, so the first node must add their numbers.
let loaded = true
const load = nodes.slice(1).map(async (node) => {
  const read = async () => {
    while (loaded) await (await fetch(`${node}/v1/stream/chat/general?offset=now&live=sse`)).text()
  }
  read().catch(() => {}) // The test ends before the read.
  for (let i = 0; loaded; i++) {
    await send("POST", "sensors/berlin", { celsius: 20 }, producer(i, node), node)
    await sleep(60 + 30 * Math.sin(Date.now() / 7000))
  }
})
if (env.MAINSTEM_UPDATE) await sleep(60_000) // for the charts
console.log("the history is recorded")
await page.goto(`${nodes[0]}/ui/#/settings`)
await enter("Admin token", adminToken)
await see("(hidden)")
assert(!(await page.content()).includes(adminToken))
await enter("Search settings", "cluster.")
await inspect("settings")
await open("streams", "build.log")
await inspect("streams")
await open("backups", "Log index")
await inspect("backups")
await open("home", "1 of 3 nodes may fail")
await see(/^Streams7Stored.*second(?!0L)\d.*readers2Append/, "main")
await inspect("home")
loaded = false
await Promise.all(load)
await open("stream/shop/orders", "10 messages received")
await page.locator(".message summary").nth(7).click()
await click("Subscriptions")
await see(/billing.*621 B/)
await click("Producers")
await see("checkout")
await page.locator("textarea").fill('{"order": 1011}')
await inspect("stream")
await open("subscriptions", "status 502")
await inspect("subscriptions")
console.log("the pages are checked")

// A wake is rejected during a delivery, so the test may need a second click.
for (const before = generation; generation === before; await sleep(300)) await click("Wake billing")
await click("Delete billing")
await enter("to confirm", "billing")
await page.locator("table").getByText("billing").waitFor({ state: "detached" })

// The node of the page becomes the leader, and is then killed.
await open("cluster", "became the leader")
for (const id of (await get(`${nodes[0]}/v1/cluster/status`)).leader === "n1" ? ["n2", "n1"] : ["n1"]) {
  await click(`Make leader ${id}`)
  await click("Transfer")
  await page.locator("dialog").waitFor({ state: "detached" })
  await page.getByRole("row", { name: new RegExp(`^${id} .* Leader`) }).waitFor()
}
await see(`leader of term ${(await get(`${nodes[0]}/v1/cluster/status`)).term}`)
await inspect("cluster")
await page.reload() // All members have reported their addresses by now.
await see("Timeline")
await open("stream/numbers", "Waiting for messages")
for (let i = 0; i < 60; i++) {
  await send("POST", "numbers", i, producer(i), nodes[1])
  if (i === 20) await see("21 messages received").then(() => console.log("kill the first node"))
  if (i === 40) while (await fetch(`${nodes[0]}/livez`).catch(() => false)) await sleep(50)
}
await see("60 messages received")
await page.locator("textarea").fill("60")
await click("Append")
await see("61 messages received")
assert.deepEqual((await texts(".message .literal")).map(Number), [...Array(61).keys()])
await open("home", "do not include n1")
await open("cluster", "n1 became unreachable")

await page.goto(`${nodes[1]}/ui/#/health`)
await enter("Admin token", adminToken)
await page.getByText("Runbook MemberDown").first().click()
await page.locator(".prose").first().waitFor()
await inspect("health")
await open("cluster", "Unreachable")
await click("Remove n1")
await enter("to confirm", "n1")
await see("two nodes tolerate no failure")
await finish()
