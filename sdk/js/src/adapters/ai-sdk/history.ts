import { readUIMessageStream, type UIMessage, type UIMessageChunk } from "ai"
import { ConflictError, ignore, InvalidRequestError, NotFoundError } from "../../errors.ts"
import type { Mainstem } from "../../mainstem.ts"
import { noop, valuesOf } from "../../streams.ts"
import { jsonOf } from "../recording.ts"
import { type Answers, startOf } from "./answers.ts"

/** The body that `useChat` sends. */
export interface ChatRequest<M extends UIMessage = UIMessage> {
  id: string
  messages: M[]
  trigger?: string | undefined
  messageId?: string | undefined
}

export interface HistoryPage<M extends UIMessage = UIMessage> {
  /** The messages for `useChat`, oldest first. They omit a running answer. */
  messages: M[]
  /** The option `before` for the older page, or `undefined` if there is none. */
  before: string | undefined
  /** An answer to the last message is running. Pass this value as `resume` to `useChat`. */
  isAnswering: boolean
}

export interface PageOptions {
  before?: string | null | undefined
  /** The number of questions, each with its answer. Default: 25. */
  limit?: number
}

/** The start of an answer. Its message is a question, or an answer that the page has continued with tool results. */
interface Turn {
  turn: string
  message: UIMessage
  /** The chat already has a message with this ID. The turn replaces it and all later ones. */
  replaces?: boolean
  /** Turns that have started later precede this one in the stream. */
  isLate?: boolean
}

/** The finished answer of a turn. It can follow later turns, because a new question stops the answer before it. */
interface Reply {
  replyTo: string
  message: UIMessage
}

interface Step {
  turn: Turn
  messages: UIMessage[]
  /** The turn needs an answer, and the history has none. */
  lacksReply: boolean
  /** Where the next page begins. */
  cursor: string
}

/** The questions and answers of one chat. The stream only grows, and a reader omits what was replaced. */
export class History {
  readonly name: string
  readonly #mainstem: Mainstem
  readonly #answerOf: (id: string) => string

  constructor(mainstem: Mainstem, answers: Answers) {
    this.name = `${answers.folder}messages`
    this.#mainstem = mainstem
    this.#answerOf = answers.nameOf
  }

