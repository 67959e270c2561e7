// What a tab gets after its position, beyond the cases of sdk/chat-scenarios.json.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import type { UIMessage, UIMessageChunk } from "ai"
import type { Chats, ListedChat } from "../../src/adapters/ai-sdk.ts"
import { InvalidRequestError, NotFoundError } from "../../src/index.ts"
import { connect } from "./cluster.ts"
import { applied, patch, poll, requestOf } from "./followers.ts"
import { answer, expire, message, messageOf, openServer, say, summary } from "./pages.ts"
import { range, streamOf, timeout, unique, until } from "./support.ts"

const mainstem = connect()
const sizeOf = (value: unknown) => JSON.stringify(value).length

function open() {
  const prefix = `${unique()}/`
  const counter = { requests: 0 }
  const { chats, idle } = openServer({ prefix })
  const counted = openServer({ prefix }, { fetch: (url, init) => (counter.requests++, fetch(url, init)) }).chats
  async function ask(messages: UIMessage[], ...chunks: UIMessageChunk[]) {
    await chats.start({ id: "c", messages }, chunks.length ? () => streamOf(...chunks) : answer("fine"))
    await idle()
  }
  async function count<T>(read: (chats: Chats) => Promise<T>): Promise<[T, number]> {
    counter.requests = 0
    return [await read(counted), counter.requests]
  }
  return { prefix, chats, ask, count }
}

/** Returns a log in which each answer has a second version. */
function regeneratedLog(turns: number): unknown[] {
  const log: unknown[] = []
  let [head, branches]: (number | undefined)[] = []
  const add = (id: string, parent: number | undefined) =>
    log.push({ type: "message", parent, message: messageOf(id) }) - 1
  for (const i of range(0, turns)) {
    const question = add(`q${i}`, head)
    branches = log.push({ type: "branch", leaf: add(`old${i}`, question), opens: question, previous: branches }) - 1
    head = add(`a${i}`, question)
    log.push({ type: "state", write: `w${i}`, state: { head, branches } })
  }
  return log
}

