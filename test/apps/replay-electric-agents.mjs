// This program replays the requests of Electric Agents and receives its webhook on PORT.
import assert from "node:assert/strict"
import { createPublicKey, verify } from "node:crypto"
import { once } from "node:events"
import { createServer } from "node:http"
import { text } from "node:stream/consumers"
import { origin } from "../../examples/lib/demo.mjs"
import { load, replay } from "./replay.mjs"

const address = `127.0.0.1:${process.env.PORT}`
const requests = load("electric-agents", (recording) => recording.replaceAll("127.0.0.1:3003", address))
const subscribe = requests.find(({ method, path }) => method === "PUT" && path.includes("/__ds/"))
const { streams: [stream], webhook } = JSON.parse(subscribe.body)

const receiver = createServer(async (request, response) => {
  receiver.emit("webhook", request, await text(request))
  response.writeHead(200, { "Content-Type": "application/json" }).end("{}")
}).listen(process.env.PORT, "127.0.0.1")
const delivery = once(receiver, "webhook")
await once(receiver, "listening")

const unlisted = await replay({ ...subscribe, body: subscribe.body.replace(address, "127.0.0.1:1"), status: 400 })
assert.match(await unlisted.text(), /webhooks\.allow/)

// verifyWebhook waits for the webhook, checks it with the keys of the cluster, and returns its body.
async function verifyWebhook({ keys }) {
  const [{ url, headers }, body] = await delivery
  assert.equal(`http://${address}${url}`, webhook.url)
  const { t, kid, ed25519 } = Object.fromEntries(headers["webhook-signature"].split(",").map((s) => s.split("=")))
  const key = createPublicKey({ key: keys.find((jwk) => jwk.kid === kid), format: "jwk" })
  assert.ok(verify(null, Buffer.from(`${t}.${body}`), key, Buffer.from(ed25519, "base64url")))
  return JSON.parse(body)
}

let wake, callback
for (const entry of requests) {
  if (entry.path.endsWith("/jwks.json")) {
    wake = await verifyWebhook(await (await replay(entry)).json())
    assert.deepEqual(wake.streams.map(({ path }) => path), [stream])
  } else if (entry.path.endsWith("/callback")) {
    assert.equal(wake.callback_url, origin + entry.path)
    const headers = { ...entry.headers, authorization: `Bearer ${wake.callback_token}` }
    const body = JSON.stringify({ ...JSON.parse(entry.body), wake_id: wake.wake_id, generation: wake.generation })
    callback = await (await replay({ ...entry, headers, body })).json()
  } else {
    await (await replay(entry)).body?.cancel()
  }
}
assert.equal(callback.next_wake, false)

const written = requests.filter(({ path, body }) => body && path === `/v1/stream/${stream}`)
const stored = await (await fetch(`${origin}/v1/stream/${stream}?offset=-1`)).json()
assert.deepEqual(stored, written.flatMap(({ body }) => JSON.parse(body)))
process.exit()
