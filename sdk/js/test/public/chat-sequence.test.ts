// The sequence of a run: what it costs, what it does without room, and how it shares a chat with servers of 0.2.0.
import assert from "node:assert/strict"
import { before, describe, it } from "node:test"
import type { UIMessageChunk } from "ai"
import type * as adapter from "../../src/adapters/ai-sdk.ts"
import { type Chats, createChats } from "../../src/adapters/ai-sdk.ts"
import type { MainstemError } from "../../src/index.ts"
import { connect, startNode } from "./cluster.ts"
import { answer, expire, message, openServer, question, say, summary } from "./pages.ts"
import { aborted, all, deferred, range, streamOf, timeout, unique, until, withLimits } from "./support.ts"

const mainstem = connect()
const texts = async (chats: Chats, id: string) => summary((await chats.history(id)).messages)

/** Returns a server that notes the method and the stream of each request. */
function counted(options: Partial<adapter.ChatsOptions> = {}) {
  const requests: string[] = []
  const send: typeof fetch = (url, init) => {
    requests.push(`${init?.method ?? "GET"} ${new URL(url as string).pathname.split("/")[5]}`)
    return fetch(url, init)
  }
  const server = openServer(options, { fetch: send })
  const count = async (work: Promise<unknown>) => (await work.then(server.idle), requests.splice(0))
  return { ...server, count }
}

