// Uses examples/nextjs in Chromium: two devices and an old tab share a chat. This program starts two servers of the
// application behind a load balancer, and kills one. Its caller kills the leader. Usage:
//   NEXTJS=BUILD node nextjs.mjs NODE_URLS FIRST_ADDRESS SECOND_ADDRESS
import assert from "node:assert/strict"
import { spawn } from "node:child_process"
import { once } from "node:events"
import { createServer, request } from "node:http"
import { browser } from "./chromium.mjs"
import { sleep, until } from "./expect.mjs"

const [nodes, ...addresses] = process.argv.slice(2)
let payments = 0
const servers = addresses.map((address) => {
  const port = address.split(":")[1]
  const child = spawn(process.execPath, ["node_modules/next/dist/bin/next", "start", "--hostname=127.0.0.1", `--port=${port}`], {
    cwd: process.env.NEXTJS,
    stdio: ["ignore", "pipe", "inherit"],
    env: { DS_URL: nodes, NEXT_TELEMETRY_DISABLED: "1" },
  })
  const server = { port, child, isReady: false }
  child.stdout.on("data", (output) => {
    server.isReady ||= output.includes("Ready")
    payments += `${output}`.split("A payment was made.").length - 1
  })
  process.on("exit", () => child.kill("SIGKILL"))
  return server
})
await until("the servers", () => servers.every(({ isReady }) => isReady))

let turn = 0, answering
const balancer = createServer((incoming, response) => {
  const living = servers.filter(({ child }) => !child.killed), server = living[turn++ % living.length]
  if (incoming.method === "POST" && incoming.url === "/api/chat") answering = server
  const { method, url: path, headers } = incoming
  const outgoing = request({ host: "127.0.0.1", port: server.port, method, path, headers, agent: false }, (upstream) => {
    upstream.on("error", () => response.destroy()).pipe(response.writeHead(upstream.statusCode, upstream.headers))
  })
  response.on("close", () => outgoing.destroy())
  incoming.pipe(outgoing.on("error", () => response.destroy()))
}).listen(0, "127.0.0.1")
await once(balancer, "listening")
const origin = `http://127.0.0.1:${balancer.address().port}`

const button = (page, name) => page.getByRole("button", { name, exact: true })
const lines = (page) => page.locator("main > p")
const has = (page, index, hasText) => lines(page).nth(index).filter({ hasText }).waitFor()
const reach = (page, index, number) => has(page, index, new RegExp(` ${number}\\b`))
const lists = (page, hasText) => page.locator("nav p").filter({ hasText }).waitFor()
const idle = (page) => page.locator('main[aria-busy="false"]').waitFor()

async function open(name, url) {
  const page = await browser.newPage()
  page.setDefaultTimeout(240_000)
  page.on("pageerror", assert.fail)
  await page.goto(origin, { timeout: 0 })
  await page.getByLabel("Name").fill(name)
  await button(page, "Sign in").click()
  await idle(page)
  if (url) await page.goto(url, { timeout: 0 })
  return page
}

async function ask(page, text) {
  await idle(page)
  await page.getByLabel("Message", { exact: true }).fill(text)
  await button(page, "Send").click()
}

/** Checks that an answer has no gap and no repetition, and returns its last number. */
async function count(page, index) {
  const numbers = (await lines(page).nth(index).textContent()).match(/\d+/g).map(Number)
  assert.deepEqual(numbers, numbers.map((_, i) => i + 1))
  return numbers.length
}

// These answers outlast the time limit of the test, so only a stop can end them.
const laptop = await open("ada")
await ask(laptop, "Count to 9999")
await reach(laptop, 1, 3)
const before = await count(laptop, 1)
await laptop.reload()
await reach(laptop, 1, before + 3)
console.log("a reload keeps the answer")

const phone = await open("ada", laptop.url())
await reach(phone, 1, 1)
await lists(phone, "Count to 9999 running")
await button(phone, "Stop").click()
for (const page of [laptop, phone]) await has(page, 1, "stopped")
console.log("another device stops it")

// The old tab shows the approval, and then learns nothing more.
await ask(phone, "Pay")
const old = await open("ada", laptop.url())
await button(old, "Approve").waitFor()
phone.once("dialog", (dialog) => dialog.accept("<b>Rent</b>"))
await button(phone, "Rename").click()
await lists(laptop, "<b>Rent</b> needs-approval")
let hasSeen = false
const isFirstLoad = (route) => !hasSeen && new URL(route.request().url()).searchParams.get("after") === ""
await old.route("**/stream?*", (route) => (isFirstLoad(route) ? route.continue() : route.abort()))
await old.reload()
await button(old, "Approve").waitFor()
hasSeen = true
await old.getByRole("alert").filter({ hasText: /./ }).waitFor() // Next.js has an empty one.
await button(laptop, "Approve").click()
for (const page of [laptop, phone]) await has(page, 3, "[output-available] 1 2 3")

await ask(laptop, "Count to 8888")
await reach(phone, 5, 2)
console.log("kill the leader")
const areUp = () => Promise.all(nodes.split(",").map((node) => fetch(`${node}/livez`))).then(() => true, () => false)
while (await areUp()) await sleep(100)
const ahead = await count(laptop, 5)
await reach(phone, 5, ahead + 5)
answering.child.kill("SIGKILL")
await once(answering.child, "exit")
// The other server begins the step again, and counts beyond the last number of the dead one.
const last = await count(laptop, 5)
for (const page of [laptop, phone]) await reach(page, 5, last + 30)
await button(phone, "Stop").click()
for (const page of [laptop, phone]) await has(page, 5, "stopped")

await button(old, "Approve").click()
await old.getByText("The chat has changed on another page").waitFor()
await ask(old, "Count to 5")
await old.unrouteAll()
const pages = [laptop, phone, old]
for (const page of pages) await reach(page, 7, 5).then(() => idle(page))
await laptop.reload()
await has(laptop, 5, "stopped")
await has(old, 5, "stopped")
const shown = await lines(laptop).allTextContents()
for (const page of pages) assert.deepEqual(await lines(page).allTextContents(), shown)
assert.deepEqual(shown.filter((_, i) => i % 2 === 0).map((text) => text.trim()), ["Count to 9999", "Pay", "Count to 8888", "Count to 5"].map((text) => `user: ${text}`))
assert.ok((await count(laptop, 1)) > 0 && (await count(laptop, 5)) >= ahead + 5)
assert.equal(payments, 1)

// One device attaches a file and regenerates the answer, and the other one returns to the first version.
await laptop.getByLabel("Files").setInputFiles({ name: "bill.txt", mimeType: "text/plain", buffer: Buffer.from("42 €") })
await ask(laptop, "Count to 2")
await reach(phone, 9, 2).then(() => idle(phone))
const file = await phone.getByRole("link", { name: "bill.txt" }).evaluate((link) => link.href)
assert.equal(await (await phone.request.get(file)).text(), "42 €")
await idle(laptop)
await button(laptop, "Regenerate").last().click()
await button(phone, "2 of 2").waitFor().then(() => idle(phone))
await button(phone, "2 of 2").click()
await button(laptop, "1 of 2").waitFor()

const other = await open("bob", laptop.url())
await idle(other)
assert.equal(await other.locator("p").count(), 0)
assert.equal((await other.request.get(file)).status(), 404)
assert.equal((await fetch(file)).status, 401)
console.log("all checks passed")
