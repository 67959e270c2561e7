import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { InvalidRequestError, PermissionError } from "../../src/index.ts"
import { defaults, setTimes } from "../times.ts"
import { connect, urls } from "./cluster.ts"
import { all, collect, deferred, timeout, unique, until, withLimits } from "./support.ts"

const mainstem = connect()

describe("connection", { concurrency: true, timeout }, () => {
  it("waits for its first contact as long as retrySeconds says", async () => {
    setTimes({ contactMs: 50 })
    const start = Date.now()
    const send: typeof fetch = (url, init) =>
      Date.now() - start < 500 ? Promise.reject(new TypeError("fetch failed")) : fetch(url, init)
    assert.equal(await connect({ fetch: send, retrySeconds: Infinity }).info(unique()), undefined)
  })

  it("moves its live reads when a heartbeat finds the node silent", () =>
    withLimits([12, 60], async (leaseSeconds) => {
      let isSilent = false
      // This fetch also ignores the signal.
      const send: typeof fetch = async (url, init) => {
        if (!(url as string).startsWith(urls[0]!)) return fetch(url, init)
        if (!(url as string).includes("live=")) return isSilent ? deferred<Response>().promise : fetch(url, init)
        isSilent = true
        return new Response(new ReadableStream(), { headers: { "Content-Type": "text/event-stream" } })
      }
      let heartbeats = 0
      const client = connect({
        fetch: (url, init) => (isSilent && init?.method === "POST" && !init.body && heartbeats++, send(url, init)),
      })
      const writer = await client.writer(unique(), { leaseSeconds })
      await writer.write("a")
      const read = collect(client.messages(writer.name))
      await until("the live read", () => isSilent)
      await mainstem.append(writer.name, "b")
      await until("the second message", () => read.values.length === 2)
      await writer.close()
      assert.deepEqual([await read.ended, read.values], [undefined, ["a", "b"]])
      // The writer sends a heartbeat each second, so the timeout of the read itself would have taken 40 of them.
      assert.ok(heartbeats < 20, `after ${heartbeats} heartbeats`)
    }))

  it("reads pages with a fetch that cannot stream, and names the cause for a live read", async () => {
    const name = unique()
    await mainstem.append(name, 1, { create: true })
    const send: typeof fetch = async (url, init) => {
      const response = await fetch(url, init)
      return Object.defineProperty(new Response(await response.arrayBuffer(), response), "body", { value: undefined })
    }
    const reader = connect({ fetch: send, retrySeconds: Infinity })
    assert.deepEqual((await reader.page(name)).messages, [1])
    await assert.rejects(all(reader.messages(name)), /cannot stream/)
    await assert.rejects(all(reader.follow(name)), InvalidRequestError)
  })

  it("asks for few tokens while they stay forbidden", async () => {
    let calls = 0
    const forbidden = () => Promise.resolve(new Response(null, { status: 403 }))
    const client = connect({ fetch: forbidden, token: () => `t${++calls}`, tokenSeconds: 600 })
    const start = Date.now()
    for (let i = 0; i < 20; i++) await assert.rejects(client.info("a"), PermissionError)
    assert.ok(calls >= 3 && calls <= 3 + (Date.now() - start) / defaults.tokenMs, `${calls} calls`)
  })

  it("names no cause that it has not established", async () => {
    const proxy = connect({ fetch: () => Promise.resolve(new Response("Forbidden", { status: 403 })) })
    await assert.rejects(
      proxy.info("a"),
      (error: Error) => error instanceof PermissionError && /403\.$/.test(error.message),
    )
    const broken = connect({ fetch: () => Promise.reject(new Error("Illegal invocation")), retrySeconds: 0 })
    await assert.rejects(broken.info("a"), /Illegal invocation/)
    const undecodable = () =>
      new Response(new ReadableStream({ pull: (queue) => queue.error(new TypeError("terminated")) }))
    const decoding = connect({ fetch: () => Promise.resolve(undecodable()), retrySeconds: 0 })
    await assert.rejects(
      decoding.info("a"),
      /^UnavailableError: The body of the response .* cannot be read \(terminated\)/,
    )
  })
})
