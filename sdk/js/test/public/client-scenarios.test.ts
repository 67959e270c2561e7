// Runs sdk/client-scenarios.json, which Python and Go run too. sdk/client-scenarios.md describes its fields.
import assert from "node:assert/strict"
import { once } from "node:events"
import { createServer, type IncomingMessage, type ServerResponse } from "node:http"
import type { AddressInfo } from "node:net"
import { buffer } from "node:stream/consumers"
import { describe, it } from "node:test"
import data from "../../../client-scenarios.json" with { type: "json" }
import { type AppendOptions, type CreateOptions, type Mainstem, MainstemError } from "../../src/index.ts"
import type { ReadOptions } from "../../src/index.ts"
import { apiKey, connect, urls } from "./cluster.ts"
import { all, timeout, unique } from "./support.ts"

interface Step extends Omit<AppendOptions, "create"> {
  create?: CreateOptions
  append?: unknown[]
  creates?: boolean
  together?: Step[]
  race?: Step[]
  stored?: number
  others?: string
  stop?: unknown[]
  claims?: unknown[]
  read?: { live?: boolean }
  info?: object | null
  delete?: boolean
  mark?: string
  deliver?: boolean
  faults?: (string | Step[])[]
  error?: string
  index?: number | null
  messages?: unknown[]
  isDuplicate?: boolean
  text?: string
  hex?: string
  wasOpen?: boolean
  won?: boolean[]
  tenants?: (string | null)[]
}

const scenarios = data as unknown as Record<string, { retries?: boolean; steps: Step[] }>

function failsWith(expected: string) {
  const [kind, reason] = expected.split(" ")
  return (error: unknown) => {
    assert.ok(error instanceof MainstemError, error as Error)
    assert.equal(error.name.replace(/(Request)?Error$/, ""), kind, error.message)
    if (reason) assert.equal(error.reason, reason)
    return true
  }
}

class Scene {
  readonly name = unique()
  readonly direct = connect()
  end = ""
  faults: NonNullable<Step["faults"]> = []
  tenants: unknown[] = []
  delayed: (() => Promise<unknown>) | undefined

  async proxy(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { method } = request
    const received = await buffer(request)
    const body = received.length ? new Uint8Array(received) : undefined
    const headers = request.headers as Record<string, string>
    const url = urls[0]! + request.url!
    const send = async () => {
      const reply = await fetch(url, { method, headers, body, redirect: "manual" })
      return { reply, bytes: Buffer.from(await reply.arrayBuffer()) }
    }
    if (body && headers["content-type"] === "application/json") {
      this.tenants.push(...(JSON.parse(received.toString()) as unknown[]).map(() => headers.tenant ?? null))
    }
    const fault = method === "GET" || method === "OPTIONS" ? [] : (this.faults.shift() ?? [])
    // A redirect to another server removes the header Authorization.
    if (fault === "moved") return void response.writeHead(301, { Location: `${url}?token=${apiKey}` }).end()
    if (fault === "lost") await send()
    if (fault === "delayed") this.delayed = send
    if (typeof fault === "string") return void response.writeHead(502).end()
    for (const step of fault) await this.check(this.direct, step)
    const { reply, bytes } = await send()
    const kept = [...reply.headers].filter(([name]) => /^(stream-|producer-|content-type|location)/.test(name))
    response.writeHead(reply.status, Object.fromEntries(kept)).end(bytes)
  }

  async run(client: Mainstem, steps: Step[]): Promise<void> {
    for (const step of steps) {
      this.faults = [...(step.faults ?? [])]
      this.tenants = []
      await this.check(client, JSON.parse(JSON.stringify(step).replaceAll("$end", this.end)) as Step)
      assert.deepEqual(this.faults, [])
      if (step.tenants) assert.deepEqual(this.tenants, step.tenants)
    }
  }

  check(client: Mainstem, step: Step): Promise<void> {
    const done = this.act(client, step)
    return step.error ? assert.rejects(done, failsWith(step.error), JSON.stringify(step)) : done
  }

  async act(client: Mainstem, step: Step): Promise<void> {
    const { name } = this
    if (step.append) {
      const { headers, labels, checkpoint, creates, id, contentType } = step
      const messages = step.hex ? [Buffer.from(step.hex, "hex")] : step.append
      const index = await client.appendAll(name, messages, {
        id,
        contentType,
        headers,
        labels,
        checkpoint,
        create: creates,
      })
      if (id) assert.equal(index === undefined, !!step.isDuplicate)
      if (step.index !== undefined) assert.equal(index ?? null, step.index)
    } else if (step.race) {
      const results = await Promise.allSettled(step.race.map((call) => this.act(client, call)))
      const refused = results.filter((result) => result.status === "rejected" && failsWith(step.others!)(result.reason))
      assert.equal(results.length - refused.length, step.stored)
    } else if (step.read) {
      const { live = false, ...position } = step.read
      const from = (Object.keys(position).length ? position : "start") as ReadOptions["from"]
      if (step.text) assert.equal((await all(client.text(name, { from, live }))).join(""), step.text)
      else if (step.hex)
        assert.equal(Buffer.concat(await all(client.readBytes(name, { from, live }))).toString("hex"), step.hex)
      else assert.deepEqual(await all(client.messages(name, { from, live })), step.messages)
    } else if (step.info !== undefined) {
      const info = await client.info(name)
      const got = info ? { nextIndex: info.nextIndex, closed: info.closed, labels: info.labels } : null
      assert.deepEqual(got, step.info)
    } else if (step.stop) {
      assert.equal(await client.stop(name, step.stop[0]), step.wasOpen ?? true)
    } else if (step.claims) {
      const writer = await client.writer(name, { leaseSeconds: 0 })
      assert.deepEqual(await Promise.all(step.claims.map((message) => writer.claim(message))), step.won)
    } else if (step.together) await Promise.all(step.together.map((call) => this.check(client, call)))
    else if (step.create) await client.create(name, step.create)
    else if (step.delete) await client.delete(name)
    else if (step.mark) this.end = (await client.info(name))!.offset
    else if (step.deliver) await this.delayed!()
    else assert.fail(`unknown step ${JSON.stringify(step)}`)
  }
}

describe("the scenarios of the plain clients", { concurrency: 4, timeout }, () => {
  for (const [title, { retries, steps }] of Object.entries(scenarios)) {
    it(title, async (t) => {
      const scene = new Scene()
      const failures: unknown[] = []
      const proxy = createServer({ keepAliveTimeout: timeout }, (request, response) => {
        scene.proxy(request, response).catch((error: unknown) => (failures.push(error), response.writeHead(400).end()))
      })
      await once(proxy.listen(0, "127.0.0.1"), "listening")
      t.after(() => proxy.close().closeAllConnections())
      const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`
      const client = connect({ url, retrySeconds: retries === false ? 0 : 120 })
      await scene.run(client, steps).finally(() => assert.deepEqual(failures, []))
    })
  }
})
