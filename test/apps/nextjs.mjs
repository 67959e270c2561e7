// Uses examples/nextjs in Chromium. Usage: node nextjs.mjs ORIGIN
import assert from "node:assert/strict"
import { setTimeout as sleep } from "node:timers/promises"
import { openPage } from "./chromium.mjs"

const button = (page, name) => page.getByRole("button", { name })
const lines = (page) => page.locator("main > p")
const reach = (page, index, number) => lines(page).nth(index).filter({ hasText: new RegExp(` ${number}\\b`) }).waitFor()
const idle = (page) => button(page, "Send").and(page.locator(":enabled")).waitFor()

async function open(url) {
  const page = await openPage(url)
  // A failed answer ends the script, which would otherwise wait for its tokens.
  page.locator("main > [role=alert]").waitFor().then(() => assert.fail("the page shows an error"), () => {})
  return page
}

async function ask(text) {
  await page.getByLabel("Question").fill(text)
  await button(page, "Send").click()
}

// The user who asks can be ahead of the store by any time on a slow machine.
async function reloadWhenStored(pattern) {
  while (!pattern.test(await (await fetch(page.url())).text())) await sleep(200)
  await page.reload()
}

/** Checks that an answer has no gap and no repetition, and returns its last number. */
async function count(page, index) {
  const numbers = (await lines(page).nth(index).textContent()).replace("assistant: ", "").trim().split(" ").map(Number)
  assert.deepEqual(numbers, numbers.map((_, i) => i + 1))
  return numbers.length
}

// These answers outlast the time limit of the test, so only a stop can end them.
const questions = ["Count to 9999", "Count to 8888", "Count to 5"]
const page = await open(process.argv[2])

await ask(questions[0])
await reach(page, 1, 3)
const before = await count(page, 1)
await reloadWhenStored(/Count to 9999/)
await reach(page, 1, before + 3)
console.log("a reload keeps the answer")

const tab = await open(page.url())
await reach(tab, 1, 1)
await button(tab, "Stop").click()
await Promise.all([idle(page), idle(tab)])
assert.equal(await count(tab, 1), await count(page, 1))
await tab.close()
console.log("another tab stops it")

await ask(questions[1])
await reach(page, 3, 2)
await button(page, "Stop").click()
await idle(page)
await ask(questions[2])
await reach(page, 5, 5)
await idle(page)
await reloadWhenStored(/8888<\/p><p><b>assistant.*to 5<\/p><p><b>assistant/)
const shown = await lines(page).allTextContents()
assert.deepEqual(shown.filter((_, i) => i % 2 === 0), questions.map((text) => `user: ${text}`))
assert.ok((await count(page, 1)) > 0 && (await count(page, 3)) > 0)
assert.equal(await count(page, 5), 5)
console.log("all checks passed")
