// Opens the page of examples/web. Usage:
//   node web.mjs PAGE_URL STREAM_URL
import assert from "node:assert/strict"
import { words } from "../../examples/lib/demo.mjs"
import { openPage } from "./chromium.mjs"

const [address, stream] = process.argv.slice(2)
const page = await openPage(address)
await page.getByText(words[0]).waitFor()
await page.reload()
await page.getByText("Finished").waitFor()
assert.equal(await page.textContent("#answer"), words.join(""))

// The Go test writes this stream, so the answer cannot end before the node is killed.
await page.goto(`${address}/?${new URLSearchParams({ stream })}`)
await page.getByText("before").waitFor()
console.log("the page is live")
await page.getByText("Finished").waitFor()
assert.equal(await page.textContent("#answer"), "before after")
console.log("all checks passed")
