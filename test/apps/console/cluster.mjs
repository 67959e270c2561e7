import assert from "node:assert/strict"
import { once } from "node:events"
import { createServer } from "node:http"
import { sleep } from "../expect.mjs"
import {
  adminToken, click, enter, env, finish, inspect, mainstem, nodes, open, page, screenshot, see, seeRow, send, shell, texts,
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
const order = (i) => ({ order: 1001 + i, status: ["placed", "paid", "shipped"][i % 3],
  city: ["Lisbon", "Osaka", "Nairobi", "Toronto"][i % 4] })
const sizeOf = (orders) => JSON.stringify(Array.from({ length: orders }, (_, i) => order(i))).length - 1
await send("POST", "shop/orders", [0, 1, 2, 3, 4, 5, 6].map(order), producer(0))
// A page can switch only to the members that its node knew when it served the page.
while ((await get(`${nodes[0]}/ui/session`)).other_nodes?.length !== 2) await sleep(100)
const proxied = await fetch(`${nodes[0]}/ui/`, { headers: { "X-Forwarded-For": "127.0.0.1" } })
assert(!proxied.headers.get("Content-Security-Policy").includes(nodes[1]))
await page.goto(`${nodes[0]}/ui/#/backups`)
await see("No backup yet")
shell((await texts(".snippet pre"))[0].replace("LOCATION", `${env.SCRATCH}/backups`))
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
console.log("the history is recorded")
await open("cluster", "Timeline")
await click("Sign in to manage")
await enter("Admin token", adminToken)
await seeRow(/Remove n2/)
await open("settings", "(hidden)")
await seeRow(/^cluster.admin_token .*DS_CLUSTER__ADMIN_TOKEN/)
assert(!(await page.content()).includes(adminToken))
await enter("Search settings", "cluster.")
await inspect("settings")
await open("streams", "build.log")
await seeRow(/^answer-42 application\/json \d+ B (now|.* ago) Open 1 d 1 h/)
await seeRow(/^build.log text\/plain 26.4 KiB .* Closed/)
await seeRow(new RegExp(`^shop/ 1 stream ${sizeOf(7)} B (now|.* ago)`))
await inspect("streams")
await open("backups", "Log index")
await see("Archived data stays in the bucket")
await inspect("backups")
await open("home", "3 of 3 nodes are healthy. The cluster tolerates the loss of 1 node.")
await see(/Subscription billing Delivery is failing .*status 502/, ".problem")
await page.locator("tbody tr:first-child", { hasText: "sensors/berlin" }).waitFor()
// Home follows the streams, so it is the third live reader after a few seconds.
await see(/^Streams7Stored[\d.]+ KiB.*second(?!0L)\d.*readers[23]Append.*p99[\d.,]+ m?sLast backup\d.* ago$/)
// The highest point of each line, read from the axis, is the peak.
for (const [line, axis, peak] of await page.$$eval(".plot", (plots) => plots.map((plot) => [
  plot.querySelector(".line").getAttribute("d"), plot.querySelector("small").textContent, plot.querySelector("svg").ariaLabel,
]))) {
  const value = (text) => parseFloat(text.replace(/.* is |,/g, "")) * (text.endsWith("ms") ? 0.001 : 1)
  const height = 1 - Math.min(...line.split(" ").map((point) => point.split(",")[1])) / 100
  assert(height > 0 && Math.abs(height - value(peak) / value(axis)) < 0.05, `${peak}, at ${height} of ${axis}`)
}
assert.equal((await texts(".values small")).length, 9)
await inspect("home")
loaded = false
await Promise.all(load)
await open("stream/shop/orders", "7 messages received")
await send("POST", "shop/orders", [7, 8, 9].map(order), producer(1))
await see("10 messages received")
await page.locator(".message summary").nth(7).click()
await click("Subscriptions")
await see(new RegExp(`billing.*${sizeOf(10)} B`))
await click("Producers")
await see("checkout")
await page.locator("textarea").fill('{"order": 1011}')
await inspect("stream")
await screenshot("stream-light")
await open("subscriptions", "status 502")
await seeRow(/^billing .*\(attempt \d+\).* next attempt (in \d|now|\d.* ago).* 1 stream /)
await see(/(billing|search-index) has the longest lag/)
await inspect("subscriptions")
console.log("the pages are checked")

// A wake is rejected during a delivery, so the test may need a second click.
for (const before = generation; generation === before; await sleep(300)) await click("Wake billing")
await click("Delete billing")
await enter("to confirm", "billing")
await page.locator("table").getByText("billing").waitFor({ state: "detached" })

// The name of a worker and its errors stay text.
await send("PUT", "__ds/subscriptions/mail%2Fer", { type: "fetch", pattern: "shop/*", from: "start" })
const work = async (request) => (await fetch(`${nodes[0]}/v1/stream/__ds/subscriptions/mail%2Fer/fetch`,
  { method: "POST", body: JSON.stringify({ worker: "<i>pod/1", ...request }) })).json()
const [{ stream, lease }] = (await work({})).streams
await work({ acks: [{ stream, lease, next_index: 3, error: "<b>no address</b>" }], wait_ms: 0 })
await seeRow(/^mail\/er .* Failing 1 worker The handler is failing on 1 stream/)
await page.locator("table").getByRole("link", { name: "mail/er" }).click()
await seeRow(/^shop\/orders 3 7 messages (Retry|Waiting) .* 1 <b>no address<\/b>$/)
await seeRow(/^<i>pod <i>pod\/1 Idle 0 /)
await inspect("subscription")
await open("stream/shop/orders", "messages received")
await click("Subscriptions")
await seeRow(/^mail\/er Failing /)
await mainstem("subscription", "delete", "mail/er", "--force", "--yes")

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
await seeRow(/^n2 \S+ Follower \d+ entr\w+ [\d.,]+ \wiB free .*\w.* (Within 1 ms|slow|fast)/)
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
assert(!(await texts(".snippet pre"))[0].includes(nodes[0]))
await see("Switched to", "#sidebar")
await open("home", "do not include n1")
await see("n1 is unreachable", ".problem")
await open("cluster", "n1 became unreachable")
await seeRow(/^n1 \S+ Unreachable last seen .* ago – – – –$/)
assert.deepEqual(await texts("td button"), [])

await open("health", "Open the console of another node")
await page.getByRole("link", { name: nodes[1] }).click()
await enter("Admin token", adminToken)
await page.getByText("Runbook MemberDown").first().click()
const guide = await page.locator(".prose a[href*='/docs/guides/troubleshooting.md']").first().getAttribute("href")
assert.match(await (await fetch(guide)).text(), /^# /)
await inspect("health")
await open("cluster", "Unreachable")
await click("Remove n1")
await see("then tolerates no failure", "dialog")
await enter("to confirm", "n1")
await see("two nodes tolerate no failure")
console.log("kill the third node")
await see("No quorum: writes are refused", "[role=status] .critical")
await finish()
