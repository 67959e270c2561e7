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
import { createToken, Mainstem } from "@mainstem/sdk"
import { createChats } from "@mainstem/sdk/ai-sdk"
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
  const send = (choice) => response.write(`data: ${JSON.stringify({ choices: [choice] })}\n\n`)
  call.say = (content) => send({ delta: { content } })
  call.think = (reasoning_content) => send({ delta: { reasoning_content } })
  call.finish = (finish_reason = "stop") => (send({ delta: {}, finish_reason }), response.end("data: [DONE]\n\n"))
  call.useTool = () => {
    send({ delta: { tool_calls: [{ index: 0, id: "c1", function: { name: "sendEmail", arguments: '{"subject":"Rent","text":"Hi"}' } }] } })
    call.finish("tool_calls")
  }
  response.on("close", () => (call.closed = true))
  calls.push(call)
}).listen(0, "127.0.0.1")
await once(mock, "listening")
// The second server reaches the node through a relay, which can fail.
const sockets = new Set()
let isDown = false, onRelayed = () => {}
const relay = createRelay((near) => {
  if (isDown) return near.destroy()
  const far = connect(new URL(url).port, "127.0.0.1")
  sockets.add(near)
  for (const [from, to] of [[near, far], [far, near]]) from.on("error", () => {}).on("close", () => to.destroy()).pipe(to)
  far.on("data", (data) => onRelayed(data))
}).listen(0, "127.0.0.1")
await once(relay, "listening")
const server = spawn(process.execPath, ["dist/server.js"], {
  cwd: new URL("../../examples/chat", import.meta.url),
  stdio: ["ignore", "pipe", "inherit"],
  env: {
    PORT: new URL(second).port, DS_URL: `http://127.0.0.1:${relay.address().port}`, STREAMS_PRIVATE_KEY: privateKey,
    OPENAI_BASE_URL: `http://127.0.0.1:${mock.address().port}/v1/`, OPENAI_MODEL: "mock-1", OPENAI_API_KEY: "dummy",
  },
})
process.on("exit", () => server.kill())
await once(server.stdout, "data")
let emails = 0
server.stdout.on("data", (output) => (emails += `${output}`.split("An email was sent.").length - 1))

async function openTab(context, address) {
  const page = await context.newPage()
  page.setDefaultTimeout(180_000)
  page.on("pageerror", (error) => problems.push(error))
  page.on("console", (message) => /Content.Security.Policy/.test(message.text()) && problems.push(message.text()))
  await page.goto(address)
  return page
}
const see = (page, text) => page.getByText(text).first().waitFor()
const click = (page, name) => page.getByRole("button", { name, exact: true }).last().click()
const titles = (page) => page.locator("nav a span").allTextContents()
const lists = (page, hasText) => page.locator("nav a").filter({ hasText }).waitFor()
const api = (page, route) => page.evaluate(async (route) => (await fetch(`/api/${route}`)).json(), route)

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

async function ask(page, text, overlap) {
  await page.getByLabel("Message", { exact: true }).fill(text)
  if (overlap) await page.getByLabel("During an answer").selectOption(overlap)
  await click(page, "Send")
}

async function attach(page, files) {
  const [chooser] = await Promise.all([page.waitForEvent("filechooser"), click(page, "Attach files")])
  await chooser.setFiles(files)
}

async function nextCall() {
  await until("the call of the model", () => calls.length)
  return calls.shift()
}
const askMock = (page, text, overlap) => ask(page, text, overlap).then(nextCall)
const contextOf = (call) => call.body.messages.map(({ content }) => content)

async function expectChat(pages, texts) {
  const shown = (page) => page.locator("article > .question, article > .answer").allTextContents()
  for (const page of pages) await until(`the messages ${texts}`, async () => (await shown(page)).join("|") === texts.join("|"))
}

async function expectAnswer(pages, text) {
  const last = async (page) => (await page.locator(".answer").allTextContents()).at(-1)?.trim()
  for (const page of pages) await until(`the answer ${text}`, async () => (await last(page)) === text)
}

