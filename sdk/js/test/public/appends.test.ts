// Appends with a lowered body limit, with temporary producers, and through failovers.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { InvalidRequestError, Mainstem, UnavailableError } from "../../src/index.ts"
import { setTimes } from "../times.ts"
import { connect, killLeader, leader, startNode, urls } from "./cluster.ts"
import { all, range, timeout, unique, until } from "./support.ts"

const stored = (mainstem: Mainstem, name: string) => all(mainstem.messages(name, { live: false }))
const text = (i: number) => `${i}`.padEnd(100, "ü")
const oversized = "x".repeat(3000)

let smallNode: Promise<string> | undefined

/** Returns a new client of a node with bodies of 2 KiB, and a quota of 4 KiB for each folder in tenants/. */
async function connectSmall(options?: { fetch: typeof fetch; sharedRequests: boolean }): Promise<Mainstem> {
  smallNode ??= startNode({
    DS_LIMITS__MAX_BODY_BYTES: "2KiB",
    DS_STREAMS__QUOTAS: '[{folders = "tenants/*/", max_bytes = "4KiB"}]',
  })
  return new Mainstem({ url: await smallNode, ...options })
}

describe("with a lowered body limit", { timeout }, () => {
  for (const hasIds of [false, true]) {
    it(`only an oversized call fails, ${hasIds ? "with" : "without"} IDs`, async () => {
      const [mainstem, name] = [await connectSmall(), unique()]
      const calls = range(0, 60).map((i) =>
        mainstem.append(name, i === 20 ? oversized : text(i), {
          create: true,
          id: hasIds ? `${i}` : undefined,
          ...(i === 30 && { checkpoint: "mark" }),
        }),
      )
      const results = await Promise.all(calls.map((call) => call.catch((error: InvalidRequestError) => error.reason)))
      assert.deepEqual(results, [...range(0, 20), "BODY_TOO_LARGE", ...range(20, 59)])
      assert.deepEqual(await stored(mainstem, name), [...range(0, 20), ...range(21, 60)].map(text))
      const rest = await all(mainstem.messages(name, { from: { checkpoint: "mark" }, live: false }))
      assert.deepEqual(rest, range(30, 60).map(text))
    })
  }

  it("a writer stores its backlog before it closes, and nothing after an oversized message", async () => {
    for (const hasOversized of [false, true]) {
      const mainstem = await connectSmall()
      const writer = await mainstem.writer(unique(), { will: "lost", leaseSeconds: 600 })
      for (const i of range(0, 60)) void writer.write(i === 40 && hasOversized ? oversized : text(i))
      await (hasOversized ? assert.rejects(writer.close(), InvalidRequestError) : writer.close())
      const want = hasOversized ? [...range(0, 40).map(text), "lost"] : range(0, 60).map(text)
      assert.deepEqual(await all(mainstem.messages(writer.name)), want)
    }
  })

  it("shared requests shrink until they fit", async () => {
    const statuses: number[] = []
    const record: typeof fetch = async (url, init) => {
      const response = await fetch(url, init)
      if ((url as string).endsWith("/v1/appends")) statuses.push(response.status)
      return response
    }
    const [mainstem, names] = [await connectSmall({ fetch: record, sharedRequests: true }), range(0, 20).map(unique)]
    let count = 0
    await until("a stored request", async () => {
      await Promise.all(names.map((name) => mainstem.append(name, count, { create: true })))
      count++
      return statuses.includes(200)
    })
    assert.equal(statuses[0], 413)
    for (const name of names) assert.deepEqual(await stored(mainstem, name), range(0, count))
  })

  it("a merged append is not split if an earlier attempt can be stored", async () => {
    let posts = 0
    const mainstem = connect({
      sharedRequests: true,
      fetch: async (url, init) => {
        if (init?.method !== "POST" || ++posts === 1 || posts > 3) return fetch(url, init)
        if (posts === 3) return new Response("", { status: 413 })
        await fetch(url, init)
        throw new TypeError("fetch failed")
      },
    })
    const name = unique()
    await Promise.allSettled([1, 2, 3].map((message) => mainstem.append(name, message, { create: true })))
    assert.deepEqual(await stored(mainstem, name), [1, 2, 3])
  })
})

describe("temporary producers", { timeout }, () => {
  it("let short-lived clients leave nothing in the quota", async () => {
    const [mainstem, name] = [await connectSmall(), "tenants/1/sensor"]
    await mainstem.create(name)
    for (const i of range(0, 100)) {
      await (await connectSmall()).append(name, i)
      if (i % 10 === 0) await mainstem.trim(name, { before: i })
    }
    assert.deepEqual(await stored(mainstem, name), range(90, 100))
  })

  const refused = Object.assign(new Error("connect"), { code: "ECONNREFUSED" })
  const noLeader = () => Promise.resolve(Response.json({ reason: "NO_LEADER" }, { status: 503 }))
  const failures: [string, () => Promise<Response>, string | undefined, boolean][] = [
    ["a broken connection", () => Promise.reject(new TypeError("fetch failed")), undefined, false],
    ["status 502", () => Promise.resolve(new Response("", { status: 502 })), undefined, false],
    ["status 502 with an ID", () => Promise.resolve(new Response("", { status: 502 })), "a", true],
    ["a refused connection", () => Promise.reject(new TypeError("fetch failed", { cause: refused })), undefined, true],
    ["a missing leader", noLeader, undefined, true],
  ]
  for (const [failure, fail, id, isRetried] of failures) {
    it(`${isRetried ? "permit" : "forbid"} a late retry after ${failure}`, async () => {
      setTimes({ doubtMs: 0 })
      let posts = 0
      const mainstem = connect({ fetch: (url, init) => (++posts === 1 ? fail() : fetch(url, init)) })
      const appended = mainstem.append(unique(), 1, { id, create: true })
      await (isRetried ? appended : assert.rejects(appended, UnavailableError))
      assert.equal(posts > 1, isRetried)
    })
  }
})

it("16 writers with default options outlast three leader kills", { timeout }, async () => {
  const [mainstem, folder] = [connect(), unique()]
  const counts = range(0, 16).map(() => 0)
  // Half of the writers have their own client, and two writers share each stream.
  const nameOf = (writer: number) => `${folder}/${writer % 8}`
  const indexes = new Map<string, number | undefined>()
  let isDone = false
  const write = async (writer: number) => {
    for (const client = writer < 8 ? mainstem : connect({ url: urls.toReversed() }); !isDone; counts[writer]!++) {
      const message = `${writer} ${counts[writer]}`
      indexes.set(message, await client.append(nameOf(writer), message, { create: true }))
    }
  }
  const progress = (before = [...counts]) =>
    until("progress of all writers", () => isDone || counts.every((count, i) => count > before[i]! + 2), timeout)
  const kill = async () => {
    for (let kills = 0; kills < 3 && !isDone; kills++) {
      await progress()
      const restart = await killLeader()
      await progress().finally(restart)
    }
  }
  const work = [kill(), ...range(0, 16).map(write)].map((one) => one.finally(() => (isDone = true)))
  await Promise.allSettled(work).then(leader)
  await Promise.all(work)
  for (const writer of range(0, 16)) {
    const messages = (await stored(mainstem, nameOf(writer))) as string[]
    const own = messages.filter((message) => message.startsWith(`${writer} `))
    assert.deepEqual(
      own,
      range(0, counts[writer]!).map((i) => `${writer} ${i}`),
    )
    assert.ok(messages.every((message, index) => indexes.get(message) === index))
  }
})
