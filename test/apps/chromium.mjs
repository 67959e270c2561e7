import { chromium } from "playwright-core"

const args = process.env.CHROMIUM_ARGS?.split(" ")
export const browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args, handleSIGTERM: false })
process.on("SIGTERM", () => browser.close().finally(() => process.exit()))

// openPage opens a page that shares no connections with other pages. The Go test limits the time.
export async function openPage(url) {
  const page = await browser.newPage({ ignoreHTTPSErrors: true })
  page.setDefaultTimeout(0)
  page.on("console", (message) => {
    // A producer gets 409 whenever its concurrent appends change their order.
    if (!message.text().includes("status of 409")) console.log("page:", message.text())
  })
  page.on("pageerror", (error) => console.log("page:", error))
  await page.goto(url)
  return page
}
