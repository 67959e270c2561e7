import assert from "node:assert/strict"
import { execSync } from "node:child_process"
import { readFileSync } from "node:fs"
import { dirname } from "node:path"
import { click, enter, env, finish, inspect, mainstem, nodes, open, page, see, send, texts } from "./browser.mjs"

const shell = (command) =>
  execSync(command, { stdio: "pipe", env: { ...env, PATH: `${dirname(env.MAINSTEM)}:${env.PATH}` } })

// The first stream.
assert.equal((await fetch(nodes[0])).status, 404)
await page.goto(nodes[0])
await see("Create your first stream")
await inspect("start")
await click("CLI")
const [cliCommands] = await texts(".snippet pre")
await click("Create stream")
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

// Pause, views, filter and jump.
await click("Pause")
const offset = await send("POST", "hello", [{ delta: ", wor" }, { choices: [{ delta: { content: "ld" } }] }])
await see("Paused")
assert.equal((await texts(".message")).length, 3)
await click("Resume")
await click("Text")
await see("Hello, world", ".tail")
await click("Hex")
await see("7b 22 74 65 78 74", ".tail")
await click("JSON")
await enter("Filter", "CHOICES")
assert.equal((await texts(".message")).length, 1)
await enter("Filter", "")
await send("POST", "hello", Array.from({ length: 250 }, (_, i) => `item ${i}`))
await click("Jump")
await enter("Offset", offset)
await see('"item 0"', ".tail")
await click("Next page")
await see('"item 100"', ".tail")

// Fork, trim, close and delete.
await click("Fork")
await page.keyboard.press("Enter")
await see("Forked from")
await open("stream/hello", "255 messages received")
await click("Forks")
await see("hello-fork")
await click("Trim")
await page.getByLabel("Offset").fill(offset)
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
await see("A slash in a name")
assert.deepEqual(await texts("td a"), ["hello-fork"])
assert.match(await mainstem("cluster", "overview"), /^streams +\d/)
await open("home", "Write and read")
await see(/^Streams1$/, ".numbers") // The deleted source of the fork does not count.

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

// Hostile names and content.
const attack = "<img src=x onerror='window.attacked=1'><script>window.attacked=1</script>"
const name = encodeURIComponent(attack)
await send("PUT", name, attack, { "Content-Type": "text/html" })
await send("PUT", "script.js", "window.attacked=1", { "Content-Type": "text/javascript" })
await send("POST", "hello-fork", { [attack]: attack }, { "Producer-Id": attack, "Producer-Epoch": 0,
  "Producer-Seq": 0 })
await open("streams", "onerror")
await open(`stream/${name}`, attack)
await open("stream/hello-fork", attack)
await click("Producers")
await see(attack, "table")
await open("stream/../cluster/status", "not available")
await assert.rejects(page.evaluate((html) => (document.body.innerHTML = html), attack), /TrustedHTML/)
await assert.rejects(page.addScriptTag({ url: "/v1/stream/script.js" }))
assert.equal(await page.evaluate(() => window.attacked), undefined)
await page.goto(`${nodes[0]}/v1/stream/${name}`)
assert.deepEqual(await page.evaluate(() => [window.attacked, origin]), [undefined, "null"])

await page.goto(nodes[0])
await click("Produce sample data")
await see("1002", ".tail")
await finish()
