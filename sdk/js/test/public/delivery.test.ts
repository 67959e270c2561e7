// The edges of the delivery to the user who asks. alone.test.ts has the cases that all adapters share.
import assert from "node:assert/strict"
import { text } from "node:stream/consumers"
import { describe, it } from "node:test"
import { setTimeout as sleep } from "node:timers/promises"
import { fetchServerSentEvents } from "@tanstack/ai-client"
import { createUIMessageStreamResponse, streamText, toUIMessageStream, type UIMessageChunk } from "ai"
import * as assistant from "assistant-stream/resumable"
import { type ChatsOptions, createChats } from "../../src/adapters/ai-sdk.ts"
import { createResumableStreamStore } from "../../src/adapters/assistant-ui.ts"
import { createResumableStreamContext, newId } from "../../src/adapters/resumable-stream.ts"
import { mainstemStream } from "../../src/adapters/tanstack-ai.ts"
import { ConflictError, type ConnectionOptions, LeaseExpiredError, UnavailableError } from "../../src/index.ts"
import { setTimes } from "../times.ts"
import { connect } from "./cluster.ts"
import { frameworks, languageModel, type Model, tanstackHandler, tanstackTokens } from "./frameworks.ts"
import { question } from "./pages.ts"
import { readableOf, valuesOf } from "./streams.ts"
import {
  aborted,
  all,
  collect,
  deafModel,
  deferred,
  failingFetch,
  gatedFetch,
  hangingStore,
  range,
  streamOf,
  timeout,
  unique,
  until,
  withLimits,
} from "./support.ts"

const mainstem = connect()
const delta = (text: string): UIMessageChunk => ({ type: "text-delta", id: "t", delta: text })
const bytes = (text: string) => new TextEncoder().encode(text)

/** Returns the chats of another server, with their errors and their work in the background. */
function server(connection: Partial<ConnectionOptions> = {}, options: Partial<ChatsOptions> = {}) {
  const [errors, work] = [[] as unknown[], [] as Promise<unknown>[]]
  const background = {
    onError: (error: unknown) => errors.push(error),
    waitUntil: (done: Promise<unknown>) => work.push(done),
  }
  const chats = createChats(connect(connection), { prefix: "chats/", leaseSeconds: 60, ...background, ...options })
  return { chats, errors, idle: () => Promise.all(work) }
}

function page(response: Response) {
  const { values, ended } = collect(valuesOf(response.body!.pipeThrough(new TextDecoderStream())))
  return {
    reach: (part: string) => until(part, () => values.join("").includes(part)),
    text: async () => (await ended, values.join("")),
  }
}

const waitingModel: Model = async function* (signal) {
  yield "a"
  await aborted(signal)
}