  /** Stores the last message of a request. */
  async addTurn(id: string, { messages, trigger, messageId }: ChatRequest, isLate: boolean): Promise<void> {
    const message = messages.at(-1)!
    const mayReplace = trigger === "regenerate-message" || !!messageId || message.role === "assistant"
    const replaces = mayReplace && (await this.#has(message.id))
    if (!replaces) await this.#addResults(messages.at(-2))
    await this.#append({ turn: id, message, replaces, ...(isLate && { isLate }) })
  }

  async addReply(id: string, message: UIMessage): Promise<void> {
    await this.#append({ replyTo: id, message })
  }

  /** Returns the earlier answer that a recent answer continues, if any. */
  async continuedBy(id: string): Promise<UIMessage | undefined> {
    const page = await this.#mainstem.page<Turn | Reply>(this.name, { limit: 8 }).catch(ignore(NotFoundError))
    const message = page?.messages.find((entry) => "turn" in entry && entry.turn === id)?.message
    return message?.role === "assistant" ? message : undefined
  }

  async page({ before, limit = 25 }: PageOptions): Promise<HistoryPage> {
    if (!(limit >= 1)) throw new InvalidRequestError("limit is invalid. Pass a number of at least 1.")
    const steps: Step[] = []
    let hasOlder = false
    for await (const step of this.#steps(before || undefined)) {
      hasOlder = steps.length >= limit
      if (hasOlder) break
      steps.push(step)
    }
    // The writer of such an answer is still running, or has died. The stream of the answer has its tokens.
    let isAnswering = false
    const complete = async ({ turn, messages, lacksReply }: Step, i: number) => {
      const info = lacksReply ? await this.#mainstem.info(this.#answerOf(turn.turn)) : undefined
      if (!info) return messages
      if (info.closed || i > 0 || before) return merge(turn.message, await this.#readAnswer(turn))
      isAnswering = true
      return messages
    }
    const messages = (await Promise.all(steps.map(complete))).reverse().flat()
    return {
      messages: before ? messages.map(settleTools) : settleEarlierTools(messages),
      before: hasOlder ? steps.at(-1)!.cursor : undefined,
      isAnswering,
    }
  }

  // The end of an answer must not bring a deleted chat back.
  async #append(entry: Turn | Reply): Promise<void> {
    try {
      await this.#mainstem.append(this.name, jsonOf(entry), { create: false })
    } catch (error) {
      // A deleted history that has forks keeps its name, so no question can create it again.
      const isBlocked = "turn" in entry && error instanceof NotFoundError && error.reason === "STREAM_GONE"
      if (isBlocked) throw new ConflictError(`${this.name} is deleted and has forks. Use a new chat.`, { cause: error })
      ignore(NotFoundError)(error)
    }
  }

  // The page can complete the tool calls of an answer without a request. They then arrive with the next question.
  async #addResults(answer: UIMessage | undefined): Promise<void> {
    const calls = new Map(answer?.parts.flatMap((part) => ("toolCallId" in part ? [[part.toolCallId, part]] : [])))
    if (!calls.size) return
    const last = await this.#steps().next()
    const stored = last.done ? undefined : last.value.messages.at(-1)
    if (last.done || !stored || stored.id !== answer?.id) return
    const parts = stored.parts.map((part) => {
      const isOpen = "toolCallId" in part && (part.state === "input-available" || part.state === "approval-requested")
      const call = isOpen ? calls.get(part.toolCallId) : undefined
      return isOpen && call && call.state !== part.state ? call : part
    })
    if (parts.some((part, i) => part !== stored.parts[i])) await this.addReply(last.value.turn.turn, { ...stored, parts })
  }

  async #has(messageId: string): Promise<boolean> {
    for await (const { messages } of this.#steps()) if (messages.some(({ id }) => id === messageId)) return true
    return false
  }

  // Returns the turns that no later one has replaced, newest first. A cursor has the last turn of a page, and an offset
  // after this turn and after the replies to all earlier ones.
  async *#steps(cursor = "now"): AsyncGenerator<Step, void> {
    const [start, lastReturned] = cursor.split("~")
    const replies = new Map<string, { message: UIMessage; offset: string }>()
    let isSkipping = lastReturned !== undefined
    let next: Turn | undefined
    for await (const [entry, offset] of this.#entries(start)) {
      if ("replyTo" in entry) {
        if (!replies.has(entry.replyTo)) replies.set(entry.replyTo, { message: entry.message, offset })
        continue
      }
      const reply = replies.get(entry.turn)?.message
      replies.delete(entry.turn)
      const all = merge(entry.message, reply)
      const replaced = all.findIndex(({ id }) => id === next?.message.id)
      if (isSkipping ? entry.turn !== lastReturned : replaced < 0 && next?.replaces) continue
      const lacksReply = !reply && replaced < 0 && next?.message.role !== "assistant"
      next = entry
      if (!isSkipping && replaced !== 0) {
        const [latest] = replies.values()
        const messages = replaced < 0 ? all : all.slice(0, replaced)
        yield { turn: entry, messages, lacksReply, cursor: `${latest?.offset ?? offset}~${entry.turn}` }
      }
      isSkipping = false
    }
  }

  // Returns the entries backwards, each with an offset after it and after all entries that are still to come.
  async *#entries(before: string | undefined): AsyncGenerator<[Turn | Reply, string]> {
    const late: [Turn, string][] = []
    while (before !== undefined) {
      const page = await this.#mainstem
        .page<Turn | Reply>(this.name, { before, limit: 64 })
        .catch(ignore(NotFoundError))
      if (!page) return
      for (const entry of page.messages.reverse()) {
        if ("turn" in entry && entry.isLate) {
          late.push([entry, late[0]?.[1] ?? page.offset])
          late.sort(([a], [b]) => startOf(b.turn) - startOf(a.turn))
          continue
        }
        while ("turn" in entry && late[0] && startOf(late[0][0].turn) > startOf(entry.turn)) yield late.shift()!
        yield [entry, late[0]?.[1] ?? page.offset]
      }
      before = page.before
    }
    yield* late
  }

  async #readAnswer({ turn, message }: Turn): Promise<UIMessage | undefined> {
    const builder = new MessageBuilder(turn, message)
    const read = async () => {
      for await (const chunk of this.#mainstem.messages<UIMessageChunk>(this.#answerOf(turn), { live: false })) {
        builder.add(chunk)
      }
    }
    await read().catch(ignore(NotFoundError))
    return builder.end()
  }
}

