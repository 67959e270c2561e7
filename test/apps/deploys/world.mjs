// A model with the API of OpenAI, and the service behind its tools. It records what each server does.
import { EventEmitter, once } from "node:events"
import { createServer } from "node:http"
import { json } from "node:stream/consumers"
import { sleep, until } from "../expect.mjs"

export const steps = 6
export const toolOf = (step) => (step % 2 ? "pay" : "search")
export const textOf = (step) => (step < steps ? `This is step ${step}.` : "All is done.")

// The text of a user message is the ID of its chat.
export class World extends EventEmitter {
  // Each has the server, the chat, the step, the time, and the results that the model has got.
  modelCalls = []
  // Each has the server, the chat, the step, the name, the user, the key, the result and the time.
  toolCalls = []
  // The model of a chat pauses in the middle of this step.
  limits = new Map()
  // The next calls of a chat's model fail in these ways: with a status, or in the middle as "broken" or "overloaded".
  failures = new Map()
  toolMs = () => 0
  stepCount = steps
  // What the model reports at the end of each call.
  usage = undefined

  async listen() {
    const server = createServer(async (request, response) => {
      const [, server, route] = request.url.split("/")
      const body = await json(request).catch(() => {}) // The server can die while it sends.
      if (body) await (route === "tool" ? this.#tool(server, body, response) : this.#model(server, body, response))
    })
    server.keepAliveTimeout = server.requestTimeout = server.headersTimeout = 0
    await once(server.listen(0, "127.0.0.1"), "listening")
    this.url = `http://127.0.0.1:${server.address().port}`
    return this
  }

  lastCall(chat) {
    return this.modelCalls.findLast((call) => call.chat === chat)
  }

  async #model(server, { messages }, response) {
    const { content } = messages.find(({ role }) => role === "user")
    const results = messages.filter(({ role }) => role === "tool").map(({ content }) => content)
    const [chat, step] = [content[0].text ?? content, results.length]
    this.modelCalls.push({ server, chat, step, results, at: performance.now() })
    const failure = this.failures.get(chat)?.shift()
    const error = JSON.stringify({ error: { type: "overloaded_error", message: "Overloaded" } })
    if (typeof failure === "number") {
      return response.writeHead(failure, { "Content-Type": "application/json", "retry-after-ms": "10" }).end(error)
    }
    response.writeHead(200, { "Content-Type": "text/event-stream" })
    const send = (delta, finish_reason = null, usage) => {
      const chunk = { id: "c", object: "chat.completion.chunk", created: 1, model: "script", usage }
      response.write(`data: ${JSON.stringify({ ...chunk, choices: [{ index: 0, delta, finish_reason }] })}\n\n`)
    }
    const [first, ...rest] = textOf(step).split(/(?= )/)
    send({ role: "assistant", content: first })
    if (failure) return sleep(50).then(() => (failure === "broken" ? response.destroy() : response.end(`data: ${error}\n\n`)))
    while (step >= (this.limits.get(chat) ?? Infinity) && !response.destroyed) await sleep(20)
    for (const content of rest) send({ content }), await sleep(50)
    const call = { name: toolOf(step), arguments: JSON.stringify({ chat, step }) }
    const isLast = step >= this.stepCount
    if (!isLast) send({ tool_calls: [{ index: 0, id: `call_${crypto.randomUUID()}`, type: "function", function: call }] })
    send({}, isLast ? "stop" : "tool_calls", this.usage)
    response.end("data: [DONE]\n\n")
  }

  async #tool(server, input, response) {
    const call = { ...input, server, result: `result ${this.toolCalls.length}`, isHeld: false, at: performance.now() }
    this.toolCalls.push(call)
    this.emit("tool", call) // A listener can hold the call.
    await sleep(this.toolMs())
    await until("the release of a tool", () => !call.isHeld)
    response.end(call.result)
  }
}
