// The function of the application that answers, and its arguments.
import type { TextStreamPart, ToolSet, UIMessage, UIMessageChunk } from "ai"
import * as ai from "ai"
import type { Recording } from "../../adapters/recording.ts"
import { guarded, isOutage, report, throwToHandler } from "../../adapters/shared.ts"
import { noop } from "../../streams.ts"
import { type Puller, pullerOf, type Source } from "../../writer.ts"
import { withoutCutReferences, withoutSeamReferences } from "../format/cut-step.ts"
import { requestToGoOn } from "../format/endings.ts"
import { denyEarlierApprovals, omitEmptySteps, settleEarlierTools } from "../format/messages.ts"
import { readableMessage } from "../format/input/readable.ts"
import { type InterruptedCall, interruptedOf } from "../format/progress.ts"
import { approvedOf, withUnknownOutcomes } from "../format/results.ts"
import { joinSeams } from "../format/seams.ts"
import type { Chat } from "../store/chat.ts"
import { Context } from "../store/context.ts"
import type { Attempt, ModelCall } from "./attempt-interface.ts"
import type { LateResults } from "./late-results.ts"
import { plainOptions, type Prepared, type PrepareOptions } from "./prepare.ts"
import { sourceOf, withFewerPreviews, withoutFiles, withStart } from "./sources.ts"
import type { PassOptions, Steering, SteeringMessages } from "./steering.ts"
import type { Turn } from "./turn.ts"

/** The result of `streamText`, or the chunks of a UI message. */
export type Answer = { toUIMessageStream: () => Source<UIMessageChunk> } | Source<UIMessageChunk>

interface Result {
  toUIMessageStream?: (options?: object) => Source<UIMessageChunk>
  stream?: ReadableStream<TextStreamPart<ToolSet>>
}

/** The answer for which `generate` is called. It is the third argument of `generate`. */
export interface ModelRun<M extends UIMessage = UIMessage, D = unknown> {
  /** The ID of the answer, for `chats.stop`. */
  answerId: string
  /**
   * With `overlap: "steer"`, passes the user messages that arrive during this answer to the model, from
   * whichever server receives them. It takes a steering object of version 7 of the AI SDK, and returns it.
   * [The guide](guides/chats.md#send-a-message-during-an-answer) has a whole example.
   */
  steer: <S extends Steering>(steering: S) => S
  /** The body of the request, with the fields that you have added in the browser. */
  body: Record<string, unknown>
  /** Whether the history has messages before those that the model gets. */
  hasOlder: boolean
  /**
   * Adds older turns from the history, and returns all messages for the model. Call it if `run.hasOlder` is
   * true and your model needs more.
   *
   * ```ts
   * const all = run.hasOlder ? await run.loadOlder() : messages
   * ```
   */
  loadOlder: (options?: {
    /**
     * The number of turns to add. `Infinity` loads the whole chat. One call adds at most
     * [`maxContextBytes`](#createchats).
     *
     * @defaultValue `50`.
     */
    limit?: number
  }) => Promise<M[]>
  /** The prefix and the escaped ID of the chat. */
  chat: string
  /**
   * The number of this attempt, from 1. Only a run of `createRuns` has several. The first call of your
   * function [can have a higher number](chat-behaviour.md#what-can-happen-twice).
   */
  attempt: number
  /** The option [`data`](#data) of the request. With `createRuns`, it has passed through JSON. */
  data: D
  /** The [tool calls that were running](chat-behaviour.md#interrupted-tools) when the last attempt ended. */
  interrupted: InterruptedCall[]
  /**
   * Waits until all chunks so far are stored, and makes the next attempt keep them. You need it only if your
   * function is a generator. The next attempt normally keeps the chunks up to the last tool call, tool
   * result or finished step. A loop without tools should call `save` after each of its steps.
   */
  save: () => Promise<void>
  /**
   * Returns options for `streamText`. With them, a tool starts only when its call is stored, and the next
   * step begins only when its result is stored. A tool that has finished therefore never runs again in a
   * later attempt. With `createRuns`, an answer [fails](#tools-in-a-run-that-continues) if its tools lack these options.
   *
   * ```ts
   * const options = await run.prepare({ tools, stopWhen: stepCountIs(20) })
   * const result = streamText({ model, ...options })
   * ```
   *
   * For a `ToolLoopAgent`, pass `tools`, `prepareStep` and `stopWhen` to its constructor, and `messages` and
   * `abortSignal` to `stream`.
   *
   * The model also gets the result of a tool that
   * [finishes just after a stop](chat-behaviour.md#a-stop-while-a-tool-runs). So a tool should throw if the
   * abort has cut its work.
   *
   * A later attempt gets the messages and the steps, but
   * [not all state of the loop](chat-behaviour.md#what-a-later-attempt-gets).
   */
  prepare: <T extends ToolSet = Record<never, never>>(options?: PrepareOptions<T>) => Promise<Prepared<T>>
}

export type Generate = (signal: AbortSignal, messages: UIMessage[], run: ModelRun) => Answer | Promise<Answer>

interface Parts {
  chat: Chat
  turn: Turn
  steering: SteeringMessages
  late: LateResults
  pass: PassOptions
  recording: Recording<UIMessageChunk>
  attempt: Attempt | undefined
  data: unknown
  /** Reports whether the run has not begun to end. */
  isCurrent: () => boolean
  /** Is called just before `generate`, and for each of its chunks that is held back. */
  onCall: () => void
}

