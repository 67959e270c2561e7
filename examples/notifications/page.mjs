import { AuthenticationError, UnavailableError } from "@mainstem/sdk/browser"
import { path, Reader } from "@mainstem/sdk/browser"

async function token() {
  const response = await fetch("/api/token")
  if (response.status === 401) throw new AuthenticationError("Sign in again.")
  if (!response.ok) throw new UnavailableError("The login is unavailable.")
  return response.text()
}

const { nodes, user } = document.body.dataset
const reader = new Reader({ url: nodes.split(","), token })
const name = path`users/${user}/notifications`
try {
  const feed = reader.messages(name, { from: { tail: 50 }, persistent: true })
  const shown = new Set()
  for await (const { id, text } of feed) {
    if (id && shown.has(id)) continue
    shown.add(id)
    const item = document.createElement("li")
    item.textContent = text
    document.querySelector("ul").prepend(item)
  }
} catch (error) {
  document.querySelector("[role=alert]").textContent = error.message
}
