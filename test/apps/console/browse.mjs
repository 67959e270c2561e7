import assert from "node:assert/strict"
import { sleep } from "../expect.mjs"
import { adminToken, click, enter, finish, inspect, nodes, open, page, see, seeRow, send, texts } from "./browser.mjs"

const range = (from, to) => Array.from({ length: to - from }, (_, i) => from + i)
const seeNumber = (n) => page.locator(".number", { hasText: new RegExp(`^${n}$`) }).waitFor()
const press = (text) => page.locator("button:visible", { hasText: text }).dispatchEvent("click")
const firstNumber = async () => Number(await page.locator(".number").first().textContent())
async function jump(kind, value) {
  await press("Jump")
  await page.locator("dialog button", { hasText: kind }).click()
  await page.locator("dialog input").fill(value)
  await page.keyboard.press("Enter")
  await page.locator("dialog").waitFor({ state: "detached" })
}

// checkRows returns the numbers of the rows. They must be consecutive, and each message contains its own.
async function checkRows() {
  const rows = await page.$$eval(".message", (all) => all.map((row) =>
    [".number", ".literal", "time"].map((part) => row.querySelector(part).textContent)))
  const numbers = range(Number(rows[0][0]), Number(rows[0][0]) + rows.length)
  assert.deepEqual(rows.map(([number, content]) => [Number(number), Number(content)]), numbers.map((n) => [n, n]))
  assert(rows.every(([, , time]) => /\d\d:\d\d:\d\d$/.test(time)) && rows.length <= 400)
  return numbers
}

// A long stream opens at its end. Some appends have more messages than one description covers.
await send("PUT", "long")
const offsets = {}, append = async (from, to) =>
  (offsets[to] = await send("POST", "long", range(from, to).map((n) => ({ n, text: "a message of a long chat" }))))
for (const [from, to] of [[0, 50], [50, 3000], [3000, 3010]]) await append(from, to)
await sleep(1001 - Date.now() % 1000)
const second = new Date().toISOString().slice(0, 19).replace(/:00$/, "")
for (const [from, to] of [[3010, 3020], [3020, 9900], [9900, 9990], [9990, 10_000]]) await append(from, to)
await page.goto(`${nodes[0]}/ui/#/stream/long`)
await see("Next offset")
await seeNumber(9900)
assert.deepEqual(await checkRows(), range(9900, 10_000))

// Scrolling up adds older messages, and the visible ones do not move. New messages wait.
const topOf = (n) => page.locator(".number", { hasText: n }).evaluate((e) =>
  e.getBoundingClientRect().top - e.closest(".tail").getBoundingClientRect().top)
await page.locator(".tail").evaluate((tail) => (tail.scrollTop = 0))
await seeNumber(9800)
assert(Math.abs(await topOf("9900") - 50) < 20, "the first row stays at the top")
await append(10_000, 10_001)
await see("more are waiting")
assert.deepEqual(await checkRows(), range(9800, 10_000))
await page.locator(".tail").evaluate((tail) => (tail.scrollTop = tail.scrollHeight))
await seeNumber(10_000)
await see("Live", "[role=status]")

// The tail keeps 5,000 messages. Beyond them, it drops the newest ones, and reads them again without a gap.
await page.evaluate(async (offset) => {
  const { Tail } = await import("/ui/lib/tail.js"), { Place } = await import("/ui/lib/place.js"), stop = new AbortController()
  const tail = new Tail({ name: "long", content_type: "application/json", recent_offset: offset }, new Place(stop.signal))
  tail.draw = () => {}
  const reach = async (number) => {
    while (tail.kept.at(-1)?.number !== number) await new Promise((resolve) => setTimeout(resolve, 10))
    if (tail.kept.length !== 5000 || tail.kept.some((m, i) => JSON.parse(m.text).n !== number - 4999 + i)) throw new Error("gap")
  }
  await reach(10_000)
  tail.accept(0)
  await tail.loadOlder()
  await reach(9900)
  tail.accept(Infinity)
  await reach(10_000)
  stop.abort()
}, offsets[3020])

// Jumps, and pages in both directions across the bounds of appends.
await jump("Time", second)
await seeNumber(3109)
assert.deepEqual(await checkRows(), range(3010, 3110))
for (const n of [2910, 2810, 2710, 2610]) await press("Older messages").then(() => seeNumber(n))
assert.deepEqual(await checkRows(), range(2610, 2910))
for (const n of [3009, 3109, 3209]) await press("Newer messages").then(() => seeNumber(n))
await checkRows()
await jump("Number", "70")
await seeNumber(169)
assert.equal(await firstNumber(), 70)
await page.locator(".tail").hover()
await page.mouse.wheel(0, -100)
await seeNumber(0)
assert.deepEqual(await checkRows(), range(0, 170))
await jump("Time", "2999-01-01T00:00")
await seeNumber(10_000)

