// What people do in a browser: many tabs, double clicks, reloads, Back, pasted text and names that are taken.
import assert from "node:assert/strict"
import { sleep } from "../expect.mjs"
import { adminToken, click, enter, finish, nodes, open, page, see, seeRow, send, shell, texts } from "./browser.mjs"

const range = (length) => Array.from({ length }, (_, i) => i)
const read = async (name) => (await fetch(`${nodes[0]}/v1/stream/${name}`)).json()
const button = (name) => page.getByRole("button", { name, exact: true }).last()
const firstNumberIs = (n) => page.locator(".message:first-child .number", { hasText: new RegExp(`^${n}$`) }).waitFor()
async function refused(label, value, text) {
  await enter(label, value)
  await see(text, "form [role=alert]")
}

// Six other tabs leave connections for this one, even if all are visible. They still show new data.
await send("PUT", "tabs/a")
const tabs = []
for (const hash of ["stream/tabs/a", "streams/tabs/", "home", "stream/tabs/a", "stream/tabs/a", "stream/tabs/a"]) {
  const tab = await page.context().newPage()
  tab.setDefaultTimeout(180_000)
  tabs.push(tab)
  await tab.goto(`${nodes[0]}/ui/#/${hash}`)
  await tab.getByText(hash === "home" ? "tabs/a" : /^Live$/).first().waitFor()
}
await page.goto(`${nodes[0]}/ui/#/stream/tabs/a`)
await see(/^Live$/)
await click("Append")
await see("Stored in")
await send("PUT", "tabs/b")
await tabs[0].getByText("1 message received").waitFor()
await tabs[1].getByText("Polling").waitFor()
await tabs[1].getByRole("link", { name: "b", exact: true }).waitFor()
await tabs[2].getByText("tabs/b").waitFor()
for (const tab of tabs) await tab.close()

// A hidden tab ends its read, and continues later. Headless Chromium hides no tab by itself.
const setHidden = (hidden) => page.evaluate((hidden) => {
  Object.defineProperty(document, "hidden", { value: hidden, configurable: true })
  document.dispatchEvent(new Event("visibilitychange"))
}, hidden)
const isLongPoll = (request) => request.url().includes("live=long-poll")
await Promise.all([page.waitForRequest(isLongPoll), send("POST", "tabs/a", 2)])
await see("2 messages received")
await Promise.all([page.waitForEvent("requestfailed", isLongPoll), setHidden(true)])
await send("POST", "tabs/a", 3)
await sleep(1500)
assert.equal((await texts(".message")).length, 2)
await setHidden(false)
await see("3 messages received")

// A double click or a held key has one effect, also if the first one is complete before the second.
async function doubleClick(name, effect) {
  await button(name).click()
  await effect()
  for (const action of ["down", "up"]) await page.mouse[action]({ clickCount: 2 })
}
await doubleClick("Append", () => see("4 messages received"))
await page.locator("textarea").focus()
for (const key of ["Control", "Enter"]) await page.keyboard.down(key)
await see("5 messages received")
await page.keyboard.down("Enter")
for (const key of ["Enter", "Control"]) await page.keyboard.up(key)
await doubleClick("Pause", () => see("Paused"))
assert(await button("Resume").isVisible())
await send("PUT", "__ds/subscriptions/mailer", { type: "fetch", pattern: "t/**", from: "start" })
await open("subscriptions", "mailer")
await doubleClick("Pause mailer", () => button("Resume mailer").waitFor())
await open("subscription/mailer", "Paused for")
await click("Resume mailer")
await button("Pause mailer").waitFor()
assert.equal((await read("tabs/a")).length, 5)

// A name that is taken opens nothing.
await send("PUT", "tabs/a-fork", undefined, { "Stream-Forked-From": "/v1/stream/tabs/a" })
await open("stream/tabs/a", "5 messages received")
await click("Fork")
await refused("Name of the fork", "tabs/a-fork", "exists already")
await refused("Offset", "1\u200b", "The offset has an invisible character (U+200B) at position 2")
await refused("Offset", "1", "The stream has no such position")
await click("Cancel")
await open("streams/tabs/", "a-fork")
await click("Create stream")
await refused("Name", "tabs/b", "exists already")

