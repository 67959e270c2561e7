// The JavaScript package and real pages for test_javascript.py. Each line of the input calls one function.
import { createInterface } from "node:readline"
import { HttpAgent } from "@ag-ui/client"
import { createAnthropic } from "@ai-sdk/anthropic"
import { createOpenAI } from "@ai-sdk/openai"
import { AbstractChat, convertToModelMessages, DefaultChatTransport, streamText } from "ai"
import { MockLanguageModelV3 } from "ai/test"
import { ChatList, createChats, createRuns, Mainstem, SharedChat } from "../../../../js/src/adapters/ai-sdk.ts"
import { readableMessage } from "../../../../js/src/chats/format/input/readable.ts"

const connection = { url: process.env.DS_URL.split(","), token: process.env.DS_TOKEN }
const mainstem = new Mainstem(connection)
const work = []
const chatsIn = (prefix, options) =>
  createChats(mainstem, { prefix, leaseSeconds: 3600, waitUntil: (done) => work.push(done), ...options })
const streamOf = (events, signal) =>
  new ReadableStream({
    start(controller) {
      for (const event of events) controller.enqueue(event)
      if (!signal) return controller.close()
      signal.addEventListener("abort", () => (controller.enqueue({ type: "abort" }), controller.close()))
    },
  })

const pages = new Map()
function openPage(name, messages, transport) {
  const state = {
    status: "ready",
    messages,
    pushMessage: (message) => (state.messages = [...state.messages, structuredClone(message)]),
    popMessage: () => state.messages.pop(),
    replaceMessage: (index, message) => (state.messages = state.messages.with(index, structuredClone(message))),
    snapshot: structuredClone,
  }
  const calls = []
  const page = new (class extends AbstractChat {})({ id: "c", state, transport, onToolCall: (call) => calls.push(call) })
  pages.set(name, Object.assign(page, { calls }))
  return page
}

