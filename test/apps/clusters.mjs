// Uses the JavaScript package behind the proxy of clusters_test.go, before, during and after the move of u1.
import assert from "node:assert/strict"
import { GoneError, Mainstem, path } from "@mainstem/sdk"
import { createChats } from "@mainstem/sdk/ai-sdk"
import { expectNumbers, sleep, until } from "./expect.mjs"

globalThis.document = {} // Only a page shares live reads.
const shared = new Set(), plainFetch = fetch
globalThis.fetch = async (url, init) => {
  const response = await plainFetch(url, init), { pathname } = new URL(url)
  if (pathname === "/v1/reads" && response.ok) shared.add("reads")
  if (pathname === "/v1/appends" && response.ok) {
    for (const { status, problem } of (await response.clone().json()).results) shared.add(problem?.reason ?? status)
  }
  return response
}
const mainstem = new Mainstem({ url: process.env.DS_URL, retrySeconds: 240 })
const users = ["u1", "u2", "u3", "u4", "u5", "auth0|ä +/x"]
async function all(iterable) {
  const values = []
  for await (const value of iterable) values.push(value)
  return values
}

function follow(name) {
  const reader = { received: [] }
  const read = async () => {
    for await (const n of mainstem.messages(name)) reader.received.push(n)
  }
  read().catch((error) => (reader.error = error))
  return reader
}

// Live listings, live reads and shared appends.
const folders = new Map()
for (const user of users) {
  void (async () => {
    for await (const { streams } of mainstem.follow(path`users/${user}/js/`)) folders.set(user, streams.length)
  })()
}
const names = users.flatMap((user) => ["a", "b"].map((id) => path`users/${user}/js/${id}`))
const writers = await Promise.all(names.map((name) => mainstem.writer(name, { leaseSeconds: 0 })))
const readers = names.map(follow)
let count = 0
for (const end = Date.now() + 240_000; !["reads", 200, "TICKET_INVALID"].every((kind) => shared.has(kind)); await sleep(20)) {
  assert(Date.now() < end, `the shared requests had only ${[...shared]}`)
  await Promise.all(writers.map((writer) => writer.write(count)))
  count++
}
for (const [i, name] of names.entries()) await expectNumbers(name, () => readers[i].received, count)
await until("the live listings", () => users.every((user) => folders.get(user) === 2))
for (const user of users) assert.equal((await all(mainstem.list(path`users/${user}/js/`))).length, 2)
await assert.rejects(all(mainstem.list("users/")), /the folder of one user/)

// Chats. That of u1 has more entries than one append of the package.
const chatsOf = (user) => createChats(mainstem, { prefix: path`users/${user}/chats/` })
const question = (id) => ({ id, role: "user", parts: [{ type: "text", text: id }] })
async function history(user) {
  const texts = []
  for (let page; !page || page.before;) {
    page = await chatsOf(user).history("c", { before: page?.before })
    texts.unshift(...page.messages.map(({ parts }) => parts[0].text))
  }
  return texts
}
async function ask(user, id) {
  const events = [{ type: "start" }, { type: "text-start", id }, { type: "text-delta", id, delta: user }, { type: "finish" }]
  await (await chatsOf(user).answer({ id: "c", messages: [question(id)] }, () => ReadableStream.from(events))).text()
  while ((await chatsOf(user).history("c")).messages.at(-1)?.role !== "assistant") await sleep(20)
}
const earlier = Array.from({ length: 300 }, (_, i) => `m${i}`)
await chatsOf("u1").addMessages("c", earlier.map(question))
for (const user of users) {
  await ask(user, "q1")
  assert.deepEqual(await history(user), [...(user === "u1" ? earlier : []), "q1", user])
}

// The move. Both users append all the time.
await mainstem.create("users/u1/counter")
let isMoved = false
const counters = ["u1", "u2"].map(async (user) => {
  let n = 0
  for (let after = 0; after < 3; after += isMoved, await sleep(200)) await mainstem.append(`users/${user}/counter`, n++, { create: true })
  assert.deepEqual(await all(mainstem.messages(`users/${user}/counter`, { live: false })), [...Array(n).keys()])
})
console.log("move the user")
while (!await mainstem.info("users/u4/moved")) await sleep(200)
isMoved = true
await Promise.all(counters)

await Promise.all(writers.slice(2).map((writer) => writer.write(count)))
for (const [i, name] of names.entries()) if (i >= 2) await expectNumbers(name, () => readers[i].received, count + 1)
await until("the end of the old read", () => readers[0].error)
assert(readers[0].error instanceof GoneError, readers[0].error)
const again = follow(names[0])
await mainstem.append(names[0], count)
await expectNumbers("a new reader", () => again.received, count + 1)
await mainstem.create("users/u1/js/c")
await until("the live listing of u1", () => folders.get("u1") === 3)
await ask("u1", "q2")
assert.deepEqual(await history("u1"), [...earlier, "q1", "u1", "q2", "u1"])
assert.equal((await mainstem.deletePrefix(path`users/${users[5]}/js/`)).deleted, 2)
process.exit()
