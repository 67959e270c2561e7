// Answers and chats: those of the JavaScript package, those of 0ad1fcd, the formats of Python, and hostile ones.
import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { Mainstem } from "@mainstem/sdk"
import { createChats } from "@mainstem/sdk/ai-sdk"
import { sleep } from "../expect.mjs"
import { click, enter, finish, inspect, nodes, open, page, see, seeRow, send, texts } from "./browser.mjs"

const closed = { "Stream-Closed": "true" }
const labelled = (labels) => ({ "Stream-Labels": `${new URLSearchParams(labels)}` })
const question = (id, text = id) => ({ id, role: "user", parts: [{ type: "text", text }] })
const said = (delta) => [{ type: "text-start", id: "t" }, { type: "text-delta", id: "t", delta }, { type: "text-end", id: "t" }]
const will = { type: "error", errorText: "The answer is incomplete, because its writer has failed. Ask again." }
const sample = (path) => JSON.parse(readFileSync(new URL(`../../../sdk/${path}/released/0ad1fcd.json`, import.meta.url))).streams

// expectTurns waits for the turns, each as its texts, tools and badges.
async function expectTurns(want) {
  const shown = () => page.$$eval(".turn", (turns) => turns.map((turn) =>
    [...turn.querySelectorAll(".said, code, .badge")].map((e) => (e.closest(".reasoning") ? "~" : "") + e.textContent).join("|")))
  for (const end = Date.now() + 60_000; Date.now() < end && `${await shown()}` !== `${want}`;) await sleep(50)
  assert.deepEqual(await shown(), want)
}

async function expectStream(name, want) {
  await open(`stream/${name}`, "application/json")
  await expectTurns(want)
}

// A chat of the JavaScript package.
const chats = createChats(new Mainstem({ url: nodes[0] }), { prefix: "chats/" })
async function ask(id, message, events) {
  await (await chats.answer({ id, messages: [message] }, () => ReadableStream.from([{ type: "start" }, ...events]))).text()
  while ((await chats.history(id)).messages.at(-1)?.role !== "assistant") await sleep(20)
}
await ask("trip", question("q1", "Will it rain in Lisbon?"), [
  { type: "reasoning-start", id: "r" }, { type: "reasoning-delta", id: "r", delta: "I need the forecast." }, { type: "reasoning-end", id: "r" },
  { type: "tool-input-available", toolCallId: "c", toolName: "weather", input: { city: "Lisbon" } },
  { type: "tool-output-available", toolCallId: "c", output: { rain: false } }, ...said("No, it stays dry."), { type: "finish" }])
await ask("trip", question("q2", "Book a flight."), [...said("I am looking for"), { type: "error", errorText: "The model is overloaded." }])
await page.goto(nodes[0])
const trip = ["Will it rain in Lisbon?", "~I need the forecast.|weather|Done|No, it stays dry.|Finished", "Book a flight.", "I am looking for|Failed"]
await expectStream("chats/trip/log", trip)
await see("The model is overloaded.", ".ending")
await see('{"rain":false}', ".tool")
await inspect("conversation")

let model
const running = await chats.answer({ id: "trip", messages: [question("q3")] }, () => new ReadableStream({ start: (c) => (model = c) }))
const delivered = running.text()
for (const event of [{ type: "start" }, ...said("One").slice(0, 2)]) model.enqueue(event)
await expectTurns([...trip, "q3", "One|Running"])
model.enqueue({ type: "text-delta", id: "t", delta: " two" })
await chats.addMessages("trip", [question("later")])
await expectTurns([...trip, "q3", "One two|Running", "later|Waiting"])
await chats.stop("trip")
await delivered
await chats.deleteMessages("trip", ["q2", "later"])
await expectTurns([trip[0], trip[1], trip[3], "q3", "One two|Stopped"])

// Long chats have pages, and large entries have pieces.
const numbers = Array.from({ length: 150 }, (_, i) => `n${i}`), large = "x".repeat(70_000)
await chats.addMessages("long", [...numbers.map((n) => question(n)), question("large", large)])
await expectStream("chats/long/log", [...numbers.slice(-24), large])
await click("Earlier turns")
await expectTurns([...numbers.slice(-49), large])

