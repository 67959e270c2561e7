// The subscriptions of consumer groups: dead workers, lag, a running call, a pause and lost data.
import assert from "node:assert/strict"
import { sleep } from "../expect.mjs"
import { adminToken, click, enter, finish, inspect, mainstem, nodes, open, page, see, seeRow, send, texts } from "./browser.mjs"

const subscribe = (id, pattern, options) => send("PUT", `__ds/subscriptions/${id}`, { type: "fetch", pattern, from: "start", ...options })
const work = async (id, request) => (await fetch(`${nodes[0]}/v1/stream/__ds/subscriptions/${id}/fetch`,
  { method: "POST", body: JSON.stringify({ worker: "pod/1", wait_ms: 0, ...request }) })).json()
const seeNoWakes = async () => assert.doesNotMatch(await page.innerText("main"), /wake|generation/i)

// The worker handles two streams, and dies while it is idle. The subscription is the kind that `consume` creates.
await send("PUT", "_wakes/mailer")
for (const name of ["orders/a", "orders/c"]) await send("PUT", name, [1, 2])
await subscribe("mailer", "orders/*", { type: "pull-wake", wake_stream: "_wakes/mailer", lease_ttl_ms: 2000 })
for (let isDone = false; !isDone;) { // The lease can expire on a busy machine.
  const [batch] = (await work("mailer", { wait_ms: 1000 })).streams
  isDone = !batch
  if (batch) await work("mailer", { acks: [{ stream: batch.stream, lease: batch.lease, next_index: 2 }] })
}
await page.goto(`${nodes[0]}/ui/#/subscriptions`)
await seeRow(/^mailer consumer · orders\/\* Active 1 worker – None/)
await send("POST", "orders/a", [3])
await send("PUT", "orders/b", [1, 2, 3, 4, 5])
await seeRow(/^mailer .* No workers No worker has taken work for \w+\. 2 streams /)
await see("1 subscription needs attention")
await seeNoWakes()
await inspect("subscriptions")

await open("home", /Subscription mailer No worker has taken work/)
await seeRow(/^orders\/b /)
await seeNoWakes()
await page.getByRole("link", { name: "Subscription mailer" }).click()
await see("Check that the workers are running", ".banner")
assert.deepEqual(await texts("[aria-label=Streams] tbody tr"),
  ["orders/b05 messagesPending", "orders/a21 messagePending", "orders/c20 messagesUp to date"])
await seeRow(/^pod pod\/1 Absent 0 /)
await seeNoWakes()
await inspect("subscription without workers")
const runbook = await page.getByRole("link", { name: "Runbook" }).getAttribute("href")
assert.match(await (await fetch(nodes[0] + runbook)).text(), /MainstemNoWorkers/)

// The doctor does not warn at once, because a deploy can stop all workers. Its page must not show a success either.
await open("health", "needs the admin token")
await enter("Admin token", adminToken)
await see("Passed checks")
while (!(await page.innerText("main")).includes('subscription "mailer" has had a backlog and no workers')) {
  await sleep(1000)
  await open("health", "Passed checks")
}
await see("notice subscription workers", "h2")
assert.doesNotMatch((await texts("[aria-label='Passed checks'], .banner.ok")).join(), /subscription workers|All checks/)
await inspect("health with a notice")

// A pause and a resume do not hide the dead worker.
await open("subscription/mailer", "No workers")
await click("Pause mailer")
await see("It has no workers", ".banner")
await seeRow(/^pod pod\/1 Absent 0 /)
await click("Resume mailer")
await page.getByRole("button", { name: "Pause mailer" }).waitFor()
assert.deepEqual(await texts(".facts .badge"), ["No workers"])
await click("Pause mailer")
await see("Paused for", ".banner")
await open("subscriptions", "It has no workers")
assert.doesNotMatch(await page.innerText("main"), /No worker has taken/)
assert.deepEqual((await work("mailer")).streams, [])
await open("home", /Subscription mailer Paused for/)
await open("stream/orders/a", "messages received")
await click("Subscriptions")
await seeRow(/^mailer Paused /)
await open("subscriptions", "Paused for")
await click("Resume mailer")
await page.getByRole("button", { name: "Pause mailer" }).waitFor()
assert.equal((await work("mailer", { max_streams: 2 })).streams.length, 2)
await mainstem("subscription", "delete", "mailer", "--force", "--yes")

// Timers are no backlog and no problem. They come after the pending streams, by their due time.
await subscribe("remind", undefined, { patterns: ["trials/*", "carts/*"], exclude: ["carts/test"], lease_ttl_ms: 600_000 })
const days = { "carts/a": 20.7, "trials/b": 3.5 }, patterns = "carts/*, trials/* except carts/test"
for (const name of Object.keys(days)) await send("PUT", name, [1, 2, 3])
const timers = (await work("remind", { max_streams: 2 })).streams
await work("remind", { max_streams: 0,
  acks: timers.map(({ stream, lease }) => ({ stream, lease, next_index: 0, error: "", retry_after_ms: days[stream] * 86400_000 })) })
await seeRow(`remind consumer · ${patterns} Active 1 worker – None 2 waiting timers`)
await send("PUT", "trials/c", [1])
await open("subscription/remind", "2 waiting timers")
await see(patterns, ".facts")
assert.deepEqual(await texts("[aria-label=Streams] tbody tr"),
  ["trials/c01 messagePending", "trials/b03 messagesWaiting, due in 3 d 12 h", "carts/a03 messagesWaiting, due in 21 d"])
assert.deepEqual(await texts(".banner:not(:empty)"), [])
await inspect("subscription with timers")
await open("stream/carts/a?details=Subscriptions", "3 messages received")
await seeRow(/^remind Active \d/)
await mainstem("subscription", "delete", "remind", "--force", "--yes")
await open("subscriptions", "No subscriptions")

// A stream expires before any worker has seen it.
await subscribe("audit", "visits/*")
await send("PUT", "visits/1", "0123456789", { "Content-Type": "text/plain", "Stream-TTL": 1 })
await seeRow(/^audit .* A TTL or retention removed 10 B of unhandled data/)
await open("subscription/audit", /most recently .* ago.*raise the TTL/)
await open("home", /Subscription audit A TTL or retention removed 10 B/)

// A failing stream comes before a running one, and both before a longer backlog.
await subscribe("resize", "photos/*", { lease_ttl_ms: 600_000 })
await send("PUT", "photos/hung", [1])
await send("PUT", "photos/bad", [1, 2, 3])
const { stream, lease } = (await work("resize", { max_streams: 2 })).streams.find((batch) => batch.stream === "photos/bad")
await work("resize", { max_streams: 0, acks: [{ stream, lease, next_index: 1, error: "not an image" }] })
for (let i = 0; i < 101; i++) await send("PUT", `photos/${i}`, Array(i + 1).fill(0))
await open("subscription/resize", "The handler is failing on 1 stream")
await seeRow(/^photos\/hung 0 1 message Running on pod\/1 /)
await seeRow(/^photos\/bad 1 2 messages (Retry|Waiting for a worker).* 1 not an image$/)
assert.deepEqual((await texts("[aria-label=Streams] td a")).slice(0, 4), ["photos/bad", "photos/hung", "photos/100", "photos/99"])
await see("And 3 more streams.")
await inspect("subscription with stuck streams")

await subscribe("quiet", "none/*")
await subscribe("late", "orders/*", { lease_ttl_ms: 1000 })
await open("subscriptions", "3 subscriptions need attention")
await open("subscriptions", "late") // The order is set when the page opens.
assert.deepEqual(await texts("td strong a"), ["audit", "resize", "late", "quiet"])
await finish()