describe("the user who asks", { concurrency: true, timeout }, () => {
  for (const framework of ["TanStack AI", "resumable-stream", "assistant-ui", "Mastra"] as const) {
    const idOf = /AI/.test(framework) ? unique : newId

    it(`${framework}: gets a token before any response of a node, and a stop from then is not lost`, async () => {
      setTimes(hangingStore)
      const [id, nodes, settings] = [idOf(), gatedFetch(), { leaseSeconds: 60 }]
      const asker = collect(frameworks[framework](connect({ fetch: nodes.fetch }), settings).ask(id, waitingModel))
      await until("the token", () => asker.values.length)
      await frameworks[framework](connect(), settings).stop(id)
      nodes.open()
      assert.deepEqual([await asker.ended, asker.values], [undefined, ["a"]])
    })

    it(`${framework}: gets the whole answer if no node ever responds`, async () => {
      const [nodes, errors] = [failingFetch(), [] as unknown[]]
      nodes.fail()
      const settings = { leaseSeconds: 60, onError: (error: unknown) => errors.push(error) }
      const application = frameworks[framework](connect({ fetch: nodes.fetch, retrySeconds: 0 }), settings)
      const model: Model = async function* () {
        yield "a"
        await until("onError", () => errors.length)
        yield "b"
      }
      assert.equal((await all(application.ask(idOf(), model))).join(""), "ab")
    })
  }

  for (const framework of Object.keys(frameworks) as (keyof typeof frameworks)[]) {
    it(`${framework}: does not hold up the model or other tabs if it stops reading`, async () => {
      const [id, gate, settings] = [unique(), deferred(), { leaseSeconds: 60 }]
      const tokens = range(0, 200).map((i) => `${i}`.padEnd(1000))
      const model = () => valuesOf(streamOf("a", gate.promise, ...tokens))
      const asker = frameworks[framework](connect(), settings).ask(id, model)[Symbol.asyncIterator]()
      assert.equal((await asker.next()).value, "a")
      let joiner!: ReturnType<typeof collect<string>>
      await until("the stored token", async () => {
        joiner = collect(frameworks[framework](connect(), settings).resume(id))
        let hasEnded = false
        void joiner.ended.then(() => (hasEnded = true))
        await until("the result of the resume", () => hasEnded || joiner.values.length)
        return joiner.values.length
      })
      gate.resolve()
      assert.equal(await joiner.ended, undefined)
      assert.ok(joiner.values.join("") === `a${tokens.join("")}`)
      assert.ok((await all({ [Symbol.asyncIterator]: () => asker })).join("") === tokens.join(""))
    })
  }

  for (const [kind, id] of Object.entries({ "any ID": unique, "an ID from newId": newId })) {
    it(`Mastra: an observer on another server waits for a run that is ahead of the store, with ${kind}`, async () => {
      setTimes({ arrivalMs: timeout, expectedMs: timeout })
      const [runId, isStored, isObserved] = [id(), deferred(), deferred()]
      const held: typeof fetch = async (url, init) => {
        const isWrite = init?.method === "POST" || (init?.method === "PUT" && (!!init.body || id === newId))
        if (isWrite) await isStored.promise
        return fetch(url, init)
      }
      async function* model() {
        yield "a"
        await isObserved.promise
        yield "b"
      }
      const asker = collect(frameworks.Mastra(connect({ fetch: held }), { leaseSeconds: 60 }).ask(runId, model))
      await until("the first token", () => asker.values.length)

      // Without a wait, the observer would end after six requests for the stream. The store gets the run after those.
      let looks = 0
      const counted: typeof fetch = (url, init) => {
        if (init?.method === "HEAD" && ++looks > 6) isStored.resolve()
        return fetch(url, init)
      }
      const observer = collect(frameworks.Mastra(connect({ fetch: counted }), { leaseSeconds: 60 }).resume(runId))
      const hasValue = until("the observer", () => observer.values.length, 20_000)
      await Promise.race([hasValue.catch(() => {}), observer.ended])
      isStored.resolve()
      isObserved.resolve()
      assert.deepEqual([await observer.ended, observer.values, await asker.ended], [undefined, ["a", "b"], undefined])
    })
  }

  for (const framework of ["resumable-stream", "assistant-ui", "Mastra"] as const) {
    it(`${framework}: another server resumes an answer with a new ID`, async () => {
      const [id, gate, nodes, settings] = [newId(), deferred(), gatedFetch(), { leaseSeconds: 60 }]
      const model = () => valuesOf(streamOf("a", gate.promise, "b"))
      const asker = collect(frameworks[framework](connect({ fetch: nodes.fetch }), settings).ask(id, model))
      await until("the token", () => asker.values.length)
      nodes.open()
      const name = framework === "Mastra" ? `mastra/agent.stream.${id}` : `${framework}/${id}`
      await until("the stream", async () => (await mainstem.info(name))?.nextIndex)
      const joiner = collect(frameworks[framework](connect(), settings).resume(id))
      await until("the stored token", () => joiner.values.length)
      gate.resolve()
      for (const { ended, values } of [asker, joiner]) assert.deepEqual([await ended, values], [undefined, ["a", "b"]])
    })
  }

  it("keeps the answer if onError and waitUntil throw", async (t) => {
    const logged = t.mock.method(console, "error", () => {})
    const nodes = failingFetch()
    const fail = () => assert.fail("a callback")
    const { chats } = server({ fetch: nodes.fetch, retrySeconds: 0 }, { onError: fail, waitUntil: fail })
    const failures = () => logged.mock.calls.filter((call) => /a callback/.test(String(call.arguments[0]))).length
    const reported = until("both failures", () => failures() >= 2).then(() => {})
    const generate = () => (nodes.fail(), streamOf(delta("b"), reported, delta("a")))
    assert.match(await (await chats.answer(question(unique(), "q"), generate)).text(), /"a"/)
  })

  it("can stop and delete in a folder without room", async () => {
    let isFull = false
    const send: typeof fetch = (url, init) =>
      isFull && (init?.body || init?.method === "PUT")
        ? Promise.resolve(Response.json({ reason: "QUOTA_EXCEEDED" }, { status: 413 }))
        : fetch(url, init)
    const [id, gate] = [unique(), deferred()]
    const [{ chats, errors }, other] = [server({ fetch: send }), server({ fetch: send }).chats]
    await chats.start(question(id, unique()), () => streamOf(delta("a")))
    const earlier = await chats.lastAnswer(id)
    const asker = page(
      await chats.answer(question(id, unique()), (signal) => streamOf(gate.promise, delta("b"), aborted(signal))),
    )
    await until("the answer", async () => (await other.lastAnswer(id)) !== earlier)
    isFull = true
    gate.resolve()
    await until("onError", () => errors.length)
    await other.stop(id)
    assert.match(await asker.text(), /"b".*"abort"/s)
    const failed = await server().chats.start(question(id, unique()), () =>
      streamOf<UIMessageChunk>({ type: "error", errorText: "busy" }),
    )
    await all(mainstem.messages(failed))
    await other.stop(id)
    assert.ok(await mainstem.info(failed), "a stop keeps an answer that has ended with an error")
    await other.delete(id)
    assert.deepEqual(await all(mainstem.list(`chats/${id}/`)), [])
  })

  it("is not stopped by a stop before the question", async () => {
    const id = unique()
    const { chats, idle } = server()
    await chats.stop(id)
    const gate = deferred()
    const name = await chats.start(question(id, unique()), () => streamOf(gate.promise, delta("a")))
    gate.resolve()
    await idle()
    assert.deepEqual((await all(mainstem.messages(name))).slice(1), [delta("a")])
  })

  it("gets no address from a method that fails, and onError gets it once", async () => {
    const errors: unknown[] = []
    const client = connect({ fetch: () => Promise.resolve(new Response(null, { status: 503 })), retrySeconds: 0 })
    const options = { prefix: "chats/", storedOnly: true, onError: (error: unknown) => errors.push(error) }
    const [chats, context] = [createChats(client, options), createResumableStreamContext(client, options)]
    const methods: ((id: string) => Promise<unknown>)[] = [
      (id) => chats.answer(question(id, unique()), () => streamOf()),
      chats.resume,
      chats.stop,
      chats.lastAnswer,
      chats.delete,
      createChats(client, options).history,
      (id) => context.resumableStream(id, () => streamOf()),
      (id) => context.createNewResumableStream(id, () => streamOf()),
      context.resumeExistingStream,
      context.stopStream,
      createResumableStreamStore(client, options).stop,
      (runId) => mainstemStream(client, { runId }, options).stop(),
    ]
    for (const method of methods) {
      const error = await method(unique()).catch((error: unknown) => error)
      assert.ok(error instanceof UnavailableError)
      assert.deepEqual([error.message, error.status], ["The answer is not available. Try again.", 503])
      assert.deepEqual(errors.splice(0), [error.cause])
    }
  })

  async function stopAfterExpiry(stop: (id: string) => Promise<unknown>) {
    const id = unique()
    let isOffline = false
    const send: typeof fetch = (url, init) => (isOffline ? Promise.reject(new TypeError("offline")) : fetch(url, init))
    const { chats, errors } = server({ fetch: send }, { leaseSeconds: 3 })
    const gate = deferred()
    const asker = page(
      await chats.answer(question(id, unique()), () =>
        streamOf(delta("a"), gate.promise, delta("b"), deferred().promise),
      ),
    )
    const name = await until("the answer", () => createChats(mainstem, { prefix: "chats/" }).lastAnswer(id))
    isOffline = true
    assert.equal((await all(mainstem.messages<UIMessageChunk>(name))).at(-1)?.type, "error")
    isOffline = false
    await until("onError", () => errors.length)
    gate.resolve()
    await asker.reach('"b"')
    await stop(id)
    assert.match(await asker.text(), /"a".*"b".*"abort"/s)
    assert.ok(errors.length === 1 && errors[0] instanceof LeaseExpiredError)
  }

  it("keeps the answer after its lease has expired, and another server can still stop it", () =>
    stopAfterExpiry(createChats(mainstem, { prefix: "chats/" }).stop))

  it("loses an answer with an expired lease to the next question at another server", () =>
    stopAfterExpiry((id) => server().chats.start(question(id, unique()), () => streamOf(delta("c")))))

  it("gets an answer that exceeds the buffer of a store that hangs", async () => {
    setTimes({ ...hangingStore, patienceMs: 50 })
    const nodes = gatedFetch()
    let send = fetch
    const { chats, errors, idle } = server({ fetch: (url, init) => send(url, init) })
    const id = unique()
    const chunks = range(0, 60).map((i) => delta(`${i}`.padEnd(100_000)))
    const received = await (
      await chats.answer(question(id, unique()), () => ((send = nodes.fetch), streamOf(...chunks)))
    ).text()
    assert.equal(received.match(/text-delta/g)?.length, 60)
    assert.match(String(errors), /buffer of an answer is full/)
    nodes.open()
    await idle()
    const stored = await all(mainstem.messages<UIMessageChunk>((await chats.lastAnswer(id))!))
    assert.deepEqual([stored.pop()?.type, stored.length], ["error", 43])
  })

  it("gets from the store what has not fitted into the buffer", async () => {
    const work: Promise<unknown>[] = []
    const context = createResumableStreamContext(mainstem, { leaseSeconds: 60, waitUntil: (done) => work.push(done) })
    const [id, gate] = [unique(), deferred()]
    const chunks = range(0, 30).map((i) => `${i}`.padEnd(100_000))
    const more = range(30, 60).map((i) => `${i}`.padEnd(100_000))
    const stream = await context.createNewResumableStream(id, () => streamOf(...chunks, gate.promise, ...more))
    await until("the first half", async () => (await mainstem.info(`resumable-stream/${id}`))?.nextIndex === 31)
    gate.resolve()
    await Promise.all(work)
    assert.deepEqual((await all(valuesOf(stream!))).map(Number), range(0, 60))
  })
})

