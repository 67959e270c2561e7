// The page and the helpers of the console tests. console_test.go sets the variables.
import assert from "node:assert/strict"
import { execFile } from "node:child_process"
import { readFileSync, writeFileSync } from "node:fs"
import { promisify } from "node:util"
import axe from "axe-core"
import { browser } from "../chromium.mjs"
import { sleep } from "../expect.mjs"

export const { env } = process
export const nodes = env.NODES.split(","), adminToken = readFileSync(env.TOKEN_FILE, "utf8").trim()
const desktop = { width: 1280, height: 800 }, errors = []
export const page = await browser.newPage({ viewport: desktop, locale: "en-GB", timezoneId: "UTC" })
export const devtools = await page.context().newCDPSession(page)
page.setDefaultTimeout(60_000)
page.on("pageerror", (error) => errors.push(error.stack))
page.on("request", (request) => /ms_|token=/.test(request.url()) && errors.push(`key in ${request.url()}`))
process.on("uncaughtException", async (error) => {
  console.log(error, errors, JSON.stringify(await page.innerText("body").catch(String)).slice(0, 2000))
  await browser.close().finally(() => process.exit(1))
})

export const see = (text, within = "main") => page.locator(within).getByText(text).first().waitFor()
export const click = (name) => page.getByRole("button", { name, exact: true }).last().click()
export const texts = (selector) => page.locator(selector).allTextContents()
export const mainstem = async (...args) =>
  (await promisify(execFile)(env.MAINSTEM, [...args, "--url", nodes[0], "--token", adminToken])).stdout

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

async function screenshot(name) {
  if (!env.MAINSTEM_UPDATE) return
  const { data } = await devtools.send("Page.captureScreenshot", { format: "webp", quality: 90 })
  writeFileSync(new URL(`../../../docs/console/${name}.webp`, import.meta.url), data, "base64")
}

// inspect runs axe-core in both modes, and checks that the page fits on a phone.
export async function inspect(name) {
  if (!await page.evaluate(() => "axe" in window)) await page.evaluate(axe.source)
  await page.evaluate(() => document.querySelector("#toast").replaceChildren())
  for (const colorScheme of ["dark", "light"]) {
    await page.emulateMedia({ colorScheme })
    await screenshot(`${name}-${colorScheme}`)
    const options = { preload: false, resultTypes: ["violations"],
      ...(colorScheme === "dark" && { runOnly: ["color-contrast"] }) }
    const violations = await page.evaluate(async (options) => (await axe.run(options)).violations, options)
    errors.push(...violations.filter((v) => ["serious", "critical"].includes(v.impact))
      .map((v) => `${name}, ${colorScheme}: ${v.nodes[0].failureSummary} ${v.nodes[0].html}`))
  }
  await page.setViewportSize({ width: 375, height: 800 })
  if (await page.evaluate(() => document.documentElement.scrollWidth > innerWidth)) errors.push(`${name} is too wide`)
  if (name === "stream" || name === "home") await screenshot(`${name}-phone`)
  await page.setViewportSize(desktop)
}

export async function finish() {
  assert.deepEqual(errors, [])
  await browser.close()
  console.log("passed")
  process.exit()
}
