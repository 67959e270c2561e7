// Two users use examples/chat. Its first server has the scripted model. This program starts a second server, whose
// model is a mock of the API of OpenAI that sends each word on demand. Usage:
//   node chat.mjs FIRST_ORIGIN SECOND_ORIGIN NODE_ORIGIN
import assert from "node:assert/strict"
import { spawn } from "node:child_process"
import { once } from "node:events"
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { createServer, request } from "node:http"
import { connect, createServer as createRelay } from "node:net"
import { json } from "node:stream/consumers"
import { createToken, Mainstem, PermissionError, Reader } from "@mainstem/sdk"
import axe from "axe-core"
import { browser } from "./chromium.mjs"
import { until } from "./expect.mjs"

const [first, second, url] = process.argv.slice(2), { env } = process
const privateKey = readFileSync(`${env.DATA_DIR}/private.pem`, "utf8")
const admin = new Mainstem({ url, token: await createToken({ privateKey, streams: "**", scopes: ["read", "append", "create"] }) })
const desktop = { width: 1120, height: 620 }, phone = { width: 375, height: 790 }
const problems = []

const calls = []
const mock = createServer(async (incoming, response) => {
  const call = { request: incoming, response, body: await json(incoming), closed: false }
  call.say = (content) => response.write(`: comment\r\n\r\ndata: ${JSON.stringify({ choices: [{ delta: { content } }] })}\r\n\r\n`)
  call.finish = () => response.end('data: {"choices":[]}\n\ndata: [DONE]\n\n')
  response.on("close", () => (call.closed = true))
  calls.push(call)
}).listen(0, "127.0.0.1")
await once(mock, "listening")
// The second server and its pages reach the node through a relay, which can fail.
const sockets = new Set()
let isDown = false
const relay = createRelay((near) => {
  if (isDown) return near.destroy()
  const far = connect(new URL(url).port, "127.0.0.1")
  sockets.add(near)
  for (const [from, to] of [[near, far], [far, near]]) from.on("error", () => {}).on("close", () => to.destroy()).pipe(to)
}).listen(0, "127.0.0.1")
await once(relay, "listening")
const server = spawn(process.execPath, ["dist/server.js"], {
  cwd: new URL("../../examples/chat", import.meta.url),
  stdio: ["ignore", "pipe", "inherit"],
  env: {
    PORT: new URL(second).port, STREAMS_URL: `http://127.0.0.1:${relay.address().port}`, STREAMS_PRIVATE_KEY: privateKey,
    OPENAI_BASE_URL: `http://127.0.0.1:${mock.address().port}/v1/`, OPENAI_MODEL: "mock-1", OPENAI_API_KEY: "dummy",
  },
})
process.on("exit", () => server.kill())
await once(server.stdout, "data")

async function openTab(context, address) {
  const page = await context.newPage()
  page.setDefaultTimeout(180_000)
  page.on("pageerror", (error) => problems.push(error))
  page.on("console", (message) => /Content.Security.Policy/.test(message.text()) && problems.push(message.text()))
  await page.goto(address)
  return page
}
const see = (page, text) => page.getByText(text).first().waitFor()
const click = (page, name) => page.getByRole("button", { name, exact: true }).click()
const titles = (page) => page.locator("nav a").allTextContents()
const api = (page, route) => page.evaluate(async (route) => (await fetch(`/api/${route}`)).json(), route)
const lastAnswer = (page) => page.locator(".answer").last().textContent()

async function names(client, prefix) {
  const all = []
  for await (const entry of client.list(prefix)) {
    assert.ok(entry.ttl_seconds, `${entry.name} has no TTL`)
    all.push(entry.name)
  }
  return all
}

async function signIn(page, name, password) {
  await page.getByLabel("Name").fill(name)
  await page.getByLabel("Password").fill(password)
  await click(page, "Sign in")
}

async function ask(page, text) {
  await page.getByLabel("Question").fill(text)
  await click(page, "Send")
}

async function askMock(page, text) {
  await ask(page, text)
  await until("the call of the model", () => calls.length)
  return calls.shift()
}

async function expectAnswer(pages, text) {
  for (const page of pages) {
    await page.locator(".answer").last().filter({ hasText: text }).waitFor()
    assert.equal(await lastAnswer(page), text)
  }
}

async function screenshot(page, name) {
  if (env.SCREENSHOTS !== "true") return
  const devtools = await page.context().newCDPSession(page), dir = new URL("../../docs/chat/", import.meta.url)
  const { data } = await devtools.send("Page.captureScreenshot", { format: "webp", quality: 90 })
  mkdirSync(dir, { recursive: true })
  writeFileSync(new URL(`${name}.webp`, dir), data, "base64")
}

async function checkAccessibility(page) {
  await page.evaluate(axe.source)
  const { violations } = await page.evaluate(() => axe.run({ preload: false, resultTypes: ["violations"] }))
  problems.push(...violations.filter((v) => ["serious", "critical"].includes(v.impact)).map((v) => v.nodes[0]))
}

