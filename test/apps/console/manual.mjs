// The manual of a node: the link from the console, the search, the keyboard, and the widths.
import assert from "node:assert/strict"
import { checkAccessibility, finish, nodes, page, see } from "./browser.mjs"

const input = page.getByRole("searchbox"), manual = `${nodes[0]}/docs/`
await page.goto(nodes[0])
await page.goto(await page.getByRole("link", { name: "Manual" }).evaluate((link) => link.href)) // A click opens another tab.
await see("Documentation", "h1")

async function search(query) {
  await input.fill(query)
  await see(`“${query}”`, "#_status")
  return (await page.$$eval("#_results a", (links) => links.map((a) => a.href))).map((href) => decodeURI(href.slice(manual.length).replace(/\?[^#]*/, "")))
}

for (const [query, wanted] of Object.entries({
  pagination: "guides/long-streams.md", GDPR: "guides/retention.md", 429: "errors.md", "restoring backups": "guides/backup.md",
  "how do I delete a user?": "guides/users.md", "gdpr xyzzy": "guides/retention.md", DS_TIER__OBJECT_BYTES: "configuration.md",
})) {
  const first = (await search(query)).slice(0, 5)
  assert(first.some((link) => link.startsWith(wanted)), `${query}: got ${first}, want ${wanted}`)
}
// The page about a word comes before the pages that only list it as a topic.
for (const [query, wanted] of Object.entries({ backup: "guides/backup.md", restore: "guides/backup.md", upgrade: "upgrading.md", go: "guides/go.md" })) {
  assert.equal((await search(query))[0], wanted, query)
}
assert.deepEqual(await search("xyzzy .*"), [])
await search("<img src=x onerror=alert(1)>")
assert.equal(await page.locator("main img").count(), 0)
await page.keyboard.press("Escape")
await see("Documentation", "h1")

await input.blur()
await page.keyboard.type("/cors")
await see("“cors”", "#_status")
await page.keyboard.press("ArrowDown")
const first = await page.evaluate(() => document.activeElement.href)
await page.keyboard.press("Enter")
await page.waitForURL(first.replace(/\?[^#]*/, ""))

// Escape and Back return to the reader's place, and a result shows its row.
await page.goto(`${manual}guides/chats.md`)
await page.evaluate(() => scrollTo(0, 2000))
await search("max_client_requests")
await page.locator("#_results a[href*='errors.md']").first().click()
await see("max_client_requests", "tr.found")
assert(await page.$eval(".found", (row) => row.getBoundingClientRect().top >= 0 && row.getBoundingClientRect().bottom <= innerHeight))
await page.goBack()
await see("“max_client_requests”", "#_status")
await page.keyboard.press("Escape")
assert.equal(await page.evaluate(() => scrollY), 2000)

const fontSize = (selector) => page.$eval(selector, (e) => parseFloat(getComputedStyle(e).fontSize))
await page.goto(`${manual}javascript-chats.md`)
assert(await fontSize("h3 code") > await fontSize("h4 code") && await fontSize("h4 code") > await fontSize("article p"))
assert.equal(await page.locator("#createchats .permalink").getAttribute("href"), "#createchats")
await page.goto(`${manual}benchmarks.md`)
assert(await page.$$eval("thead", (heads) => heads.every((head) => head.offsetHeight)), "a table has become a list")
await page.setViewportSize({ width: 375, height: 800 })
for (const name of ["concepts.md", "guides/chats.md"]) {
  await page.goto(manual + name)
  assert(await fontSize(".drawing") >= 11)
  assert(await page.$$eval(".drawing", (all) => all.every((e) => e.scrollWidth <= e.clientWidth)), `${name} has a drawing that is cut off`)
}

for (const [name, colorScheme] of [["errors.md", "light"], ["configuration.md"], ["guides/nextjs.md", "dark"]]) {
  await page.goto(manual + name)
  for (const width of [375, 1280]) {
    await page.setViewportSize({ width, height: 800 })
    assert(await page.$$eval("html, #_sidebar, .table, pre:not(.drawing)", (all) => all.every((e) => e.scrollWidth <= e.clientWidth)),
      `${name} is wider than ${width}`)
  }
  await page.emulateMedia({ colorScheme })
  if (colorScheme === "dark") await checkAccessibility(name)
}
await finish()
