// Seeded agents of two turns. Each runs with the AI SDK alone and in a `Site`, and records its prompts and its tools.
import {
  hasToolCall,
  type ModelMessage,
  type PrepareStepFunction,
  stepCountIs,
  type StopCondition,
  streamText,
  tool,
  type ToolSet,
} from "ai"
import { z } from "zod"
import type { GenerateRun } from "../../src/adapters/ai-sdk.ts"
import type { Site } from "./attempts.ts"
import { type Block, Provider, type ProviderName } from "./providers.ts"
import { aborted, deferred, unique } from "./support.ts"

export const unknownText = "The server stopped while this tool was running. It is unknown whether the call took effect."
const unstartedText = "The tool was not started, so the call had no effect."

export interface Script {
  /** The blocks of each step of the first turn. A block is "reasoning", "text", "search", or the name of a tool. */
  steps: string[][]
  /** The steps of the second turn before its text. */
  later?: string[][]
  stop?: "count" | "call" | "tokens" | undefined
  /** `prepareStep` changes the instructions and shortens the messages in the second step, for all later ones. */
  carries?: boolean
  /** It forces the tool pay in the first step. */
  forces?: boolean
  isSequential?: boolean
  denies?: boolean
}

export function scriptOf(seed: number): Script {
  const random = (count: number) => (seed = (seed * 48271 + 11) % 2147483647) % count
  const some = (...names: string[]) => names.filter(() => random(2))
  const call = () => ["pay", "look", "shoot", "fail", "wipe", "invalid", "refund"][random(7)]!
  const calls = () => Array.from({ length: 1 + random(3) }, call)
  const steps = Array.from({ length: 1 + random(3) }, () => [...some("reasoning", "search", "text"), ...calls()])
  return {
    steps: [...steps, [...some("reasoning", "search"), "text"]],
    stop: ([undefined, "count", "call", "tokens"] as const)[random(4)],
    carries: !random(2),
    forces: !random(2),
    isSequential: !random(3),
    denies: !random(3),
    later: [[...some("reasoning", "search"), ...calls()]],
  }
}

// Unlike `site.ended`, it has no deadline of its own, because one wait spans a fault and all attempts of a run.
async function historyAtRest({ mainstem, folder, chats, id }: Site) {
  for await (const { streams } of mainstem.follow(folder, { shallow: true })) if (!streams.length) break
  return chats.history(id)
}

export class ScriptedAgent {
  readonly provider: Provider
  /** The calls whose tools have started. */
  readonly ledger: string[] = []
  /** The points that the first turn has passed: "model STEP BLOCK" and "tool ID". */
  readonly points: string[] = []
  /** The tools of these calls fail as if a crash had interrupted them. */
  interrupted: string[] = []
  /** The tools of these calls fail without a start. */
  unstarted: (toolCallId: string) => boolean = () => false
  readonly #script: Script
  #gate: { point: string; reached: () => void; opened: Promise<void> } | undefined