/** Calls `generate`, and returns its chunks. Its `abortSignal` is the signal of the recording, which a stop aborts. */
export async function callModel(generate: Generate, parts: Parts): Promise<Puller<UIMessageChunk>> {
  const { chat, turn, attempt, recording, isCurrent, onCall } = parts
  const { signal } = recording
  let loaded: [UIMessage[], ModelRun]
  const call: ModelCall = {
    async load() {
      try {
        loaded = await fromStore(parts, argumentsOf(parts))
        return signal.aborted ? undefined : loaded[0]
      } catch (error) {
        return signal.aborted ? undefined : throwToHandler(error)
      }
    },
    async start(onError) {
      onCall()
      const answer = await generate(signal, ...loaded)
      const isOfFramework = isResult(answer)
      const source = parts.late.follow(pullerOf(isOfFramework ? chunksOf(answer, onError) : answer))
      const extract = (chunk: UIMessageChunk) => recording.waitFor(chat.files.extract(chunk))
      const chunks = withStart(turn.storesFiles ? withoutFiles(source, extract, isCurrent) : source)
      return {
        ...chunks,
        isOfFramework,
        runsAhead: isOfFramework || "getReader" in answer,
        runsTools: runsTools(answer),
      }
    },
  }
  const source = attempt ? await attempt.answer(call) : (await call.load()) && (await call.start())
  return withFewerPreviews(source ?? sourceOf([]), onCall)
}

function isResult(answer: Answer): answer is Exclude<Answer, Source<unknown>> {
  return "toUIMessageStream" in answer || ("stream" in answer && "consumeStream" in answer)
}

// Versions 5 to 7 keep the tools in a field that their types omit. Without it, the first event of a call decides.
function runsTools(answer: Answer): boolean | undefined {
  const { tools } = answer as { tools?: ToolSet }
  return tools && Object.values(tools).some((tool) => !!tool?.execute)
}

// `messageMetadata` gets each part. The option `onError` would also replace the texts that the user and the model get.
function chunksOf(result: Result, onError?: (error: unknown) => void): Source<UIMessageChunk> {
  const messageMetadata = ({ part }: { part: TextStreamPart<ToolSet> }) =>
    part.type === "error" ? onError!(part.error) : undefined
  const options = onError && { messageMetadata }
  // Version 7 deprecates the method. Versions 5 and 6 lack the function, whose import would fail their builds.
  if (result.toUIMessageStream) return result.toUIMessageStream(options)
  return Reflect.get(ai, "toUIMessageStream")({ stream: result.stream!, ...options })
}

// Waits for a read that the model needs. If the nodes are away, the next attempt repeats it.
function fromStore<T>({ recording, attempt }: Parts, read: Promise<T>): Promise<T> {
  return recording.waitFor(read).catch((error: unknown) => {
    if (isOutage(error)) attempt?.leaveAfter(error)
    throw error
  })
}

// Returns the messages and the run for `generate`.
async function argumentsOf(parts: Parts): Promise<[UIMessage[], ModelRun]> {
  const { chat, turn, steering, late, pass, recording, attempt, data } = parts
  const { id, request, context = new Context(chat, []) } = turn
  const { files, options } = chat
  const interrupted = interruptedOf(attempt?.taken?.kept)
  const onError = (error: unknown) => report(error, options)
  const prompt = async () => {
    const stored = context.messages
    let messages = (await attempt?.messagesAfter(stored)) ?? stored
    if (context.endsAtLimit && messages === stored) messages = settleEarlierTools([...stored, requestToGoOn])
    messages = messages.map(joinSeams).map(withoutSeamReferences)
    const whole = messages.map((message, i) => (i < messages.length - 1 ? withoutCutReferences(message) : message))
    const repaired = omitEmptySteps(denyEarlierApprovals(whole)).map(withUnknownOutcomes)
    return (await files.inline(repaired, files.room(), recording.signal)).map((one) => readableMessage(one, options))
  }
  // A discarded steering message can be the only thing to which the model has to respond, so the first step needs it.
  // So does a message that has waited for an approval.
  if (attempt?.taken || turn.hasSteering) await steering.load()
  let messages = await prompt()
  late.approved = approvedOf(messages.at(-1)).map(({ toolCallId }) => toolCallId)
  const run: ModelRun = {
    answerId: id,
    chat: chat.name,
    body: { ...request },
    hasOlder: context.hasOlder,
    attempt: attempt?.number ?? 1,
    data: attempt ? attempt.data : data,
    interrupted,
    loadOlder: guarded(options, async ({ limit }: { limit?: number } = {}) => {
      await fromStore(parts, context.loadOlder(limit))
      run.hasOlder = context.hasOlder
      messages = await fromStore(parts, prompt())
      return messages
    }),
    steer(target) {
      steering.pass(target, pass).catch(onError)
      return target
    },
    save: () => attempt?.save() ?? recording.stored().catch(noop),
    async prepare(more = {}) {
      // A call that was repeated meanwhile has a result in place of its error.
      const load = () => (interrupted.length ? fromStore(parts, prompt()) : messages)
      const plain = await plainOptions(load, recording.signal, more)
      const prepared = attempt ? await attempt.prepare(plain, more) : plain
      return { ...prepared, tools: late.watch(prepared.tools) }
    },
  }
  return [messages, run]
}
