// An operator finds out why chats are stuck, and stops a run.
import assert from "node:assert/strict"
import { click, finish, inspect, nodes, open, page, see, seeRow, send, texts } from "./browser.mjs"

const headers = (labels, closed) => ({ ...labels && { "Stream-Labels": labels }, ...closed && { "Stream-Closed": "true" } })
const lease = (name, chat, answerId, labels, closed) => send("PUT", `runs/chat/${name}`, { chat, answerId }, headers(labels, closed))
const run = (chat, id, key, more) => send("PUT", `${chat}/answers/${encodeURIComponent(id)}`, { mainstem: "job", job: { key } }, more)
const get = (name) => fetch(`${nodes[0]}/v1/stream/${name}`)
const labelsOf = async (name) => (await (await fetch(`${nodes[0]}/v1/streams?name=${name}`)).json()).labels

await run("users/ann/chats/refund", "r7Kq2", "a")
await lease("a.1", "users/ann/chats/refund", "r7Kq2", "", true)
await lease("a.2", "users/ann/chats/refund", "r7Kq2")
await run("users/bob/chats/trip", "x91Lm", "b")
await lease("b.3", "users/bob/chats/trip", "x91Lm", "paused=true&take_within=1")
await run("users/cy/chats/report", "Tt40a", "c")
await lease("c.new", "users/cy/chats/report", "Tt40a", "take_within=1", true)
await run("users/di/chats/taxes", "m3Zp8", "d", { "Stream-Closed": "true", "Stream-Close-Reason": "lease_expired" })
await lease("d.1", "users/di/chats/taxes", "m3Zp8", "take_within=1", true)
await run("users/eve/chats/x", "<b>1", "another key")
await lease("e.1", "users/eve/chats/x", "<b>1")
await lease("f.1", "users/..", "invalid")
await send("PUT", "runs/chat/other.1", [[1]])

await page.goto(`${nodes[0]}/ui/`)
await see('no server takes 2 runs (2 in "runs/chat/")')
await page.getByRole("link", { name: "runs/chat/", exact: true }).click()
await see("5 runs · 1 waiting for a server")
await open("streams/runs/chat/", "Show runs")
await click("Show runs")
await seeRow("users/ann/chats/refund r7Kq2 Running 2")
await seeRow("users/bob/chats/trip x91Lm Paused after an error 3")
await seeRow("users/cy/chats/report Tt40a Waiting for a server 0")
await seeRow("users/di/chats/taxes m3Zp8 Lost 1")
assert.deepEqual(await texts("td[data-title=Answer]"), ["r7Kq2", "x91Lm", "Tt40a", "m3Zp8", "<b>1"])
await inspect("runs")

await click("Stop users/eve/chats/x/answers/%3Cb%3E1")
await click("Stop")
await see("nothing was stopped", "dialog")
await click("Cancel")
for (const name of ["bob/chats/trip/answers/x91Lm", "cy/chats/report/answers/Tt40a", "di/chats/taxes/answers/m3Zp8"]) {
  await click(`Stop users/${name}`)
  await click("Stop")
  await page.locator("dialog").waitFor({ state: "detached" })
}
assert.deepEqual(await texts("td[data-title=State]"), ["Running", "Stopped", "Stopped", "Lost", "Running"])
assert.deepEqual((await (await get("users/bob/chats/trip/answers/x91Lm")).json()).slice(1), [{ type: "abort" }])
assert.deepEqual(await labelsOf("users/bob/chats/trip/answers/x91Lm"), { outcome: "stopped" })
assert.deepEqual(await labelsOf("runs/chat/b.3"), { paused: "true" })

await page.getByLabel("Search by chat").fill("stopped")
assert.deepEqual(await texts("td[data-title=Answer]"), ["x91Lm", "Tt40a"])
await send("DELETE", "runs/chat/b.3")
await see("4 runs")
await open("home", "accepts writes")
await page.getByText("no server takes").waitFor({ state: "detached" })
await finish()