/** Builds the message of an answer from its chunks, as `useChat` does. */
export class MessageBuilder {
  readonly id: string
  readonly #result: Promise<UIMessage>
  #chunks: ReadableStreamDefaultController<UIMessageChunk> | undefined
  // The AI SDK copies the whole message for each chunk, so it gets consecutive deltas as one.
  #last: UIMessageChunk | undefined
  #isInterrupted = false

  /** If the last message of the chat is an answer, the chunks continue it. */
  constructor(id: string, last: UIMessage) {
    const message: UIMessage = last.role === "assistant" ? structuredClone(last) : { id, role: "assistant", parts: [] }
    const stream = new ReadableStream<UIMessageChunk>({
      start: (controller) => void (this.#chunks = controller),
      cancel: () => (this.#chunks = undefined),
    })
    this.id = message.id
    const build = async () => {
      let result = message
      for await (result of valuesOf(readUIMessageStream({ message, stream, onError: noop })));
      return result
    }
    this.#result = build()
  }

  add(chunk: UIMessageChunk): void {
    this.#isInterrupted ||= chunk.type === "abort" || chunk.type === "error"
    if (this.#last && appendDelta(this.#last, chunk)) return
    if (this.#last) this.#chunks?.enqueue(this.#last)
    // The AI SDK changes the chunks of data parts.
    this.#last = { ...chunk }
  }

  async end(isInterrupted = false): Promise<UIMessage> {
    if (this.#last) this.#chunks?.enqueue(this.#last)
    this.#chunks?.close()
    this.#chunks = undefined
    const message = await this.#result
    return isInterrupted || this.#isInterrupted ? settleTools(message) : message
  }
}

function appendDelta(to: UIMessageChunk, chunk: UIMessageChunk): boolean {
  if (to.type === "tool-input-delta" && chunk.type === to.type && chunk.toolCallId === to.toolCallId) {
    to.inputTextDelta += chunk.inputTextDelta
    return true
  }
  if (!("delta" in to && "delta" in chunk) || chunk.type !== to.type || chunk.id !== to.id) return false
  to.delta += chunk.delta
  to.providerMetadata = chunk.providerMetadata ?? to.providerMetadata
  return true
}

/** Ends the tool calls without a result in all messages but the last, which the page can still complete. */
export function settleEarlierTools<M extends UIMessage>(messages: M[]): M[] {
  return messages.map((message, i) => (i < messages.length - 1 ? settleTools(message) : message))
}

// Models reject a tool call without a result, so it gets an error. A call whose input is incomplete is omitted.
function settleTools<M extends UIMessage>(message: M): M {
  const parts = message.parts.flatMap((part): UIMessage["parts"] => {
    if (!("toolCallId" in part)) return [part]
    if (part.state === "input-streaming") return []
    const isRunning =
      part.state === "input-available" || (part.state === "approval-responded" && part.approval?.approved)
    if (!isRunning) return [part]
    return [
      { ...part, state: "output-error", errorText: "The tool call was interrupted." } as UIMessage["parts"][number],
    ]
  })
  return { ...message, parts }
}

function merge(message: UIMessage, reply: UIMessage | undefined): UIMessage[] {
  if (!reply?.parts.some(({ type }) => type !== "step-start")) return [message]
  return reply.id === message.id ? [reply] : [message, reply]
}
