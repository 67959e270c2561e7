// A helpdesk, written for 0.3.0. The members of a team share its chats, and keep many of them open. The documents are in
// the application's own storage, so a file part has only a key. A widget on the public site uses a plain useChat.
import { path } from "@mainstem/sdk"
import { createChats, Mainstem, SharedChat } from "@mainstem/sdk/ai-sdk"
import { check, nodeComesToRest, until } from "../scenario/scenario.mjs"

const mainstem = new Mainstem({ url: process.env.DS_URL.split(","), token: process.env.DS_TOKEN })
const teamOf = { ada: "red", bob: "blue" }
const documents = new Map([
  ["uploads/ada/plan.pdf", { team: "red", text: "the plan" }],
  ["9f1c2e70", { team: "red", text: "the invoice" }],
  ["/files/terms.pdf", { team: "red", text: "the terms" }],
  ["https://cdn.example.com/logo.pdf", { team: "red", text: "the logo" }],
])
const tickets = new Map([[42, { team: "red", text: "the ticket" }]])

// Stands in for a model. The application loads each source itself, after a check of its owner.
const modelOf = (team) =>
  async function* (_signal, messages) {
    const sources = messages
      .flatMap(({ parts }) => parts.flatMap((part) => part.output?.found ?? part))
      .map((part) => (part.type === "data-ticket" ? tickets.get(part.id) : documents.get(part.url)))
      .filter((source) => source?.team === team)
    yield { type: "text-start", id: "t" }
    yield { type: "text-delta", id: "t", delta: `I have read ${sources.map(({ text }) => text).join() || "nothing"}.` }
    yield { type: "text-end", id: "t" }
  }

const chatsOf = (team) => createChats(mainstem, { prefix: path`teams/${team}/chats/`, history: true, context: "store" })

async function handle(request) {
  const team = teamOf[request.headers.get("X-User")]
  if (new URL(request.url).pathname !== "/api/widget") return chatsOf(team).handle(request, modelOf(team))
  return createChats(mainstem, { prefix: path`teams/${team}/widget/` }).answer(await request.json(), modelOf(team))
}

// The scenario

const fetchAs = (user) => (url, init) => {
  const request = new Request(new URL(url, "http://localhost"), init)
  request.headers.set("X-User", user)
  return handle(request)
}
const question = (...parts) => ({
  id: crypto.randomUUID(),
  role: "user",
  parts: [{ type: "text", text: "Sum this up." }, ...parts],
})
const file = (url) => ({ type: "file", mediaType: "application/pdf", url })

// Posts like useChat, and returns the text of the answer, or the status of a refusal.
async function ask(user, route, ...messages) {
  const body = JSON.stringify({ id: crypto.randomUUID(), messages, trigger: "submit-message" })
  const response = await fetchAs(user)(route, { method: "POST", headers: { "Content-Type": "application/json" }, body })
  if (!response.ok) return response.status
  const events = (await response.text()).match(/(?<=^data: )\{.*/gm)
  return events.map((event) => JSON.parse(event).delta).join("")
}

for (const [kind, part, text] of [
  ["a key", file("uploads/ada/plan.pdf"), "the plan"],
  ["a bare ID", file("9f1c2e70"), "the invoice"],
  ["a path", file("/files/terms.pdf"), "the terms"],
  ["a URL", file("https://cdn.example.com/logo.pdf"), "the logo"],
  ["a numeric ID", { type: "data-ticket", id: 42, data: {} }, "the ticket"],
]) {
  check(`the model gets ${kind}`, await ask("ada", "/api/chat", question(part)), `I have read ${text}.`)
}
const stolen = question(file("/files/terms.pdf"))
check("another team cannot use a document", await ask("bob", "/api/chat", stolen), "I have read nothing.")

const plan = file("uploads/ada/plan.pdf")
const answer = (part) => ({ id: "a", role: "assistant", parts: [part] })
const search = { type: "tool-search", toolCallId: "c", state: "output-available", input: {}, output: { found: [plan] } }
for (const [where, ...messages] of [
  ["its last message", question(plan)],
  ["an earlier message", question(plan), answer({ type: "text", text: "Done." }), question()],
  ["the result of a tool", question(), answer(search), question()],
]) {
  check(`the widget sends a key in ${where}`, await ask("ada", "/api/widget", ...messages), "I have read the plan.")
}

const ids = Array.from({ length: 48 }, (_, number) => `case-${number}`)
const closers = []
function open(user, id) {
  const tab = new SharedChat({ id, fetch: fetchAs(user) })
  closers.push(tab.subscribe(() => {}))
  return tab
}

// The server already follows a chat of one team when the other team begins its day.
const stranger = open("bob", ids[0])
await until(() => stranger.state.status === "ready")
await chatsOf("blue").addMessages(ids[0], [question()])
await until(() => stranger.state.messages.length > 0)
for (const id of ids) await chatsOf("red").addMessages(id, [question()])
const tabs = ids.map((id) => open("ada", id))
await until(() => tabs.every(({ state }) => state.status === "ready"))
check("48 idle tabs of a team do not poll", await nodeComesToRest(), true)

for (const id of ids) await chatsOf("red").addMessages(id, [answer({ type: "text", text: id })])
await until(() => tabs.every(({ state }) => state.messages.length > 1))
const lastTexts = () => tabs.map(({ state }) => state.messages.at(-1).parts.at(-1).text)
check("each tab gets the reply in its chat", lastTexts(), ids)
await tabs[47].send({ text: "And this?", files: [file("/files/terms.pdf")] })
await until(() => tabs[47].state.messages.length > 3 && tabs[47].state.status === "ready")
check("the last tab gets an answer", lastTexts()[47], "I have read the terms.")
check("another team sees only its own message", stranger.state.messages.length, 1)
for (const close of closers) close()
