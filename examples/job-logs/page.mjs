import { NotFoundError, path, Reader, WriterFailedError } from "@mainstem/sdk/browser"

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
  status.textContent = "The job has ended."
} catch (error) {
  if (error instanceof WriterFailedError) status.textContent = "The job died."
  else if (error instanceof NotFoundError) status.textContent = "There is no such log."
  else status.textContent = error.message
}
