// Calls the loop of the AI SDK for `createChatHandler`, always with the options of `run.prepare`.
import * as ai from "ai"
import type { ToolSet, UIMessage } from "ai"
import { InvalidRequestError } from "../../errors.ts"
import { isFields } from "../format/fields.ts"
import type { Answer, Generate, ModelRun } from "../run/model-call.ts"
import { modelMessagesOf, type PrepareOptions } from "../run/prepare.ts"

/** The argument of the option `agent` of `createChatHandler`. */
export type AgentRun = Omit<ModelRun<UIMessage, Record<string, unknown>>, "prepare" | "save"> & {
  user: string
  messages: UIMessage[]
}

type LoopAgent = { version: "agent-v1"; stream: (options: never) => unknown }

type StreamOptions<T extends ToolSet> = Parameters<typeof ai.streamText<T>>[0]

/** The result of the option `agent` of `createChatHandler`. */
export type AgentCall<T extends ToolSet = ToolSet> =
  | (Omit<StreamOptions<T>, "messages" | "prompt" | "abortSignal"> & {
      idempotent?: readonly string[]
      call?: (options: StreamOptions<T>) => Answer | Promise<Answer>
    })
  | LoopAgent
  | { agent: LoopAgent; idempotent?: readonly string[]; options?: unknown; experimental_steering?: unknown }

type Call = PrepareOptions<ToolSet> & Record<string, unknown>
type Result = ReturnType<typeof ai.streamText>

/** The parts of a `ToolLoopAgent` that versions 6 and 7 of the AI SDK have. */
interface Agent {
  tools?: ToolSet
  settings: { prepareCall?: (call: Call) => Call | undefined | Promise<Call | undefined> }
  stream: (options: object) => Promise<Result>
}

// The default of a `ToolLoopAgent`.
const defaultSteps = 20

/** Returns the function of the runs. */
export function generateOf(agent: (run: AgentRun) => unknown): Generate {
  return async (signal, messages, run) => {
    const { user } = (run.data ?? {}) as { user?: unknown }
    if (typeof user !== "string") throw new InvalidRequestError("The run has no user. Start it with data: { user }.")
    const given = await agent(Object.assign(run, { user, messages }) as unknown as AgentRun)
    const call = (isAgent(given) ? { agent: given } : given) as Call
    if (!isFields(call) || !(call.model || isAgent(call.agent))) {
      throw new InvalidRequestError(
        "agent must return the options of streamText with a model, or a ToolLoopAgent. Do not call streamText yourself.",
      )
    }
    const taken = ["messages", "prompt", "abortSignal"].find((name) => call[name] !== undefined)
    if (taken) throw new InvalidRequestError(`agent has returned ${taken}, which the package sets. Remove it.`)
    return call.model ? streamOptions(call, run) : streamAgent(call, signal, messages, run)
  }
}

function isAgent(value: unknown): value is Agent {
  return isFields(value) && value.version === "agent-v1" && isFields(value.settings)
}

// Before version 7, the AI SDK ignores this option, so the tool would run without an approval.
function checkApproval({ toolApproval }: Call): void {
  if (!toolApproval || converter()) return
  throw new InvalidRequestError(
    "toolApproval needs version 7 of the AI SDK. Upgrade ai. With version 6, you can set needsApproval in the tool instead.",
  )
}

async function streamOptions({ idempotent, call, ...own }: Call, run: ModelRun): Promise<Answer> {
  checkApproval(own)
  // Before version 7, `streamText` knows only the other name.
  if (!converter()) own.system ??= own.instructions
  const prepared = await run.prepare({ ...own, idempotent, stopWhen: own.stopWhen ?? ai.stepCountIs(defaultSteps) })
  const options = { ...(own as { model: ai.LanguageModel }), ...prepared }
  return call ? (call as (options: object) => Answer)(options) : answerOf(ai.streamText(options), prepared.tools)
}

// The agent's own `prepareCall` can replace its tools and hooks, so the protection is added after it.
async function streamAgent(call: Call, abortSignal: AbortSignal, history: UIMessage[], run: ModelRun): Promise<Answer> {
  const { agent, idempotent, ...more } = call as Call & { agent: Agent }
  const ignored = Object.keys(more).find((name) => !["options", "experimental_steering"].includes(name))
  if (ignored)
    throw new InvalidRequestError(`agent has returned ${ignored} beside an agent. Pass it to its constructor.`)
  let { tools = {} } = agent
  const messages = await modelMessagesOf(history, tools)
  async function prepareCall(given: Call): Promise<Call> {
    const own = (await agent.settings.prepareCall?.(given)) ?? given
    if (own.messages !== messages || own.prompt !== undefined) {
      throw new InvalidRequestError("prepareCall has changed the messages. Change them in prepareStep instead.")
    }
    checkApproval(own)
    const prepared = await run.prepare({ ...own, idempotent })
    tools = prepared.tools
    return { ...own, ...prepared }
  }
  // The application can share its agent between runs.
  const settings = { value: { ...agent.settings, prepareCall } }
  const result = await (Object.create(agent, { settings }) as Agent).stream({ ...more, messages, abortSignal })
  return answerOf(result, tools)
}

// Version 7 has replaced the method of the result with a function. A bundler would refuse its name for an earlier one.
function converter(): typeof ai.toUIMessageStream | undefined {
  return Reflect.get(ai, "toUIMessageStream")
}

function answerOf(result: Result, tools: ToolSet): Answer {
  const convert = converter()
  if (!convert) return result
  return { toUIMessageStream: (options?: object) => convert({ ...options, stream: result.stream, tools }) }
}