const agents = new Map()
const continuing = {}
const sidebar = {}
const tabs = new Map()
const functions = {
  chats: async (prefix, method, ...args) => {
    const result = await chatsIn(prefix)[method]("c", ...args)
    return result instanceof Response ? result.text() : result
  },
  list: (prefix) => chatsIn(prefix).list(),
  /** Returns the JSON of a response to a GET or, with a body, to a PATCH. Without JSON, it returns the status. */
  async route(prefix, method, query, body) {
    const init = body === undefined ? {} : { method: "PATCH", body: JSON.stringify(body) }
    const request = new Request(`http://localhost/?${new URLSearchParams(query)}`, init)
    const response = await (method === "serve" ? chatsIn(prefix).serve("c", request) : chatsIn(prefix).serveList(request))
    return response.status === 200 ? response.json() : response.status
  },
  erase: (folder) => mainstem.deletePrefix(folder, { erase: true, blockSeconds: 600 }),
  /** Starts an answer whose requests wait until the next call of release. */
  answerLate(prefix, request, events) {
    const gate = new Promise((resolve) => (functions.release = resolve))
    const late = new Mainstem({ ...connection, fetch: (url, init) => gate.then(() => fetch(url, init)) })
    const chats = createChats(late, { prefix, waitUntil: (done) => work.push(done) })
    work.push(chats.answer({ ...request, id: "c" }, () => streamOf(events)))
  },
  async idle() {
    for (const done of work) await done
  },
  /** Returns whether the request was accepted. An endless answer ends with a stop. */
  answer: (prefix, options, request, events, isEndless) =>
    chatsIn(prefix, options)
      .start({ ...request, id: "c" }, (signal) => streamOf(events, isEndless && signal))
      .then(
        () => true,
        (error) => (/has changed|pageTools/.test(error.message) ? false : Promise.reject(error)),
      ),

  /** Posts a body to the handler. It returns the response, the messages of generate, and the prompt of the provider. */
  async post(prefix, options, body) {
    const result = {}
    const finish = { type: "finish", finishReason: { unified: "stop" }, usage: { inputTokens: {}, outputTokens: {} } }
    const doStream = async ({ prompt }) => ((result.prompt = prompt), { stream: streamOf([finish]) })
    // The model takes each URL, so the AI SDK downloads none.
    const model = new MockLanguageModelV3({ doStream, supportedUrls: { "*/*": [/^/] } })
    const generate = async (_, messages) => {
      // The tests see the messages of the default, and the prompt of the guides.
      result.messages = messages
      const common = messages.map((one) => readableMessage(one, { commonFiles: true }))
      return streamText({ model, messages: await convertToModelMessages(common), onError() {}, experimental_download: async (files) => files.map(() => null) })
    }
    const response = await chatsIn(prefix, options).handle(new Request("http://localhost/", { method: "POST", body }), generate)
    const text = await response.text()
    await Promise.all(work)
    return { status: response.status, text, ...result }
  },
  /**
   * Posts a body for the package of a provider, and returns the number of calls of generate and the last request. The
   * provider responds with `status`, or rejects HEIC and empty content.
   */
  async postToProvider(prefix, name, body, status, options) {
    const result = { calls: 0 }
    const fetch = async (_, { body }) => {
      if (status || /heic;|"media_type":"image.heic|"content":\[\]/.test(body)) return new Response("{}", { status: status ?? 400 })
      result.request = body
      const usage = { input_tokens: 1, output_tokens: 1 }
      const events =
        name === "anthropic"
          ? [{ type: "message_start", message: { usage } }, { type: "message_delta", delta: { stop_reason: "end_turn" }, usage }, { type: "message_stop" }]
          : [{ type: "response.created", response: { id: "r", created_at: 1, model: "m" }, choices: [] }]
      return new Response(events.map((event) => `data: ${JSON.stringify(event)}\n\n`).join(""), { headers: { "Content-Type": "text/event-stream" } })
    }
    const settings = { apiKey: "none", baseURL: "http://127.0.0.1:1", fetch }
    const model = name === "anthropic" ? createAnthropic(settings)("claude-sonnet-4-5") : createOpenAI(settings)[name]("gpt-5")
    const generate = async (_, messages) => {
      result.calls++
      return streamText({ model, messages: await convertToModelMessages(messages), maxRetries: 0, onError() {} })
    }
    const request = new Request("http://localhost/", { method: "POST", body: JSON.stringify({ id: "c", ...body }) })
    const text = await (await chatsIn(prefix, options).handle(request, generate)).text()
    await Promise.all(work)
    return { text, ...result }
  },
  inline: (prefix, options, messages) => chatsIn(prefix, options).inlineFiles("c", messages),

  /** Each attempt calls a tool with the number of the finished ones, and waits. It finishes no answer. */
  startRuns(folder) {
    async function* agent(signal, messages, run) {
      const toolCallId = `js${messages.at(-1).parts.filter((part) => part.toolCallId).length}`
      const call = { type: "tool-input-available", toolCallId, toolName: "note", input: {} }
      yield* streamOf([{ type: "start" }, call, { type: "tool-output-available", toolCallId, output: run.data }], signal)
    }
    continuing.runs = createRuns(chatsIn("tests/"), agent, { folder, deadlineSeconds: 7200 })
    return continuing.runs.start()
  },
  async askRuns(prefix, message, data) {
    await chatsIn(prefix, { overlap: "wait" }).answer({ id: "c", messages: [message] }, continuing.runs, { data })
  },
  handOver: () => continuing.runs.handOver({ graceSeconds: 0 }),

  open: (name, api, messages) => void openPage(name, messages, new DefaultChatTransport({ api })),
  begin: (name, method, ...args) => void pages.get(name)[method](...args),
  call: (name, method, ...args) => pages.get(name)[method](...args),
  show(name) {
    const { messages, status, error, calls } = pages.get(name)
    return { messages, status, error: error?.message, calls: calls.length }
  },

  openTab(name, api, headers) {
    const calls = []
    const tools = { locate: (input) => (calls.push(input), "Oslo") }
    const chat = new SharedChat({ id: "c", user: null, api, headers, tools, body: { tone: "dry" }, retrySeconds: 600 })
    tabs.set(name, { chat, calls, close: chat.subscribe(() => {}) })
  },
  act: (name, action, ...args) => tabs.get(name).chat[action](...args),
  sendFile: (name, text, content) => tabs.get(name).chat.send({ text, files: [new File([content], "a.txt", { type: "text/plain" })] }),
  readFile: async (name, url) => (await tabs.get(name).chat.loadFile(url)).text(),
  showTab(name) {
    const { chat, calls } = tabs.get(name)
    return { ...chat.state, error: chat.state.error?.message, calls }
  },
  closeTabs: () => (tabs.forEach(({ close }) => close()), tabs.clear()),

  followList(api) {
    sidebar.list = new ChatList({ user: null, api })
    sidebar.close = sidebar.list.follow((state) => (sidebar.state = state))
  },
  changeList: (method, ...args) => sidebar.list[method](...args),
  showList: () => sidebar.state?.chats?.map(({ id, title, state }) => [id, title, state]),
  closeList: () => sidebar.close(),

  /** Runs an agent with the messages that its page has. */
  runAgent(name, url, initialMessages) {
    const agent = new HttpAgent({ url, threadId: "c", initialMessages })
    agents.set(name, { agent, end: agent.runAgent().then(() => null, String) })
  },
  async showAgent(name, waits) {
    const { agent, end } = agents.get(name)
    return { error: waits && (await end), messages: agent.messages }
  },
  leaveAgent: (name) => agents.get(name).agent.abortRun(),
}

for await (const line of createInterface({ input: process.stdin })) {
  const [name, ...args] = JSON.parse(line)
  process.stdout.write(`${JSON.stringify((await functions[name](...args)) ?? null)}\n`)
}
process.exit()
