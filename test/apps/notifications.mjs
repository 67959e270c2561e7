// Uses examples/notifications in four tabs, while two workers send. Usage: node notifications.mjs DIRECTORY_WITH_KEYS
import assert from "node:assert/strict"
import { fork } from "node:child_process"
import { once } from "node:events"
import { browser } from "./chromium.mjs"
import { sleep, until } from "./expect.mjs"

const offlineMs = 90_000
const users = ["ada", "bob"]
const names = ["orders", "comments"]
const nodes = process.env.DS_URL.split(",")
const origin = `http://127.0.0.1:${process.env.PORT}`

function start(file, args, options) {
  const child = fork(new URL(file, import.meta.url), args, options)
  process.on("exit", () => child.kill())
  return child.on("exit", (code) => assert.ok(!code, `${file} has failed`))
}

function startWorker(name) {
  const worker = { child: start("notifications-worker.mjs", [name, ...users]), stored: 0 }
  worker.child.on("message", (stored) => (worker.stored = stored))
  return worker
}

async function openTab(title, user) {
  const page = await browser.newPage()
  page.setDefaultTimeout(0)
  const tab = { title, user, page }
  page.on("pageerror", (error) => console.log(title, error))
  page.on("request", (request) => (tab.lastToken = request.headers().authorization ?? tab.lastToken))
  // The read waits for the stream, which does not exist yet.
  const waits = page.waitForResponse((response) => response.url().includes("/v1/streams?") && response.ok())
  await page.goto(`${origin}/login/${user}`)
  await waits
  return tab
}

const shownIn = async ({ page }) => (await page.locator("li").allTextContents()).reverse()
const alertOf = ({ page }) => page.getByRole("alert").textContent()

// Waits until a tab shows `count` notifications of each worker. They must be its user's, once each and in order.
async function expectShown(tab, count) {
  await until(`${count} notifications of each worker in the ${tab.title} tab`, async () => {
    assert.equal(await alertOf(tab), "")
    return (await shownIn(tab)).length >= count * names.length
  })
  const shown = await shownIn(tab)
  assert.equal(shown.length, count * names.length, `the ${tab.title} tab`)
  for (const name of names) {
    const wanted = Array.from({ length: count }, (_, n) => `${tab.user} ${name} ${n}`)
    assert.deepEqual(shown.filter((text) => text.includes(name)), wanted, `the ${tab.title} tab`)
  }
}

const server = start("../../examples/notifications/server.mjs", [], {
  cwd: process.argv[2],
  stdio: ["ignore", "pipe", "inherit", "ipc"],
})
await once(server.stdout, "data")
const visible = await openTab("visible", "ada")
const hidden = await openTab("hidden", "ada")
const offline = await openTab("offline", "ada")
const other = await openTab("other", "bob")
// Headless Chromium shows all its tabs, so this one gets the state and the event of a hidden tab.
await hidden.page.evaluate(() => {
  Object.defineProperties(document, { hidden: { value: true }, visibilityState: { value: "hidden" } })
  document.dispatchEvent(new Event("visibilitychange"))
})

const workers = names.map(startWorker)
const queue = (count) => workers.forEach(({ child }) => child.send(count))
const stored = (count) => until(`${count} stored notifications`, () => workers.every((one) => one.stored >= count))
queue(5)
for (const tab of [visible, hidden, offline, other]) await expectShown(tab, 5)

await offline.page.context().setOffline(true)
await offline.page.evaluate(() => window.stop()) // The emulation leaves open responses running.
const night = sleep(offlineMs)
const tokenOfTheEvening = offline.lastToken

// Both workers keep sending until the leader is dead, and one of them is then killed and replaced.
let count = 5
const refill = (stored) => stored + 5 > count && queue((count = stored + 5))
for (const { child } of workers) child.on("message", refill)
refill(count)
await stored(30)
console.log("the test can kill the leader")
const responds = (node) => fetch(`${node}/healthz`).then(() => true, () => false)
await until("the death of the leader", async () => (await Promise.all(nodes.map(responds))).includes(false))
await stored(count + 5)
for (const { child } of workers) child.off("message", refill)
queue((count += 20))
await once(workers[0].child, "message")
workers[0].child.kill("SIGKILL")
workers[0] = startWorker(names[0])
queue(count)
await stored(count)
for (const tab of [visible, hidden, other]) await expectShown(tab, count)
console.log("the open tabs have all notifications:", count * names.length)

// The token of a page reads only the stream of its user, and writes nothing.
const node = await Promise.any(nodes.map((node) => fetch(`${node}/healthz`).then(() => node)))
const statuses = await visible.page.evaluate(async (node) => {
  const headers = { Authorization: `Bearer ${await (await fetch("/api/token")).text()}` }
  const send = (user, method) => fetch(`${node}/v1/stream/users/${user}/notifications`, { method, headers })
  return [await send("ada", "GET"), await send("bob", "GET"), await send("ada", "POST")].map(({ status }) => status)
}, node)
assert.deepEqual(statuses, [200, 403, 403])
await other.page.context().clearCookies()

await night
await expectShown(offline, 5)
queue(++count)
await stored(count)
await offline.page.context().setOffline(false)
for (const tab of [visible, hidden, offline]) await expectShown(tab, count)
assert.notEqual(offline.lastToken, tokenOfTheEvening)
await until("the end of the session", async () => (await alertOf(other)) === "Sign in again.")

const last = (await shownIn(visible)).slice(-50)
await visible.page.reload()
await until("the last notifications", async () => (await shownIn(visible)).length >= last.length)
assert.deepEqual(await shownIn(visible), last)
console.log("all checks passed")
