import assert from "node:assert/strict"
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { createServer } from "node:http"
import { browser } from "../chromium.mjs"
import {
  adminToken, checkAccessibility, click, enter, finish, inspect, mainstem, nodes, open, page, policyViolations,
  see, send, shell, texts,
} from "./browser.mjs"

// The first stream.
assert.equal((await fetch(nodes[0])).status, 404)
await page.goto(nodes[0])
await see("Create your first stream")
await inspect("start")
assert.doesNotMatch((await texts("nav a")).join(), /Health|Top|Settings/)
for (const key of ["Tab", "Enter", "Tab"]) await page.keyboard.press(key) // The first control skips the navigation.
assert.deepEqual(await texts(":focus"), ["Browse streams"])
const [curlCommands] = await texts(".snippet pre")
await click("JavaScript")
const [script] = await texts(".snippet pre")
await click("CLI")
const [cliCommands] = await texts(".snippet pre")
await click("Create stream")
await checkAccessibility("create")
await page.keyboard.press("Enter")
await see("Waiting for messages")
const first = `{"text":"it's $(false)","id":12345678901234567890,"tags":["a,]\\"",{}]}`
await page.locator("textarea").fill(first)
await page.keyboard.press("Control+Enter")
await see("12345678901234567890", ".tail")
await page.locator(".message summary").press("Enter")
await see('["a,]\\"", {}]', ".message details details")
shell((await texts(".snippet pre"))[0])
shell(cliCommands.split("\n").slice(0, 2).join(" && "))
await see("3 messages received")
const [download] = await Promise.all([page.waitForEvent("download"), click("Download")])
assert.equal(readFileSync(await download.path(), "utf8"), `[${first},${first},{"text":"Hello"}]`)
await page.locator("textarea").fill("not JSON")
await click("Append")
await see(/JSON/, "form [role=alert]")
assert.deepEqual(await texts("form [role=status]"), [""])

// Pause, views, filter and jump.
await click("Pause")
const offset = await send("POST", "hello", [{ delta: ", wor" }, { choices: [{ delta: { content: "ld" } }] }])
await see("more are waiting")
assert.equal((await texts(".message")).length, 3)
await click("Resume")
await click("Text")
await see("Hello, world", ".tail")
await click("Hex")
await see("7b 22 74 65 78 74", ".tail")
await checkAccessibility("hex")
await click("JSON")
await enter("Filter", '"CHOICES": [{')
assert.equal((await texts(".message")).length, 1)
await enter("Filter", "")
await send("POST", "hello", Array.from({ length: 250 }, (_, i) => `item ${i}`))
await click("Jump")
await click("Offset")
await enter("Offset", "2")
await see("The stream has no such position", "dialog")
await enter("Offset", offset)
await see('"item 0"', ".tail")
await page.locator(".message > button").first().click()
await see(`from offset ${offset}`, ".offset")
await page.getByRole("button", { name: "Newer messages" }).dispatchEvent("click")
await see('"item 100"', ".tail")

// Fork, trim, close and delete.
await click("Fork")
await page.keyboard.press("Enter")
await see("Forked from")
await open("stream/hello", "255 messages received")
await click("Forks")
await see("hello-fork")
await click("Trim")
await page.getByLabel(/^Offset/).fill(offset)
await enter("to confirm", "hello")
await see("250 messages received")
await click("Close")
await enter("to confirm", "hello")
await page.locator("textarea").waitFor({ state: "detached" })
await click("Delete")
await enter("to confirm", "he")
assert(await page.locator("dialog .danger").isDisabled())
await inspect("confirm")
await enter("to confirm", "hello")
await see(/^1 stream · /)
assert.deepEqual(await texts("td a"), ["hello-fork"])
assert.match(await mainstem("cluster", "overview"), /^streams +\d/)

// Names are decoded unless they could look like other names.
const escaped = ["%D0%B0dmin", "%FF", "a%E2%80%AEb", "u%CC%88"]
for (const name of ["J%C3%BCrgen%2F", ...escaped]) await send("PUT", `names/${name}`)
await open("streams/names/", "Jürgen%2F")
assert.deepEqual((await texts("td a")).sort(), ["Jürgen%2F", ...escaped].sort())
await page.getByRole("link", { name: "Jürgen%2F" }).click()
await see("Jürgen%2F", "h1")
for (const name of ["J%C3%BCrgen%2F", ...escaped]) await send("DELETE", `names/${name}`)
await open("home", "hello-fork")
assert.deepEqual(await texts(".snippet"), []) // The first steps are only for an empty server.
await see(/^Streams1$/, ".numbers") // The deleted source of the fork does not count.

