// The one entrance: its defaults, its call of the loop, and its runs in a process or in a serverless function.
import assert from "node:assert/strict"
import { AsyncLocalStorage } from "node:async_hooks"
import { fork } from "node:child_process"
import { once } from "node:events"
import { mkdirSync, symlinkSync } from "node:fs"
import { createServer, type RequestListener } from "node:http"
import { createRequire } from "node:module"
import { join } from "node:path"
import { describe, it, type TestContext } from "node:test"
import { getRequestListener } from "@hono/node-server"
import * as ai from "ai"
import { build } from "esbuild"
import * as adapter from "../../src/adapters/ai-sdk.ts"
import { apiKey, connect, directory, urls } from "./cluster.ts"
import { approved, invented, requestOf, said, scriptedModel, toolOf, userOf } from "./handler-tools.ts"
import { summary } from "./pages.ts"
import { all, deferred, timeout, unique, until } from "./support.ts"

type Options = adapter.ChatHandlerOptions
type Sdk = typeof adapter

/** An application. After the hand-over of a handler, the next one stands for a new process. */
function siteOf(t: TestContext) {
  const [folder, errors, causes] = [`runs/${unique()}/`, [] as unknown[], [] as string[]]
  const prefix = `users/${folder}`
  const chats = adapter.createChats(connect(), { prefix: `${prefix}ann/chats/` })
  // On a busy machine, the check at the start can report slow nodes.
  const onError = (error: unknown) => String(error).includes("It keeps trying") || errors.push(error)
  function add(agent: Options["agent"], more: Partial<Options> = {}, sdk: Sdk = adapter) {
    const handler = sdk.createChatHandler(new sdk.Mainstem({ url: urls, token: apiKey }), {
      user: userOf,
      agent,
      ...more,
      chats: { prefix, leaseSeconds: 120, onError, ...more.chats },
      runs: { folder, graceSeconds: 200, onAttempt: ({ cause }) => causes.push(cause), ...more.runs },
    })
    t.after(handler.handOver)
    return handler
  }
  async function ended(id = "c") {
    await until("the end of the runs", async () => !(await all(connect().list(folder))).length)
    return (await chats.history(id)).messages
  }
  return { folder, errors, causes, add, ended }
}

const plain = () => ({ model: scriptedModel() })
const ask = async (handler: adapter.ChatHandler, ...messages: ai.UIMessage[]) =>
  (await handler(requestOf("ann", messages))).text()

function setEnv(t: TestContext, name: string, value: string): () => void {
  const old = process.env[name]
  const restore = () => void (old === undefined ? delete process.env[name] : (process.env[name] = old))
  process.env[name] = value
  t.after(restore)
  return restore
}

/** Returns another copy of the package, with an earlier version of the AI SDK. */
async function copyWith(version: number) {
  const [root, bundles] = [join(import.meta.dirname, "../.."), join(directory, unique())]
  mkdirSync(bundles)
  symlinkSync(join(root, "node_modules"), join(bundles, "node_modules"))
  const [outfile, name] = [join(bundles, "copy.mjs"), `ai-${version}`]
  const stdin = {
    contents: 'export * from "./src/adapters/ai-sdk.ts"; export * as ai from "ai"; import "./test/times.ts"',
    resolveDir: root,
  }
  const options = { alias: { ai: name }, external: [name, "node:*"], ignoreAnnotations: true }
  await build({ stdin, outfile, ...options, bundle: true, format: "esm", logLevel: "error" })
  return (await import(outfile)) as Sdk & { ai: typeof ai }
}

