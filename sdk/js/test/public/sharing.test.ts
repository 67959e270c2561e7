import assert from "node:assert/strict"
import { AsyncLocalStorage } from "node:async_hooks"
import { describe, it } from "node:test"
import { ClosedError, type ConnectionOptions, type Mainstem } from "../../src/index.ts"
import { connect } from "./cluster.ts"
import { all, range, timeout, unique, until } from "./support.ts"

const direct = connect()

interface Part {
  stream: string
  ticket: string
}

type Forward = (parts: Part[]) => Promise<Response>

/** A client behind a proxy that handles the shared requests, and counts them. */
function behindProxy(
  handle: (parts: Part[], forward: Forward) => Promise<Response>,
  options?: Partial<ConnectionOptions>,
): { mainstem: Mainstem; requests: Part[][] } {
  const requests: Part[][] = []
  const proxy: typeof fetch = (url, init) => {
    init = { ...init, headers: [...new Headers(init?.headers), ["Via", "1.1 proxy"]] }
    if (!(url as string).endsWith("/v1/appends")) return fetch(url, init)
    requests.push(JSON.parse(init.body as string) as Part[])
    return handle(requests.at(-1)!, (parts) => fetch(url, { ...init, body: JSON.stringify(parts) }))
  }
  return { mainstem: connect({ fetch: proxy, sharedRequests: true, ...options }), requests }
}

/** Opens ten writers. In each round, all of them write one message. */
async function openWriters(mainstem: Mainstem) {
  const folder = `${unique()}/grüße%2F`
  const writers = await Promise.all(range(0, 10).map((i) => mainstem.writer(folder + i, { leaseSeconds: 0 })))
  const messages: string[] = []
  const round = async () => {
    const index = messages.push(`"${messages.length}\n😀`) - 1
    const indexes = await Promise.all(writers.map((writer) => writer.write(messages[index])))
    assert.deepEqual(new Set(indexes), new Set([index]))
  }
  return {
    writers,
    // On a busy machine, tickets can expire.
    writeUntil: (check: () => boolean) => until("enough rounds", () => round().then(check)),
    rounds: async (count: number) => {
      for (let i = 0; i < count; i++) await round()
    },
    verify: async () => {
      for (const { name } of writers) assert.deepEqual(await all(direct.messages(name, { live: false })), messages)
    },
  }
}