// A branch, an approval with its continuation, and the formats of Python.
const putLog = (name, entries, state, headers) => send("PUT", `${name}/log`, [...entries, { type: "state", state }], headers)
await send("PUT", "python/answers/r4", [{ mainstem: "response", format: "sse" }, "data: old\n\n", { mainstem: "attempt" }, "da", 'ta: "new"\n\n'], closed)
await putLog("python", [
  { type: "message", message: question("q") },
  { type: "message", parent: 0, message: question("left behind") },
  { type: "run", parent: 0, id: "r1", format: "ai-sdk" },
  { type: "end", parent: 2, outcome: "finished", messageId: "a", events: [
    { type: "tool-input-available", toolCallId: "c", toolName: "pay" }, { type: "tool-approval-request", toolCallId: "c" }] },
  { type: "results", parent: 3, results: [{ toolCallId: "c", state: "approval-responded", approval: { approved: true } }] },
  { type: "run", parent: 4, id: "r2", format: "ai-sdk", continues: "a" },
  { type: "end", parent: 5, outcome: "lost", messageId: "a", events: [...said("Paying"), will] },
  { type: "run", parent: 6, id: "r3", format: "ag-ui" },
  { type: "end", parent: 7, outcome: "finished", events: [{ type: "REASONING_MESSAGE_CONTENT", delta: "hm" },
    { type: "TOOL_CALL_START", toolCallId: "d", toolCallName: "find" }, { type: "TOOL_CALL_RESULT", toolCallId: "d", content: "1" },
    { type: "TEXT_MESSAGE_CONTENT", delta: "Found" }] },
  { type: "run", parent: 8, id: "r4", format: "sse" },
], { head: 9, run: { id: "r4", entry: 9 }, branches: 1 })
await expectStream("python/log", ["q", "pay|Approved|Paying|Writer lost", "~hm|find|Done|Found|Finished", "new|Stopped"])
await see("other branches")
await send("PUT", "python/divided", [{ mainstem: "response", format: "raw" }, "💀\uDCE2", "\uDC82", "\uDCAC!", { mainstem: "complete" }], closed)
await expectStream("python/divided", ["💀€!|Finished"])

// A retention has removed the first entries, and a damaged state names an entry and a run that cannot exist.
const asked = (id, parent) => ({ type: "message", parent, message: question(id) })
const removed = await send("PUT", "cut/trimmed/log", [asked("q0")])
await send("POST", "cut/trimmed/log", [asked("q1", 0), asked("q2", 1), { type: "state", state: { head: 2 } }])
await send("PATCH", "cut/trimmed/log", undefined, { "Stream-Earliest-Offset": removed })
await expectStream("cut/trimmed/log", ["q1", "q2"])
await see("An earlier entry is missing")
await putLog("cut/damaged", [asked("q")], { head: 0, deleted: 500, run: { id: "r".repeat(2000), unrecorded: true } },
  labelled({ title: "No run", state: "running" }))
await expectStream("cut/damaged/log", ["q", "Missing"])
await open("streams/cut/", "No run")
await seeRow(/^damaged\/ No run state=running /)

// The chats and answers of 0ad1fcd.
for (const s of sample("js/test")) await send("PUT", `old/${s.name}`, s.messages, s.closed && closed)
await expectStream("old/tools/messages", ["q", "~think|data-note|pay|Done|done|Finished"])
await expectStream("old/approval/messages", ["q", "pay|Needs approval|Finished"])
await expectStream("old/edited/messages", ["q1", "a1|Finished", "q2 edited", "a4|Finished"])
await expectStream("old/stopped/messages", ["q", "half|Stopped"])
await expectStream("old/failed/answers", ["half|Failed"])
const answers = Object.entries(sample("python/tests/public/asgi"))
for (const [id, want] of [["complete", "<0><1> ä<2>|Finished"], ["stopped", "<0><1> ä|Stopped"], ["failed", "<0><1> ä|Failed"],
  ["lines", '{"a":1}\n{"b":2}\n|Finished']]) {
  await send("PUT", `old/python/${id}`, answers.find(([name]) => name.endsWith(`/${id}`))[1].messages, closed)
  await expectStream(`old/python/${id}`, [want])
}

// A stop in a full folder has room only for its label.
await send("PUT", "full/answers/r", said("Half"), { ...closed, ...labelled({ outcome: "stopped" }) })
await expectStream("full/answers/r", ["Half|Stopped"])

// A writer dies. Its chat still has the label of a running one.
await putLog("chats/dead", [{ type: "message", message: question("q") }, { type: "run", parent: 0, id: "r", format: "ai-sdk" }],
  { head: 1, run: { id: "r", entry: 1 } }, labelled({ title: "Café", state: "running", run: "r" }))
await send("PUT", "chats/dead/answers/r", said("Half"), { "Stream-Lease": "1", "Stream-Will": JSON.stringify([will]) })
await expectStream("chats/dead/log", ["q", "Half|Writer lost"])
await page.getByRole("link", { name: "Events" }).click()
await see("The end of its writer's lease")
await expectTurns(["Half|Writer lost"])
await open("streams/chats/dead/answers/", "Writer failed")
await open("streams/chats/", "Café")
await seeRow(/^dead\/ Café state=failed /)
await enter("Label", "title=Café")
await seeRow(/^dead\/log Café state=running /)
assert.equal((await texts("tbody tr")).length, 1)
await open("home", "Café")
await page.getByRole("link", { name: "Café" }).click()
await click("Labels")
await click("Set label")
await page.getByLabel("Key").fill("title")
await enter("Value", "A & B=C")
await see("A & B=C", ".title")