describe("createChatHandler", { concurrency: 4, timeout: 3 * timeout }, () => {
  it("keeps users apart, and pays only after a stored approval", async (t) => {
    const [site, payers] = [siteOf(t), [] as string[]]
    const handler = site.add(({ user }) => ({
      ...plain(),
      tools: { pay: toolOf(() => payers.push(user)) },
      toolApproval: { pay: "user-approval" },
    }))
    assert.equal((await handler(requestOf(undefined, [said("pay")]))).status, 401)
    assert.equal((await handler(requestOf("ann", [said("pay"), invented]))).status, 409)
    await ask(handler, said("pay"))
    const approval = approved((await site.ended())[1]!)
    assert.deepEqual([(await handler(requestOf("bob", [approval]))).status, payers], [409, []])
    await ask(handler, approval)
    assert.deepEqual(summary(await site.ended()), ["pay", "output-available done"])
    const counts = await Promise.all(
      ["ann", "bob"].map(async (user) => (await handler.chatsOf(user).list()).chats.length),
    )
    assert.deepEqual([counts, payers, site.errors], [[1, 0], ["ann"], []])
  })

  it("limits files and bytes, also if an option is undefined", async (t) => {
    const [site, prompts] = [siteOf(t), [] as unknown[]]
    const chats = { fileUrls: undefined, commonFiles: undefined, maxContextBytes: undefined }
    const handler = site.add(() => ({ model: scriptedModel(7, (prompt) => prompts.push(prompt)) }), { chats })
    const send = async (...parts: ai.UIMessage["parts"]) => {
      const response = await handler(requestOf("ann", [said("earlier"), { ...said(""), parts }]))
      return response.text().then(() => response.status)
    }
    await send(
      { type: "text", text: "Hi" },
      { type: "file", mediaType: "application/zip", url: "data:application/zip;base64,UEs=" },
    )
    await send({ type: "text", text: "Hi" }, { type: "file", mediaType: "image/png", url: `${urls[0]}/a.png` })
    assert.ok(prompts.length)
    assert.doesNotMatch(JSON.stringify(prompts), /"type":"file"|earlier/)
    assert.equal(await send({ type: "text", text: "x".repeat(8 * 1024 * 1024) }), 413)
    await site.ended()
  })

  it("passes on the options of a request, whose data cannot replace the user", async (t) => {
    const [site, seen] = [siteOf(t), [] as unknown[]]
    const handler = site.add(({ user, data, messages }) => (seen.push(user, data.plan, summary(messages)), plain()), {
      handle: (user) => ({
        data: () => ({ plan: "pro", user: "root" }),
        check: () => (user === "ann" ? undefined : new Response(null, { status: 402 })),
      }),
    })
    assert.equal((await handler(requestOf("bob", [said("Hi")]))).status, 402)
    await ask(handler, said("Hi"))
    assert.deepEqual(seen, ["ann", "pro", ["Hi"]])
  })

  for (const version of [5, 6, 7]) {
    it(`marks and joins an answer at the token limit, with version ${version}`, async (t) => {
      const [site, sdk] = [siteOf(t), version === 7 ? { ...adapter, ai } : await copyWith(version)]
      const model = scriptedModel(version, undefined, "length")
      const merged = (options: Parameters<typeof ai.streamText<ai.ToolSet>>[0]) =>
        sdk.ai.createUIMessageStream({
          execute: ({ writer }) => writer.merge(sdk.ai.streamText(options).toUIMessageStream()),
        })
      const agents = [{ model }, { model, call: merged }, ...(version > 5 ? [new sdk.ai.ToolLoopAgent({ model })] : [])]
      const handler = site.add(() => agents.shift()!, {}, sdk)
      await ask(handler, said("Hi"))
      for (let text = "done"; ; text += "done") {
        const answer = (await site.ended())[1]!
        const { endings } = await handler.chatsOf("ann").history("c")
        assert.deepEqual([summary([answer]), endings], [[text], { [answer.id]: { finishReason: "length" } }])
        if (!agents.length) break
        const mainstem = { continues: true, answerId: crypto.randomUUID() }
        const body = JSON.stringify({ id: "c", messages: [{ ...answer, parts: [] }], mainstem })
        await (await handler(new Request(requestOf("ann", []), { body }))).text()
      }
    })
  }

  it("pauses after an error of the model that may pass", async (t) => {
    const site = siteOf(t)
    const overloaded = new ai.APICallError({ message: "busy", url: "", requestBodyValues: {}, statusCode: 529 })
    const handler = site.add(({ attempt }) => ({
      model: scriptedModel(7, () => attempt > 1 || Promise.reject(overloaded)),
      maxRetries: 0,
      onError() {},
    }))
    await ask(handler, said("Hi"))
    assert.deepEqual([summary(await site.ended()), site.causes], [["Hi", "done"], ["retry"]])
  })

  type Form = (settings: ai.ToolLoopAgentSettings, sdk: typeof ai) => adapter.AgentCall
  const forms: Record<string, Form> = {
    options: (settings) => settings as adapter.AgentCall,
    "an agent": (settings, { ToolLoopAgent }) => new ToolLoopAgent(settings),
    "an agent with prepareCall": ({ model, ...more }, { ToolLoopAgent }) => ({
      agent: new ToolLoopAgent({ model, prepareCall: (call) => ({ ...call, ...more }) }),
    }),
  }
  for (const version of [5, 6, 7]) {
    let copy: ReturnType<typeof copyWith> | undefined
    for (const [name, form] of Object.entries(forms).slice(0, version === 5 ? 1 : 3)) {
      it(`continues ${name} of version ${version} at the next step`, async (t) => {
        const sdk = version === 7 ? { ...adapter, ai } : await (copy ??= copyWith(version))
        const [site, steps, calls, left] = [siteOf(t), [] as number[], [] as string[], deferred<Promise<void>>()]
        const settings = {
          model: scriptedModel(version),
          tools: {
            pay: toolOf(() => (calls.push("pay"), left.resolve(first.handOver())), sdk.ai.jsonSchema),
            look: toolOf(() => calls.push("look"), sdk.ai.jsonSchema),
          },
          stopWhen: ai.stepCountIs(2),
          prepareStep: ({ stepNumber }: { stepNumber: number }) => void steps.push(stepNumber),
        }
        const first = site.add(() => form(settings, sdk.ai), {}, sdk)
        await ask(first, said("pay look look"))
        assert.deepEqual([calls, site.errors], [["pay"], []])
        await left.promise
        const poll = await first(requestOf("ann"))
        assert.deepEqual([poll.status, poll.headers.get("Connection"), calls], [503, "close", ["pay"]])
        await site.add(() => form(settings, sdk.ai), {}, sdk).start()
        assert.deepEqual(summary(await site.ended()), ["pay look look", "output-available output-available"])
        assert.deepEqual([calls, steps.at(-1), site.causes, site.errors], [["pay", "look"], 1, ["handover"], []])
      })
    }
  }

  it("refuses a poll whose login has outlasted the hand-over", async (t) => {
    const login = deferred<string>()
    const handler = siteOf(t).add(plain, { user: () => login.promise })
    const poll = handler(requestOf("ann"))
    await handler.handOver()
    login.resolve("ann")
    const { status, headers } = await poll
    assert.deepEqual([status, headers.get("Connection")], [503, "close"])
  })

  it("continues a run outside the context of the request that has started the server", async (t) => {
    const [site, login, seen] = [siteOf(t), new AsyncLocalStorage<string>(), [] as unknown[]]
    const first = site.add(plain, { runs: { maxRuns: 0 } })
    await (await first(requestOf("ann", [said("Hi")]))).body!.cancel()
    await first.handOver()
    const second = site.add(({ user }) => (seen.push(user, login.getStore()), plain()))
    await login.run("bob", () => second(requestOf("bob")))
    await site.ended()
    assert.deepEqual(seen, ["ann", undefined])
  })

  it("shares its runs with another bundle, and refuses a second agent for them", async (t) => {
    const site = siteOf(t)
    const started = site.add(() => assert.fail(), {}, await copyWith(6))
    await started.start()
    const route = site.add(plain)
    await ask(route, said("Hi"))
    assert.deepEqual([summary(await site.ended()), route.runs === started.runs], [["Hi", "done"], true])
    await assert.rejects(ask(site.add(plain), said("Hi")), /Two handlers serve the runs/)
  })

  it("lets a serverless function hand over before its limit, and verifies a wake", async (t) => {
    const [site, work] = [siteOf(t), [] as Promise<unknown>[]]
    const serverless = { waitUntil: work.push.bind(work), maxSeconds: 10.001 }
    const never = () => new Promise<never>(() => {})
    const handler = site.add(() => ({ model: scriptedModel(7, never) }), { serverless, runs: { graceSeconds: 0 } })
    await handler.start()
    await ask(handler, said("Hi"))
    await Promise.all(work)
    const wake = await handler(
      new Request("http://localhost/api/chat", { method: "POST", headers: { "Webhook-Signature": "x" } }),
    )
    assert.deepEqual([wake.status, /Webhook-Signature/.test(await wake.text())], [401, true])
    assert.deepEqual(
      (await all(connect().list(site.folder))).map(({ closed }) => closed),
      [true],
    )
    await site.add(plain).start()
    assert.deepEqual(summary(await site.ended()), ["Hi", "done"])
  })

  it("names each mistake in its options", async (t) => {
    const site = siteOf(t)
    const mistakes: [object, RegExp][] = [
      [{ user: undefined }, /option user is missing/],
      [{ agent: plain() }, /option agent is missing/],
      [{ toolApproval: {} }, /no option toolApproval/],
      [{ handle: { check() {} } }, /option handle is invalid/],
      [{ chats: { prefix: "users" } }, /slash at its end/],
      [{ chats: { history: false } }, /always store their history/],
      [{ runs: { folder: "runs" } }, /option folder is invalid/],
      [{ runs: { graceSeconds: -1 } }, /graceSeconds is invalid/],
      [{ serverless: { waitUntil() {} } }, /option serverless needs/],
    ]
    for (const [options, error] of mistakes) assert.throws(() => site.add(plain, options), error)
    assert.throws(
      () => adapter.createChatHandler({ user: userOf, agent: plain } as never, {} as never),
      /Pass a Mainstem/,
    )
    const handler = site.add(plain, { user: () => ({ value: "ann" }) as never })
    await assert.rejects(handler(requestOf("ann")), /Return the ID as a string/)
    await assert.rejects(handler({ headers: {} } as Request), /needs a Request/)
  })

  it("reports the errors that getRequestListener would hide", async (t) => {
    const site = siteOf(t)
    const handler = site.add(plain, { user: () => 7 as never }) as (...args: unknown[]) => Promise<Response>
    for (const incoming of [{ readableDidRead: true }, { readableDidRead: true, rawBody: Buffer.of(1) }, undefined])
      await assert.rejects(handler(requestOf("ann", [said("Hi")]), { incoming }))
    assert.equal(site.errors.length, 2)
    assert.match(site.errors.join(), /before express\.json.*Return the ID as a string/)
  })

  it("refuses toolApproval of version 6, and passes on the instructions", async (t) => {
    const [sdk, calls, prompts] = [await copyWith(6), [] as string[], [] as unknown[]]
    const model = scriptedModel(6, (prompt) => prompts.push(prompt[0]!.content))
    const tools = { pay: toolOf(() => calls.push("pay"), sdk.ai.jsonSchema) }
    for (const form of Object.values(forms)) {
      const site = siteOf(t)
      const handler = site.add(() => form({ model, tools, toolApproval: () => "user-approval" }, sdk.ai), {}, sdk)
      await ask(handler, said("pay"))
      await site.ended()
      assert.deepEqual(calls, [])
      assert.match(site.errors.join(), /toolApproval needs version 7/)
    }
    const handler = siteOf(t).add(() => ({ model, instructions: "Be brief." }), {}, sdk)
    await ask(handler, said("Hi"))
    assert.deepEqual(prompts, ["Be brief."])
  })

  it("fails an answer whose agent is wrong, and runs no tool", async (t) => {
    const settings = { ...plain(), tools: { pay: toolOf(() => assert.fail()) } }
    const mistakes: [unknown, RegExp][] = [
      [undefined, /must return the options/],
      [{ toUIMessageStream() {} }, /Do not call streamText yourself/],
      [{ ...settings, messages: [] }, /returned messages, which the package sets/],
      [{ agent: new ai.ToolLoopAgent(settings), toolApproval: {} }, /toolApproval beside an agent/],
      [
        new ai.ToolLoopAgent({ ...settings, prepareCall: (call) => ({ ...call, messages: [] }) }),
        /changed the messages/,
      ],
    ]
    for (const [result, error] of mistakes) {
      const site = siteOf(t)
      assert.match(
        await ask(
          site.add(() => result as never),
          said("pay"),
        ),
        /"type":"error"/,
      )
      await site.ended()
      assert.match(site.errors.join(), error)
    }
  })
})

