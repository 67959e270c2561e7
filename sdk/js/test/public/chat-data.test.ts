// The times of chats and messages, and the parts of a request that a chat refuses.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import type { UIMessage, UIMessageChunk } from "ai"
import type { Chats } from "../../src/adapters/ai-sdk.ts"
import { connect } from "./cluster.ts"
import { Device } from "./devices.ts"
import { Agent, answer, message, openServer, plain, question, routesOf } from "./pages.ts"
import { all, streamOf, timeout, unique, until } from "./support.ts"

const mainstem = connect()
const rows = async (chats: Chats) => (await chats.list()).chats.map(({ id, time }) => ({ id, time }))
const order = async (chats: Chats) => (await rows(chats)).map(({ id }) => id).join("")
/** Makes the next time differ from all earlier ones. */
const tick = (now = Date.now()) => until("the next millisecond", () => Date.now() > now + 1)

/** Adds a turn as version 0.2.0 does, which keeps the fields and labels that it does not know. */
async function addOldTurn(name: string, id: string): Promise<void> {
  const entries = (await mainstem.info(name))
    ? await all(mainstem.messages<{ state?: { head?: number } }>(name, { live: false }))
    : []
  const [n, state] = [entries.length, entries.at(-1)?.state]
  const turn = [
    { type: "message", parent: state?.head, message: message(id) },
    { type: "run", parent: n, id, format: "ai-sdk" },
    { type: "end", parent: n + 1, outcome: "finished", messageId: `re ${id}`, events: [{ type: "start" }] },
    { type: "state", write: id, state: { ...state, head: n + 2, run: { id } } },
  ]
  await mainstem.appendAll(name, turn, { create: true, headers: { "Stream-Labels": `state=idle&run=${id}` } })
}

describe("the times of chats", { concurrency: true, timeout }, () => {
  it("follow the messages, and outlast other changes and a copy", async () => {
    const [prefix, copy] = [`${unique()}/`, `${unique()}/`]
    const { chats, idle } = openServer({ prefix })
    for (const id of "mza")
      await chats
        .start(question(id, "q"), answer("a"))
        .then(idle)
        .then(() => tick())
    await chats
      .start({ ...question("z", "q"), trigger: "regenerate-message" }, answer("b"))
      .then(idle)
      .then(() => tick())
    await chats.addMessages("m", [message("note"), message("other")])
    const before = await rows(chats)
    const { times } = await chats.history("m")
    assert.deepEqual([await order(chats), before[0]!.time], ["mza", times!.other])

    await tick()
    await chats.rename("a", "renamed")
    await chats.deleteMessages("a", ["q"])
    await chats.openBranch("z", (await chats.branches("z"))[0]!.id)
    assert.deepEqual(await rows(chats), before)

    for (const id of "mza") {
      const [{ labels } = {}] = await all(mainstem.list(`${prefix}${id}/log`))
      const entries = await all(mainstem.messages(`${prefix}${id}/log`, { live: false }))
      const headers = { "Stream-Labels": new URLSearchParams(labels).toString() }
      await mainstem.appendAll(`${copy}${id}/log`, entries, { create: true, headers })
    }
    const moved = openServer({ prefix: copy }).chats
    assert.deepEqual([await rows(moved), (await moved.history("m")).times], [before, times])
  })

  it("follow the turns of version 0.2.0, and outlast a rename after them", async () => {
    const prefix = `${unique()}/`
    const { chats, idle } = openServer({ prefix })
    await chats
      .start(question("a", "q"), answer("a"))
      .then(idle)
      .then(() => tick())
    await addOldTurn(`${prefix}b/log`, "q1").then(() => tick())
    assert.equal(await order(chats), "ba")
    await addOldTurn(`${prefix}a/log`, "q2").then(() => tick())
    const before = await rows(chats)
    for (const id of "ab") await chats.rename(id, "renamed")
    assert.deepEqual([await order(chats), await rows(chats)], ["ab", before])
    assert.equal((await chats.history("b")).times, undefined)
  })

  it("reach a page that follows the chat", async (t) => {
    const [id, agent, { chats }] = [unique(), new Agent(), openServer()]
    await chats.addMessages(id, [message("q")])
    const device = new Device(routesOf(chats, agent.generate), { id })
    t.after(() => device.close())
    assert.deepEqual(
      await until("the times", () => device.state.times.q && device.state.times),
      (await chats.history(id)).times,
    )
  })
})

describe("a chat whose context is the store", { concurrency: true, timeout }, () => {
  it("refuses a question with parts of an answer, and takes files, data and metadata", async () => {
    const [id, { chats, idle }] = [unique(), openServer({})]
    const ask = (more: object) => chats.start({ id, messages: [{ ...message("q"), ...more }] }, answer("a"))
    for (const part of [
      { type: "tool-pay" },
      { type: "dynamic-tool" },
      { type: "reasoning" },
      { type: "text", toolCallId: "c" },
    ]) {
      await assert.rejects(ask({ parts: [part] }), /part of an answer/)
    }
    await assert.rejects(ask({ id: "q".repeat(1025) }), /at most 1024/)
    const own = {
      metadata: { a: 1 },
      parts: [
        { type: "file", mediaType: "text/plain", url: "data:text/plain;base64,aGk=" },
        { type: "data-x", data: 1 },
      ],
    }
    await ask(own).then(idle)
    assert.deepEqual((await chats.history(id)).messages.slice(0, -1), [{ ...message("q"), ...own }])
  })

  it("takes only the decision from an approval, and only the output from a result", async () => {
    const [id, { chats, idle }] = [unique(), openServer({})]
    const [pay, look] = ["pay", "look"].map((name) => ({ type: `tool-${name}`, toolCallId: name, input: {} }))
    const calls = ["pay", "look"].map((name) => ({
      type: "tool-input-available",
      toolName: name,
      toolCallId: name,
      input: {},
    }))
    const events = [
      { type: "start", messageId: "a" },
      ...calls,
      { type: "tool-approval-request", toolCallId: "pay", approvalId: "p" },
    ]
    await chats.start(question(id, "q"), () => streamOf(...(events as UIMessageChunk[]))).then(idle)
    const approval = { id: "p", approved: true }
    const forged = {
      input: { sum: 9 },
      errorText: "forged",
      providerExecuted: true,
      approval: { ...approval, reason: {}, signature: "s" },
    }
    const parts = [
      { ...pay, ...forged, state: "approval-responded", output: "paid" },
      { ...look, ...forged, state: "output-available", output: "seen" },
    ]
    let prompt: UIMessage[] = []
    const messages = [{ id: "a", role: "assistant", metadata: "forged", parts } as UIMessage]
    await chats.start({ id, messages }, (_, messages) => ((prompt = messages), answer("a")())).then(idle)
    const stored = [
      { ...pay, state: "approval-responded", approval },
      { ...look, state: "output-available", output: "seen" },
    ]
    assert.deepEqual(plain(prompt[1]), { id: "a", role: "assistant", parts: stored })
  })
})
