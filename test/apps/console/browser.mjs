// The page and the helpers of the console tests. console_test.go sets the variables.
import assert from "node:assert/strict"
import { execFile, execSync } from "node:child_process"
import { readFileSync, writeFileSync } from "node:fs"
import { dirname } from "node:path"
import { promisify } from "node:util"
import axe from "axe-core"
import { browser } from "../chromium.mjs"
import { sleep } from "../expect.mjs"

export const { env } = process
export const nodes = env.NODES.split(","), adminToken = readFileSync(env.TOKEN_FILE, "utf8").trim()
const desktop = { width: 1280, height: 800 }, errors = []
export const page = await (await browser.newContext({ viewport: desktop, locale: "en-GB", timezoneId: "UTC" })).newPage()
export const devtools = await page.context().newCDPSession(page)
page.setDefaultTimeout(180_000)
page.on("pageerror", (error) => errors.push(error.stack))
page.on("request", (request) => {
  const url = decodeURIComponent(request.url()), { origin } = new URL(url)
  if ([adminToken, env.READER, env.APP].some((key) => key && url.includes(key))) errors.push(`key in ${url}`)
  if (![...nodes, env.OPERATOR].includes(origin)) errors.push(`request to ${url}`)
  if (request.headers().authorization?.includes(adminToken) && origin !== new URL(page.url()).origin) {
    errors.push(`admin token sent to ${url}`)
  }
})
export const policyViolations = []
page.on("console", (m) => /Content.Security.Policy|Trusted/.test(m.text()) && policyViolations.push(m.text()))
process.on("uncaughtException", async (error) => {
  console.log(error, errors, JSON.stringify(await page.innerText("body").catch(String)).slice(0, 2000))
  await browser.close().finally(() => process.exit(1))
})

export const see = (text, within = "main") => page.locator(within).getByText(text).first().waitFor()
export const click = (name) => page.getByRole("button", { name, exact: true }).last().click()
export const texts = (selector) => page.locator(selector).allTextContents()
export const mainstem = async (...args) =>
  (await promisify(execFile)(env.MAINSTEM, [...args, "--url", nodes[0], "--token", adminToken])).stdout
export const shell = (command) => execSync(command,
  { stdio: "pipe", env: { ...env, ADMIN_TOKEN: adminToken, PATH: `${dirname(env.MAINSTEM)}:${env.PATH}` } })
// seeRow waits for a row of a table. Spaces separate its cells.
export const seeRow = (name) => page.getByRole("row", { name }).first().waitFor()

export async function open(hash, text) {
  await page.evaluate((hash) => {
    document.querySelector("main").replaceChildren()
    if (location.hash === hash) dispatchEvent(new Event("hashchange"))
    else location.hash = hash
  }, `#/${hash}`)
  await see(text)
}

export async function enter(label, value) {
  await page.getByLabel(label).last().fill(value)
  await page.keyboard.press("Enter")
}

// send repeats a request while the cluster is not available, unless it is an append without a producer.
export async function send(method, name, body, headers, node = nodes[0]) {
  for (; ; await sleep(100)) {
    const response = await fetch(`${node}/v1/stream/${name}`, { method,
      body: typeof body === "string" ? body : JSON.stringify(body),
      headers: { "Content-Type": "application/json", ...headers } })
    const text = await response.text()
    if (response.status === 503 && (method === "PUT" || headers?.["Producer-Id"])) continue
    assert(response.ok, text)
    return response.headers.get("Stream-Next-Offset")
  }
}

// screenshot writes a picture for the manual. A page must show it.
export async function screenshot(name) {
  if (env.SCREENSHOTS !== "true") return
  const { data } = await devtools.send("Page.captureScreenshot", { format: "webp", quality: 90 })
  writeFileSync(new URL(`../../../docs/console/${name}.webp`, import.meta.url), data, "base64")
}

export async function checkAccessibility(name, runOnly) {
  if (!await page.evaluate(() => "axe" in window)) await page.evaluate(axe.source)
  const options = { preload: false, resultTypes: ["violations"], ...(runOnly && { runOnly }) }
  const violations = await page.evaluate(async (options) => (await axe.run(options)).violations, options)
  errors.push(...violations.filter((v) => ["serious", "critical"].includes(v.impact))
    .map((v) => `${name}: ${v.nodes[0].failureSummary} ${v.nodes[0].html}`))
}

// inspect runs axe-core in both modes, and checks that the page fits on a phone.
export async function inspect(name) {
  await page.evaluate(() => document.querySelector("#toast").replaceChildren())
  for (const colorScheme of ["dark", "light"]) {
    await page.emulateMedia({ colorScheme })
    await checkAccessibility(`${name}, ${colorScheme}`, colorScheme === "dark" && ["color-contrast"])
  }
  await page.setViewportSize({ width: 375, height: 800 })
  if (await page.$$eval("html, nav, .scroll", (all) => all.some((e) => e.scrollWidth > e.clientWidth))) {
    errors.push(`${name} is too wide`)
  }
  await page.setViewportSize(desktop)
}

export async function finish() {
  assert.deepEqual([...errors, ...policyViolations], [])
  await browser.close()
  console.log("passed")
  process.exit()
}