describe("the changes of a chat", { concurrency: true, timeout }, () => {
  it("omit an earlier photo, and cost an idle page one request", async () => {
    const { chats, ask, count } = open()
    const url = `data:image/jpeg;base64,${"A".repeat(3e6)}`
    await chats.addMessages("c", [
      { id: "q1", role: "user", parts: [{ type: "file", mediaType: "image/jpeg", url }] },
      messageOf("a1"),
    ])
    const page = (await poll(chats, "c"))!
    await ask([message("q2")])
    const [view, requests] = await count((chats) => poll(chats, "c", page.position))
    assert.deepEqual([applied(page, view), sizeOf(view) < 1000, requests], [await poll(chats, "c"), true, 2])
    assert.deepEqual(await count((chats) => poll(chats, "c", view!.position)), [null, 1])
  })

  it("need few requests in a long chat with many versions", async () => {
    const { prefix, chats, ask, count } = open()
    const log = regeneratedLog(1000)
    for (let i = 0; i < log.length; i += 60)
      await mainstem.appendAll(`${prefix}c/log`, log.slice(i, i + 60), { create: true })
    const [page, forPage] = await count((chats) => poll(chats, "c"))
    const [old, forOld] = await count((chats) => chats.history("c", { before: "498" }))
    await ask([message("next")])
    const [view, forChanges] = await count((chats) => poll(chats, "c", page!.position))
    assert.deepEqual(
      [page!, old].map(({ versions }) => Object.keys(versions!).length),
      [25, 25],
    )
    assert.deepEqual([summary(view!.messages), forPage, forChanges, forOld < 30], [["next", "fine"], 1, 2, true])
    await chats.openBranch("c", old.versions!.a99!.branches[0]!)
    assert.deepEqual(summary((await chats.history("c", { limit: 1 })).messages), ["q99", "old99"])
  })

  it("show the end of a dead writer, which the log lacks", async () => {
    const { prefix, chats } = open()
    const entries = [
      ...regeneratedLog(1),
      { type: "branch", leaf: 3, opens: 0, previous: 2 },
      { type: "run", parent: 0, id: "r", format: "ai-sdk" },
      { type: "state", write: "w", state: { head: 6, branches: 5, run: { id: "r", entry: 6 } } },
    ]
    await mainstem.appendAll(`${prefix}c/log`, entries, { create: true })
    await mainstem.appendAll(`${prefix}c/answers/r`, say("x".repeat(100_000)), { create: true })
    const page = (await poll(chats, "c"))!
    assert.deepEqual([page.answerId, await poll(chats, "c", page.position)], ["r", null])
    await expire(`${prefix}c/answers/r`)
    const reader = openServer({ prefix })
    const { keep, isAnswering, outcomes, versions } = (await poll(reader.chats, "c", page.position))!
    assert.deepEqual([keep, isAnswering, outcomes, versions!.r!.index], ["q0", false, { q0: null, r: "lost" }, 2])
    await reader.idle()
  })

  it("are a whole page after a position of another chat, of 0.2.0, or of many turns ago", async () => {
    const { chats } = open()
    await chats.addMessages("c", ["q1", "a1"].map(messageOf))
    const deleted = (await poll(chats, "c"))!.position
    await chats.delete("c")
    assert.deepEqual([(await poll(chats, "c", deleted))!.messages, await poll(chats, "c", "none")], [[], null])
    await chats.addMessages("c", ["q2", "a2"].map(messageOf))
    const released = (await (await chats.serve("c", requestOf({ after: "" }))).json()) as { position: string }
    const whole = (await poll(chats, "c"))!
    for (const after of [deleted, released.position, "1~~i~x", "99~w~r~x", "~"])
      assert.deepEqual(await poll(chats, "c", after), whole)
    await chats.addMessages(
      "c",
      range(3, 40).map((i) => message(`q${i}`)),
    )
    assert.deepEqual(await poll(chats, "c", whole.position), await poll(chats, "c"))
  })

  it("end a wait, which otherwise lasts for pollSeconds", async () => {
    const { prefix, chats } = open()
    await chats.addMessages("c", [message("q1")])
    const after = (await poll(chats, "c"))!.position
    const { position } = (await (await chats.serveList(requestOf({}))).json()) as { position: string }
    const hasty = openServer({ prefix, pollSeconds: 0.05 }).chats
    const responses = [
      hasty.serve("c", requestOf({ after, changes: "1", wait: "999" })),
      hasty.serveList(requestOf({ after: position })),
    ]
    responses.push(chats.serve("c", requestOf({ after, wait: "-1" })), chats.serveList(requestOf({ wait: "soon" })))
    assert.deepEqual(
      (await Promise.all(responses)).map(({ status }) => status),
      [204, 204, 400, 400],
    )
    for (const pollSeconds of [0, 26, NaN, "9" as never])
      assert.throws(() => openServer({ pollSeconds }), InvalidRequestError)

    const next = async (): Promise<Response> => {
      const response = await chats.serve("c", requestOf({ after, changes: "1" }))
      return response.status === 204 ? next() : response
    }
    const [response] = await Promise.all([next(), chats.addMessages("c", [message("q2")])])
    assert.deepEqual(await response.json(), await poll(chats, "c", after))
  })
})

describe("the changes of the list", { timeout }, () => {
  it("name the unchanged chats by their index", async () => {
    const { chats } = open()
    let position = ""
    async function next() {
      const response = await chats.serveList(requestOf({ after: position, changes: "1", wait: "0", limit: "3" }))
      if (response.status === 204) return null
      const view = (await response.json()) as { position: string; chats: (number | ListedChat)[] }
      position = view.position
      return view.chats.map((chat) => (typeof chat === "number" ? chat : chat.id))
    }
    // Chats with the same time are sorted by their IDs.
    for (const id of "dcba") await chats.addMessages(id, [message("q")])
    assert.deepEqual([await next(), await next()], [["a", "b", "c"], null])
    await chats.setMetadata("b", { pinned: true })
    assert.deepEqual(await next(), [0, "b", 2])
    await chats.delete("a")
    assert.deepEqual(await next(), [1, 2, "d"])
    await chats.addMessages("d", [message("q2")])
    assert.deepEqual(await next(), ["d", 0, 1])
  })
})