async function expectVersions(pages, texts) {
  const shown = (page) => page.locator(".versions").allTextContents()
  for (const page of pages) await until(`the versions ${texts}`, async () => (await shown(page)).join() === texts.join())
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
await attach(ada, { name: "plan.pdf", mimeType: "application/pdf", buffer: Buffer.from("%PDF") })
await ask(ada, question)
await ada.waitForURL(/#./)
await see(ada, env.SCREENSHOTS === "true" ? "the end of the script" : "not a language model")
if (env.SCREENSHOTS !== "true") await ada.evaluate(() => document.querySelector("[aria-label=Stop]")?.click())
await ada.getByRole("button", { name: "Send" }).waitFor()
const scripted = ada.url()
if (env.SCREENSHOTS === "true") { // The pictures also show versions.
  await click(ada, "Regenerate")
  await see(ada, "2 of 2")
  await ada.getByRole("button", { name: "Regenerate" }).waitFor()
}
await ada.locator("nav .idle").waitFor()

// A chat appears in the list without a reload, and its history loads page by page.
const turns = Array.from({ length: 60 }, (_, i) => (i ? `Question ${i}` : "Plan a week in Lisbon"))
const texts = turns.flatMap((text, i) => [text, `Answer ${i}`])
const messages = texts.map((text, i) => ({ id: `${i}`, role: i % 2 ? "assistant" : "user", parts: [{ type: "text", text }] }))
await createChats(admin, { prefix: `users/${user}/chats/`, history: { ttlSeconds: 3600 } }).addMessages("long", messages)
await see(ada, turns[0])
assert.deepEqual(await titles(ada), [turns[0], question])
if (env.SCREENSHOTS === "true") await ada.setViewportSize({ width: 980, height: 700 }) // The README has about this width.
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
await see(ada, "Answer 59")
assert.equal(await ada.locator(".question").count(), 25)
for (let count = 25; count < turns.length; count = await ada.locator(".question").count()) {
  const position = (top) => ada.getByText(turns.at(-count), { exact: true }).evaluate((element, top) => {
    if (top) element.closest(".scroller").scrollTo(0, -1e6)
    return element.getBoundingClientRect().top
  }, top)
  const before = await position(true)
  await ada.locator(".question").nth(count).waitFor()
  if (count + 25 < turns.length) assert.ok(Math.abs((await position(false)) - before) < 2, "the older page has moved the text")
}
assert.deepEqual(await ada.locator(".question, .answer").allTextContents(), texts)
await ada.setViewportSize(desktop)
console.log("the scripted model works")

// An answer continues after a reload, and in a tab of the other server.
await ada.goto(second)
await see(ada, "mock-1")
let call = await askMock(ada, "<b>Secret</b> of Ada")
assert.deepEqual([call.request.url, call.request.headers.authorization], ["/v1/chat/completions", "Bearer dummy"])
assert.deepEqual([call.body.model, contextOf(call)], ["mock-1", ["<b>Secret</b> of Ada"]])
call.say("one ")
await expectAnswer([ada], "one")
await ada.waitForURL(/#./)
await ada.reload()
call.say("twö ")
const tab = await openTab(adas, ada.url().replace(second, first))
await expectAnswer([ada, tab], "one twö")
await lists(tab, "<b>Secret</b> of AdaRunning")
call.say("<i>three</i>")
call.finish()
await expectAnswer([ada, tab], "one twö <i>three</i>")

// The other server stops the model.
call = await askMock(ada, "Go on")
assert.deepEqual(contextOf(call).slice(1), ["one twö <i>three</i>", "Go on"])
call.say("four")
await expectAnswer([ada, tab], "four")
await click(tab, "Stop")
await until("the end of the model's request", () => call.closed)
await tab.reload()
for (const page of [ada, tab]) await see(page, "Stopped")
await expectAnswer([ada, tab], "four")

// An error of the model that is no outage fails the answer.
call = await askMock(ada, "Fail")
call.say("five")
await expectAnswer([ada], "five")
call.response.end(`data: ${JSON.stringify({ error: { type: "invalid_request_error", message: "Refused." } })}\n\n`)
await see(ada, "The model has failed")
await lists(tab, "Failed")
await expectAnswer([ada], "five")
console.log("answers continue and stop")

// A message during an answer waits for it, steers it or replaces it.
const failed = ada.url()
await ada.getByRole("link", { name: "New chat" }).click()
await see(ada, "What would you like to know?")
call = await askMock(ada, "q1")
call.say("a1")
// Only the second server has the mock. Both windows share its six connections, and Playwright gives each page the focus.
await tab.addInitScript(() => (document.hasFocus = () => false))
await tab.goto(second)
await tab.getByRole("link", { name: "q1" }).click()
await expectChat([tab], ["q1", "a1"])
await ask(ada, "q2", "Queue")
await see(tab, "Waiting")
call.finish()
call = await nextCall()
assert.deepEqual(contextOf(call), ["q1", "a1", "q2"])
call.say("a2")
await expectChat([ada, tab], ["q1", "a1", "q2", "a2"])
const replaced = call
call = await askMock(ada, "q3", "Interrupt")
await until("the end of the model's request", () => replaced.closed)
call.say("a3")
await expectChat([tab], ["q1", "a1", "q2", "a2", "q3", "a3"])
await ask(tab, "q4", "Steer")
await until("the waiting question", async () => (await api(ada, `chat/${ada.url().split("#")[1]}/stream?after=`)).waiting)
call.finish()
call = await nextCall()
assert.deepEqual(contextOf(call).slice(-2), ["a3", "q4"])

// One device approves the tool, and the other one edits a question and returns to the first version.
call.useTool()
await lists(ada, "q1Needs approval")
await ada.getByRole("button", { name: "Approve" }).waitFor()
assert.deepEqual(await ada.locator(".tool :is(strong, dd)").allTextContents(), ["Send an email", "Rent", "Hi"])
await checkAccessibility(ada)
await click(ada, "Approve")
call = await nextCall()
call.say("Sent")
call.finish()
await see(tab, "Sent")
await tab.getByRole("button", { name: "Edit" }).first().click()
call = await askMock(tab, "edited")
call.say("b1")
call.finish()
await expectChat([ada, tab], ["edited", "b1"])
await click(ada, "Regenerate")
call = await nextCall()
call.say("b2")
call.finish()
await expectChat([ada, tab], ["edited", "b2"])
await expectVersions([ada, tab], ["2 of 2", "2 of 2"])
await click(tab, "Previous version")
await expectChat([ada, tab], ["edited", "b1"])
await expectVersions([ada, tab], ["2 of 2", "1 of 2"])
await click(ada, "Remove")
await see(ada, "Remove all 2 versions of this message?")
await checkAccessibility(ada)
await click(ada, "Remove all versions")
await expectChat([ada, tab], ["edited"])
await click(ada, "Previous version")
for (const page of [ada, tab]) await see(page, "Sent")
await expectVersions([ada, tab], ["1 of 2"])

// The model and the other tab get the files. The answer has reasoning and Markdown.
const picture = await ada.screenshot({ clip: { x: 0, y: 0, width: 272, height: 112 } })
const fileOf = (name, mimeType, content) => ({ name, mimeType, buffer: Buffer.from(content) })
await attach(ada, [fileOf("menu.png", "image/png", picture), fileOf("wrong.txt", "text/plain", "x"), fileOf("to do.txt", "text/plain", "milk")])
await click(ada, "Remove wrong.txt")
call = await askMock(ada, "Look")
const sent = call.body.messages.at(-1).content.map((part) => part.image_url?.url ?? part.text)
assert.deepEqual(sent, [`data:image/png;base64,${picture.toString("base64")}`, "[File to do.txt]\nmilk", "Look"])
call.think("It is a **menu**.")
await tab.locator(".reasoning[open] strong").waitFor()
call.say("## Plan\n\n- *one*\n- [two](/two) ![three](/three.png)\n\n| a | b |\n|---|---|\n| 1 | `2` |\n\n```js\nlet x\n```")
call.finish()
for (const page of [ada, tab]) {
  await page.locator(".answer[aria-busy=false] pre").waitFor()
  const texts = await page.locator(".answer > .markdown :is(h2, em, a, td, pre)").allTextContents()
  assert.deepEqual(texts.map((text) => text.trim()), ["Plan", "one", "two", "three", "1", "2", "let x"])
  assert.doesNotMatch(await page.locator(".messages").textContent(), /[#*|`{[]/)
  await page.getByAltText("menu.png").scrollIntoViewIfNeeded()
  await until("the picture", () => page.getByAltText("menu.png").evaluate((image) => image.naturalWidth === 272))
}
const fileUrl = await tab.getByRole("link", { name: "to do.txt" }).evaluate((link) => link.href)
const file = await adas.request.get(fileUrl)
assert.equal(await file.text(), "milk")
assert.match(file.headers()["content-security-policy"], /sandbox/)
await checkAccessibility(ada)
await click(ada, "Rename this chat")
await ada.getByLabel("Title").fill("Renamed")
await click(ada, "Rename")
await lists(tab, "Renamed")
assert.equal(emails, 1)
for (const page of [ada, tab]) assert.deepEqual(await page.locator(".failure").allTextContents(), [])
await ada.goto(failed)
await expectAnswer([ada], "five")
console.log("branches, approvals and overlaps work")

// A refused message stays in view, also after a reload. Its next request is lost, and the page repeats it.
await ada.route("**/api/chat", (route) => route.fulfill({ status: 429, body: "No credit." }), { times: 1 })
await ask(ada, "Refused")
await see(ada, "No credit.")
await ada.reload()
await expectChat([ada], ["<b>Secret</b> of Ada", "one twö <i>three</i>", "Go on", "four", "Fail", "five", "Refused"])
await checkAccessibility(ada)
await ada.route("**/api/chat", (route) => route.abort(), { times: 1 })
await click(ada, "Try again")
call = await nextCall()
assert.deepEqual(contextOf(call).filter((text) => text === "Refused"), ["Refused"])
call.say("six")
call.finish()
await ada.getByRole("button", { name: "Send" }).waitFor()
await expectAnswer([ada], "six")
assert.equal(await ada.locator(".failure").count(), 0)

// Without a node, an open page and a reloaded one say so, and continue when it is back.
isDown = true
for (const socket of sockets) socket.destroy()
await see(ada, "Reconnecting")
const refused = ada.waitForResponse((response) => response.url().endsWith("/api/session") && response.status() === 503)
await ada.reload()
await refused
await see(ada, "Reconnecting")
await checkAccessibility(ada)
assert.equal(await ada.getByLabel("Password").count(), 0)
isDown = false
await expectAnswer([ada], "six")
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
await expectAnswer([ada], "six")
console.log("outages and deletions work")

// The page loses nothing that a user has typed. A double click on Send does not stop the answer.
const carols = await browser.newContext({ viewport: desktop })
const carol = await openTab(carols, second)
await signIn(carol, "Carol", "password of Carol")
const input = (page) => page.getByLabel("Message", { exact: true })
async function reply(page, text, texts) {
  const call = await nextCall()
  call.say(text)
  call.finish()
  await expectChat([page], [...texts, text])
  await page.locator(".answer[aria-busy=true]").waitFor({ state: "detached" })
}
const stops = []
carol.on("request", (request) => request.method() === "DELETE" && stops.push(request.url()))
await input(carol).fill("c1")
await carol.getByRole("button", { name: "Send" }).click()
await carol.getByRole("button", { name: "Stop" }).waitFor()
await carol.mouse.down({ clickCount: 2 })
await carol.mouse.up({ clickCount: 2 })
await reply(carol, "d1", ["c1"])
assert.deepEqual(stops, [])

// An edit leaves the draft and its file alone, whether it is cancelled or sent.
await input(carol).fill("my draft")
await attach(carol, fileOf("notes.txt", "text/plain", "x"))
await click(carol, "Edit")
assert.equal(await input(carol).inputValue(), "c1")
await click(carol, "Cancel")
assert.equal(await input(carol).inputValue(), "my draft")
await click(carol, "Edit")
await ask(carol, "c2")
await reply(carol, "d2", ["c2"])
assert.equal(await input(carol).inputValue(), "my draft")
await click(carol, "Remove notes.txt")

// Remove asks first, and says what else would be lost.
await carol.getByRole("button", { name: "Remove", exact: true }).first().click()
await see(carol, "You also lose the conversations that follow the other versions.")
await click(carol, "Cancel")
await click(carol, "Previous version")
await expectChat([carol], ["c1", "d1"])

// An edit whose message has left the view becomes a new message.
await ask(carol, "c3")
await reply(carol, "d3", ["c1", "d1", "c3"])
await click(carol, "Edit")
await input(carol).fill("c3, improved")
await click(carol, "Next version")
await see(carol, "The message that you are editing is no longer shown.")
await click(carol, "Send")
await reply(carol, "d4", ["c2", "d2", "c3, improved"])

// The text of a message with an oversized file returns to the draft.
await attach(carol, fileOf("film.mp4", "video/mp4", Buffer.alloc(11 << 20)))
await ask(carol, "a long text")
await carol.locator(".failure").waitFor()
await input(carol).fill("typed since")
await click(carol, "Rewrite")
assert.equal(await input(carol).inputValue(), "typed since\n\na long text")
await click(carol, "Send")
await reply(carol, "d5", ["c2", "d2", "c3, improved", "d4", "typed since\n\na long text"])
assert.equal(await carol.locator(".failure").count(), 0)
console.log("typed text is kept")

// Carol signs out and Dan signs in, while her other tabs are in the background. They have never been shown.
async function openHidden() {
  const page = await carols.newPage()
  page.setDefaultTimeout(180_000)
  await page.addInitScript(() => Object.defineProperty(document, "hidden", { value: true, configurable: true }))
  await page.goto(carol.url())
  await Promise.all([see(page, "d5"), lists(page, "c1")])
  return page
}
const staleActions = {
  async "shows the list"(page) {
    await page.evaluate(() => {
      Object.defineProperty(document, "hidden", { value: false })
      document.dispatchEvent(new Event("visibilitychange"))
    })
  },
  "sends a draft": (page) => ask(page, "Secret of Carol"),
  "opens a new chat": (page) => page.getByRole("link", { name: "New chat" }).click().then(() => staleActions["shows the list"](page)),
  "deletes a chat": (page) => click(page, "Delete this chat").then(() => click(page, "Delete")),
  "removes a message": (page) => click(page, "Remove").then(() => click(page, "Remove the message")),
  "signs out": (page) => click(page, "Sign out"),
  "deletes the account": (page) => click(page, "Delete my account").then(() => click(page, "Delete everything")),
}
const staleTabs = []
for (const action of Object.values(staleActions)) staleTabs.push([await openHidden(), action])
const [shared, carolsId] = [carol.url(), (await api(carol, "session")).user]
await Promise.all([carol.waitForEvent("load"), click(carol, "Sign out")])
await signIn(carol, "Dan", "password of Dan")
await see(carol, "No chats yet")
await carol.goto(shared)
await ask(carol, "Secret of Dan")
await reply(carol, "for Dan", ["Secret of Dan"])
for (const [page, action] of staleTabs) {
  await action(page)
  await see(page, "Another user has signed in since this page was opened.")
  await checkAccessibility(page)
  await page.close()
}
await carol.reload()
await expectChat([carol], ["Secret of Dan", "for Dan"])
assert.deepEqual([calls.length, (await names(admin, `users/${carolsId}/`)).length > 0], [0, true])
for (const name of ["Dan", "Carol"]) {
  if (name === "Carol") await signIn(carol, name, "password of Carol")
  await click(carol, "Delete my account")
  await Promise.all([carol.waitForEvent("load"), click(carol, "Delete everything")])
}
await carols.close()
console.log("a tab stays with its user")

// Bob sees nothing of Ada, also not at the address of her chat.
const bob = await openTab(bobs, scripted.replace(first, second))
await signIn(bob, "ada", "a wrong password")
await see(bob, "This name has another password.")
await signIn(bob, "../*", "password of Bob")
await see(bob, "What would you like to know?")
assert.deepEqual(await titles(bob), [])
assert.equal((await bobs.request.get(fileUrl)).status(), 404)
const bobsCall = await askMock(bob, "Secret of Bob")
assert.equal(bobsCall.body.messages.length, 1)
bobsCall.say("for Bob")
await expectAnswer([bob], "for Bob")
await bob.getByRole("link", { name: "Secret of Bob" }).waitFor()
assert.deepEqual([await titles(bob), await titles(ada)], [["Secret of Bob"], ["<b>Secret</b> of Ada", "Renamed", turns[0], question]])
const bobsStreams = await names(admin, `users/${(await api(bob, "session")).user}/`)

// Ada deletes her account during an answer. Only the login, the session and the streams of Bob remain.
call = await askMock(ada, "Last question")
await click(ada, "Delete my account")
// The page can notice the end of its session before the response to the deletion loads it again.
await Promise.all([ada.waitForEvent("load"), click(ada, "Delete everything")])
await see(ada, "A new name creates an account.")
await until("the end of the model's request", () => call.closed)
await see(tab, "A new name creates an account.")
assert.deepEqual([await names(admin, "users/"), (await names(admin, "accounts/")).length], [bobsStreams, 2])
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
headers["Page-User"] = eve.user
const evesSession = (await names(admin, `accounts/${headers.Cookie.slice(-128, -64)}/sessions/`))[0]
const body = JSON.stringify({ id: "late", messages: messages.slice(0, 1) })
// The late request has passed the login when the second server has read the account.
let hasPassed = false
onRelayed = (data) => (hasPassed ||= data.includes('"name":"Eve","salt"'))
const late = request(`${second}/api/chat`, { method: "POST", headers: { ...headers, "Content-Length": body.length } })
const lateResponse = once(late, "response")
late.write(body[0])
await until("the login of the late request", () => hasPassed)
await fetch(`${first}/api/account`, { method: "DELETE", headers })
late.end(body.slice(1))
assert.deepEqual([(await lateResponse)[0].resume().statusCode, await names(admin, `users/${eve.user}/`)], [409, []])
await admin.append(evesSession, { user: eve.user, name: eve.name }, { create: true }) // as a late sign-in does
await cookieOf("Eve", "password of another Eve")
assert.equal((await fetch(`${first}/api/account`, { method: "DELETE", headers })).status, 401)

if (env.SOAK === "true") { // The lease takes ten seconds.
  server.kill("SIGKILL")
  await bob.goto(bob.url().replace(second, first))
  await see(bob, "not a language model") // The first server continues with its script.
  await click(bob, "Stop")
} else {
  bobsCall.finish()
  await bob.getByRole("button", { name: "Send" }).waitFor()
  await expectAnswer([bob], "for Bob")
  server.kill()
  await once(server, "exit")
}

// A long task outlives a restart of the only server.
await bob.goto(first)
await ask(bob, "Start a long task")
await see(bob, "Step 2 of 6")
await click(bob, "Restart the server")
await see(bob, "Attempt 2")
await see(bob, "The long task is finished.")
await bob.getByRole("button", { name: "Send" }).waitFor()
const task = await bob.locator(".answer").allTextContents()
assert.deepEqual(task.map((text) => text.match(/Step \d|Done|Failed/g)), [[1, 2, 3, 4, 5, 6].flatMap((step) => [`Step ${step}`, "Done"])])
assert.deepEqual(problems, [])
console.log("all checks passed")