// A trimmed and closed stream keeps its numbers.
await send("PATCH", "long", undefined, { "Stream-Earliest-Offset": offsets[3000] })
await send("POST", "long", undefined, { "Stream-Closed": "true" })
await see("Closed", "[role=status]")
await jump("Number", "3005")
await seeNumber(3104)
await press("Older messages")
await seeNumber(3000)
await press("Older messages")
await see("Older messages were removed")
await click("Latest")
await seeNumber(10_000)

// In other streams, each append is a message.
const binary = { "Content-Type": "application/octet-stream" }
await send("PUT", "bytes", "first", binary)
for (const data of ["x".repeat(70_000), "\0\x01last"]) await send("POST", "bytes", data, binary)
await open("stream/bytes", "00 01 6c 61 73 74")
assert.deepEqual(await texts(".number"), ["2"])
await click("Messages")
for (; !(await texts(".number")).includes("0"); await sleep(20)) {
  await page.locator(".tail > button").first().dispatchEvent("click")
}
assert.deepEqual(await texts(".number"), ["0", "1"])
assert.equal((await texts(".message pre"))[0], "first")
await click("Hex")
await inspect("binary")

// The list follows its folder with one connection, also on its second page.
let connections = 0
page.on("request", (request) => request.url().includes("live=sse") && connections++)
const create = (names) => Promise.all(names.map((name) => send("PUT", name, "12345", binary)))
await create(["users/4/a", "users/42/a", "users/42/old/b"])
await open("streams/users/", "Live")
await seeRow(/^42\/ 2 streams 10 B (now|.* ago)/)
await create(["users/new", "users/5/a"])
await seeRow(/^5\//)
await send("POST", "users/new", "678", { ...binary, "Stream-Closed": "true" })
await seeRow(/^new \S+ 8 B .* Closed/)
await send("DELETE", "users/5/a")
await page.getByRole("link", { name: "5/" }).waitFor({ state: "detached" })
assert.equal(connections, 1)
await create(range(100, 202).map((n) => `users/42/many/${n}`))
await open("streams/users/42/many/", "102 streams")
await click("Next")
await see("Page 2")
await create(["users/42/many/0", "users/42/many/300"])
await see("300", "table")
assert.deepEqual(await texts("td a"), ["200", "201", "300"])

// A folder is deleted, and then erased. Its neighbour with a similar name remains.
const status = async (name) => (await fetch(`${nodes[0]}/v1/stream/${name}`)).status
await send("PUT", "copy", undefined, { ...binary, "Stream-Forked-From": "/v1/stream/users/4/a" })
await open("streams/users/", "42/")
await click("Delete users/4/")
await see("This deletes 1 stream (5 B)", "dialog")
assert(await page.locator("dialog .danger").isDisabled())
await enter("to confirm", "users/4/")
await see("Deleted 1 stream (5 B). Forks keep the data of 1 stream", "dialog")
await click("Done")
assert.deepEqual([await status("users/4/a"), await status("users/42/a")], [410, 200])
assert.equal(await (await fetch(`${nodes[0]}/v1/stream/copy`)).text(), "12345")

// With a small limit, the deletion needs several requests. The second one waits until the progress is visible.
await page.route(/erase=true/, async (route) => {
  if (/after=[^&]/.test(route.request().url())) await see("Deleted 100 of 106", "dialog")
  await route.continue({ url: `${route.request().url()}&limit=100` })
})
await open("streams/users/42/", "106 streams")
await click("Delete folder")
await page.getByLabel("Erase the data").check()
await page.getByLabel("Block the folder").check()
await page.getByLabel("to confirm").fill("users/42/")
await inspect("delete-folder")
await enter("to confirm", "users/42/")
await see("Deleted 106 streams (530 B)", "dialog")
await see(/Erase \d+ waits for|The erase is complete/, "dialog")
await click("Done")
await see("No name begins with users/42/")
assert.equal((await fetch(`${nodes[0]}/v1/stream/users/42/late`, { method: "PUT" })).status, 409)

// A read replica is no voter.
await open("access", "requires no key")
await enter("Admin token", adminToken)
await see("Signed in as")
await open("cluster", "1 of 1 voter and 1 of 1 read replica are healthy. The cluster does not tolerate the loss of a voter.")
await seeRow(/^read-0 \S+ Read replica \d/)
assert.deepEqual(await texts("td button"), ["Remove"])
await inspect("cluster-replica")
await click("Remove read-0")
assert.doesNotMatch(await page.innerText("dialog"), /no failure/)
await finish()
