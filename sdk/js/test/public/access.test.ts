import assert from "node:assert/strict"
import { once } from "node:events"
import { createServer, type RequestListener } from "node:http"
import type { AddressInfo } from "node:net"
import { text } from "node:stream/consumers"
import { describe, it, type TestContext } from "node:test"
import { setTimeout as sleep } from "node:timers/promises"
import * as sdk from "../../src/index.ts"
import { apiKey, connect, freeAddresses, privateKey, privateKeys, urls } from "./cluster.ts"
import { all, collect, deferred, timeout, unique, until } from "./support.ts"

const { createToken, path } = sdk
const mainstem = connect()

async function serve(t: TestContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, "127.0.0.1")
  t.after(() => server.close().closeAllConnections())
  await once(server, "listening")
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

describe("tokens", { concurrency: true, timeout }, () => {
  it("signs with each kind of key", async () => {
    const name = unique()
    await mainstem.create(name)
    for (const pair of Object.values(privateKeys)) {
      const pem = (pair.privateKey.export({ type: "pkcs8", format: "pem" }) as string).replaceAll("\n", "\\n")
      const reader = connect({ token: await createToken({ privateKey: pem, streams: name }) })
      assert.equal((await reader.info(name))?.closed, false)
      await assert.rejects(reader.stop(name), sdk.PermissionError)
    }
    await assert.rejects(createToken({ privateKey: "private.pem", streams: name }), /openssl/)
  })

  it("keeps users apart, whatever their IDs contain", async () => {
    const root = unique()
    const users = ["a", "a/b", "*", "**", "a%2Fb", "ü ?#\\", "../a", "100%"]
    for (const user of users) await mainstem.append(path`${root}/${user}/chat`, user, { create: true })
    for (const user of users) {
      const reader = connect({ token: await createToken({ privateKey, streams: path`${root}/${user}/**` }) })
      const [entry, ...others] = await all(reader.list(`${root}/`))
      assert.deepEqual([await all(reader.messages(entry!.name, { live: false })), others], [[user], []])
    }
    for (const id of ["..", ".", "", undefined as never]) assert.throws(() => path`a/${id}/b`, sdk.InvalidRequestError)
    await assert.rejects(mainstem.info("a/%2e%2E/b"), sdk.InvalidRequestError)
  })

  it("gets a new token when the token of a live read expires", async () => {
    const name = unique()
    await mainstem.append(name, 1, { create: true })
    let calls = 0
    const token = () => createToken({ privateKey, streams: name, expiresInSeconds: ++calls === 1 ? 2 : 900 })
    const read = collect(connect({ token }).messages(name))
    await until("the second token", () => calls === 2)
    await mainstem.stop(name, 2)
    assert.deepEqual([await read.ended, read.values, calls], [undefined, [1, 2], 2])
  })

  it("asks for one token for concurrent requests, and again after a failure", async () => {
    const results = [() => Promise.reject(new Error("no session")), () => "invalid", () => apiKey]
    const reader = connect({ token: () => results.shift()!() })
    await assert.rejects(reader.info("a"), /no session/)
    await Promise.all([reader.info("a"), reader.info("b"), reader.info("c")])
    assert.equal(results.length, 0)
  })

  it("keeps a valid token while the token function fails", async () => {
    let calls = 0
    const reader = connect({ token: () => (calls++ ? Promise.reject(new TypeError("Failed to fetch")) : apiKey) })
    await until("the second call", async () => (await reader.info("a"), calls > 1))
  })

  it("takes the text of an error response for an outage", async () => {
    const results = ["Bad Gateway", apiKey, "", "Internal Server Error"]
    const reader = connect({ token: () => results.shift() ?? apiKey, retrySeconds: Infinity })
    await until("all calls", async () => (await reader.info("a"), !results.length))
  })

  it("keeps a result for tokenSeconds, however long its call has taken", async () => {
    const calls = [0, 0]
    const readers = [1, 3600].map((tokenSeconds, i) =>
      connect({ token: () => (calls[i]!++, sleep(100, apiKey)), tokenSeconds }),
    )
    await Promise.all(readers.map((reader) => reader.info("a")))
    await sleep(1100)
    await Promise.all(readers.map((reader) => reader.info("a")))
    assert.deepEqual(calls, [2, 1])
  })

  it("never returns to the token of the previous user", async () => {
    const [late, sent] = [deferred<string>(), [] as unknown[]]
    const signOut = () => Promise.reject(new sdk.AuthenticationError("Sign in."))
    const results = [() => late.promise, () => "second", signOut, () => Promise.reject(new Error("offline"))]
    const send: typeof fetch = (_, init) => {
      sent.push(new Headers(init?.headers).get("Authorization"))
      return Promise.resolve(Response.json({ streams: [] }))
    }
    const reader = connect({ token: () => results.shift()!(), fetch: send })
    const list = () => all(reader.list("a/")).then(() => undefined, String)
    const first = list()
    await list()
    late.resolve("first")
    await first
    assert.match(await until("the end of the session", list), /Sign in/)
    assert.match((await list())!, /offline/)
    assert.deepEqual(new Set(sent), new Set(["Bearer second"]))
  })

  it("discards a token whose call has begun before the end of the session", async () => {
    const late = deferred<string>()
    let calls = 0
    const reader = connect({
      token: () => (calls++ ? Promise.reject(new sdk.AuthenticationError("Out.")) : late.promise),
    })
    const first = assert.rejects(reader.info("a"), sdk.AuthenticationError)
    await assert.rejects(reader.info("a"), /Out/)
    late.resolve(apiKey)
    await first
    await assert.rejects(reader.info("a"), /Out/)
  })

  it("keeps a valid token after an error text of one word, but not after the token of another user", async () => {
    let [result, returned] = [apiKey, ""]
    const reader = connect({ token: () => (returned = result) })
    const list = () => all(reader.list(`${unique()}/`))
    for (result of [apiKey, "Error", '{"error":"x"}'])
      await until(result, async () => (await list(), returned === result))
    result = await createToken({ privateKey, streams: "**", expiresInSeconds: -100 })
    await assert.rejects(
      until("the rejection", async () => (await list(), false)),
      sdk.TokenExpiredError,
    )
  })

  it("uses the token of a new user", async () => {
    const root = unique()
    for (const user of "ab") await mainstem.create(`${root}/${user}`)
    let user = "a"
    const reader = connect({ token: () => createToken({ privateKey, streams: `${root}/${user}` }) })
    const names = async () => (await all(reader.list(`${root}/`))).map((entry) => entry.name)
    assert.deepEqual(await names(), [`${root}/a`])
    user = "b"
    assert.ok(await reader.info(`${root}/b`))
    await assert.rejects(reader.info(`${root}/a`), sdk.PermissionError)
    // A listing gets no 403.
    user = "a"
    await until("the first user", async () => (await names()).join() === `${root}/a`)
  })

  it("repeats a token function that fails, and calls it once for a writer", async () => {
    const offline = () => Promise.reject(new TypeError("Failed to fetch"))
    const results = [
      offline,
      () => "<html> 502 </html>",
      () => Promise.reject(new Error("503")),
      () => "invalid",
      () => apiKey,
    ]
    const writer = await connect({
      token: () => results.shift()!(),
      retrySeconds: Infinity,
      url: [...urls, ...urls],
    }).writer(unique())
    await writer.write(1)
    await writer.close(2)
    assert.equal(results.length, 0)
  })

  it("gives up when the token function says that the session has ended", async () => {
    for (const error of [new sdk.AuthenticationError("Sign in."), new Error("Sign in.")]) {
      await assert.rejects(connect({ token: () => Promise.reject(error), retrySeconds: Infinity }).info("a"), error)
    }
  })
})

