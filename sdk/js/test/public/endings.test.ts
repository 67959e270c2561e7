// What the tabs and the history show of the end of an answer, and of a short outage of their server.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { convertToModelMessages, streamText, type UIMessage, type UIMessageChunk } from "ai"
import { MockLanguageModelV3 } from "ai/test"
import { ChatList, type GenerateRun } from "../../src/adapters/ai-sdk.ts"
import { setTimes } from "../times.ts"
import { type Site, withSite } from "./attempts.ts"
import { Device, handlerOf } from "./devices.ts"
import { message, say, summary } from "./pages.ts"
import { aborted, deferred, streamOf, timeout, until } from "./support.ts"

type Timeout = NonNullable<Parameters<typeof streamText>[0]["timeout"]>

const goOn = "Your answer was cut at the limit of tokens. Continue exactly where it ends, and repeat nothing."
const atLimit: UIMessageChunk = { type: "finish", finishReason: "length" }

function withTabs(test: (site: Site, open: (send?: typeof fetch) => Device) => Promise<void>) {
  return withSite(async (site) => {
    const tabs: Device[] = []
    const open = (send = site.fetch) => tabs[tabs.push(new Device(send, { id: site.id })) - 1]!
    await test(site, open).finally(() => tabs.forEach((tab) => tab.close()))
  })
}

/** Returns a function whose model stalls after these chunks in the first attempt, until its `timeout` ends it. */
function timingOut(timeout: Timeout, chunks: unknown[] = [], awaits = false): GenerateRun {
  const model = new MockLanguageModelV3({
    doStream: ({ abortSignal }) => {
      const stream = new ReadableStream({
        start: (queue) => chunks.forEach((chunk) => queue.enqueue(chunk)),
        pull: (queue) => aborted(abortSignal!).then(() => queue.error(abortSignal!.reason)),
      })
      return Promise.resolve({ stream })
    },
  })
  return async (_, __, run) => {
    if (run.attempt > 1) return streamOf(...say("a"))
    const result = streamText({ model, timeout, ...(await run.prepare()) })
    return awaits ? streamOf(...say(await result.text)) : result
  }
}