// Ada signs in and stops the scripted model.
const [adas, bobs] = await Promise.all([1, 2].map(() => browser.newContext({ viewport: desktop })))
const ada = await openTab(adas, first)
await signIn(ada, "Ada", "password of Ada")
await see(ada, "Scripted model, no AI")
await see(ada, "No chats yet")
const { user } = await api(ada, "session")
const question = "What happens if I reload during an answer?"
await ask(ada, question)
await ada.waitForURL(/#./)
await see(ada, env.SCREENSHOTS === "true" ? "the end of the script" : "not a language model")
if (env.SCREENSHOTS !== "true") await ada.evaluate(() => document.querySelector("[aria-label=Stop]")?.click())
await ada.getByRole("button", { name: "Send" }).waitFor()
const scripted = ada.url()
for await (const { role } of admin.messages(`users/${user}/chats/${scripted.split("#")[1]}`)) if (role === "assistant") break

// A chat appears in the list without a reload, and its history loads page by page.
const turns = Array.from({ length: 45 }, (_, i) => (i ? `Question ${i}` : "Plan a week in Lisbon"))
const entries = turns.flatMap((text, i) => [{ role: "user", id: `${i}`, text }, { role: "assistant", id: `${i}`, text: `Answer ${i}` }])
const long = `users/${user}/chats/long`
await admin.create(long, { ttlSeconds: 3600 })
for (const entry of entries) await admin.append(long, entry)
await see(ada, turns[0])
assert.deepEqual(await titles(ada), [turns[0], question])
for (const colorScheme of ["dark", "light"]) {
  await ada.emulateMedia({ colorScheme })
  await screenshot(ada, colorScheme)
  await checkAccessibility(ada)
}
await ada.setViewportSize(phone)
assert.ok(await ada.$$eval("html, .scroller", (all) => all.every((e) => e.scrollWidth <= e.clientWidth)))
await screenshot(ada, "phone")
await click(ada, "Chats")
await ada.getByRole("link", { name: turns[0] }).click()
await see(ada, "Answer 44")
assert.equal(await ada.locator(".question").count(), 10)
for (let count = 10; count < turns.length; count = await ada.locator(".question").count()) {
  const position = (top) => ada.getByText(turns.at(-count), { exact: true }).evaluate((element, top) => {
    if (top) element.closest(".scroller").scrollTo(0, -1e6)
    return element.getBoundingClientRect().top
  }, top)
  const before = await position(true)
  await ada.locator(".question").nth(count).waitFor()
  if (count + 10 < turns.length) assert.ok(Math.abs((await position(false)) - before) < 2, "the older page has moved the text")
}
assert.deepEqual(await ada.locator(".question, .answer").allTextContents(), entries.map(({ text }) => text))
await ada.setViewportSize(desktop)
console.log("the scripted model works")

// An answer continues after a reload, and in a tab of the other server. That tab also gets a new token.
await ada.goto(second)
await see(ada, "mock-1")
let call = await askMock(ada, "<b>Secret</b> of Ada")
assert.deepEqual([call.request.url, call.request.headers.authorization], ["/v1/chat/completions", "Bearer dummy"])
assert.deepEqual(call.body, { model: "mock-1", stream: true, messages: [{ role: "user", content: "<b>Secret</b> of Ada" }] })
call.say("one ")
await expectAnswer([ada], "one ")
await ada.waitForURL(/#./)
await ada.reload()
call.say("twö ")
const expired = await createToken({ privateKey, streams: "**", expiresInSeconds: -3600 })
let tokens = 0
await adas.route("**/api/token", (route) => (tokens++ ? route.continue() : route.fulfill({ json: JSON.stringify(expired) })))
const tab = await openTab(adas, ada.url().replace(second, first))
await expectAnswer([ada, tab], "one twö ")
assert.ok(tokens >= 2)
call.say("<i>three</i>")
call.finish()
await expectAnswer([ada, tab], "one twö <i>three</i>")

// The other server stops the model.
call = await askMock(ada, "Go on")
assert.deepEqual(call.body.messages.slice(1), [{ role: "assistant", content: "one twö <i>three</i>" }, { role: "user", content: "Go on" }])
call.say("four")
await expectAnswer([ada, tab], "four")
await click(tab, "Stop")
await until("the end of the model's request", () => call.closed)
await tab.reload()
for (const page of [ada, tab]) await see(page, "Stopped")
await expectAnswer([ada, tab], "four")

// A response of the model that ends too early is an error.
call = await askMock(ada, "Fail")
call.say("five")
call.response.end()
await see(ada, "The answer is incomplete")
await expectAnswer([ada], "five")
console.log("answers continue and stop")

// Without a node, an open page and a reloaded one say so, and continue when it is back.
await ada.route("**/api/chats/*", (route) => route.abort(), { times: 1 })
await ask(ada, "Offline")
await see(ada, "The server is not available. Try again.")
isDown = true
for (const socket of sockets) socket.destroy()
await see(ada, "Reconnecting")
await click(ada, "Try again")
const refused = ada.waitForResponse((response) => response.url().endsWith("/api/session") && response.status() === 503)
await ada.reload()
await refused
await see(ada, "Reconnecting")
await checkAccessibility(ada)
assert.equal(await ada.getByLabel("Password").count(), 0)
isDown = false
await expectAnswer([ada], "five")
await ada.getByText("Reconnecting").waitFor({ state: "detached" })

// The deletion of a chat ends its answer, and leaves the other chats.
const kept = { url: ada.url(), streams: await names(admin, `users/${user}/`) }
await ada.getByRole("link", { name: "New chat" }).click()
await see(ada, "What would you like to know?")
call = await askMock(ada, "A mistake")
await click(ada, "Delete this chat")
await click(ada, "Delete")
await until("the end of the model's request", () => call.closed)
await see(ada, "What would you like to know?")
await ada.getByRole("link", { name: "A mistake" }).waitFor({ state: "detached" })
assert.deepEqual(await names(admin, `users/${user}/`), kept.streams)
await ada.goto(kept.url)
await expectAnswer([ada], "five")
console.log("outages and deletions work")

// Bob sees nothing of Ada: not in the page, not at the address of her chat, and not with his token.
const bob = await openTab(bobs, scripted.replace(first, second))
await signIn(bob, "ada", "a wrong password")
await see(bob, "This name has another password.")
await signIn(bob, "../*", "password of Bob")
await see(bob, "What would you like to know?")
assert.deepEqual(await titles(bob), [])
const bobsCall = await askMock(bob, "Secret of Bob")
assert.equal(bobsCall.body.messages.length, 1)
bobsCall.say("for Bob")
await expectAnswer([bob], "for Bob")
await bob.getByRole("link", { name: "Secret of Bob" }).waitFor()
assert.deepEqual([await titles(bob), await titles(ada)], [["Secret of Bob"], ["<b>Secret</b> of Ada", turns[0], question]])
const reader = new Reader({ url, token: await api(bob, "token") })
const bobsStreams = await names(admin, `users/${(await api(bob, "session")).user}/`)
assert.deepEqual(await names(reader, ""), bobsStreams)
for (const name of [long, ...(await names(admin, "accounts/"))]) await assert.rejects(reader.page(name), PermissionError)
await assert.rejects(reader.stop(bobsStreams[0]), PermissionError)

// Ada deletes her account during an answer. Only the login, the session and the streams of Bob remain.
call = await askMock(ada, "Last question")
await click(ada, "Delete my account")
await click(ada, "Delete everything")
await see(ada, "A new name creates an account.")
await until("the end of the model's request", () => call.closed)
await see(tab, "No chats yet")
assert.equal(await tab.locator("article").count(), 0)
assert.deepEqual([await names(admin, "users/"), (await names(admin, "accounts/")).length], [bobsStreams, 2])
await ask(tab, "Still there?")
await see(tab, "A new name creates an account.")
await checkAccessibility(ada)
await signIn(ada, "Ada", "another password")
await see(ada, "No chats yet")
assert.notEqual((await api(ada, "session")).user, user)
await click(ada, "Sign out")
await see(ada, "A new name creates an account.")
assert.equal((await names(admin, "accounts/")).length, 3)

// Requests that overlap with the deletion of an account leave no chat and no valid session.
async function cookieOf(name, password) {
  const init = { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify({ name, password }) }
  return (await fetch(`${first}/api/session`, init)).headers.get("Set-Cookie").split(";")[0]
}
const headers = { Cookie: await cookieOf("Eve", "password of Eve"), "Content-Type": "application/json" }
const eve = await (await fetch(`${first}/api/session`, { headers })).json()
const evesSession = (await names(admin, `accounts/${headers.Cookie.slice(-128, -64)}/sessions/`))[0]
const body = JSON.stringify({ text: "Late" })
const late = request(`${first}/api/chats/late`, { method: "POST", headers: { ...headers, "Content-Length": body.length } })
const lateResponse = once(late, "response")
await new Promise((resolve) => late.write(body[0], resolve))
await fetch(`${first}/api/account`, { method: "DELETE", headers })
late.end(body.slice(1))
assert.deepEqual([(await lateResponse)[0].resume().statusCode, await names(admin, `users/${eve.user}/`)], [401, []])
await admin.append(evesSession, { user: eve.user, name: eve.name }, { create: true }) // as a late sign-in does
await cookieOf("Eve", "password of another Eve")
assert.equal((await fetch(`${first}/api/account`, { method: "DELETE", headers })).status, 401)

if (env.SOAK === "true") { // The lease takes ten seconds.
  server.kill("SIGKILL")
  await see(bob, "The answer is incomplete")
} else {
  bobsCall.finish()
  await bob.getByRole("button", { name: "Send" }).waitFor()
}
await expectAnswer([bob], "for Bob")
assert.deepEqual(problems, [])
console.log("all checks passed")
