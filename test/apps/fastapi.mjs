// Uses examples/fastapi in Chromium. Usage: node fastapi.mjs ORIGIN
import assert from "node:assert/strict"
import { browser, openPage } from "./chromium.mjs"

const origin = process.argv[2]
const button = (page, name) => page.getByRole("button", { name })
const answer = (page, index) => page.locator("p.assistant").nth(index)
const reach = (page, index, number) => answer(page, index).filter({ hasText: new RegExp(`\\b${number}\\b`) }).waitFor()
const idle = (page) => button(page, "Send").and(page.locator(":enabled")).waitFor()

async function open(context, address = origin) {
  const page = await context.newPage()
  await page.goto(address)
  return page
}

async function ask(text) {
  await page.getByLabel("Message", { exact: true }).fill(text)
  await button(page, "Send").click()
}

/** Checks that an answer has no gap and no repetition, and returns its last number. */
async function count(page, index) {
  const numbers = (await answer(page, index).textContent()).trim().split(" ").map(Number)
  assert.deepEqual(numbers, numbers.map((_, i) => i + 1))
  return numbers.length
}

const context = await browser.newContext()
context.setDefaultTimeout(0)
const page = await open(context)

// This answer outlasts the time limit of the test, so only a stop can end it.
await ask("Count to 9999")
await reach(page, 0, 3)
const before = await count(page, 0)
await page.reload()
await reach(page, 0, before + 3)
await count(page, 0)
console.log("a reload keeps the answer")

const stranger = await openPage(origin)
await idle(stranger)
const url = `/api/chat/${new URL(page.url()).searchParams.get("chat")}/stream`
for (const method of ["GET", "DELETE"]) {
  assert.equal(await stranger.evaluate(async ([url, method]) => (await fetch(url, { method })).status, [url, method]), 204)
}
await reach(page, 0, (await count(page, 0)) + 15)
console.log("another user can neither read nor stop it")

const tab = await open(context, page.url())
await reach(tab, 0, 1)
await button(tab, "Stop").click()
await Promise.all([idle(page), idle(tab)])
const stoppedAt = await count(page, 0)
assert.equal(await count(tab, 0), stoppedAt)
assert.equal(await answer(page, 0).getAttribute("data-note"), "stopped")
console.log("another tab stops it")

// The response to the next question breaks after its first chunk.
await page.evaluate(() => {
  const original = fetch
  globalThis.fetch = async (...request) => {
    globalThis.fetch = original
    const { body, headers } = await original(...request)
    const reader = body.getReader()
    const { value } = await reader.read()
    await reader.cancel()
    return new Response(new ReadableStream({ start: (body) => body.enqueue(value), pull: (body) => body.error() }), { headers })
  }
})
await page.setViewportSize({ width: 360, height: 240 })
await ask("<b>Count</b> to 5")
await idle(page)
assert.equal(await count(page, 1), 5)
const [line, form] = [await answer(page, 1).boundingBox(), await page.locator("form").boundingBox()]
assert.ok(line.y >= 0 && line.y + line.height <= form.y, "the end of the answer is visible")
console.log("a broken response continues")
await page.reload()
await reach(page, 1, 5)
await idle(page)
assert.deepEqual(await page.locator("p.user").allTextContents(), ["Count to 9999", "<b>Count</b> to 5"])
assert.deepEqual([await count(page, 0), await count(page, 1)], [stoppedAt, 5])
assert.equal(await answer(page, 0).getAttribute("data-note"), "stopped")
await page.getByRole("link", { name: "Count to 9999" }).waitFor()
console.log("the test can kill the node")

// Until the node is dead, the page gets its history.
while (await page.evaluate(async (url) => (await fetch(`${url}?after=`)).ok, url));
await ask("Count to 4")
await page.getByRole("status").filter({ hasText: "The message was not sent." }).waitFor()
assert.equal(await page.getByLabel("Message", { exact: true }).inputValue(), "Count to 4")
console.log("all checks passed")