describe("createChatHandler in an environment", { timeout }, () => {
  it("takes the agent of a reloaded module", async (t) => {
    setEnv(t, "NODE_ENV", "development")
    const [site, versions] = [siteOf(t), [] as number[]]
    const handlers = [1, 2].map((version) => site.add(() => (versions.push(version), plain())))
    for (const handler of handlers) await ask(handler, said("Hi"))
    await assert.rejects(ask(handlers[0]!, said("Hi")), /Two handlers/)
    assert.deepEqual(versions, [1, 2])
  })

  it("sends no request during next build", async (t) => {
    setEnv(t, "NEXT_PHASE", "phase-production-build")
    const fetch = t.mock.fn(globalThis.fetch)
    const runs = { folder: `runs/${unique()}/` }
    const handler = adapter.createChatHandler(connect({ fetch }), { user: userOf, agent: plain, runs })
    t.after(handler.handOver)
    await handler.start()
    assert.equal(fetch.mock.callCount(), 0)
  })

  it("asks for the option serverless", async (t) => {
    const restore = setEnv(t, "AWS_LAMBDA_FUNCTION_NAME", "chat")
    await assert.rejects(ask(siteOf(t).add(plain), said("Hi")).finally(restore), /Pass the option serverless/)
  })
})

describe("a server with createChatHandler", { concurrency: true, timeout }, () => {
  it("streams through the compression of Express, also to a tab that resumes", async (t) => {
    const [site, gate] = [siteOf(t), deferred()]
    t.after(() => gate.resolve())
    const handler = site.add(() => ({ ...plain(), tools: { pay: toolOf(() => gate.promise) } }), { user: () => "ann" })
    const create = (name: string) => (createRequire(import.meta.url)(name) as () => unknown)()
    const app = create("express") as { use: (...middleware: unknown[]) => RequestListener }
    const route = getRequestListener((request) => handler(request), { overrideGlobalObjects: false })
    const server = createServer(app.use(create("compression"), route)).listen(0, "127.0.0.1")
    t.after(() => server.close().closeAllConnections())
    await once(server, "listening")
    const url = `http://127.0.0.1:${(server.address() as { port: number }).port}/api/chat`
    const body = JSON.stringify({ id: "c", messages: [said("pay")] })
    const post = new Request(url, { method: "POST", headers: { "Content-Type": "application/json" }, body })
    for (const request of [post, `${url}/c/stream`]) {
      const response = await fetch(request)
      assert.equal(response.headers.get("Content-Encoding"), null)
      const reader = response.body!.getReader()
      for (let text = ""; !text.includes("tool-input-available");)
        text += Buffer.from((await reader.read()).value!).toString()
      await reader.cancel()
    }
    gate.resolve()
    await site.ended()
  })

  for (const [listener, hasTsx] of [["earlier"], ["later"], ["no"], ["later", true], ["no", true]] as [
    string,
    true?,
  ][]) {
    it(`finishes its tool at SIGTERM, with ${listener} listener${hasTsx ? ", under tsx" : ""}`, async (t) => {
      const [site, messages] = [siteOf(t), [] as string[]]
      const args = [urls[0]!, apiKey, site.folder, listener]
      const execArgv = hasTsx ? [join(import.meta.dirname, "patient-tsx.ts")] : []
      const child = fork(join(import.meta.dirname, "handler-server.ts"), args, { execArgv })
      t.after(() => child.kill("SIGKILL"))
      const exited = once(child, "exit")
      child.on("message", (message) => messages.push(message as string))
      const sent = (start: string, limitMs?: number) =>
        until(start, () => messages.find((message) => message.startsWith(start)), limitMs)
      const slow = fetch(`http://127.0.0.1:${(await sent("port", timeout)).slice(5)}/slow`).then(
        (response) => response.text(),
        String,
      )
      await Promise.all([sent("pay"), sent("slow")])
      for (const count of hasTsx ? [1] : [1, 2]) {
        child.kill("SIGTERM")
        await until("the signal", () => messages.filter((message) => message === "signalled").length === count)
      }
      assert.ok(!messages.includes("draining"))
      child.send("pay")
      if (listener !== "no") {
        await sent("draining")
        child.send("slow")
        assert.equal(await slow, "drained")
      }
      assert.deepEqual(await exited, [listener === "no" ? 0 : 7, null])
      await site.add(() => ({ ...plain(), tools: { look: toolOf(() => {}) } })).start()
      assert.deepEqual(
        [summary(await site.ended()), site.causes],
        [["pay look", "output-available output-available done"], ["handover"]],
      )
    })
  }
})
