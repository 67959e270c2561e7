// Two users with login tokens have the console open at the same time. The test searches all that their browsers
// receive, and not only what the pages show.
import assert from "node:assert/strict"
import { createHmac } from "node:crypto"
import { browser } from "../chromium.mjs"
import { adminToken, checkAccessibility, env, finish, inspect, nodes, open, page, seeRow, send } from "./browser.mjs"

const subjects = ["*", "ann/private", "..", "an", "auth0|<b>ä 1",
  ...env.SOAK === "true" ? ["**", "ann%2Fprivate", "../ann", "Ann", "{sub}", "a".repeat(300)] : []]

// record runs in the page. It copies the body of each response, including the events of live listings.
function record() {
  const { fetch } = window
  window.received = ""
  window.fetch = async (...request) => {
    const response = await fetch(...request), copy = response.clone().body?.pipeThrough(new TextDecoderStream())
    copy?.pipeTo(new WritableStream({ write: (text) => void (window.received += text) })).catch(() => {})
    return response
  }
}

class User {
  constructor(page) { this.page = page }

  async signIn(sub) {
    const text = [{ alg: "HS256" }, { sub, exp: 4102444800 }].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".")
    const token = `${text}.${createHmac("sha256", env.SECRET).update(text).digest("base64url")}`
    this.headers = { Authorization: `Bearer ${token}`, "Content-Type": "text/plain" }
    const access = await (await fetch(`${nodes[0]}/v1/stream/__ds/access`, { headers: this.headers })).json()
    this.folder = access.permissions[0].streams[0].replace(/\*\*$/, "")
    await this.page.evaluate(async (token) => {
      await (await import("/ui/lib/api.js")).signIn(token)
      window.received = ""
    }, token)
  }

  write(method, name, body, headers) { return send(method, this.folder + name, body, { ...this.headers, ...headers }) }
  see(text) { return this.page.locator("main").getByText(text).first().waitFor() }
  receive(text) { return this.page.waitForFunction((text) => window.received.includes(text), text) }

  // find returns the matches in all that the browser has received, and in what it shows.
  async find(pattern) {
    const text = await this.page.evaluate(() => window.received + document.body.innerText)
    return text.match(new RegExp(`.{0,80}(${pattern.source}).{0,80}`, "g")) ?? []
  }

  async open(hash, text) {
    await this.page.evaluate((hash) => {
      document.querySelector("main").replaceChildren()
      history.replaceState(null, "", hash)
      dispatchEvent(new Event("hashchange"))
    }, `#/${hash}`)
    await this.see(text)
  }

  request(method, path) {
    return this.page.evaluate(async ([method, path]) =>
      (await fetch(path, { method, headers: { Authorization: `Bearer ${sessionStorage.getItem("key")}` } })).status,
    [method, path])
  }
}

const ann = new User(page), other = new User(await browser.newPage())
for (const user of [ann, other]) {
  await user.page.addInitScript(record)
  await user.page.goto(`${nodes[0]}/ui/`)
  user.page.setDefaultTimeout(180_000)
  await user.see("This server requires a key")
}
await ann.signIn("ann")
await ann.write("PUT", "private/secret-diary", "secret ".repeat(111))
await ann.open("home", "secret-diary")
await ann.receive("event: listing")

for (const [i, sub] of subjects.entries()) {
  await other.signIn(sub)
  await other.write("PUT", "foreign-notes", "foreign")
  await other.open("home", "foreign-notes")
  await other.receive("event: listing")

  // Each user gets an own event after the changes of the other one, so an event of these would have arrived.
  for (const [writer, reader, name, marker] of [[ann, other, "private/secret", "foreign"], [other, ann, "foreign", "secret"]]) {
    await writer.write("PUT", `${name}-new`, "a")
    await writer.write("POST", `${name}-new`, "b", { "Stream-Closed": "true" })
    await writer.write("DELETE", `${name}-new`)
    await reader.write("PUT", `${marker}-${i}-done`)
    await reader.receive(`${marker}-${i}-done`)
  }
  await other.open("streams/users/", /^2 streams · 7 B/)
  assert.equal(await other.page.locator("td a").count(), 1, sub)
  if (i === 0) await other.open("streams/users/ann/", "No name begins with")
  if (i === 0) await other.open(`streams/${other.folder}`, "foreign-notes")
  for (const [method, path, want] of [["GET", "/v1/streams?usage=true", 200], ["GET", "/v1/streams?prefix=users/ann/", 200],
    ["GET", "/v1/streams?name=users/ann/private/secret-diary", 404], ["GET", "/v1/cluster/overview", 403],
    ["GET", "/v1/cluster/top", 403],
    ["DELETE", "/v1/streams?prefix=users/ann/&dry_run=true", 403], ["DELETE", "/v1/streams?prefix=users/&dry_run=true", 403]]) {
    assert.equal(await other.request(method, path), want, `${sub}: ${path}`)
  }
  // The usage of a folder repeats the name that the user has typed.
  assert.deepEqual(await other.find(/secret|users\/ann\/(?!","streams":0,"size_bytes":0})|"size_bytes":7\d\d/), [])
  assert.equal(await other.request("GET", "/v1/stream/users/ann/private/secret-diary?before=now&view=appends"), 403, sub)
}
await ann.open("streams", `${subjects.length + 1} streams · 777 B`)
assert.deepEqual(await ann.find(/foreign|users\/(?!ann\/|["\s])/), [])
// The operator sees who was refused, and the name stays text.
const refused = new User(page)
await refused.signIn("<img src=x>\u202egreedy")
const tooLong = `${nodes[0]}/v1/stream/${refused.folder}${"a".repeat(2000)}`
assert.equal((await fetch(tooLong, { method: "PUT", headers: refused.headers })).status, 414)
await page.evaluate(async (token) => (await import("/ui/lib/api.js")).signIn(token), adminToken)
await open("home", "Most refused in the last 10 minutes")
await seeRow("client subject <img src=x>\\u{202e}greedy 1 NAME_TOO_LONG")
await seeRow(/limits.max_live_readers 0 %/)
await checkAccessibility("home")
await open("top", "Busiest clients")
await seeRow(/^subject <img src=x>\\u\{202e\}greedy \d+ \d+ %/)
await seeRow("client subject <img src=x>\\u{202e}greedy 1 NAME_TOO_LONG")
await seeRow(/^users\/ann\/private\/ \d+ \d+ %/)
assert.equal(await page.locator("main img").count(), 0)
await inspect("top")
await finish()
