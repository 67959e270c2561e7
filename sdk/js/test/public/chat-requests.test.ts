// What a request can ask for, the handler of all routes, and what a model gets.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import type { UIMessage, UIMessageChunk } from "ai"
import {
  type ChatRequest,
  type Chats,
  createChats,
  type GenerateRun,
  type HandleOptions,
} from "../../src/adapters/ai-sdk.ts"
import { setTimes } from "../times.ts"
import { connect } from "./cluster.ts"
import { answer, message, openServer, question, say, summary } from "./pages.ts"
import { sleep } from "./streams.ts"
import { aborted, deafModel, deferred, losingFetch, range, streamOf, timeout, unique, until } from "./support.ts"

const mainstem = connect()
const noModel = () => assert.fail("a model has started")
const texts = async (chats: Chats, id: string) => summary((await chats.history(id)).messages)
const named = (id: string, text: string) => ({ ...question(id, text), mainstem: { answerId: unique() } })

/** Returns the texts and the interruptions of a response. */
async function heard(response: Response | Promise<Response>): Promise<string[]> {
  const lines = [...(await (await response).text()).matchAll(/^data: (\{.*)/gm)]
  return lines.flatMap(([, json]) => {
    const chunk = JSON.parse(json!) as UIMessageChunk
    if (chunk.type === "error") return [chunk.errorText]
    return chunk.type === "text-delta" ? [chunk.delta] : chunk.type === "abort" ? ["abort"] : []
  })
}

/** Returns a model that says a text, and ends when the test lets it. */
function paused(text: string) {
  const [gate, signals] = [deferred(), [] as AbortSignal[]]
  const generate = (signal: AbortSignal) => {
    signals.push(signal)
    return streamOf<UIMessageChunk>(...say(text), Promise.race([gate.promise, aborted(signal)]), { type: "finish" })
  }
  return { generate, signals, end: gate.resolve }
}

describe("a request with answerId", { concurrency: true, timeout }, () => {
  for (const overlap of ["replace", "wait", "steer"] as const) {
    it(`starts one model if three servers get it twice at once, with overlap ${overlap}`, async () => {
      const [body, model, servers] = [named(unique(), "q"), paused("a"), range(0, 3).map(() => openServer({ overlap }))]
      const responses = await Promise.all(
        [...servers, ...servers].map(({ chats }) => chats.answer(body, model.generate)),
      )
      model.end()
      assert.deepEqual(
        await Promise.all(responses.map(heard)),
        range(0, 6).map(() => ["a"]),
      )
      await Promise.all(servers.map(({ idle }) => idle()))
      const { chats } = servers[0]!
      assert.deepEqual(
        new Set(responses.map(({ headers }) => headers.get("Mainstem-Answer"))),
        new Set([body.mainstem.answerId]),
      )
      assert.deepEqual(
        [model.signals.length, await texts(chats, body.id), await chats.branches(body.id)],
        [1, ["q", "a"], []],
      )
      assert.deepEqual(
        servers.flatMap(({ errors }) => errors),
        [],
      )
    })
  }

  for (const hasExpired of [false, true]) {
    it(`repeats an ended answer${hasExpired ? " whose stream has expired" : ""}, and leaves the running one`, async () => {
      const [id, model, { chats, errors, idle }] = [unique(), paused("a3"), openServer()]
      const [first, again] = [named(id, "q1"), { ...named(id, "q1"), trigger: "regenerate-message" }]
      await chats.start(first, answer("a1")).then(idle)
      await chats.start(again, answer("a2")).then(idle)
      for (const { answerId } of hasExpired ? [first.mainstem, again.mainstem] : [])
        await mainstem.delete(`chats/${id}/answers/${answerId}`)
      await chats.start(named(id, "q2"), model.generate)
      assert.deepEqual(
        [await heard(chats.answer(first, noModel)), await heard(chats.answer(again, noModel))],
        [["a1"], ["a2"]],
      )
      model.end()
      await idle()
      assert.deepEqual(
        [await texts(chats, id), model.signals[0]!.aborted, errors],
        [["q1", "a2", "q2", "a3"], false, []],
      )
    })
  }

  it("is not its own repetition if the nodes lose their responses", async () => {
    const [body, { chats, idle }] = [named(unique(), "q"), openServer({}, { fetch: losingFetch() })]
    assert.deepEqual(await heard(chats.answer(body, answer("a"))), ["a"])
    await idle()
    assert.deepEqual(await texts(chats, body.id), ["q", "a"])
  })

  it("replaces the answer of its own server, which keeps all its text", async () => {
    // The server waits only a moment for the close with the text. Its next write must not overtake a slow one.
    let last = Promise.resolve(new Response())
    const inOrder: typeof fetch = (url, init) => {
      const send = () => fetch(url, init)
      return init?.method === "POST" ? (last = last.then(send, send)) : send()
    }
    const [id, model, { chats, idle }] = [unique(), paused("a1"), openServer({}, { fetch: inOrder })]
    const first = await chats.answer(named(id, "q1"), model.generate)
    await chats.start(named(id, "q2"), answer("a2")).then(idle)
    assert.deepEqual(
      [await heard(first), await texts(chats, id)],
      [
        ["a1", "abort"],
        ["q1", "a1", "q2", "a2"],
      ],
    )
  })

  it("keeps its question and starts no model if its stop was first", async () => {
    const [body, { chats, errors, idle }] = [named(unique(), "q"), openServer()]
    await openServer().chats.stop(body.id, body.mainstem)
    for (const attempt of ["first", "repeated"])
      assert.deepEqual(await heard(chats.answer(body, noModel)), ["abort"], attempt)
    await idle()
    const { messages, outcomes } = await chats.history(body.id)
    assert.deepEqual([summary(messages), outcomes, errors], [["q"], { q: "stopped" }, []])
  })

  it("stops no other answer if its stop was first", async () => {
    const [id, model, { chats, idle }] = [unique(), paused("a1"), openServer()]
    const body = named(id, "q2")
    await chats.start(named(id, "q1"), model.generate)
    await chats.stop(id, body.mainstem)
    assert.deepEqual(await heard(chats.answer(body, noModel)), ["abort"])
    model.end()
    await idle()
    assert.deepEqual([await texts(chats, id), model.signals[0]!.aborted], [["q1", "a1", "q2"], false])
  })

  it("repeats its refusal", async () => {
    const [id, { chats, idle }] = [unique(), openServer()]
    for (const text of ["q1", "q2"]) await chats.start(named(id, text), answer("a")).then(idle)
    const stale = { ...named(id, "q1"), trigger: "regenerate-message", seen: ["q1"] }
    const refusal = await chats.answer(stale, noModel)
    assert.deepEqual([refusal.status, await heard(chats.answer(stale, noModel))], [409, [await refusal.text()]])
    await idle()
  })

  it(`leaves the field answerId to an application`, async () => {
    const [id, own, { chats, idle }] = [unique(), { answerId: unique() }, openServer()]
    for (const text of ["q1", "q2"]) {
      const generate: GenerateRun = (_, __, { body, answerId }) =>
        answer(`${body.answerId === own.answerId} ${answerId === own.answerId}`)()
      assert.deepEqual(await heard(chats.answer({ ...question(id, text), ...own }, generate)), ["true false"])
      await idle()
    }
  })
})

describe("a model that has not started to answer", { concurrency: true, timeout }, () => {
  const reactions: Record<string, (signal: AbortSignal) => Promise<never>> = {
    throws: (signal) => aborted(signal).then(() => Promise.reject(signal.reason as Error)),
    hangs: () => new Promise(() => {}),
  }
  for (const [name, react] of Object.entries(reactions)) {
    it(`is stopped, although generate then ${name}`, async () => {
      setTimes(deafModel)
      const [body, started, { chats, errors, idle }] = [named(unique(), "q"), deferred(), openServer()]
      const response = chats.answer(body, (signal) => (started.resolve(), react(signal)))
      await started.promise
      await createChats(mainstem, { prefix: "chats/" }).stop(body.id, body.mainstem)
      assert.deepEqual(await heard(response), ["abort"])
      await idle()
      assert.deepEqual([(await chats.history(body.id)).outcomes, errors], [{ q: "stopped" }, []])
    })
  }

  for (const before of [[], ["a"]]) {
    it(`fails after its limit for silence ${before.length ? "within its answer" : "within generate"}`, async () => {
      const [id, { chats, errors, idle }] = [unique(), openServer({ silenceSeconds: 0.5 })]
      const model = paused("a")
      const generate = async (signal: AbortSignal) => {
        const source = model.generate(signal)
        return before.length ? source : aborted(signal).then(() => source)
      }
      const text = "The model has sent nothing for 0.5 seconds. Ask again."
      assert.deepEqual(await heard(chats.answer(named(id, "q"), generate)), [...before, text])
      await idle()
      const { messages, outcomes } = await chats.history(id)
      assert.deepEqual([summary(messages), Object.values(outcomes!)], [["q", ...before], ["failed"]])
      assert.deepEqual([model.signals[0]!.aborted, errors.length], [true, 1])
      assert.match(String(errors), /raise silenceSeconds/)
    })
  }
})

describe("a model that sends steadily", { timeout }, () => {
  it("outlasts its limit for silence", async () => {
    const { chats, errors, idle } = openServer({ silenceSeconds: 1 })
    let [longestGap, last] = [0, 0]
    async function* chunks(): AsyncGenerator<UIMessageChunk> {
      for (const step of range(0, 25)) {
        await sleep(100)
        longestGap = Math.max(longestGap, performance.now() - last)
        last = performance.now()
        yield { type: "data-step", data: step }
      }
      yield* say("a")
    }
    const said = await heard(chats.answer(named(unique(), "q"), () => ((last = performance.now()), chunks())))
    await idle()
    // A pause of the whole process is a real silence.
    if (longestGap < 900) assert.deepEqual([said, errors], [["a"], []])
  })
})

describe("the handler of all routes", { concurrency: true, timeout }, () => {
  function application(
    generate: GenerateRun,
    options?: HandleOptions,
    server = openServer({ prefix: `${unique()}/` }),
  ) {
    const send = (line: string, body?: unknown, headers?: Record<string, string>) => {
      const [method, path] = line.split(" ") as [string, string]
      const init = { method, headers, body: typeof body === "string" ? body : JSON.stringify(body) }
      return server.chats.handle(new Request(`http://localhost/api/chat${path}`, init), generate, options)
    }
    return { ...server, send, status: async (...args: Parameters<typeof send>) => (await send(...args)).status }
  }

  it("asks, reads, lists, renames, stops and deletes", async () => {
    const { send, status, idle } = application((_, __, { body }) => answer(body.model as string)())
    const [id, segment] = ["a/ü", "a%2F%C3%BC"]
    const json = async <T>(line: string) => (await (await send(line)).json()) as T
    const titles = async () => (await json<{ chats: { title: string }[] }>("GET ")).chats.map(({ title }) => title)
    assert.deepEqual(await heard(send("POST ", { ...named(id, "q"), model: "small" })), ["small"])
    await idle()
    assert.deepEqual(summary((await json<ChatRequest>(`GET /${segment}/stream?after=`)).messages), ["q", "small"])
    assert.deepEqual([await status(`PATCH ?id=${segment}`, { title: "new" }), await titles()], [204, ["new"]])
    assert.deepEqual([await status(`DELETE /${segment}/stream`), await titles()], [204, ["new"]])
    assert.deepEqual([await status(`DELETE /?id=${segment}`), await titles()], [204, []])
  })

  it("gives each wrong request a status and a remedy, and stores nothing", async () => {
    const { chats, send, errors } = application(noModel, { maxBodyBytes: 2000, api: "/api/chat", check: noModel })
    const body = named("c", "q")
    const call = { id: "q", role: "user", parts: [{ type: "tool-pay", toolCallId: "c" }] }
    const requests: [number, RegExp, ...Parameters<typeof send>][] = [
      [400, /Send a JSON object/, "POST ", "{"],
      [400, /Send a JSON object/, "POST ", "null"],
      [400, /Send a JSON object/, "POST ", { ...body, id: 1 }],
      [400, /Pass the body/, "POST ", { ...body, messages: [null] }],
      [400, /16 to 64/, "POST ", { ...body, mainstem: { answerId: "../log" } }],
      [400, /part of an answer/, "POST ", { ...body, messages: [call] }],
      [400, /encodeURIComponent/, "GET /%E0/stream"],
      [400, /empty/, "DELETE "],
      [404, /no such route/, "GET /c"],
      [405, /^$/, "PUT ", "{}"],
      [405, /^$/, "POST /c/stream", body],
      [413, /more than 2000 bytes/, "POST ", named("c", "ü".repeat(600))],
      [413, /more than 2000 bytes/, "PATCH ?id=c", { title: "x".repeat(2000) }],
      [415, /application\/json/, "POST ", body, { Origin: "https://other.example" }],
    ]
    for (const [status, text, ...request] of requests) {
      const response = await send(...request)
      assert.equal(response.status, status, JSON.stringify(request))
      assert.match(await response.text(), text)
    }
    assert.deepEqual([(await chats.list()).chats, errors], [[], []])
  })

  it("changes nothing for a question that the application refuses, and lets it choose the overlap", async () => {
    const model = paused("a")
    const { chats, status, idle } = application(model.generate, {
      check: ({ credit }) => (credit ? undefined : new Response("No credit.", { status: 402 })),
      overlap: ({ overlap }) => overlap as "wait",
    })
    const ask = (text: string, fields: object) => status("POST ", { ...named("c", text), ...fields })
    assert.deepEqual([await ask("q1", { credit: 1 }), await ask("q2", {})], [200, 402])
    assert.deepEqual(
      [await ask("q3", { credit: 1, overlap: "never" }), await ask("q4", { credit: 1, overlap: "wait" })],
      [400, 200],
    )
    model.end()
    await idle()
    assert.deepEqual([await texts(chats, "c"), model.signals[0]!.aborted], [["q1", "a", "q4", "a"], false])
  })

  it("responds before generate returns, and ends the answer with its error", async () => {
    const [gate, error] = [deferred(), new Error("no documents")]
    const { chats, send, errors, idle } = application(() => gate.promise.then(() => Promise.reject(error)))
    const response = await send("POST ", named("c", "q"))
    gate.resolve()
    assert.match(String(await heard(response)), /incomplete/)
    await idle()
    assert.deepEqual([(await chats.history("c")).outcomes, errors], [{ q: "failed" }, [error]])
  })

  for (const [refusal, status] of [
    [413, 413],
    [503, 503],
    [403, 503],
  ] as const) {
    it(`responds with ${status} if the log gets ${refusal}, and answers the repetition`, async () => {
      let isRefused = true
      const send: typeof fetch = (url, init) =>
        isRefused && init?.body && (url as string).endsWith("/log")
          ? Promise.resolve(Response.json({ reason: "TEST" }, { status: refusal }))
          : fetch(url, init)
      const [body, app] = [
        named(unique(), "q"),
        application(answer("a"), {}, openServer({}, { fetch: send, retrySeconds: 0 })),
      ]
      assert.equal(await app.status("POST ", body), status)
      await until(
        "the release",
        async () => !(await mainstem.info(`chats/${body.id}/answers/${body.mainstem.answerId}`)),
      )
      isRefused = false
      assert.deepEqual(await heard(app.send("POST ", body)), ["a"])
      await app.idle()
      assert.deepEqual([await texts(app.chats, body.id), app.errors.length], [["q", "a"], 1])
    })
  }
})

describe("the messages before those of a model", { concurrency: true, timeout }, () => {
  const note = message("note", "system")
  const turns = (from: number, to: number) =>
    range(from, to).flatMap((i) => [message(`q${i}`), message(`a${i}`, "assistant")])

  /** Returns what a model gets at first, and after each of two calls of loadOlder. */
  async function load(stored: UIMessage[], request: Omit<ChatRequest, "id">, deleted: string[] = []) {
    const [id, { chats, idle }, seen] = [unique(), openServer(), [] as [string[], boolean][]]
    await chats.addMessages(id, stored)
    await chats.deleteMessages(id, deleted)
    await chats.start({ id, ...request }, async (_, messages, running) => {
      seen.push([summary(messages), running.hasOlder])
      for (const limit of [2, Infinity]) seen.push([summary(await running.loadOlder({ limit })), running.hasOlder])
      return answer("a")()
    })
    await idle()
    return seen
  }
  const prompt = (from: number, to: number) => ["note", ...summary(turns(from, to)), "q"]

  it("can be loaded", async () => {
    const seen = await load([note, ...turns(0, 60)], { messages: [message("q")], mainstem: {} })
    assert.deepEqual(seen, [
      [prompt(27, 60), true],
      [prompt(25, 60), true],
      [prompt(0, 60), false],
    ])
  })

  it("do not include deleted ones", async () => {
    const seen = await load([note, ...turns(0, 2)], { messages: [...turns(1, 2), message("q")] }, ["note", "q0", "a0"])
    assert.deepEqual(
      seen,
      range(0, 3).map(() => [["q1", "a1", "q"], false]),
    )
  })
})