// The page follows the name through a deletion and a new stream. A dialog about the old stream closes.
await open("stream/tabs/b", "Waiting for messages")
await send("POST", "tabs/b", '"old"')
await see('"old"')
await click("Delete")
await send("DELETE", "tabs/b")
await send("PUT", "tabs/b", '"new"')
await see('"new"')
assert.deepEqual([await texts(".message .string"), await texts("dialog")], [['"new"'], []])
await send("DELETE", "tabs/b")
await see("This stream does not exist")
assert.doesNotMatch(await page.innerText("main"), /PUT|"new"/)
await click("Create stream")
await click("Create")
await see("Waiting for messages")
await open("subscription/nobody", "The subscription does not exist. It may have been deleted.")

// The link of a failing stream leads to its message, and the command skips only that one.
const name = "t/%C3%BC/%E6%97%A5%E6%9C%AC", shown = "t/ü/日本"
await send("PUT", name, range(400))
const work = async (request) => (await fetch(`${nodes[0]}/v1/stream/__ds/subscriptions/mailer/fetch`,
  { method: "POST", body: JSON.stringify({ worker: "pod/1", ...request }) })).json()
const [{ stream, lease }] = (await work({})).streams
await work({ max_streams: 0, wait_ms: 0, acks: [{ stream, lease, next_index: 7, error: "<b>no address" }] })
await open("subscription/mailer", "no address")
await page.getByRole("link", { name: shown }).click()
await see("mailer is failing on message 7, after 1 attempt", ".banner")
await see("<b>no address", ".banner")
await firstNumberIs(7)
assert.deepEqual(await texts(".message[aria-current] .number"), ["7"])
const [command] = await texts(".banner .snippet pre")
shell(`${command} && ${command}`)
assert.equal((await read("__ds/subscriptions/mailer?view=lag")).streams[0].index, 8)
await see("mailer is not failing on this stream")
await page.locator(".message[aria-current]").waitFor({ state: "detached" })

// A subscription with workers is not deleted.
await work({ max_streams: 1, wait_ms: 0 })
await open("subscriptions", "mailer")
await click("Delete mailer")
await refused("to confirm", "mailer", "mailer still has workers")

// A reload and Back return to the same place.
await open(`stream/${name}`, "400 messages received")
await click("Jump")
await click("Number")
await enter("Number", "150")
await firstNumberIs(150)
await click("Hex")
await click("Producers")
await page.reload()
await firstNumberIs(150)
assert.deepEqual(await texts("[aria-pressed=true]"), ["Hex", "Producers"])
await page.locator(".number", { hasText: "170" }).evaluate((number) => number.closest(".message").scrollIntoView())
await page.waitForURL(/at=index%3A170/)
await click("Latest")
await page.waitForURL((url) => !url.hash.includes("at=index"))
await Promise.all(range(250).map((i) => send("PUT", `many/${1000 + i}`, undefined, { "Stream-Labels": "kind=a" })))
await open("streams/many/", "1099")
await enter("Label, such as", "kind=a")
for (const text of ["Page 2", "Page 3"]) await click("Next").then(() => see(text))
await page.evaluate(() => scrollTo(0, 900))
await page.waitForFunction(() => history.state?.top === 900)
await page.getByRole("link", { name: "1220" }).click()
await see("Waiting for messages")
for (const action of ["goBack", "reload"]) {
  await page[action]()
  await see("Page 3")
  assert.deepEqual([(await texts("td a"))[0], await page.getByLabel("Label, such as").inputValue(), await page.evaluate(() => scrollY)],
    ["1200", "kind=a", 900], action)
}
await click("Previous")
await seeRow(/^1100 /)

// The name that the page shows confirms an action, and so does the escaped one.
await open(`stream/${name}`, "400 messages received")
for (const [action, typed] of [["Trim", shown], ["Close", name], ["Delete", shown]]) {
  await click(action)
  await page.getByLabel(`Type ${shown} to confirm`).fill(typed)
  assert(await page.locator("dialog .danger").isEnabled(), action)
  await click(action === "Delete" ? "Delete" : "Cancel")
}
await see("No name begins with t/ü/.")
await send("PUT", name)
await click("Delete folder")
await enter("Type t/ü/ to confirm", "t/ü/")
await see("Deleted 1 stream", "dialog")

// A key from a chat or a word processor has characters that no header can carry.
await open("settings", "needs the admin token")
await refused("Admin token", `“${adminToken}”`, "The key has the character “ (U+201C) at position 1")
await refused("Admin token", `\u200b${adminToken}`, "The key has an invisible character (U+200B) at position 1")
await enter("Admin token", ` ${adminToken} `)
await enter("Search settings", "console.")
await page.reload()
await seeRow(/^console.enabled/)
assert.deepEqual(await texts("td:first-child"), ["console.enabled"])
await finish()
