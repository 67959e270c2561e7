// @tier release
// The stores for the sessions of agent SDKs. sdk/python/tests/public/test_sessions.py compares them with those of
// Python.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { listSessions, renameSession, type SessionStoreEntry } from "@anthropic-ai/claude-agent-sdk"
import { runSessionStoreConformance } from "@anthropic-ai/claude-agent-sdk/testing"
import type { AgentInputItem } from "@openai/agents"
import { ClaudeSessionStore } from "../../src/adapters/claude-agent-sdk.ts"
import { OpenAISession } from "../../src/adapters/openai-agents.ts"
import {
  ConflictError,
  type ConnectionOptions,
  InvalidRequestError,
  Mainstem,
  UnavailableError,
} from "../../src/index.ts"
import { connect, startNode, urls } from "./cluster.ts"
import { read } from "./examples.ts"
import { all, losingFetch, range, timeout, unique } from "./support.ts"

const mainstem = connect()
const key = { projectKey: "-app", sessionId: unique() }
const folder = (prefix = "plain/") => ({ prefix: `${prefix}${unique()}/` })
const item = (content: unknown): AgentInputItem => ({ role: "user", content: String(content) })
const entry = (content: string): SessionStoreEntry => ({
  type: "user",
  uuid: unique(),
  message: { role: "user", content },
})
const large = 'é💥"\\'.repeat(150_000)

/** A client that calls `observe` after each response. An error of it loses the response. */
function observed(
  observe: (method: string, response: Response) => unknown,
  options: Partial<ConnectionOptions> = {},
): Mainstem {
  const send: typeof fetch = async (url, init) => {
    const response = await fetch(url, init)
    await observe(init?.method ?? "GET", response)
    return response
  }
  return connect({ fetch: send, ...options })
}

/** A client whose first append after the creation of a stream is stored, but fails. */
function failingOnce(): Mainstem {
  let appends = 0
  const lose = (method: string) => {
    if (method === "POST" && !appends++) throw new TypeError("fetch failed")
  }
  return observed(lose, { url: urls[0]!, retrySeconds: 0 })
}

describe("the conformance suite of the Claude Agent SDK", { timeout, concurrency: 4 }, () => {
  runSessionStoreConformance(() => new ClaudeSessionStore(mainstem, folder("ruled/")), { test: it })
})

describe("ClaudeSessionStore", { timeout, concurrency: 4 }, () => {
  it("stores a batch once if the SDK repeats it after an unknown outcome", async () => {
    const title = { type: "custom-title", customTitle: "Trip" }
    for (const batch of [[entry("Hi"), title], [title]]) {
      const [store, first] = [new ClaudeSessionStore(failingOnce(), folder()), entry("First")]
      await store.append(key, [first])
      await assert.rejects(store.append(key, batch), UnavailableError)
      await store.append(key, batch)
      assert.deepEqual(await store.load(key), [first, ...batch])
      await store.append(key, [title])
      assert.deepEqual(await store.load(key), [first, ...batch, title])
    }
  })

  it("returns each UUID once, with its last content at its first place", async () => {
    const [store, a, b] = [new ClaudeSessionStore(mainstem, folder()), entry("a"), entry("b")]
    await store.append(key, [a, b])
    await store.append(key, [{ ...a, revised: true }])
    assert.deepEqual(await store.load(key), [{ ...a, revised: true }, b])
  })

  it("keeps the order of calls that nobody awaits, also in several objects", async () => {
    const [options, entries] = [folder(), range(0, 8).map((i) => entry(`${i}`))]
    const hashed = { ...key, projectKey: "p".repeat(300) }
    await Promise.all(entries.map((one) => new ClaudeSessionStore(mainstem, options).append(hashed, [one])))
    assert.deepEqual(await new ClaudeSessionStore(mainstem, options).load(hashed), entries)
  })

  it("lists sessions without a read, and lets the SDK load one with a long summary", async () => {
    let reads = 0
    const client = observed((_, response) => (reads += Number(response.url.includes("before="))))
    const options = { dir: "/app", sessionStore: new ClaudeSessionStore(client, folder()) }
    await options.sessionStore.append(key, [entry("Where to?")])
    for (const [title, wanted] of [
      ["Trip", 0],
      ["旅".repeat(400), 1],
      ["Short again", 0],
    ] as const) {
      await renameSession(key.sessionId, title, options)
      reads = 0
      const sessions = await listSessions(options)
      assert.deepEqual([sessions.map((one) => [one.summary, one.firstPrompt]), reads], [[[title, "Where to?"]], wanted])
    }
  })

  it("shows nothing of a first batch that a crash has cut", async () => {
    const options = folder()
    await assert.rejects(
      new ClaudeSessionStore(failingOnce(), options).append(key, [entry("Hi"), entry(large)]),
      UnavailableError,
    )
    const [store, next] = [new ClaudeSessionStore(mainstem, options), entry("Next")]
    assert.deepEqual([await store.load(key), await store.listSessions(key.projectKey)], [null, []])
    await store.append(key, [next])
    assert.deepEqual(await store.load(key), [next])
  })
})