describe("errors", { timeout }, () => {
  it("has a type and a remedy for each mistake, and no token", async (t) => {
    const [dead] = await freeAddresses(1)
    const page = await serve(t, (_, response) => response.end("<html>"))
    const expired = await createToken({ privateKey, streams: "**", expiresInSeconds: -100 })
    const narrow = await createToken({ privateKey, streams: "other" })
    const busy = () => Promise.resolve(Response.json({ reason: "NO_LEADER", detail: "no leader" }, { status: 503 }))
    const untrusted = () => Promise.reject(new TypeError("fetch failed", { cause: Error("self-signed certificate") }))
    const cases: [Partial<sdk.ConnectionOptions>, typeof sdk.MainstemError, RegExp][] = [
      [{ url: "localhost:4437" }, sdk.WrongUrlError, /not an HTTP URL/],
      [{ url: undefined }, sdk.WrongUrlError, /not an HTTP URL/],
      [{ url: `http://user:${apiKey}@${dead}` }, sdk.WrongUrlError, /password/],
      [{ url: `http://${dead}` }, sdk.WrongUrlError, /No node responds .*ECONNREFUSED.* start the node/],
      [{ fetch: untrusted, retrySeconds: 0 }, sdk.WrongUrlError, /\(fetch failed: self-signed certificate\)/],
      [{ url: `${urls[0]}/api` }, sdk.WrongUrlError, /404.*Set url to the address of a node/],
      [{ url: page }, sdk.WrongUrlError, /not from Mainstem/],
      [{ token: undefined }, sdk.AuthenticationError, /requires authentication.*Set token/],
      [{ token: `Bearer\n${apiKey}` }, sdk.AuthenticationError, /without "Bearer"/],
      [{ token: expired }, sdk.TokenExpiredError, /expired.*function that returns a new token/],
      [{ token: () => expired }, sdk.TokenExpiredError, /expired/],
      [{ token: narrow }, sdk.PermissionError, /permission read.*Use a token with this scope/],
      [{}, sdk.NotFoundError, /missing got 404.*create the stream/],
      [{ fetch: busy, retrySeconds: 0 }, sdk.UnavailableError, /no leader.*doctor/],
    ]
    for (const [options, Type, message] of cases) {
      const read = async () => all(connect(options).messages("missing"))
      await assert.rejects(read, (error: Error) => {
        assert.equal(error.name, Type.name, error.message)
        assert.ok(error instanceof Type)
        assert.match(error.message, message)
        return [apiKey, expired, narrow].every((token) => !error.message.includes(token))
      })
    }
  })
})

