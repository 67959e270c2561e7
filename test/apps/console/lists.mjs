// The list of streams: names, the search, sizes that grow, and the order by size.
import assert from "node:assert/strict"
import { click, enter, finish, inspect, nodes, open, page, see, seeRow, send, texts } from "./browser.mjs"

const text = { "Content-Type": "text/plain" }
const put = (name, size = 0, headers) => send("PUT", name, "x".repeat(size), { ...text, ...headers })
const exists = async (name) => (await fetch(`${nodes[0]}/v1/stream/${name}`, { method: "HEAD" })).ok
const gone = (name) => page.getByRole("link", { name, exact: true }).waitFor({ state: "detached" })
const searchField = page.getByLabel("Search by prefix")

// Spaces and punctuation appear as they were typed, except where a reader would miss a space.
const names = { "my%20notes": "my notes", "%7Ba%7D%23%3F": "{a}#?", "%20edge%20": "%20edge%20", "two%20%20": "two%20%20", "a%2520b": "a%2520b" }
for (const name of Object.keys(names)) await put(`names/${name}`)
await page.goto(`${nodes[0]}/ui/#/streams/names/`)
await see("my notes")
assert.deepEqual((await texts("td a")).sort(), Object.values(names).sort())
await click("Delete names/my notes")
for (const [typed, matches] of [["names/my%20notes", true], [" names/my notes ", true], ["names/my  notes", false], ["my notes", false]]) {
  await page.getByLabel("Type names/my notes to confirm").fill(typed)
  assert.deepEqual([await page.locator("dialog .danger").isEnabled(), /does not match/.test(await page.innerText("dialog"))],
    [matches, !matches], typed)
}
await inspect("confirmation that does not match")
await enter("to confirm", "names/my notes")
await gone("my notes")

// A new name loses the spaces around it, and a reserved one gets its own message.
await click("Create stream")
for (const [typed, message] of [["__ds/x", "reserved name"], ["  ", "Enter a name"], ["%5F_ds/x", "reserved name"], [" ", "Enter a name"],
  [" __ds/subscriptions/x", "reserved name"]]) {
  await enter("Name", typed)
  await see(message, "form [role=alert]")
}
await enter("Name", " demo/ my sp ")
await see("demo / my sp", "h1")
assert(await exists("demo/my%20sp"))
await click("Fork")
await enter("Name of the fork", "demo/fork ")
await see("demo / fork", "h1")
assert(await exists("demo/fork"))

// A search without a result explains itself, and a search outlasts a deletion.
for (const name of ["chats/c-1777", "chats/c-1778", "chats/c-2"]) await put(name, 0, { "Stream-Labels": "kind=a" })
await open("streams", "chats/")
await searchField.fill("c-1777")
await see("The search matches only the start of a name")
await inspect("search without a result")
await searchField.fill("chats/c-17")
await enter("Label, such as", "kind=a")
await seeRow(/^c-1778 /)
await click("Delete chats/c-1777")
await enter("to confirm", "chats/c-1777")
await gone("c-1777")
assert.deepEqual([await searchField.inputValue(), await page.getByLabel("Label, such as").inputValue(), await texts("td a")],
  ["chats/c-17", "kind=a", ["c-1778"]])

// A folder grows between two counts. The page gets no further count, as with a folder that takes long to count.
await put("grow/deep/log", 100)
await open("streams/grow/", /^Live$/)
await seeRow(/^deep\/ 1 stream 100 B /)
await send("POST", "grow/deep/log", "x", text)
await seeRow(/^deep\/ 1 stream 101 B /)
const isCount = (url) => url.searchParams.has("usage")
let heldCount
await new Promise((held) => page.route(isCount, (route) => held(heldCount = route)))
for (const size of [111, 121, 131]) {
  const before = new Date()
  await send("POST", "grow/deep/log", "0123456789", text)
  await seeRow(new RegExp(`^deep/ 1 stream ${size} B `))
  await see(`1 stream · ${size} B`, ".title")
  assert(new Date(await page.locator("td time").getAttribute("datetime")) >= before)
}
// The page cannot know the growth of a stream that it has not seen before, and says how old its count is.
await put("grow/deep/other", 50)
await see(/counted .* ago/, ".title")
await heldCount.continue()
await page.unroute(isCount)
await seeRow(/^deep\/ 2 streams 181 B /)
// A folder appears with its first stream, and stays until its last one is gone.
await put("grow/new/a/b")
await seeRow(/^new\/ /)
for (const name of ["grow/deep/log", "grow/new/a/b"]) await send("DELETE", name)
await gone("new/")
await seeRow(/^deep\/ 1 stream 50 B /)

// The order by size covers all pages. Short pages split the folder "spread", which is the largest only as a whole.
await Promise.all(Array.from({ length: 130 }, (_, i) => put(`sizes/s${1000 + i}`, i, i % 2 ? { "Stream-Labels": "odd=yes" } : {})))
for (const [name, size] of [["a/1", 1], ["spread/1", 100], ["spread/2", 100], ["z/deep/1", 150]]) await put(`sizes/${name}`, size)
const usageOf = (name, size_bytes, streams = 1) => ({ name, streams, size_bytes })
let release
const released = new Promise((resolve) => (release = resolve))
await open("streams/sizes/", "s1000")
await page.route((url) => url.pathname === "/v1/streams" && !url.searchParams.has("live"), async (route) => {
  const url = new URL(route.request().url())
  if (!isCount(url)) return route.continue({ url: url.href.replace("limit=1000", "limit=40") })
  if (!url.searchParams.get("after")) {
    return route.fulfill({ json: { usage: usageOf("sizes/", 8385 + 101, 132), folders: [usageOf("sizes/a/", 1), usageOf("sizes/spread/", 100)],
      next: "sizes/spread/1" } })
  }
  await released
  await route.continue()
})
await click("Size")
await see("132 streams so far")
await page.getByRole("progressbar").waitFor()
await inspect("list while it measures")
release()
await see("The 100 largest entries")
assert.deepEqual(await texts("td a"), ["spread/", "z/", ...Array.from({ length: 98 }, (_, i) => `s${1129 - i}`)])
await seeRow(/^spread\/ – 2 streams 200 B /)
await see("134 streams", ".title")
await inspect("list by size")
await page.unrouteAll()
assert.equal(await page.getByRole("link", { name: "z/" }).getAttribute("href"), "#/streams/sizes/z/?sort=Size")
await click("Delete sizes/s1129")
await enter("to confirm", "sizes/s1129")
await gone("s1129")
await enter("Label, such as", "odd=yes")
await gone("spread/")
await page.reload()
await see("Snapshot")
assert.deepEqual(await texts("td a"), Array.from({ length: 64 }, (_, i) => `s${1127 - 2 * i}`))

// A walk that fails does not pass for a result.
await page.route("**/v1/streams?*", (route) => route.fulfill({ status: 503, json: { detail: "no leader" } }))
await click("Measure again")
await see("The list is incomplete. no leader")
await finish()
