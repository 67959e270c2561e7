import { NotFoundError, path, Reader } from "@mainstem/sdk/browser"

const reader = new Reader({ url: document.body.dataset.nodes.split(",") })
const name = path`jobs/${new URLSearchParams(location.search).get("job")}`
const lastLine = document.querySelector("pre").appendChild(new Text())
const status = document.querySelector("[role=status]")

// A progress bar writes its line again after each \r.
const visible = (line) => line.split("\r").findLast(Boolean) ?? ""

try {
  let rest = ""
  for await (const text of reader.text(name)) {
    const lines = (rest + text).split("\n")
    rest = lines.pop()
    lastLine.before(lines.map((line) => `${visible(line)}\n`).join(""))
    lastLine.data = visible(rest)
  }
  const died = (await reader.info(name))?.closeReason === "lease_expired"
  status.textContent = died ? "The job died." : "The job has ended."
} catch (error) {
  const isMissing = error instanceof NotFoundError
  status.textContent = isMissing ? "There is no such log." : error.message
}
