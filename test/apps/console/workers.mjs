// Workers that die, and streams that wait. The console, the CLI and the doctor must give the same diagnosis.
import assert from "node:assert/strict"
import { sleep } from "../expect.mjs"
import { adminToken, click, enter, finish, inspect, mainstem, nodes, open, page, see, seeRow, send, texts } from "./browser.mjs"

const urlOf = (id) => `${nodes[0]}/v1/stream/__ds/subscriptions/${id}`
const subscribe = (id, pattern, lease_ttl_ms) => send("PUT", `__ds/subscriptions/${id}`, { type: "fetch", pattern, from: "start", lease_ttl_ms })
const work = async (id, worker, request) =>
  (await fetch(`${urlOf(id)}/fetch`, { method: "POST", body: JSON.stringify({ worker, wait_ms: 0, ...request }) })).json()
const status = async (id) => (await fetch(urlOf(id))).json()
const mainText = () => page.innerText("main")
// keepAlive reports like a live worker that has no room for streams.
function keepAlive(id) {
  const timer = setInterval(() => work(id, "live/1", { max_streams: 0 }), 200)
  return () => clearInterval(timer)
}
async function openHealth(pattern) {
  for (await open("health", "Passed checks"); !pattern.test(await mainText()); await open("health", "Passed checks")) await sleep(1000)
}

const cursorLimits = new Set()
page.on("request", (request) => {
  const url = new URL(request.url())
  if (request.method() === "GET" && url.pathname.includes("/subscriptions/")) cursorLimits.add(url.searchParams.get("max_streams"))
})
await page.goto(`${nodes[0]}/ui/#/health`)
await enter("Admin token", adminToken)
await see("Passed checks")

// Three workers are killed while they hold a valid message. Nothing blames the handler, or offers to skip the message.
await send("PUT", "orders/1", [1, 2])
await subscribe("mailer", "orders/*", 1000)
for (const worker of ["pod/1", "pod/2", "pod/3"]) {
  while (!(await work("mailer", worker, { wait_ms: 2000 })).streams.length);
}
while (!(await status("mailer")).failing_streams) await sleep(100)
await mainstem("subscription", "set-lease", "mailer", "20s")
const stopMailer = keepAlive("mailer"), died = "Workers died repeatedly while handling 1 stream."
const blamesNobody = (text) => assert.doesNotMatch(text, /handler is failing|is failing on|skip/)
await open("subscription/mailer", died)
await see("Workers died", ".facts")
await seeRow(/^orders\/1 0 2 messages .* 3 workers died the lease of worker pod\/3 has expired/)
blamesNobody(await mainText())
await inspect("subscription whose workers died")
await page.getByRole("link", { name: "orders/1" }).click()
await see("3 workers of mailer died while handling message 0", ".banner")
await see("The handler reported no error", ".banner")
await click("Subscriptions")
await seeRow(/^mailer Workers died/)
blamesNobody(await mainText())
await inspect("stream whose workers died")
await open("home", `Subscription mailer ${died}`)
await openHealth(/subscription "mailer": Workers died repeatedly while handling 1 stream/)
blamesNobody(await mainText())
for (const args of [["subscription", "show", "mailer"], ["doctor", "--fail-on", "critical"]]) {
  const output = (await mainstem(...args)).replace(/\s+/g, " ")
  assert(output.includes(died), output)
  blamesNobody(output)
}

// An error of the handler for the same message changes the diagnosis.
let leased
while (!(leased = (await work("mailer", "pod/4", { wait_ms: 2000 })).streams[0]));
await work("mailer", "pod/4", { max_streams: 0, acks: [{ stream: leased.stream, lease: leased.lease, next_index: 0, error: "no address" }] })
await open("stream/orders/1?subscription=mailer", "mainstem subscription skip")
stopMailer()
await mainstem("subscription", "delete", "mailer", "--force", "--yes")

// A busy worker is killed, and the operator pauses. The expiry of its lease leaves no record of the worker.
await subscribe("billing", "orders/*", 3000)
assert.equal((await work("billing", "pod/1", { wait_ms: 2000 })).streams.length, 1)
await open("subscription/billing", "Status")
await click("Pause billing")
await see("It has no workers, so its backlog will still wait after a resume", ".banner")
assert.deepEqual([await texts(".facts .badge"), (await status("billing")).workers], [["Paused"], undefined])
assert.match(await mainstem("subscription", "show", "billing"), /It has no workers/)
await inspect("paused subscription without workers")
const stopBilling = keepAlive("billing")
await page.getByText("It has no workers").waitFor({ state: "detached" })
stopBilling()
await mainstem("subscription", "delete", "billing", "--force", "--yes")

// The backlogs begin in another order than that of the names and of the creation.
for (const id of ["a", "b", "c"]) await subscribe(id, `${id}/*`, 1000)
for (const id of ["b", "c", "a"]) await send("PUT", `${id}/1`, [1]).then(() => sleep(20))
await openHealth(/subscription "b" has had a backlog and no workers for \w+, "c" for \w+, "a" for \w+/)
await inspect("health without workers")

// A time is rounded, not cut off.
const minutes = { "timers/a": 117, "timers/b": 11 * 60 + 50, "timers/c": 47 * 60 + 50 }
await subscribe("remind", "timers/*", 600_000)
for (const name of Object.keys(minutes)) await send("PUT", name, [1])
const { streams } = await work("remind", "pod/1", { max_streams: 3 })
await page.clock.setFixedTime(Date.now())
await work("remind", "pod/1", { max_streams: 0,
  acks: streams.map(({ stream, lease }) => ({ stream, lease, next_index: 0, error: "<b>not yet", retry_after_ms: minutes[stream] * 60_000 })) })
await open("subscription/remind", "3 waiting timers")
assert.deepEqual(await texts("[aria-label=Streams] time"), ["in 1 h 57 min", "in 12 h", "in 2 d"])

// A wait shows its reason, as text.
await see("The handler has deferred 3 streams", ".banner")
await seeRow(/^timers\/a 0 1 message Waiting, due in 1 h 57 min <b>not yet$/)
await inspect("subscription with waits")
await page.getByRole("link", { name: "timers/a" }).click()
await see("remind has deferred message 0. It is due in 1 h 57 min.", ".banner")
await see("<b>not yet", ".banner")
await inspect("stream with a wait")

// No page loads all cursors. A folder shows the streams that the limit leaves out.
await Promise.all(Array.from({ length: 250 }, (_, i) => send("PUT", `idle/${i % 5}/${i}`, [1])))
await send("PUT", "__ds/subscriptions/idle", { type: "fetch", pattern: "idle/**" })
await open("subscription/idle", "Enter a folder to see its finished and waiting streams")
await enter("Folder, such as", "idle/3")
await seeRow(/^idle\/3\/248 1 0 messages Up to date/)
assert.equal((await texts("[aria-label=Streams] tbody tr")).length, 50)
await open("stream/idle/3/8?subscription=idle", "idle is not failing on this stream")
await open("subscriptions", "idle")
await click("Delete idle")
await enter("to confirm", "idle")
await page.getByRole("link", { name: "idle" }).waitFor({ state: "detached" })
assert.deepEqual([...cursorLimits].sort(), ["0", "200"])
await finish()