describe("the edges of the frameworks", { concurrency: true, timeout }, () => {
  it("AI SDK: waitUntil waits for onFinish after a stop", async () => {
    const id = unique()
    const { chats, idle } = server()
    let saved: boolean | undefined
    const onEnd = async ({ isAborted }: { isAborted: boolean }) => void (saved = await sleep(600, isAborted))
    await chats.start(question(id, unique()), (abortSignal) =>
      toUIMessageStream({
        stream: streamText({ model: languageModel(waitingModel), prompt: "Hi", abortSignal }).stream,
        onEnd,
      }),
    )
    await createChats(mainstem, { prefix: "chats/" }).stop(id)
    await idle()
    assert.equal(saved, true)
  })

  it("AI SDK: a source that ignores the signal is cancelled", async () => {
    setTimes(deafModel)
    const [id, cancelled] = [unique(), deferred<unknown>()]
    const { chats } = server()
    const pull = (queue: ReadableStreamDefaultController) => sleep(50).then(() => queue.enqueue(delta("a")))
    const asker = page(
      await chats.answer(question(id, unique()), () => new ReadableStream({ pull, cancel: cancelled.resolve })),
    )
    await until("the answer", () => createChats(mainstem, { prefix: "chats/" }).lastAnswer(id))
    await createChats(mainstem, { prefix: "chats/" }).stop(id)
    await cancelled.promise
    assert.match(await asker.text(), /data: {"type":"abort"}\s+data: \[DONE\]\s+$/)
  })

  it("AI SDK: a silent answer has keep-alives, and outlasts its TTL", () =>
    withLimits([10, 40], async (ttlSeconds) => {
      setTimes(deafModel)
      const id = unique()
      const { chats } = server({}, { keepAliveSeconds: 0.05, ttlSeconds })
      const asker = page(await chats.answer(question(id, unique()), () => streamOf(delta("a"), deferred().promise)))
      await until("the answer", () => chats.lastAnswer(id))
      // A listing renews no TTL.
      await mainstem.create(`${id}/clock`, { ttlSeconds: ttlSeconds + 1 })
      await until("the TTL", async () => !(await all(mainstem.list(`${id}/`))).length)
      const reloaded = page(await chats.resume(id))
      await Promise.all([asker.reach(": keep-alive\n\n"), reloaded.reach(": keep-alive\n\n")])
      await createChats(mainstem, { prefix: "chats/" }).stop(id)
      assert.match(await asker.text(), /"abort"/)
    }))

  it("AI SDK: keep-alives can be turned off", async () => {
    for (const keepAliveSeconds of [0, Infinity]) {
      const response = await server({}, { keepAliveSeconds }).chats.answer(question(unique(), unique()), () =>
        streamOf(sleep(50), delta("a")),
      )
      assert.doesNotMatch(await response.text(), /keep-alive/)
    }
  })

  it("TanStack AI: a repeated request does not mix two runs", async () => {
    const [runId, gate, nodes] = [unique(), deferred(), gatedFetch()]
    const ask = (model: Model, client = connect()) => {
      const fetchClient = tanstackHandler(client, { leaseSeconds: 60 }, model)
      const chunks = fetchServerSentEvents("http://localhost", { fetchClient }).connect([], {}, undefined, {
        runId,
        threadId: "t",
      })
      return collect(tanstackTokens(chunks))
    }
    const stored = async () => JSON.stringify(await mainstemStream(mainstem, { runId }).snapshot())
    const first = ask(() => valuesOf(streamOf("a", gate.promise, "b")))
    await until("the first run", async () => (await stored()).includes('"a"'))
    const fast = ask(() => valuesOf(streamOf("x", gate.promise, "y")), connect({ fetch: nodes.fetch }))
    await until("the second run", () => fast.values.length)
    nodes.open()
    const fetchClient = tanstackHandler(connect(), { leaseSeconds: 60, storedOnly: true }, () =>
      valuesOf(streamOf("z")),
    )
    const client = fetchServerSentEvents("http://localhost", { fetchClient })
    const slow = collect(tanstackTokens(client.connect([], {}, undefined, { runId, threadId: "t" })))
    await until("the third page", () => slow.values.length)
    gate.resolve()
    const results = await Promise.all(
      [first, fast, slow].map(async ({ ended, values }) => (await ended) ?? values.join("")),
    )
    assert.deepEqual(results, ["ab", "xy", "ab"])
    assert.doesNotMatch(await stored(), /"[xyz]"/)
  })

  it("resumable-stream: stopStream stops the model in the recipe of the AI SDK", async () => {
    const [id, abortController, ended] = [unique(), new AbortController(), deferred<boolean>()]
    const { stream } = streamText({
      model: languageModel(waitingModel),
      prompt: "Hi",
      abortSignal: abortController.signal,
    })
    const response = createUIMessageStreamResponse({
      stream: toUIMessageStream({ stream, onEnd: ({ isAborted }) => ended.resolve(isAborted) }),
      async consumeSseStream(sse) {
        const context = createResumableStreamContext(connect(), { leaseSeconds: 60 })
        await context.createNewResumableStream(id, () => sse.stream, { abortController })
      },
    })
    const other = createResumableStreamContext(mainstem)
    await until("the stream", async () => (await mainstem.info(`resumable-stream/${id}`))?.nextIndex)
    await other.stopStream(id)
    assert.match(await response.text(), /"abort"/)
    assert.equal(await ended.promise, true)
  })

  it("resumable-stream: stopStream finds a stream that is being created", async () => {
    const [id, nodes] = [unique(), gatedFetch()]
    const context = createResumableStreamContext(connect({ fetch: nodes.fetch }), { leaseSeconds: 60 })
    const created = context.createNewResumableStream(id, (signal) => streamOf("a", aborted(signal)))
    const send: typeof fetch = async (url, init) => {
      const response = await fetch(url, init)
      nodes.open()
      await until("the stream", async () => (await mainstem.info(`resumable-stream/${id}`))?.nextIndex)
      return response
    }
    await createResumableStreamContext(connect({ fetch: send })).stopStream(id)
    assert.equal(await text((await created)!), "a")
  })

  it("resumable-stream: reports a stream that it cannot replace, and a new ID with another writer", async () => {
    const [forked, taken, errors] = [unique(), newId(), [] as unknown[]]
    await mainstem.append(`resumable-stream/${taken}`, "", { create: true })
    await mainstem.append(`resumable-stream/${forked}`, "", { create: true })
    await mainstem.create(unique(), { headers: { "Stream-Forked-From": `/v1/stream/resumable-stream/${forked}` } })
    const context = createResumableStreamContext(mainstem, { onError: (error) => errors.push(error) })
    for (const id of [forked, taken]) {
      assert.equal(await text((await context.createNewResumableStream(id, () => streamOf("a")))!), "a")
    }
    await until("both errors", () => errors.length === 2)
    assert.ok(errors.every((error) => error instanceof ConflictError))
  })

  it("resumable-stream: a source of bytes becomes text", async () => {
    const context = createResumableStreamContext(mainstem, { leaseSeconds: 60, storedOnly: true })
    const source = streamOf(bytes("grü").subarray(0, 3), bytes("üße").subarray(1))
    assert.equal(await text((await context.createNewResumableStream(unique(), () => source as never))!), "grüße")
  })

  it("assistant-ui: tokens do not wait for the append before them", async () => {
    setTimes(hangingStore)
    const [id, nodes] = [unique(), gatedFetch()]
    let appends = 0
    const send: typeof fetch = (url, init) =>
      init?.body && init.body !== "[{}]" ? (appends++, nodes.fetch(url, init)) : fetch(url, init)
    const store = createResumableStreamStore(connect({ fetch: send }), { leaseSeconds: 60 })
    const source = () => readableOf(() => valuesOf(streamOf(...range(0, 50).map((i) => bytes(`${i} `)))))
    const want = `${range(0, 50).join(" ")} `
    assert.equal(await text(await assistant.createResumableStreamContext({ store }).run(id, source)), want)
    nodes.open()
    const other = assistant.createResumableStreamContext({ store: createResumableStreamStore(mainstem) })
    assert.equal(await text((await other.resume(id))!), want)
    assert.ok(appends < 10, `${appends} appends`)
  })
})