describe("the end of an answer", { concurrency: 2, timeout }, () => {
  it(
    "has the text of its failure in each tab, also without a message and after later turns",
    withTabs(async (site, open) => {
      const answers: UIMessageChunk[][] = [[...say("a1"), { type: "error", errorText: "Too long." }], say("a2")]
      site.add(() => {
        if (!answers.length) throw new Error("secret")
        return streamOf(...answers.shift()!)
      })
      const tab = open()
      await tab.chat.send({ text: "q1" })
      await tab.rests("q1", "a1")
      for (const one of [tab, open()]) {
        await one.rests("q1", "a1")
        assert.equal(one.state.error?.message, "Too long.")
      }
      await tab.chat.send({ text: "q2" })
      await tab.rests("q1", "a1", "q2", "a2")
      await tab.chat.send({ text: "q3" })
      await until("the failure", () => Object.keys(tab.state.outcomes).length === 2)
      const { messages, endings } = await site.chats.history(site.id)
      assert.deepEqual(endings, {
        [messages[1]!.id]: { errorText: "Too long." },
        [messages[4]!.id]: { errorText: "The answer is incomplete, because its writer has failed. Ask again." },
      })
      assert.deepEqual(tab.state.endings, endings)
    }),
  )

  for (const modelRetrySeconds of [0, 3000]) {
    it(
      `after a timeout of the model is ${modelRetrySeconds ? "that of another attempt" : "a failure"}`,
      withTabs(async (site, open) => {
        const server = await site.start(timingOut({ firstChunkMs: 1 }), {}, { modelRetrySeconds })
        const tab = open()
        await tab.chat.send({ text: "q" })
        await tab.rests("q", modelRetrySeconds ? "a" : "")
        assert.deepEqual(
          [Object.values(tab.state.outcomes), tab.state.error?.message, server.errors.length],
          modelRetrySeconds ? [[], undefined, 1] : [["failed"], "The model has taken too long. Ask again.", 1],
        )
      }),
    )
  }

  for (const limit of [20, { totalMs: 20 }, { stepMs: 20 }, { chunkMs: 20 }]) {
    for (const awaits of [false, true]) {
      const retries = typeof limit === "object" && "chunkMs" in limit
      it(
        `after the ${awaits ? "awaited " : ""}timeout ${JSON.stringify(limit)} is ${retries ? "a retry" : "final"}`,
        withSite(async (site) => {
          await site.ask(await site.start(timingOut(limit, say("half"), awaits), {}, { modelRetrySeconds: 3000 }))
          const { texts } = await site.ended()
          const { outcomes = {} } = await site.chats.history(site.id)
          assert.deepEqual([Object.values(outcomes), texts[1] === "a"], [retries ? [] : ["failed"], retries])
        }),
      )
    }
  }

  it(
    "at the limit of tokens leaves one text in each tab, and one message for a later attempt and the next turn",
    withTabs(async (site, open) => {
      const source = { type: "source", sourceType: "url", id: "s", url: "https://example.com" } as const
      const step = (id: string): UIMessageChunk[] => [
        { type: "start-step" },
        { type: "reasoning-start", id, providerMetadata: { openai: { itemId: "stored" } } },
        { type: "reasoning-delta", id, delta: "hm" },
        { type: "reasoning-end", id },
        { type: "text-start", id, providerMetadata: { openai: { itemId: "stored" } } },
        { type: "text-delta", id, delta: id },
        { type: "text-end", id, citations: [{ source, startIndex: 0, endIndex: 2 }] },
      ]
      const prompts: UIMessage[][] = []
      const generate: GenerateRun = async function* (signal, messages) {
        if (prompts.push(messages) === 1) return yield* [...step("it"), atLimit]
        if (prompts.length > 2) return yield* [{ type: "start-step" }, ...say("ok")]
        yield* step("ems")
        yield { type: "tool-input-available", toolCallId: "c", toolName: "look", input: {} }
        yield { type: "tool-output-available", toolCallId: "c", output: "seen" }
        await aborted(signal)
      }
      const [first, tab, joined] = [site.add(generate), open(), "hm hm items output-available"]
      await tab.chat.send({ text: "q" })
      await tab.rests("q", "hm it")
      await tab.chat.continueAnswer()
      await site.stores("seen")
      for (const one of [tab, open()]) await one.shows("q", joined)
      await site.crash(first)
      await site.start(generate)
      await tab.rests("q", `${joined} ok`)
      await tab.chat.send({ text: "q2" })
      await tab.rests("q", `${joined} ok`, "q2", "ok")

      assert.deepEqual(tab.state.messages[1]!.parts.find((part) => part.type === "text")!.citations, [
        { source, startIndex: 0, endIndex: 2 },
        { source, startIndex: 2, endIndex: 4 },
      ])
      const later = await Promise.all(prompts.slice(2).map((prompt) => convertToModelMessages(prompt)))
      assert.deepEqual(
        later.map((prompt) => prompt.map(({ role }) => role).join()),
        ["user,assistant,tool", "user,assistant,tool,assistant,user"],
      )
      assert.doesNotMatch(JSON.stringify(later), /stored/)
    }),
  )

  it(
    "at the limit of tokens lets the user continue, more than once and after a failure",
    withTabs(async (site, open) => {
      const failure: UIMessageChunk = { type: "error", errorText: "overloaded" }
      const answers = [[...say("one"), atLimit], [...say("two"), atLimit], [failure], say("three")]
      const prompts: string[][] = []
      site.add((_, messages) => streamOf(...answers[prompts.push(summary(messages)) - 1]!))
      const tab = open()
      await tab.chat.send({ text: "q" })
      for (const text of ["one", "onetwo"]) {
        for (const one of [tab, open()]) {
          await one.rests("q", text)
          const { outcomes, endings, error } = one.state
          assert.deepEqual([outcomes, Object.values(endings), error], [{}, [{ finishReason: "length" }], undefined])
        }
        assert.equal(await tab.chat.continueAnswer(), true)
      }
      await until("the failure", () => tab.state.error?.message === "overloaded" && !tab.state.pending.length)
      await tab.chat.continueAnswer()
      await tab.rests("q", "onetwothree")
      assert.deepEqual([tab.state.endings, tab.state.versions], [{}, {}])
      assert.deepEqual(prompts, [["q"], ["q", "one", goOn], ["q", "onetwo", goOn], ["q", "onetwo", goOn]])
    }),
  )

  it(
    "after a stop has no open text, and a model still gets no reference to the cut response",
    withSite(async (site) => {
      const providerMetadata = { openai: { itemId: "item" } }
      const cut = (["reasoning", "text"] as const).flatMap((type): UIMessageChunk[] => [
        { type: `${type}-start`, id: type, providerMetadata },
        { type: `${type}-delta`, id: type, delta: type },
      ])
      const { chats } = site.add(() => streamOf())
      let prompt: UIMessage[] = []
      const ask = async (messages: UIMessage[]) => {
        const response = await chats.answer({ id: site.id, messages }, (_, given) => {
          prompt = given
          return streamOf<UIMessageChunk>(...cut, { type: "abort" })
        })
        await response.text()
        return (await chats.history(site.id)).messages
      }
      const messages = await ask([message("q1")])
      const states = messages[1]!.parts.map((part) => "state" in part && part.state)
      assert.deepEqual(states, ["done", "done"])
      await ask([...messages, message("q2")])
      assert.deepEqual([summary(prompt), JSON.stringify(prompt).includes('"item"')], [["q1", "text", "q2"], false])
    }),
  )
})