describe("the sequence of a run", { concurrency: true, timeout }, () => {
  // A machine that stands still adds heartbeats, so the test has several attempts.
  it(`takes at most seven requests for a user message`, () =>
    withLimits(range(0, 10), async () => {
      const [id, { chats, count }] = [unique(), counted()]
      for (const text of ["first", "second"]) {
        const requests = await count(chats.answer(question(id, text), answer("a")).then((response) => response.text()))
        assert.ok(requests.length <= 7, requests.join())
      }
    }))

  it("opens an idle chat with one request, and resumes it with two", async () => {
    const [id, writer, { chats, count }] = [unique(), openServer(), counted()]
    for (const i of range(0, 26)) await writer.chats.start(question(id, `q${i}`), answer("a")).then(writer.idle)
    assert.deepEqual(await count(chats.history(id)), ["GET log"])
    assert.deepEqual(await count(chats.resume(id)), ["GET log", "GET answers"])
    assert.deepEqual(await count(chats.resume(unique())), ["GET log", "GET answers"])
  })

  it("has the user message in the log when the model starts", () =>
    withLimits(range(0, 10), async () => {
      const [id, { chats, idle }] = [unique(), openServer()]
      let seen: adapter.HistoryPage | undefined
      const response = await chats.answer(question(id, "q"), async () => {
        seen = await openServer().chats.history(id)
        return answer("a")()
      })
      await idle()
      assert.deepEqual([summary(seen!.messages), seen!.answerId], [["q"], response.headers.get("Mainstem-Answer")])
    }))

  it("shows the end of a dead writer to a key that only reads, and stores it with another key", async () => {
    const [id, state] = [unique(), { head: 1, run: { id: "r", entry: 1 } }]
    const entries = [
      { type: "message", message: message("q") },
      { type: "run", parent: 0, id: "r", format: "ai-sdk" },
    ]
    await mainstem.appendAll(`chats/${id}/log`, [...entries, { type: "state", write: "w", state }], { create: true })
    await mainstem.appendAll(`chats/${id}/answers/r`, say("a"), { create: true })
    await expire(`chats/${id}/answers/r`)
    const refusal = () => Promise.resolve(Response.json({ reason: "NOT_ALLOWED" }, { status: 403 }))
    const onlyReads: typeof fetch = (url, init) => (init?.method ? refusal() : fetch(url, init))
    for (const { chats, errors, idle } of [openServer({}, { fetch: onlyReads }), openServer()]) {
      const { messages, outcomes } = await chats.history(id)
      await idle()
      assert.deepEqual([summary(messages), outcomes, errors], [["q", "a"], { r: "lost" }, []])
    }
    await mainstem.delete(`chats/${id}/answers/r`)
    assert.deepEqual(await texts(openServer().chats, id), ["q", "a"])
  })

  it("states each outcome in a label", async () => {
    const { chats, idle } = openServer()
    const models: Record<string, adapter.GenerateRun> = {
      finished: answer("a"),
      failed: () => streamOf<UIMessageChunk>({ type: "error", errorText: "busy" }, { type: "finish" }),
      stopped: (signal) => streamOf<UIMessageChunk>(aborted(signal)),
    }
    for (const [outcome, model] of Object.entries(models)) {
      const id = unique()
      const name = await chats.start(question(id, "q"), model)
      if (outcome === "stopped") await createChats(mainstem, { prefix: "chats/" }).stop(id)
      await idle()
      assert.deepEqual((await mainstem.info(name))!.labels, { outcome })
    }
  })

  it("refuses a user message in a blocked folder, and starts no model", async () => {
    const prefix = `${unique()}/`
    const { chats, errors, idle } = openServer({ prefix })
    await mainstem.deletePrefix(prefix, { blockSeconds: 600 })
    const text = "These chats have been deleted, and new ones are blocked for a while."
    const response = await chats.answer(question("c", "q"), () => assert.fail())
    assert.deepEqual([response.status, await response.text()], [409, text])
    await assert.rejects(
      chats.start(question("c", "q"), () => assert.fail()),
      { message: text },
    )
    await assert.rejects(chats.addMessages("c", [message("q")]), { message: text, status: 409 })
    await idle()
    assert.deepEqual([await all(mainstem.list(prefix)), errors], [[], []])
  })

  it("aborts the model after the deletion of its folder, and reports no error", async () => {
    const prefix = `ruled/${unique()}/`
    const { chats, errors, idle } = openServer({ prefix })
    await chats.start(question("c", "q"), (signal) => streamOf<UIMessageChunk>(...say("a"), aborted(signal)))
    await mainstem.deletePrefix(prefix, { blockSeconds: 600 })
    await idle()
    assert.deepEqual([await all(mainstem.list(prefix)), errors], [[], []])
  })

  for (const [format, texts] of Object.entries({ sse: ['data: "1 "\n\n', 'data: "2"\n\n'], raw: ["1 ", "2"] })) {
    it(`resumes a running answer of Python in the format ${format} with chunks of the AI SDK`, async () => {
      const [id, state] = [unique(), { head: 1, run: { id: "r", entry: 1 } }]
      const entries = [
        { type: "message", message: message("q") },
        { type: "run", parent: 0, id: "r", format },
      ]
      const name = `chats/${id}/answers/r`
      await mainstem.appendAll(`chats/${id}/log`, [...entries, { type: "state", write: "w", state }], { create: true })
      await mainstem.appendAll(name, [{ mainstem: "response", format, headers: {} }, texts[0]], { create: true })
      const response = await openServer().chats.resume(id)
      await mainstem.appendAll(name, [texts[1], { mainstem: "complete" }], { headers: { "Stream-Closed": "true" } })
      const events = [...(await response.text()).matchAll(/^data: (\{.*)/gm)]
      const chunks = events.map(([, json]) => JSON.parse(json!) as { type: string; delta?: string })
      assert.deepEqual(chunks[0], { type: "start", messageId: "r" })
      assert.deepEqual([chunks.map(({ delta }) => delta).join(""), chunks.at(-1)!.type], ["1 2", "text-end"])
    })
  }

  for (const hasLog of [false, true]) {
    for (const isShort of [false, true]) {
      const [chat, length] = [hasLog ? "an old" : "a new", isShort ? "short" : "long"]
      it(`leaves nothing of ${chat} chat with a ${length} answer that is deleted just before the append`, async () => {
        const prefix = `${unique()}/`
        const other = openServer({ prefix }).chats
        if (hasLog) await other.addMessages("c", [message("old")])
        let deleted: Promise<unknown> | undefined
        const send: typeof fetch = async (url, init) => {
          if (init?.body && (url as string).endsWith("/log")) await (deleted ??= other.delete("c"))
          return fetch(url, init)
        }
        const { chats, idle } = openServer({ prefix }, { fetch: send })
        const model = (signal: AbortSignal) => streamOf(...say("a"), isShort ? Promise.resolve() : aborted(signal))
        await (await chats.answer({ id: "c", messages: [message("old"), message("q")] }, model)).text()
        await idle()
        assert.deepEqual(await all(mainstem.list(prefix)), [])
      })
    }
  }

  it("keeps a message if Python deletes a log with only a pending run just before the append", async () => {
    const prefix = `${unique()}/`
    const state = { next: { id: "refused", at: -1 } }
    await mainstem.append(`${prefix}c/log`, { type: "state", write: "python", state }, { create: true })
    let deleted: Promise<unknown> | undefined
    const send: typeof fetch = async (url, init) => {
      if (init?.body && (url as string).endsWith("/log")) await (deleted ??= mainstem.delete(`${prefix}c/log`))
      return fetch(url, init)
    }
    const { chats, idle } = openServer({ prefix }, { fetch: send })
    await (await chats.answer({ id: "c", messages: [message("q")] }, answer("a"))).text()
    await idle()
    assert.deepEqual(await texts(chats, "c"), ["q", "a"])
  })

  const deletions = {
    "its chat": (prefix: string) => mainstem.deletePrefix(`${prefix}c/`),
    "its folder, with a block": (prefix: string) => mainstem.deletePrefix(prefix, { blockSeconds: 600 }),
  }
  for (const [what, remove] of Object.entries(deletions)) {
    for (const storedOnly of [false, true]) {
      for (const hasFailed of storedOnly ? [false] : [false, true]) {
        const kind = storedOnly ? "a run with storedOnly" : hasFailed ? "a run whose stream has failed" : "a run"
        it(`sends no text of ${kind} after it has noticed the deletion of ${what}`, async () => {
          const prefix = `${unique()}/`
          const bodies: string[] = []
          const send: typeof fetch = async (url, init) => {
            bodies.push(JSON.stringify([await new Response(init?.body).text(), [...new Headers(init?.headers)]]))
            return fetch(url, init)
          }
          const { chats, errors, idle } = openServer({ prefix, storedOnly }, { fetch: send })
          const model = (signal: AbortSignal) => streamOf(...say("secret-answer"), aborted(signal))
          const response = await chats.answer(question("c", "secret-title"), model)
          const name = `${prefix}c/answers/${response.headers.get("Mainstem-Answer")}`
          await until("the text", async () => (await mainstem.info(name))?.nextIndex === 4)
          if (hasFailed) {
            const headers = { "Stream-Closed": "true", "Stream-Close-Reason": "lease_expired" }
            await mainstem.fetch(mainstem.url(name), { method: "POST", headers })
            await until("the failure", () => errors.length > 0)
          }
          assert.match(bodies.splice(0).join(), /secret-title.*secret-answer/)
          await remove(prefix)
          await idle()
          assert.doesNotMatch(bodies.join(), /secret/)
          assert.deepEqual(await all(mainstem.list(prefix)), [])
        })
      }
    }
  }

  it("sends no text of a run of a deleted chat whose stream a late stop has created again", async () => {
    const prefix = `${unique()}/`
    const bodies: string[] = []
    let changes: Promise<unknown> = Promise.resolve()
    const send: typeof fetch = async (url, init) => {
      await changes
      bodies.push(await new Response(init?.body).text())
      return fetch(url, init)
    }
    const { chats, idle } = openServer({ prefix }, { fetch: send })
    const response = await chats.answer(question("c", "q"), (signal) => streamOf(...say("secret"), aborted(signal)))
    const answerId = response.headers.get("Mainstem-Answer")
    const name = `${prefix}c/answers/${answerId}`
    await until("the text", async () => (await mainstem.info(name))?.nextIndex === 4)
    assert.match(bodies.splice(0).join(), /secret/)
    const stop = () => openServer({ prefix }).chats.stop("c", { answerId })
    changes = mainstem.deletePrefix(prefix).then(stop)
    await changes
    await idle()
    assert.doesNotMatch(bodies.join(), /secret/)
  })

  it("keeps a new chat if only the stream of its running answer is deleted", async () => {
    const [id, { chats, idle }] = [unique(), openServer()]
    const rest = deferred()
    const model = (signal: AbortSignal) => streamOf(...say("a"), rest.promise, ...say("b"), aborted(signal))
    // The second text is sent only after the writer has the response to the first.
    const name = await chats.start({ id, messages: [message("q")] }, model)
    const stored = (count: number) => until("the text", async () => (await mainstem.info(name))!.nextIndex! >= count)
    await stored(4)
    rest.resolve()
    await stored(7)
    await mainstem.delete(name)
    await idle()
    assert.equal((await chats.history(id)).messages[0]?.id, "q")
  })

  it("refuses a value of pageTools that is no list of names", () => {
    assert.throws(
      () => createChats(mainstem, { prefix: "chats/", pageTools: "look" as never }),
      /Pass a list with the names/,
    )
  })
})

// No other test writes to this node.
describe("chats at a node with a quota", { timeout }, () => {
  let url: string
  before(async () => {
    url = await startNode({ DS_STREAMS__QUOTAS: '[{folders = "users/*/", max_bytes = "20KiB"}]' })
  })

  it("reads without an entry in the log of Raft", async () => {
    const [writer, { chats, idle }] = [openServer({}, { url }), openServer({}, { url })]
    await writer.chats.start(question("c", "q"), answer("a")).then(writer.idle)
    const lastIndex = async () =>
      ((await (await fetch(`${url}/v1/cluster/status`)).json()) as { last_index: number }).last_index
    // The node has entries of its own, but not in each round.
    await withLimits(range(0, 5), async () => {
      const first = await lastIndex()
      for (const id of ["c", "missing"]) {
        await Promise.all([chats.history(id), chats.resume(id), chats.branches(id), chats.lastAnswer(id), chats.list()])
        await chats.serve(id, new Request("http://localhost/?after="))
      }
      await idle()
      assert.deepEqual([first > 0, await lastIndex()], [true, first])
    })
  })

  /** Starts an answer, and fills the folder after its first word. */
  async function fill(storedOnly: boolean) {
    const [prefix, gate, client] = [`users/${unique()}/`, deferred(), connect({ url })]
    const [server, other] = [openServer({ prefix, storedOnly }, { url }), openServer({ prefix }, { url })]
    const events = (signal: AbortSignal) =>
      streamOf(...say("a"), Promise.race([gate.promise, aborted(signal)]), ...say("b"))
    const response = await server.chats.answer(question("c", "q1"), events)
    const name = `${prefix}c/answers/${response.headers.get("Mainstem-Answer")}`
    await until("the first word", async () => (await client.info(name))?.nextIndex === 4)
    for (let length = 8192; length >= 1;) {
      const headers = { "Content-Type": "text/plain" }
      await client.fetch(client.url(`${prefix}filler`), { method: "PUT", headers })
      if (
        !(await client.fetch(client.url(`${prefix}filler`), { method: "POST", headers, body: "x".repeat(length) })).ok
      )
        length /= 2
    }
    const outcomes = async () => Object.values((await other.chats.history("c")).outcomes ?? {})
    return { server, other, gate, response, outcomes, empty: () => client.delete(`${prefix}filler`) }
  }

  for (const storedOnly of [false, true]) {
    it(`shows a full quota as a failure, also after the next user message${storedOnly ? ", with storedOnly" : ""}`, async () => {
      const { server, other, gate, response, outcomes, empty } = await fill(storedOnly)
      const resumed = await other.chats.resume("c")
      gate.resolve()
      assert.match(await response.text(), storedOnly ? /"a".*incomplete/s : /"a".*"b"/s)
      await server.idle()
      assert.match(await resumed.text(), /"a".*incomplete/s)
      assert.deepEqual(
        [await outcomes(), server.errors.map((error) => (error as MainstemError).status)],
        [["failed"], [413]],
      )
      await empty()
      await other.chats.start(question("c", "q2"), answer("a2")).then(other.idle)
      assert.deepEqual([await outcomes(), await texts(other.chats, "c")], [["failed"], ["q1", "a", "q2", "a2"]])
    })
  }

  for (const [history, refusesTtl, ttl] of [
    [undefined, false, null],
    [{ ttlSeconds: 500_000 }, false, "500000"],
    [undefined, true, "600"],
  ] as const) {
    it(`${refusesTtl ? "shows as failed" : `keeps with the TTL ${ttl}`} an answer that fits its stream, but not the log`, async () => {
      const send: typeof fetch = (target, init) =>
        refusesTtl && init?.method === "PATCH" && new Headers(init.headers).has("Stream-TTL")
          ? Promise.resolve(Response.json({ reason: "TEST" }, { status: 403 }))
          : fetch(target, init)
      const [prefix, client, text] = [`users/${unique()}/`, connect({ url }), "a".repeat(12_000)]
      const lengthen = (chunk: UIMessageChunk) => (chunk.type === "text-delta" ? { ...chunk, delta: text } : chunk)
      const { chats, errors, idle } = openServer(
        { prefix, ...(history && { history }), ttlSeconds: 600 },
        { url, fetch: send },
      )
      const name = await chats.start(question("c", "q"), () => streamOf(...say("t").map(lengthen)))
      await idle()
      const { headers } = await client.fetch(client.url(name), { method: "HEAD" })
      const { messages, outcomes = {} } = await chats.history("c")
      assert.deepEqual(
        [headers.get("Stream-TTL"), summary(messages), Object.values(outcomes)],
        [ttl, ["q", text], refusesTtl ? ["failed"] : []],
      )
      await idle()
      assert.equal((errors[0] as MainstemError).status, 413)
    })
  }

  it("shows a stop without room as a stop, and keeps the text", async () => {
    const { server, other, response, outcomes } = await fill(false)
    const resumed = await other.chats.resume("c")
    await other.chats.stop("c")
    for (const page of [response, resumed]) assert.match(await page.text(), /"a".*"abort"/s)
    await server.idle()
    assert.deepEqual([await outcomes(), await texts(other.chats, "c")], [["stopped"], ["q1", "a"]])
  })
})