describe("metadata", { concurrency: true, timeout }, () => {
  it("keeps the values of many messages and of concurrent writers, and sends each once", async () => {
    const { chats, count } = open()
    const ids = range(0, 40).map((i) => `a${i}`)
    await chats.addMessages("c", ids.map(messageOf))
    let page = (await poll(chats, "c"))!
    for (const messageId of ids) {
      await chats.setMetadata("c", { model: messageId }, { messageId })
      const view = await poll(chats, "c", page.position)
      assert.deepEqual([view!.messages, view!.messageMetadata], [[], { [messageId]: { model: messageId } }])
      page = applied(page, view)
    }
    assert.deepEqual(await count((chats) => poll(chats, "c")), [page, 1])
    await Promise.all(["x", "y", "__proto__"].map((key) => chats.setMetadata("c", { [key]: 1 }, { messageId: "a0" })))
    assert.deepEqual(Object.keys((await chats.history("c")).messageMetadata!.a0!).sort(), [
      "__proto__",
      "model",
      "x",
      "y",
    ])
  })

  it("fits into the labels beside the longest title, and has a limit for the whole chat", async () => {
    const { prefix, chats, ask } = open()
    await assert.rejects(chats.setMetadata("c", { a: 1 }), NotFoundError)
    await chats.addMessages("c", [message("q1", "user", "ü".repeat(200))])
    const metadata = { a: "&".repeat(248) }
    await chats.setMetadata("c", metadata)
    await ask([message("q2")], { type: "tool-input-available", toolCallId: "t", toolName: "look", input: {} })
    assert.deepEqual(
      (await chats.list()).chats.map((chat) => [chat.metadata, chat.needsResult]),
      [[metadata, true]],
    )
    for (const values of [{ b: 1 }, { a: 1n }, new Map(), [1], null])
      await assert.rejects(chats.setMetadata("c", values as never), InvalidRequestError)

    const rows = range(0, 1020).map((i) => ({ id: `m${i}`, at: 0, values: { a: "x".repeat(1000) } }))
    const state = { type: "state", write: "w", state: { head: 0, messageMetadata: 1 } }
    await mainstem.appendAll(
      `${prefix}full/log`,
      [{ type: "message", message: message("q") }, { type: "metadata", rows }, state],
      { create: true },
    )
    await assert.rejects(chats.setMetadata("full", { a: 1 }, { messageId: "q" }), /Remove some/)
    await chats.setMetadata("full", { a: null }, { messageId: "m0" })
  })
})

describe("the claim of a tool call", { concurrency: true, timeout }, () => {
  /** Returns a function that claims an open call, for this time in place of 15 seconds. */
  async function claimFor(seconds: number) {
    const { prefix, ask } = open()
    const send: typeof fetch = (url, init) => {
      const headers = new Headers(init?.headers)
      if (headers.get("Stream-TTL") === "15") headers.set("Stream-TTL", `${seconds}`)
      return fetch(url, { ...init, headers })
    }
    const { chats } = openServer({ prefix }, { fetch: send })
    const toolCallId = "t/".repeat(2000)
    await ask([message("q")], { type: "tool-input-available", toolCallId, toolName: "look", input: {} })
    return (page: string) => patch(chats, "c", { claim: toolCallId, page })
  }

  it("goes to one of many pages, which can renew it", async () => {
    const [claim, pages] = [await claimFor(3600), ["a", "A", "b", "B", "c".repeat(64)]]
    const statuses = await Promise.all(pages.map(claim))
    assert.deepEqual([statuses.toSorted(), await Promise.all(pages.map(claim))], [[204, 409, 409, 409, 409], statuses])
  })

  it("expires although another page keeps asking for it", async () => {
    const claim = await claimFor(1)
    assert.equal(await claim("gone"), 204)
    await until("the end of the claim", async () => (await claim("other")) === 204)
  })
})