describe("webhooks", { timeout }, () => {
  it("accepts a wake of the cluster, and no changed or old one", async (t) => {
    const received = deferred<{ signature: string; body: string }>()
    const url = await serve(t, (request, response) => {
      void text(request).then((body) => {
        received.resolve({ signature: request.headers["webhook-signature"] as string, body })
        response.end('{"done":true}')
      })
    })
    const id = unique()
    const subscription = { type: "webhook", pattern: `${id}/*`, webhook: { url } }
    const init = { method: "PUT", headers: { "Content-Type": "application/json" }, body: JSON.stringify(subscription) }
    assert.ok((await mainstem.fetch(mainstem.url(`__ds/subscriptions/${id}`), init)).ok)
    await mainstem.append(`${id}/a`, 1, { create: true })
    const { signature, body } = await received.promise

    const request = new Request(url, { method: "POST", headers: { "Webhook-Signature": signature }, body })
    assert.equal((await mainstem.verifyWebhook(request)).streams[0]?.path, `${id}/a`)
    assert.equal((await mainstem.verifyWebhook({ signature, body: Buffer.from(body) })).subscription_id, id)
    await assert.rejects(mainstem.verifyWebhook({ headers: {}, body } as never), /Pass { signature, body }/)
    const refused: [string | undefined, string, RegExp][] = [
      [undefined, body, /no valid header/],
      [signature, `${body} `, /does not match/],
      [signature.replace(/t=(\d+)/, (_, time) => `t=${Number(time) + 1}`), body, /does not match/],
      [signature.replace(/t=\d+/, "t=1"), body, /five minutes/],
      [signature.replace("kid=", "kid=x"), body, /does not have the key/],
    ]
    for (const [signature, body, message] of refused) {
      await assert.rejects(mainstem.verifyWebhook({ signature, body }), { name: "WebhookError", message })
    }
  })
})
