import assert from "node:assert/strict"
import {
  adminToken, click, enter, env, finish, inspect, nodes, open, page, see, seeRow, send, texts,
} from "./browser.mjs"

for (const name of ["chat/room", "secret/plan"]) {
  await send("PUT", name, { text: `content of ${name}` }, { Authorization: `Bearer ${env.WRITER}` })
}
await page.goto(`${nodes[0]}/ui/#/stream/chat/room`)
await see("This server requires a key")
assert.deepEqual(await texts("nav a"), ["Access"])
await inspect("sign-in")
await enter("Key or admin token", "wrong")
await see("not valid")

await enter("Key or admin token", env.READER)
await see("content of chat/room")
assert.deepEqual(await texts("nav a"), ["Home", "Streams", "Access"])
assert.doesNotMatch((await texts("button")).join(), /Append|Delete|Close|Trim|Fork,|Producers|Subscriptions/)
assert.deepEqual(await page.evaluate(() => [localStorage.length, document.cookie]), [0, ""])
assert(!(await page.content()).includes(env.READER))
await open("streams", "chat/")
assert.deepEqual(await texts("td a"), ["chat/"])
await open("stream/secret/plan", "This stream does not exist")
await see("your key may not read it")
await open("access", "Signed in as")
await seeRow(/^read chat\/\*\* Never$/)
assert.deepEqual(await texts("#node"), [""])
await inspect("access")

// The admin token adds to the key. The cluster is only on the operator port.
await open("subscriptions", "no permission")
await enter("Key or admin token", adminToken)
await see("No subscriptions")
await open("stream/chat/room", "content of chat/room")
await open("cluster", "only on the operator port")
await open("access", "Signed in as")
await Promise.all([page.waitForEvent("load"), click("Sign out")])
await see("Where to find it")
await open("streams", "This server requires a key")
await enter("Key or admin token", env.APP)
await see("chat/")
await open("home", "chat/room")
assert.deepEqual(await texts("td a"), ["chat/room"])
await send("DELETE", "chat/room", undefined, { Authorization: `Bearer ${env.WRITER}` })
await see("chat/hello") // The server is empty for this key.
await click("Produce sample data")
await see("1001", ".tail")

// The session now has another member. After a failure, it gets the key, but never the admin token.
const other = "http://other.test", sent = await page.evaluate(async ([other, adminToken]) => {
  const api = await import("/ui/lib/api.js"), sent = []
  await api.signIn(adminToken)
  api.session.other_nodes = [other]
  window.fetch = async (url, { headers }) => {
    if (url === `${other}/v1/cluster/status`) sent.push(headers.Authorization)
    throw new TypeError("the node has failed")
  }
  for (const admin of [true, false]) await api.request("/v1/cluster/status", { admin }).catch(() => {})
  return sent
}, [other, adminToken])
assert.deepEqual(sent, [`Bearer ${env.APP}`])

await page.goto(`${env.OPERATOR}/ui/#/cluster`)
await enter("Key or admin token", env.READER)
await see("no permission")
await enter("Key or admin token", adminToken)
await see("Timeline")
assert.deepEqual(await texts("nav a"), ["Home", "Cluster", "Health", "Top", "Backups", "Settings", "Access"])
await finish()
