// Passes the waiting messages with `asks: "steer"` to the model of a run. The events of the answer show which of them
// it has taken. The others keep waiting, so none is lost or doubled.
import {
  convertToModelMessages,
  type FileUIPart,
  type TextUIPart,
  type UIMessageChunk,
  type UserModelMessage,
} from "ai"
import { answerTimes } from "../../times.ts"
import { filesOf } from "../format/file-parts.ts"
import { readableMessage } from "../format/input/readable.ts"
import { messagesOf } from "../log/tree.ts"
import type { Chat } from "../store/chat.ts"

/** The result of `experimental_createSteering` of the AI SDK. */
export interface Steering {
  /** Passes a user message to the running model. */
  steer: (message: UserModelMessage, options: { id: string }) => unknown
}

export interface PassOptions {
  /** Reports whether the log has the run, and its model is running. */
  isLogged: () => Promise<boolean>
  signal: AbortSignal
}

export class SteeringMessages {
  readonly #chat: Chat
  readonly #runId: string
  readonly #room: ReturnType<Chat["files"]["room"]>
  readonly #kept: Set<string>
  readonly #loaded = new Map<string, UserModelMessage>()
  // The stored parts of the messages that have files, by their ID.
  readonly #parts = new Map<string, (TextUIPart | FileUIPart)[]>()

  /** `kept` has the events of the earlier attempts. */
  constructor(chat: Chat, runId: string, kept: UIMessageChunk[] = []) {
    this.#chat = chat
    this.#runId = runId
    this.#room = chat.files.room()
    this.#kept = new Set(kept.flatMap((event) => (event.type === "steering-message" ? [event.id] : [])))
  }

  /** Reads the messages that wait, and returns the offset of the log. */
  load(): Promise<string | undefined> {
    return this.#chat.read(async (log) => {
      for (const { id, entry, asks } of log.state.run?.id === this.#runId ? (log.state.waiting ?? []) : []) {
        if (asks !== "steer" || this.#kept.has(id) || this.#loaded.has(id)) continue
        const [stored] = await messagesOf(log, [{ entry }])
        const inlined = await this.#chat.files.inline(stored ? [stored] : [], this.#room)
        const [message] = await convertToModelMessages(inlined.map((one) => readableMessage(one, this.#chat.options)))
        if (this.#room.isExceeded) break // With its own answer, the user message gets all its files.
        if (stored && filesOf(stored).length) {
          this.#parts.set(
            id,
            stored.parts.filter((part) => part.type === "text" || part.type === "file"),
          )
        }
        if (message?.role === "user") this.#loaded.set(id, message)
      }
      return log.offset
    })
  }

  /** Passes the loaded messages at once, and then follows the log. */
  async pass(steering: Steering, { isLogged, signal }: PassOptions): Promise<void> {
    const passed = new Set<string>()
    const passDue = () => {
      for (const [id, message] of this.#loaded) if (!passed.has(id) && passed.add(id)) steering.steer(message, { id })
    }
    passDue()
    while ((await isLogged()) && !this.#room.isExceeded) {
      const offset = await this.load()
      passDue()
      await this.#chat.waitForChange(offset, answerTimes.orderMs, signal)
    }
  }

  /**
   * The chunk repeats a message as the model has got it. The result has references in place of the bytes of its files.
   */
  withReferences(chunk: Extract<UIMessageChunk, { type: "steering-message" }>): UIMessageChunk {
    return { ...chunk, parts: this.#parts.get(chunk.id) ?? chunk.parts }
  }
}
