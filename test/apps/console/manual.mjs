// The manual of a node: the link from the console, the search, the keyboard, and the widths.
import assert from "node:assert/strict"
import { execFileSync } from "node:child_process"
import { checkAccessibility, env, finish, nodes, page, see } from "./browser.mjs"

const input = page.getByRole("searchbox"), manual = `${nodes[0]}/docs/`
await page.goto(nodes[0])
await page.goto(await page.getByRole("link", { name: "Manual" }).evaluate((link) => link.href)) // A click opens another tab.
await see("Documentation", "h1")

async function search(query) {
  await input.fill(query)
  await see(`“${query}”`, "#_status")
  return (await page.$$eval("#_results a", (links) => links.map((a) => a.href))).map((href) => decodeURI(href.slice(manual.length)))
}

for (const query of ["pagination", "GDPR", "429", "restore backups", "Stream-Next-Offset", "(", "/v1/streams"]) {
  const printed = execFileSync(env.MAINSTEM, ["docs", "--search", query], { encoding: "utf8" })
  assert.deepEqual(await search(query), printed.match(/^\S+\.md\S*$/gm), query)
}
assert.deepEqual(await search("<img src=x onerror=alert(1)> .*"), [])
assert.equal(await page.locator("main img").count(), 0)
await page.keyboard.press("Escape")
await see("Documentation", "h1")

await input.blur()
await page.keyboard.type("/cors")
await see("“cors”", "#_status")
await page.keyboard.press("ArrowDown")
const first = await page.evaluate(() => document.activeElement.href)
await page.keyboard.press("Enter")
await page.waitForURL(first)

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
