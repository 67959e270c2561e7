import assert from "node:assert/strict"
import { sleep } from "../expect.mjs"
import { click, devtools, enter, env, finish, nodes, open, page, see, send, texts } from "./browser.mjs"

function checkTime(name, milliseconds, limit) {
  console.log(`${name}: ${Math.round(milliseconds)} ms`)
  if (env.MAINSTEM_SOAK) assert(milliseconds < limit, `${name} must be below ${limit} ms`)
}

async function timed(name, limit, action) {
  const start = performance.now()
  await action()
  checkTime(name, performance.now() - start, limit)
}

await page.goto(nodes[0])
await timed("count", 30_000, () => see(`Streams${Number(env.STREAMS).toLocaleString("en")}`, ".numbers"))
await timed("root", 1000, () => open("streams", "tenant-9/"))
assert.equal((await texts("td a")).length, 10)
await timed("folder", 1000, () => open("streams/tenant-3/", "0000993"))
await click("Next")
await see("0001003")
await timed("search", 1000, () => enter("Search by prefix", "tenant-7/000199").then(() => see("0001997")))

await send("PUT", "fast")
await open("stream/fast", "Waiting for messages")
await page.locator("textarea").focus()
await page.evaluate(() => { // The duration of an event is the time from the input to the next paint.
  window.durations = [0]
  new PerformanceObserver((list) => durations.push(...list.getEntries().map((entry) => entry.duration)))
    .observe({ type: "event", durationThreshold: 16 })
})
const batches = env.DURATION * 50, total = batches * 200
let writing = true
const writer = timed("writing", env.DURATION * 1050, async () => {
  for (let i = 0, start = performance.now(); i < batches; i++) {
    await sleep(Math.max(0, start + i * 20 - performance.now()))
    await send("POST", "fast", Array.from({ length: 200 }, (_, j) => ({ n: i * 200 + j, text: "x".repeat(80) })))
  }
  writing = false
})
for (; writing; await sleep(200)) await page.keyboard.press("a")
await writer
await timed("delay of the tail", 3000, () => see(`${total.toLocaleString("en")} messages received`))
checkTime("slowest input", Math.max(...await page.evaluate(() => durations)), 100)
await devtools.send("HeapProfiler.collectGarbage")
const { usedSize } = await devtools.send("Runtime.getHeapUsage"), dom = await devtools.send("Memory.getDOMCounters")
console.log(`heap: ${usedSize >> 20} MiB, DOM nodes: ${dom.nodes}`)
assert(usedSize < 24 << 20 && dom.nodes < 30_000)

// A new tail begins shortly before the end.
await open("stream/fast", String(total - 1))
await see(/^\d{3} messages received/)
await finish()