describe("OpenAISession", { timeout, concurrency: 4 }, () => {
  it("adds, limits, pops, replaces and clears, although each write loses its response", async () => {
    const options = { ...folder(), ttlSeconds: 3600 }
    const session = new OpenAISession(connect({ fetch: losingFetch() }), "s", options)
    assert.deepEqual(
      [await session.getItems(), await session.popItem(), await all(mainstem.list(options.prefix))],
      [[], undefined, []],
    )
    await session.addItems([item(0), item(1)])
    await session.addItems([item(large), item(3)])
    assert.deepEqual([await session.popItem(), await session.popItem()], [item(3), item(large)])
    await session.addItems([item(1)])
    assert.deepEqual(await session.getItems(), [0, 1, 1].map(item))
    assert.deepEqual(
      [await session.getItems(2), await session.getItems(0), await session.getItems(-1)],
      [[1, 1].map(item), [], []],
    )
    await session.replaceHistoryWithCompaction([item("summary")])
    assert.deepEqual(await session.getItems(), [item("summary")])
    assert.deepEqual(
      (await all(mainstem.list(options.prefix))).map((stream) => stream.ttl_seconds),
      [3600],
    )
    await session.clearSession()
    assert.deepEqual(await all(mainstem.list(options.prefix)), [])
  })

  it("stores an item that is larger than an append, and reads the next one without it", async () => {
    let reads = 0
    const session = new OpenAISession(
      observed((method) => (reads += Number(method === "GET"))),
      "s",
      folder(),
    )
    const items = [item("x".repeat(11 << 20)), item("last")]
    await session.addItems(items)
    reads = 0
    assert.deepEqual([await session.getItems(1), reads], [[item("last")], 1])
    assert.ok(JSON.stringify(await session.getItems()) === JSON.stringify(items))
  })

  it("keeps the batches of two clients whole, and gives each pop another item", async () => {
    const options = folder()
    const sessions = range(0, 2).map(() => new OpenAISession(connect(), "s", options))
    const batches = sessions.map((_, i) => range(100 * i, 100 * i + 70).map(item))
    await Promise.all(sessions.map((session, i) => session.addItems(batches[i]!)))
    const stored = await sessions[0]!.getItems()
    assert.deepEqual(new Set([stored.slice(0, 70), stored.slice(70)]), new Set(batches))
    const popped = await Promise.all([...sessions, ...sessions].map((session) => session.popItem()))
    assert.deepEqual([new Set(popped), await sessions[0]!.getItems()], [new Set(stored.slice(-4)), stored.slice(0, -4)])
  })

  it("reads again if another client clears the session between two pages", async () => {
    const options = folder()
    const other = new OpenAISession(mainstem, "s", options)
    await other.addItems([item(large), item(large)])
    let replaced: Promise<void> | undefined
    const client = observed(() => (replaced ??= other.clearSession().then(() => other.addItems([item("new")]))))
    assert.deepEqual(await new OpenAISession(client, "s", options).getItems(), [item("new")])
  })

  it("begins after a trim", async () => {
    const options = folder()
    const [session, name] = [new OpenAISession(mainstem, "s", options), `${options.prefix}s`]
    await session.addItems([item("old")])
    const headers = { "Stream-Earliest-Offset": (await mainstem.info(name))!.offset }
    await session.addItems([item("new")])
    assert.ok((await mainstem.fetch(mainstem.url(name), { method: "PATCH", headers })).ok)
    assert.deepEqual(
      [await session.getItems(), await session.popItem(), await session.popItem()],
      [[item("new")], item("new"), undefined],
    )
  })

  it("applies a transaction once, and only to the expected items", async () => {
    const options = folder()
    const session = () => new OpenAISession(mainstem, "s", options)
    const append = (content: string) => ({
      operationId: "1",
      transaction: { type: "append_items" as const, items: [item(content)] },
    })
    const replace = (expected: AgentInputItem) => ({
      operationId: "2",
      transaction: { type: "replace_suffix" as const, expectedSuffix: [expected], replacement: [item("c")] },
    })
    await session().applyHistoryTransaction(append("a"))
    await session().addItems([item("b")])
    await session().applyHistoryTransaction(append("a"))
    await assert.rejects(session().applyHistoryTransaction(append("other")), ConflictError)
    await assert.rejects(session().applyHistoryTransaction(replace(item("a"))), ConflictError)
    await session().applyHistoryTransaction(replace({ content: "b", role: "user" }))
    await session().applyHistoryTransaction(replace(item("b")))
    assert.deepEqual(await session().getItems(), ["a", "c"].map(item))
  })

  it("replaces a function call in its place", async () => {
    const session = new OpenAISession(mainstem, "s", folder())
    const call = (input: string) => ({ type: "function_call" as const, callId: "c", name: "search", arguments: input })
    await session.addItems([item("a"), call("1"), item("b"), call("2")])
    await session.applyHistoryMutations({
      mutations: [{ type: "replace_function_call", callId: "c", replacement: call("3") }],
    })
    assert.deepEqual(await session.getItems(), [item("a"), call("3"), item("b")])
  })

  it("stores the items as they were at the call, with bytes as Base64", async () => {
    const session = new OpenAISession(mainstem, "s", folder())
    const result = (data: unknown) => ({ type: "function_call_result", output: { image: { data } } }) as AgentInputItem
    const items = [result(Buffer.from("abc")), result(new Uint8Array([97, 98, 99]))]
    const added = session.addItems(items)
    items.pop()
    await added
    assert.deepEqual(await session.getItems(), [result("YWJj"), result("YWJj")])
  })

  it("reads the sample of the format", async () => {
    const options = folder()
    const entries = [...read("design/session-format.md").matchAll(/^\d {2}(.*)/gm)].map(
      (match) => JSON.parse(match[1]!) as unknown,
    )
    await mainstem.appendAll(`${options.prefix}s`, entries, { create: true })
    assert.deepEqual(await new OpenAISession(mainstem, "s", options).getItems(), [{ text: "A" }, { text: "C" }])
  })

  it("keeps its items with a full quota, and stays erased in a blocked folder", async () => {
    const client = new Mainstem({
      url: await startNode({ DS_STREAMS__QUOTAS: '[{folders = "users/*/", max_bytes = "1MiB"}]' }),
    })
    const session = new OpenAISession(client, "s", { prefix: "users/ada/openai/" })
    await session.addItems([item("a")])
    await assert.rejects(session.addItems([item("b"), item(large)]), { reason: "QUOTA_EXCEEDED" })
    assert.deepEqual(await session.getItems(), [item("a")])
    await session.clearSession()
    await session.addItems([item("c")])
    await client.deletePrefix("users/ada/", { erase: true, blockSeconds: 3600 })
    await assert.rejects(session.addItems([item("d")]), { reason: "FOLDER_BLOCKED" })
    assert.deepEqual(await session.getItems(), [])
  })

  it("names the cause of bad input", async () => {
    const options = folder()
    const session = new OpenAISession(mainstem, "s", options)
    assert.throws(() => new OpenAISession(mainstem, ""), /sessionId is empty/)
    assert.throws(() => new OpenAISession(mainstem, undefined as never), /type undefined/)
    assert.throws(() => new OpenAISession(mainstem, "s", { prefix: "users/1" }), /End it with a slash/)
    assert.throws(() => new OpenAISession(mainstem, "s", { ttlSeconds: 0.5 }), /ttlSeconds/)
    await assert.rejects(session.getItems(NaN), InvalidRequestError)
    await assert.rejects(session.addItems([{ big: 1n } as never]), /no JSON value/)
    await assert.rejects(new ClaudeSessionStore(mainstem).load({ ...key, subpath: "" }), /subpath is empty/)
    await mainstem.append(`${options.prefix}s`, "other", { create: true })
    await assert.rejects(session.addItems([item("a")]), /not in the format of sessions/)
  })
})