describe("a server that is away", { timeout }, () => {
  const page = (status: number) => new Response("<html><body><h1>Bad Gateway</h1></body></html>", { status })

  it(
    "is no error during a deploy, which cuts a response and brings status 502",
    withTabs(async (site, open) => {
      setTimes({ deployMs: timeout })
      const gate = deferred()
      const routes = handlerOf(site.chats, async function* () {
        yield* say("one")
        await gate.promise
        yield* say("two")
      })
      let refusals = 0
      const tab = open(async (url, init) => {
        if (refusals > 0 && refusals--) return page(502)
        const response = await routes(url, init)
        const transform = (bytes: Uint8Array, output: TransformStreamDefaultController) => {
          output.enqueue(bytes)
          if (!Buffer.from(bytes).includes('"one"')) return
          refusals = 3
          output.terminate()
        }
        return init?.method === "POST"
          ? new Response(response.body!.pipeThrough(new TransformStream({ transform })), response)
          : response
      })
      const states: [Error | undefined, boolean][] = []
      const unsubscribe = tab.chat.subscribe(({ error, isReconnecting }) => states.push([error, isReconnecting]))
      try {
        await tab.chat.send({ text: "q" })
        await until("the new server", () => states.some(([, isReconnecting]) => isReconnecting) && !refusals)
      } finally {
        gate.resolve()
      }
      await tab.rests("q", "one two").finally(unsubscribe)
      assert.deepEqual(new Set(states.map(([error]) => error)), new Set([undefined]))
    }),
  )

  it("for longer is an error without the page of its proxy", async (t) => {
    setTimes({ deployMs: 1 })
    const send = () => Promise.resolve(page(502))
    const tab = new Device(send, { id: "c" })
    t.after(() => tab.close())
    let listed: Error | undefined
    t.after(new ChatList({ user: null, fetch: send }).follow(({ error }) => (listed = error)))
    await until("the errors", () => tab.state.error && listed)
    for (const error of [tab.state.error, listed]) assert.equal(error!.message, "The server has responded with 502.")
  })
})