  constructor(name: ProviderName, script: Script) {
    this.#script = script
    this.provider = new Provider(name, (prompt) => {
      const turn = prompt.includes("question 2") ? 2 : 1
      const step = Math.max(0, ...[...prompt.matchAll(RegExp(`call_${turn}_(\\d)`, "g"))].map(([, n]) => +n! + 1))
      const names = turn === 1 ? script.steps[step]! : (script.later?.[step] ?? ["text"])
      const isForced = /"tool_choice":\{[^}]*"pay"/.test(prompt)
      const blocks = (isForced && !names.includes("pay") ? [...names, "pay"] : names).map((name, i): Block => {
        if (name === "reasoning" || name === "text" || name === "search")
          return { type: name, id: `${name}_${turn}_${step}` }
        const id = `call_${turn}_${step}_${i}`
        return name === "invalid"
          ? { type: "call", id, name: "pay", input: "{" }
          : { type: "call", id, name, input: '{"n":1}' }
      })
      return { blocks, pause: (index, signal) => this.#pass(turn === 1 && `model ${step} ${index}`, signal) }
    })
  }

  /** The first attempt that reaches this point waits there. */
  at(point: string): { reached: Promise<void>; open: () => void } {
    const [reached, opened] = [deferred(), deferred()]
    this.#gate = { point, reached: reached.resolve, opened: opened.promise }
    return { reached: reached.promise, open: opened.resolve }
  }

  readonly generate: GenerateRun = async (_signal, _messages, run) => {
    const { tools, prepareStep, stopWhen, ...rest } = this.#options()
    // The package of 0.3.0 ignores stopWhen.
    return streamText({
      ...rest,
      stopWhen,
      ...(await run.prepare({ tools, prepareStep, stopWhen, idempotent: ["look"] })),
    })
  }

  /** Runs both turns in one process, with the messages that the AI SDK returns as the history. */
  async alone(): Promise<this> {
    const messages: ModelMessage[] = []
    for (const text of ["question 1", "question 2"]) {
      messages.push({ role: "user", content: [{ type: "text", text }] })
      for (;;) {
        const result = streamText({ ...this.#options(), messages: [...messages] })
        messages.push(...(await result.responseMessages))
        const content = (await result.finalStep).content.flatMap((part) =>
          part.type === "tool-approval-request" && !part.isAutomatic
            ? [{ type: "tool-approval-response" as const, approvalId: part.approvalId, approved: !this.#script.denies }]
            : [],
        )
        if (!content.length) break
        messages.push({ role: "tool", content })
      }
    }
    return this
  }

  /** Runs both turns as a user of a site, and returns the history. */
  async converse(site: Site) {
    const server = () => site.servers.find(({ isFrozen, isLeaving }) => !isFrozen && !isLeaving)!
    for (const text of ["question 1", "question 2"]) {
      await site.ask(server(), text)
      for (;;) {
        const answer = (await historyAtRest(site)).messages.at(-1)!
        const parts = answer.parts.map((part) =>
          "approval" in part && part.state === "approval-requested"
            ? { ...part, state: "approval-responded", approval: { ...part.approval, approved: !this.#script.denies } }
            : part,
        )
        if (parts.every((part, i) => part === answer.parts[i])) break
        await site.post(server(), { messages: [{ ...answer, parts }], mainstem: { answerId: unique() } })
      }
    }
    return historyAtRest(site)
  }

  #options() {
    const { stop, carries, forces, isSequential } = this.#script
    const inputSchema = z.object({ n: z.number() })
    const execute = async (
      _: unknown,
      { toolCallId, abortSignal }: { toolCallId: string; abortSignal?: AbortSignal },
    ) => {
      if (this.unstarted(toolCallId)) throw unstartedText as unknown as Error
      this.ledger.push(toolCallId)
      await this.#pass(toolCallId.startsWith("call_1") && `tool ${toolCallId}`, abortSignal)
      if (this.interrupted.includes(toolCallId)) throw unknownText as unknown as Error
      return { done: toolCallId }
    }
    const plain = tool({ inputSchema, execute })
    const image = { type: "file", mediaType: "image/png", data: { type: "data", data: "iVBORw0KGgo=" } } as const
    const tools: ToolSet = {
      web_search: this.provider.search,
      pay: plain,
      look: plain,
      wipe: plain,
      refund: plain,
      shoot: tool({ inputSchema, execute, toModelOutput: () => ({ type: "content", value: [image] }) }),
      fail: tool({
        inputSchema,
        execute: (...args) => execute(...args).then<string>(() => Promise.reject(new Error("no"))),
      }),
    }
    const prepareStep: PrepareStepFunction<ToolSet> = ({ stepNumber, steps, messages }) => {
      const isFirst = !stepNumber && messages.length === 1
      const summary = steps.map((step) => [step.text, step.toolCalls.length, step.finishReason].join(" ")).join()
      if (forces && isFirst) return { toolChoice: { type: "tool", toolName: "pay" } }
      if (!carries || stepNumber !== 1) return { maxOutputTokens: 100 + stepNumber }
      return {
        instructions: `After ${summary}`,
        messages: [{ role: "user", content: "In short" }, ...messages.slice(1)],
      }
    }
    const conditions: Record<string, StopCondition<ToolSet>> = {
      count: stepCountIs(2),
      call: hasToolCall("shoot", "look"),
      tokens: ({ steps }) => steps.reduce((sum, { usage }) => sum + usage.totalTokens!, 0) >= 20,
    }
    return {
      model: this.provider.model,
      instructions: "Help.",
      tools,
      prepareStep,
      stopWhen: stop ? conditions[stop]! : stepCountIs(9),
      toolApproval: { refund: "user-approval", wipe: "denied" } as const,
      toolCallConcurrency: isSequential ? 1 : undefined,
      maxRetries: 0,
      onError() {},
    }
  }

  async #pass(point: string | false, signal: AbortSignal | undefined): Promise<void> {
    if (point) this.points.push(point)
    const gate = this.#gate
    if (gate?.point !== point) return
    this.#gate = undefined
    gate.reached()
    await Promise.race([gate.opened, aborted(signal!)])
    signal!.throwIfAborted()
  }
}
