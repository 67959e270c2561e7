// Follows logs with the page of examples/job-logs. Usage:
//   node job-logs.mjs PAGE_URL DIRECTORY
import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { openPage } from "./chromium.mjs"

const [address, dir] = process.argv.slice(2)
const open = (job) => openPage(`${address}/?job=${job}`)
const [early, killed] = [await open("a"), await open("killed")]
for (const page of [early, killed]) await page.getByText("line 1 ü").waitFor()
console.log("the pages are live")

async function ended(page, status) {
  await page.getByText("The job is running.").waitFor({ state: "detached" })
  assert.equal(await page.getByRole("status").textContent(), status)
  return page.textContent("pre")
}

const shown = await ended(early, "The job has ended.")
const count = readFileSync(`${dir}/a`, "latin1").split("\n").length - 1
const lines = Array.from({ length: count }, (_, i) => `line ${i + 1} ü\uFFFD\n`).join("")
assert.equal(shown, `${lines}no newline\n[exit status 3]\n`)
assert.equal(await ended(await open("a"), "The job has ended."), shown)
assert.match(await ended(killed, "The job died."), /^line 1 ü/)
await ended(await open("expired"), "There is no such log.")
console.log("all checks passed")
