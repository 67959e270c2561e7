import assert from "node:assert/strict"
import { sleep } from "../expect.mjs"
import { click, devtools, enter, env, finish, nodes, open, page, see, send, texts } from "./browser.mjs"

function printTime(name, milliseconds) {
  console.log(`${name}: ${Math.round(milliseconds)} ms`)
}

async function timed(name, action) {
  const start = performance.now()
  await action()
  printTime(name, performance.now() - start)
}

await page.goto(nodes[0])
await timed("count", () => see(`Streams${Number(env.STREAMS).toLocaleString("en")}`, ".numbers"))
await timed("root", () => open("streams", "tenant-9/"))
assert.equal((await texts("td a")).length, 10)
await timed("folder", () => open("streams/tenant-3/", "0000993"))
await click("Next")
await see("0001003")
await timed("search", () => enter("Search by prefix", "tenant-7/000199").then(() => see("0001997")))

await send("PUT", "the-fork", undefined,
  { "Content-Type": "application/octet-stream", "Stream-Forked-From": "/v1/stream/tenant-0/0000000" })
await open("stream/tenant-0/0000000", "Waiting for messages")
await timed("forks", () => click("Forks").then(() => see("the-fork")))

await send("PUT", "fast")
await open("stream/fast", "Waiting for messages")
await page.locator("textarea").fill("")
await page.evaluate(() => { // The duration of an event is the time from the input to the next paint.
  window.durations = []
  new PerformanceObserver((list) => durations.push(...list.getEntries().map((entry) => entry.duration)))
    .observe({ type: "event", durationThreshold: 16 })
})
// Only slow events have an entry. One slow key proves that the observer works.
await page.evaluate(() => addEventListener("keydown", () => {
  for (const end = performance.now() + 30; performance.now() < end;);
}, { once: true }))
await page.keyboard.press("a")
while (!await page.evaluate(() => durations.length)) await sleep(50)
const batches = env.DURATION * 50, total = batches * 200
let writing = true
const writer = timed("writing", async () => {
  for (let i = 0, start = performance.now(); i < batches; i++) {
    await sleep(Math.max(0, start + i * 20 - performance.now()))
    await send("POST", "fast", Array.from({ length: 200 }, (_, j) => ({ n: i * 200 + j, text: "x".repeat(80) })))
  }
  writing = false
})
let keys = 1
for (; writing; await sleep(200)) {
  if (keys % 3 === 0) await click(["JSON", "Text", "Hex"][keys / 3 % 3])
  await page.locator("textarea").press("a")
  keys++
}
assert.equal(await page.locator("textarea").inputValue(), "a".repeat(keys))
await click("JSON")
await writer
await timed("delay of the tail", () => see(`${total.toLocaleString("en")} messages received`))
printTime("slowest input", Math.max(...await page.evaluate(() => durations)))
await devtools.send("HeapProfiler.collectGarbage")
const { usedSize } = await devtools.send("Runtime.getHeapUsage"), dom = await devtools.send("Memory.getDOMCounters")
console.log(`heap: ${usedSize >> 20} MiB, DOM nodes: ${dom.nodes}`)
assert(usedSize < 24 << 20 && dom.nodes < 30_000)
await enter("Filter", `"n":${total - 5000},`) // the oldest message that the tail keeps
assert.equal((await texts(".message")).length, 1)
await enter("Filter", `"n":${total - 5001},`)
await see("No matches")

// A new tail begins shortly before the end.
await open("stream/fast", String(total - 1))
await see(/^\d{3} messages received/)

// The page draws while it splits one large append.
await send("PUT", "large")
await open("stream/large", "Waiting for messages")
await page.evaluate(() => {
  const footer = document.querySelector(".tail ~ .bar")
  window.footers = []
  new MutationObserver(() => footers.push(footer.textContent)).observe(footer, { childList: true, subtree: true })
})
await send("POST", "large", Array(1_000_000).fill(0))
await see("1,000,000 messages received")
assert((await page.evaluate(() => footers)).some((text) => /^\d+,\d+ messages/.test(text)))

// During a burst, a change of the format draws as few rows as the tail does. A whole page follows the burst.
await send("PUT", "burst")
await open("stream/burst", "Waiting for messages")
await page.getByText("Hex", { exact: true }).evaluate((hex) => {
  const list = document.querySelector(".tail > div")
  window.hexRows = new Promise((resolve) => new MutationObserver((_, observer) => {
    if (list.children.length !== 25) return
    observer.disconnect()
    hex.click()
    resolve(list.querySelectorAll(".hex").length)
  }).observe(list, { childList: true }))
})
await send("POST", "burst", Array(1000).fill(0))
assert.equal(await page.evaluate(() => hexRows), 25)
await page.locator(".hex").nth(99).waitFor()
await finish()
