// The quick 503 during an outage, and how a tab reacts to the refusals of each backend.
import assert from "node:assert/strict"
import { describe, it, type TestContext } from "node:test"
import { UI_MESSAGE_STREAM_HEADERS } from "ai"
import routes from "../../../chat-routes.json" with { type: "json" }
import { setTimes } from "../times.ts"
import { Device, handlerOf, once, recording } from "./devices.ts"
import { answer, message, openServer, question, summary } from "./pages.ts"
import { deferred, timeout, unique, until } from "./support.ts"

/** Returns a server whose nodes the test can take away. */
function setUp() {
  const nodes = { areDown: false }
  const send: typeof fetch = (url, init) => (nodes.areDown ? Promise.reject(new TypeError("down")) : fetch(url, init))
  const server = openServer({}, { fetch: send, retrySeconds: 600 })
  const calls: string[] = []
  const handle = handlerOf(server.chats, (_, __, run) => (calls.push(run.answerId), answer("a")()))
  const request = (line: string, body?: object) => {
    const [method, url] = line.split(" ")
    return handle(`/api/chat${url}`, { method, body: JSON.stringify(body) })
  }
  return { ...server, id: unique(), nodes, calls, handle, request }
}

describe("a request while the nodes are down", { concurrency: true, timeout }, () => {
  it("gets 503 if its sender repeats it, and starts one model", async () => {
    setTimes({ patienceMs: 100 })
    const { chats, id, nodes, calls, request, idle } = setUp()
    await chats.addMessages(id, [message("q1")])
    nodes.areDown = true
    const body = { ...question(id, "q2"), mainstem: { answerId: unique() } }
    const responses = await Promise.all([
      request("POST ", body),
      chats.answer(body, () => (calls.push("answer"), answer("a")())),
      request(`GET /${id}/stream?after=`),
      request(`GET /${id}/stream?after=x&wait=0`),
      request("GET ?after="),
      request(`PUT /${id}/stream?mainstem-file&mainstem-retry`, {}),
      request(`DELETE /${id}/stream?answer=${unique()}&mainstem-retry`),
      request(`PATCH /${id}/stream?mainstem-retry`, { metadata: { late: true } }),
    ])
    for (const { status, headers } of responses) {
      assert.deepEqual([status, headers.get("Mainstem-Reason")], [503, "UNAVAILABLE"])
    }
    nodes.areDown = false
    setTimes({ patienceMs: timeout })
    assert.match(await (await request("POST ", body)).text(), /"delta":"a"/)
    await idle()
    const { messages, metadata = {} } = await chats.history(id)
    assert.deepEqual([summary(messages), calls.length, metadata], [["q1", "q2", "a"], 1, {}])
  })

  it("waits for the nodes if its sender does not repeat it", async () => {
    setTimes({ patienceMs: 20 })
    const { chats, id, nodes, request } = setUp()
    await chats.addMessages(id, [message("q1")])
    nodes.areDown = true
    const waiting = [
      request("POST ", question(id, "q2")),
      request(`PATCH /${id}/stream`, { metadata: { a: 1 } }),
      request(`PATCH ?id=${id}`, { title: "T" }),
      request("GET "),
    ]
    for (let i = 0; i < 3; i++) assert.equal((await request("GET ?after=")).status, 503)
    nodes.areDown = false
    const statuses = (await Promise.all(waiting)).map(({ status }) => status)
    assert.deepEqual(statuses, [200, 204, 204, 200])
  })

  it("gets its time if only its work is slow", async () => {
    setTimes({ patienceMs: 20 })
    const checked = deferred()
    let checks = 0
    // This node has no streams, and responds to a check before any timer.
    const send: typeof fetch = async (url) => {
      const isCheck = (url as string).includes("offset=now")
      if (isCheck && ++checks === 3) checked.resolve()
      if (!isCheck) await checked.promise
      return isCheck ? Response.json({ reason: "STREAM_NOT_FOUND" }, { status: 404 }) : Response.json({ streams: [] })
    }
    const { chats } = openServer({}, { fetch: send })
    assert.equal((await chats.serveList(new Request("http://localhost/api/chat?after="))).status, 200)
  })
})

describe("a tab", { concurrency: true, timeout }, () => {
  function open(t: TestContext, wrap = (send: typeof fetch) => send) {
    const server = setUp()
    const device = new Device(wrap(server.handle), { id: server.id })
    t.after(() => device.close())
    return { ...server, device }
  }
  const refusal = (status: number, text: string, reason?: string) =>
    new Response(text, { status, headers: reason ? { "Mainstem-Reason": reason } : {} })
  const errorEvent = (errorText: string, reason?: string) =>
    new Response(`data: ${JSON.stringify({ type: "error", errorText, mainstemReason: reason })}\n\ndata: [DONE]\n\n`, {
      headers: UI_MESSAGE_STREAM_HEADERS,
    })

  it("acts on the reason, whichever status its backend has", async (t) => {
    const { device } = open(t)
    for (const [reason, { status: usual }] of Object.entries(routes.reasons)) {
      for (const status of new Set([usual, usual === 503 ? 400 : 503])) {
        once(device, () => Promise.resolve(refusal(status, "No.", reason)))
        const isRepeated = reason === "UNAVAILABLE" || reason === "BODY_INCOMPLETE"
        assert.equal(await device.chat.send({ text: reason }), isRepeated, `${reason} ${status}`)
        const error = device.state.failed.at(-1)?.error as Error & { reason: string }
        if (!isRepeated) assert.deepEqual([error.message, error.reason], ["No.", reason])
      }
    }
  })

  it("says which of its requests it repeats", async (t) => {
    let record!: ReturnType<typeof recording>
    const { device } = open(t, (send) => (record = recording(send)).fetch)
    await device.chat.send({ text: "q", files: [new File(["x"], "x.txt", { type: "text/plain" })] })
    await device.chat.setMetadata({ a: 1 })
    const marked = record.requests.filter(({ url }) => url.includes("mainstem-retry")).map(({ method }) => method)
    assert.deepEqual(marked, ["PUT", "PATCH"])
  })

  // The response to the POST has no events, so the tab asks for them, and gets `events`.
  function resuming(events: () => Response) {
    return (send: typeof fetch): typeof fetch =>
      async (url, init) => {
        if (init?.method === "POST") return new Response("", { headers: UI_MESSAGE_STREAM_HEADERS })
        return (url as string).includes("answer=") ? events() : send(url, init)
      }
  }

  const missing = "The answer has expired or was not stored. Ask again."
  for (const [backend, response] of Object.entries({
    JavaScript: () => errorEvent(missing, "ANSWER_NOT_FOUND"),
    Python: () => refusal(404, missing, "ANSWER_NOT_FOUND"),
  })) {
    it(`fails with the text of ${backend} for a message whose answer is missing`, async (t) => {
      const { device } = open(t, resuming(response))
      assert.equal(await device.chat.send({ text: "q" }), false)
      assert.equal(device.state.failed[0]!.error.message, missing)
    })
  }

  for (const [backend, response] of Object.entries({
    JavaScript: () => errorEvent("Try again.", "UNAVAILABLE"),
    Python: () => refusal(503, "Try again.", "UNAVAILABLE"),
  })) {
    it(`asks ${backend} again for the events of an answer after an outage`, async (t) => {
      let asks = 0
      const { device } = open(
        t,
        resuming(() => (asks++, response())),
      )
      void device.chat.send({ text: "q" })
      await until("a repetition or a failure", () => asks > 2 || device.state.failed.length)
      assert.deepEqual(device.state.failed, [])
    })
  }
})