// The other examples of Home, and changes by another client.
const rename = (code) => code.replaceAll("/hello", "/again")
shell(rename(curlCommands).split("\n").slice(0, 2).join(" && "))
await import(`data:text/javascript,${encodeURIComponent(rename(script))}`)
await send("POST", "again", { order: 1 })
await open("stream/again", "3 messages received")
await click("Text")
await see("1 without text not shown")
await click("Forks")
await see("No forks")
await send("PUT", "late-fork", undefined, { "Stream-Forked-From": "/v1/stream/again" })
await click("Forks")
await see("late-fork")
await send("POST", "again", undefined, { "Stream-Closed": "true" })
await page.locator("textarea").waitFor({ state: "detached" })
await see("The tail has read 3 messages", "[role=status]")

await send("PUT", "state", { type: "user", key: "1", value: "Ada", headers: { operation: "insert" } },
  { "Stream-Compact": "state" })
await open("stream/state", '"Ada"')

// A load balancer responds with 502 until it has found another node.
await page.route(/offset=/, (route) => route.fulfill({ status: 502, body: "<h1>Bad Gateway</h1>" }))
const insert = (key) => send("POST", "state", { type: "user", key, value: key, headers: { operation: "insert" } })
await insert("Grace")
await see("Reconnecting")
await insert("Edsger")
await page.unrouteAll()
await see("Edsger")
assert.equal((await texts(".message")).length, 3)
await see("the stream has no numbers")

// With the default origins, another site can use the streams, but not the endpoints of the console.
const site = createServer((_, response) => response.end("another site")).listen(0, "127.0.0.1")
await once(site, "listening")
const foreign = await browser.newPage(), Origin = `http://localhost:${site.address().port}`
await foreign.goto(Origin)
for (const [method, path, want] of [["GET", "/v1/streams", 200], ["GET", "/ui/session", 403],
  ["GET", "/v1/cluster/overview", 403], ["GET", "/v1/cluster/%6fverview", 403], ["GET", "/v1/cluster/doctor", 403],
  ["GET", "/v1/cluster/top", 403],
  ...["wake", "pause", "resume"].map((action) => ["POST", `/v1/stream/__ds/subscriptions/s/${action}`, 403])]) {
  const url = nodes[0] + path, headers = { Origin, Authorization: `Bearer ${adminToken}` }
  assert.equal((await fetch(url, { method, headers })).status, want, path)
  const canRead = ([url, method]) => fetch(url, { method }).then(() => true, () => false)
  assert.equal(await foreign.evaluate(canRead, [url, method]), want === 200, path)
}
await foreign.close()

// Hostile names and content.
await send("PUT", "marks", `a${"\u0301\u0316".repeat(9990)} end`, { "Content-Type": "text/plain" })
await open("stream/marks", " end")
assert((await texts(".message")).every((text) => text.length < 100))
await click("Text")
await see("… end")
assert((await texts(".tail pre"))[0].length < 100)
const attack = "<img src=x onerror='window.attacked=1'><script>window.attacked=1</script>"
const name = encodeURIComponent(attack)
await send("PUT", name, attack, { "Content-Type": "text/html" })
await send("PUT", "script.js", "window.attacked=1", { "Content-Type": "text/javascript" })
await send("POST", "hello-fork", { [attack]: attack }, { "Producer-Id": attack, "Producer-Epoch": 0,
  "Producer-Seq": 0 })
await open("streams", "onerror")
await open(`stream/${name}`, attack)
await open("stream/hello-fork", attack)
policyViolations.length = 0 // The attacks have caused them.
await click("Producers")
await see(attack, "table")
await open("stream/../cluster/status", "not available")
assert.deepEqual(policyViolations, [])
await assert.rejects(page.evaluate((html) => (document.body.innerHTML = html), attack), /TrustedHTML/)
await assert.rejects(page.addScriptTag({ url: "/v1/stream/script.js" }))
assert.equal(await page.evaluate(() => window.attacked), undefined)
await page.goto(`${nodes[0]}/v1/stream/${name}`)
assert.deepEqual(await page.evaluate(() => [window.attacked, origin]), [undefined, "null"])

for (const s of (await (await fetch(`${nodes[0]}/v1/streams`)).json()).streams) await send("DELETE", s.name)
await page.goto(nodes[0])
policyViolations.length = 0 // The attacks have caused them.
await click("Produce sample data")
await see("1002", ".tail")
await open("stream/samples/answer", "text-delta")
await click("Text")
await see("A model", ".tail")
await inspect("text")
await finish()