describe("shared requests", { concurrency: true, timeout }, () => {
  it("store the messages of many writers, and report the failure of one", async () => {
    let stored = 0
    const { mainstem } = behindProxy(async (parts, forward) => {
      const response = await forward(parts)
      stored += (await response.clone().text()).split('"status":200').length - 1
      return response
    })
    const { writers, writeUntil, verify } = await openWriters(mainstem)
    await writeUntil(() => stored >= 30)
    await verify()
    await (await direct.writer(writers[0]!.name)).close()
    const [first, ...others] = await Promise.allSettled(writers.map((writer) => writer.write("last")))
    assert.ok(first?.status === "rejected" && first.reason instanceof ClosedError)
    assert.ok(others.every(({ status }) => status === "fulfilled"))
  })

  it("carry the calls of append, but not their checkpoints", async () => {
    const { mainstem, requests } = behindProxy((parts, forward) => forward(parts))
    const names = range(0, 10).map(unique)
    const append = (message: string, checkpoint?: string) =>
      Promise.all(names.map((name) => mainstem.append(name, message, { create: true, checkpoint })))
    await until("a shared request", () => append("early").then(() => requests.length))
    await append("late", "mark")
    assert.deepEqual(await all(direct.messages(names[0]!, { from: { checkpoint: "mark" }, live: false })), ["late"])
  })

  const failures: Record<string, Parameters<typeof behindProxy>[0]> = {
    "a lost response": (parts, forward) => forward(parts).then(() => Promise.reject(new TypeError("fetch failed"))),
    "a proxy that refuses the path": () => Promise.resolve(new Response("Forbidden", { status: 403 })),
    "a proxy that returns a page": () => Promise.resolve(new Response("<html>")),
    "too few results": () => Promise.resolve(Response.json({ results: [{ status: 200 }] })),
  }
  for (const [name, handle] of Object.entries(failures)) {
    it(`fall back to single appends after ${name}`, async () => {
      const { mainstem, requests } = behindProxy(handle)
      const { writeUntil, rounds, verify } = await openWriters(mainstem)
      const start = performance.now()
      await writeUntil(() => requests.length > 0)
      await rounds(3)
      // Each pause has at least a second.
      assert.ok(requests.length <= 1 + (performance.now() - start) / 1000, `${requests.length} requests`)
      await verify()
    })
  }

  for (const reason of ["TICKET_INVALID", "NOT_ALLOWED"]) {
    it(`omit a stream that gets ${reason} only as a part`, async () => {
      const isRefused = ({ stream }: Part) => stream.endsWith("0")
      const { mainstem, requests } = behindProxy(async (parts, forward) => {
        const response = await forward(parts.map((part) => (isRefused(part) ? { ...part, ticket: "foreign" } : part)))
        return new Response((await response.text()).replace("TICKET_INVALID", reason))
      })
      const { writeUntil, verify } = await openWriters(mainstem)
      await writeUntil(() => requests.flat().some(isRefused))
      const seen = requests.length
      await writeUntil(() => requests.length > seen + 1)
      assert.ok(!requests[seen]!.some(isRefused))
      await verify()
    })
  }

  it("fall back to another node if one cannot write", async () => {
    let failed: { origin: string; stream: string } | undefined
    let fallback: string | undefined
    const leaderless: typeof fetch = (url, init) => {
      const { origin, pathname } = new URL(url as string)
      if (failed && pathname.endsWith(failed.stream)) fallback ??= origin
      if (failed || pathname !== "/v1/appends") return fetch(url, init)
      const parts = JSON.parse(init!.body as string) as Part[]
      failed = { origin, stream: parts[0]!.stream }
      return Promise.resolve(Response.json({ results: parts.map(() => ({ status: 503 })) }))
    }
    const { writeUntil, verify } = await openWriters(connect({ fetch: leaderless, sharedRequests: true }))
    await writeUntil(() => !!fallback)
    assert.notEqual(fallback, failed!.origin)
    await verify()
  })

  it("are not sent to a node without tickets", async () => {
    const paths = new Set<string>()
    let asked = 0
    const older: typeof fetch = (url, init) => {
      const headers = new Headers(init?.headers)
      if (headers.has("Stream-Ticket")) asked++
      headers.delete("Stream-Ticket")
      paths.add(new URL(url as string).pathname)
      return fetch(url, { ...init, headers })
    }
    const { writeUntil, rounds } = await openWriters(connect({ fetch: older, sharedRequests: true }))
    await writeUntil(() => asked >= 10)
    await rounds(2)
    assert.ok(!paths.has("/v1/appends"))
  })

  it("are not sent in Cloudflare Workers, or with headers for all appends", async (t) => {
    const prototype = Object.getPrototypeOf(navigator) as Navigator
    const userAgent = t.mock.getter(prototype, "userAgent", () => "Cloudflare-Workers")
    const worker = behindProxy((parts, forward) => forward(parts))
    userAgent.mock.restore()
    const timed = behindProxy((parts, forward) => forward(parts), { headers: { "stream-timing": "true" } })
    for (const { mainstem, requests } of [worker, timed]) {
      await (await openWriters(mainstem)).rounds(4)
      assert.equal(requests.length, 0)
    }
  })

  it("lets a fetch of the application send each append for its own caller", async () => {
    const [session, folder, foreign] = [new AsyncLocalStorage<string>(), unique(), [] as unknown[]]
    const mainstem = connect({
      fetch(url, init) {
        const users = new Set((init?.body as string | undefined)?.match(/user\d/g))
        users.delete(session.getStore()!)
        foreign.push(...users)
        return fetch(url, init)
      },
    })
    await mainstem.create(`${folder}/all`)
    const write = async (user: string) => {
      const writer = await mainstem.writer(`${folder}/${user}`, { leaseSeconds: 0 })
      for (let i = 0; i < 4; i++) await Promise.all([writer.write(user), mainstem.append(`${folder}/all`, user)])
    }
    await Promise.all(range(0, 10).map((i) => session.run(`user${i}`, write, `user${i}`)))
    assert.deepEqual([foreign, (await mainstem.info(`${folder}/all`))?.nextIndex], [[], 40])
  })
})