// Lists hide the inner streams, but show the attempt of a run.
const key = "0123456789abcdef".repeat(2), innerStreams = ["moved/answers/r", `moved/files/${key}${key}`, `runs/${key}.3`, "s/subagents%2Fa"]
await putLog("app/moved", [{ type: "message", message: question("q") }, { type: "run", parent: 0, id: "first", format: "ai-sdk" },
  { type: "end", parent: 1, outcome: "finished", events: said("Done"), attempts: 2 }, { type: "run", parent: 2, id: "r", format: "ai-sdk" }],
{ head: 3, run: { id: "r", entry: 3 } }, labelled({ title: "Moved", state: "running", run: "r" }))
for (const [i, headers] of [labelled({ attempt: 3 }), closed, { "Stream-Lease": "600" }, labelled({ transcript: "claude" })].entries()) {
  await send("PUT", `app/${innerStreams[i]}`, said("Again"), headers)
}
await send("PUT", "app/answers/own", said("No package has written this."))
const listed = async () => (await texts("[aria-label='Recently written'] td:first-child")).filter((name) => name.startsWith("app/")).sort()
await expectStream("app/moved/log", ["q", "Done|Finished|Attempt 2", "Again|Running|Attempt 3"])
await open("streams/app/", "attempt=3")
await open("streams/app/moved/", "Show inner streams")
assert.deepEqual(await texts("td:first-child"), ["log"])
await open("home", "app/answers/own")
await seeRow(/^app\/moved\/log Moved .*Attempt 3$/)
assert.deepEqual(await listed(), ["app/answers/own", "app/moved/log"])
await page.getByLabel("Show inner streams").check()
assert.deepEqual(await listed(), ["answers/own", "moved/log", ...innerStreams].map((name) => `app/${name}`).sort())
await open("streams/app/moved/", "Show inner streams")
assert.deepEqual(await texts("td:first-child"), ["answers/", "files/", "log"])

// The log of a chat that an earlier release has stored without a history has no labels.
await send("PUT", "bare/c/log", [{ type: "state", write: "w", state: { run: { id: "r", unrecorded: true } } }])
await send("PUT", "bare/c/answers/r", [...said("Hi"), { type: "finish" }], { "Stream-Closed": "true" })
await page.getByLabel("Show inner streams").uncheck()
await open("streams/bare/c/", "Show inner streams")
assert.deepEqual(await texts("td:first-child"), ["log"])
await open("home", "bare/c/log")
assert.deepEqual((await texts("td:first-child")).filter((name) => name.startsWith("bare/")), ["bare/c/log"])

// Other streams get no card.
await send("PUT", "server/log", [{ type: "start" }, { type: "error", text: "disk" }])
await open("stream/server/log", "2 messages received")
await sleep(1000)
assert.deepEqual(await texts(".turn"), [])

// Hostile texts and types.
const attack = "<img src=x onerror='window.attacked=1'><script>window.attacked=1</script>", object = { onclick: attack, toString: 1 }
const marks = `a${"\u0301".repeat(50_000)}`, odd = [null, 1, [], object, { type: object }, { type: "text-delta", delta: object },
  { type: "tool-input-available", toolCallId: object, toolName: object, input: object }]
await putLog("evil/chat", [
  { type: "message", parent: 0, message: { role: object, parts: [...odd, { type: "text", text: marks }] } },
  { type: "message", parent: 0, message: { role: attack, parts: [{ type: "text", text: attack }, { type: "reasoning", text: attack }] } },
  { type: "results", parent: 1, results: odd },
  { type: "run", parent: 2, id: object },
  { type: "end", parent: 3, outcome: "failed", events: [...odd, { type: "tool-input-available", toolCallId: "c", toolName: attack, input: attack },
    { type: "error", errorText: attack }] },
], { head: 4, waiting: odd, deleted: object, run: { id: "../..", unrecorded: true } },
labelled({ title: `\u202E${attack}`, constructor: attack, long: "w".repeat(600) }))
await open("stream/evil/chat/log", "An earlier entry is missing")
await see(attack.slice(0, 40), ".turn h3")
for (const place of [".turn > .said", ".reasoning", ".tool code", ".tool pre", ".ending", ".title"]) await see(attack, place)
assert((await texts(".said")).every((text) => text.length < 200))
await page.setViewportSize({ width: 375, height: 800 })
assert(await page.$$eval("html, .conversation", (all) => all.every((e) => e.scrollWidth <= e.clientWidth)))
await open("streams/evil/", `constructor=${attack}`)
await see(attack, "td a")
assert(await page.$eval("html", (e) => e.scrollWidth <= e.clientWidth))
await send("PUT", "evil/answer", `[{"type":"tool-input-available","toolCallId":"c","input":12345678901234567890},${
  JSON.stringify(Array(2000).fill(said("x".repeat(100))).flat()).slice(1, -1)},{"type":"abort"}]`, closed)
await open("stream/evil/answer", "too long to show")
await see("12345678901234567890", ".tool")
await see("Stopped", ".ending")
assert.deepEqual(await page.evaluate(() => [window.attacked, document.querySelectorAll("main img, main [onclick]").length]), [undefined, 0])
await finish()
