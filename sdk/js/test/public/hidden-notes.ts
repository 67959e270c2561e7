// An agent with a secret, and a search for it.
import { inspect } from "node:util"
import { jsonSchema, type ModelMessage, stepCountIs, streamText, type ToolSet, type UIMessageChunk } from "ai"
import { MockLanguageModelV3 } from "ai/test"
import type { GenerateRun } from "../../src/adapters/ai-sdk.ts"
import type { Mainstem } from "../../src/index.ts"
import type { Server, Site } from "./attempts.ts"
import { aborted, all, deferred, streamOf } from "./support.ts"

export const secret = "key-of-the-bank"

/** Returns the text of each stream of a folder that a client can read. */
export async function textsOf(mainstem: Mainstem, prefix: string): Promise<[name: string, text: string][]> {
  const read = async (name: string) => (await mainstem.fetch(`${mainstem.url(name)}?offset=-1`)).text()
  const streams = await all(mainstem.list(prefix))
  return Promise.all(streams.map(async ({ name }) => [name.slice(prefix.length), await read(name)]))
}

export async function streamsWith(mainstem: Mainstem, prefix: string, text: string): Promise<string[]> {
  return (await textsOf(mainstem, prefix)).flatMap(([name, content]) => (content.includes(text) ? name : []))
}

/** Calls a tool in each of three steps, and then finishes. The third call never returns. */
export class Clerk {
  /** What `prepareStep` returns for step 1. */
  settings: (messages: ModelMessage[]) => object = () => ({ instructions: secret })
  output: unknown = "done"
  source: string | undefined
  /** The application replaces each result in the stream. */
  isRedacted = false
  /** The steps for which `prepareStep` was called. */
  readonly asked: number[] = []
  /** In the last step, the model or `prepareStep` has got the secret. */
  hasSecret = false
  readonly #reached = deferred()
  #count = 0

  readonly generate: GenerateRun = async (signal, _, run) => {
    const model = new MockLanguageModelV3({
      doStream: ({ prompt }) => {
        const isLast = ++this.#count > 3
        this.hasSecret ||= isLast && JSON.stringify(prompt).includes(secret)
        const source = { type: "source", sourceType: "url", id: "s", url: this.source }
        const call = { type: "tool-call", toolCallId: `c${this.#count}`, toolName: "look", input: "{}" }
        const usage = { inputTokens: { total: 1 }, outputTokens: { total: 1 } }
        const end = { type: "finish", usage, finishReason: { unified: isLast ? "stop" : "tool-calls" } }
        const parts = [...(this.source ? [source] : []), ...(isLast ? [] : [call]), end]
        return Promise.resolve({ stream: streamOf(...(parts as never[])) })
      },
    })
    const execute = async () => {
      if (this.#count < 3) return this.output
      this.#reached.resolve()
      await aborted(signal)
      throw new Error("The server has stopped.")
    }
    const tools: ToolSet = { look: { inputSchema: jsonSchema({ type: "object" }), execute } }
    const options = await run.prepare({
      tools,
      stopWhen: stepCountIs(9),
      prepareStep: ({ stepNumber, steps, messages }) => {
        this.asked.push(stepNumber)
        this.hasSecret ||= stepNumber === 3 && inspect(steps, { depth: 9 }).includes(secret)
        return stepNumber === 1 ? this.settings(messages) : {}
      },
    })
    const transform = (chunk: UIMessageChunk, next: TransformStreamDefaultController<UIMessageChunk>) =>
      next.enqueue(this.isRedacted && "output" in chunk ? { ...chunk, output: "redacted" } : chunk)
    const result = streamText({ model, onError() {}, ...options })
    return result.toUIMessageStream().pipeThrough(new TransformStream({ transform }))
  }

  /** Starts a run, and lets its server crash in the third call. It returns the ID of the run. */
  async crashOn(site: Site, server: Server): Promise<string> {
    const id = await site.ask(server)
    await this.#reached.promise
    await site.crash(server)
    return id
  }
}
