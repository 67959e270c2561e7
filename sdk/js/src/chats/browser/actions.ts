// What a user can do to a chat: how each action looks before its confirmation, how the stored chat confirms it, and how
// it outlasts a reload.
import type { UIMessage } from "ai"
import type { ToolResult } from "../format/entries.ts"
import { isOpen, type ToolPart, toolsOf, withResults } from "../format/results.ts"
import type { SharedChatOptions } from "./interface.ts"
import { hasUserMessage, isEqual, isIncomplete, type Stored } from "./snapshot.ts"

/** An action as JSON. A file of its message has the URL of a blob until its upload. */
export type Change =
  /**
   * `message` is the user message. The `messageId` of a regeneration is that of the answer that it replaces, if any.
   */
  | { type: "send" | "edit" | "regenerate"; messageId: string; message: UIMessage }
  | { type: "results"; messageId: string; results: ToolResult[] }
  /** `last` names the answer, and has no parts. If the answer has no message, it is the user message. */
  | { type: "continue"; messageId: string; last: UIMessage }
  | { type: "stop"; messageId?: undefined; answerIds: string[] }
  | { type: "version"; messageId: string; branch: string }
  | { type: "metadata"; messageId: string | undefined; values: Record<string, unknown> }

/** An action that starts an answer. */
export type Ask = Extract<Change, { message: UIMessage } | { type: "results" | "continue" }>

export function isAsk(change: Change): change is Ask {
  return "message" in change || change.type === "results" || change.type === "continue"
}

/** Returns the messages as they will be. The stored chat can already have the change. */
export function withChange(messages: UIMessage[], change: Change): UIMessage[] {
  if (change.type === "results") {
    return messages.map((message) => (message.id === change.messageId ? withResults(message, change.results) : message))
  }
  if (!("message" in change)) return messages
  const index = messages.findIndex(({ id }) => id === change.message.id)
  if (change.type === "send") return index < 0 ? [...messages, change.message] : messages
  return index < 0 ? messages : [...messages.slice(0, index), change.message]
}

/** Reports whether the stored chat shows the effect of a request with this `answerId`. */
export function isStored(change: Ask, answerId: string, stored: Stored): boolean {
  if (stored.answerId === answerId) return true
  if (change.type === "send") return hasUserMessage(stored, change.messageId)
  if (change.type === "results") return missingResults(change, stored).length === 0
  if (change.type === "continue") return isContinued(change.messageId, stored)
  const index = stored.messages.findIndex(({ id }) => id === change.message.id)
  if (index < 0) return false
  if (change.type === "edit") return isEqual(stored.messages[index]!.parts, change.message.parts)
  const answer = stored.messages[index + 1]
  return answer?.role === "assistant" && answer.id === answerId
}

// Another tab can have been first.
function isContinued(messageId: string, stored: Stored): boolean {
  const { messages, answerId } = stored
  if (answerId && messages.at(-1)?.id === messageId) return true
  return !isIncomplete(stored, messageId) && messages.some(({ id }) => id === messageId)
}

/**
 * Reports whether a regeneration has taken place, after its response has ended. A model can choose the ID of its
 * message.
 */
export function hasRegenerated(
  change: Change,
  answer: { message?: UIMessage; error?: Error },
  stored: Stored,
): boolean {
  if (change.type !== "regenerate") return false
  if (answer.message) return true
  const replacesAnswer = change.messageId !== change.message.id
  if (replacesAnswer) return !stored.messages.some(({ id }) => id === change.messageId)
  return !answer.error || stored.outcomes[change.messageId] === "failed"
}

/**
 * Returns what becomes of results while no answer is running. A model needs a response to each call, so "incomplete"
 * results wait for the others. "obsolete": another response or a later message has come first.
 */
export function fateOf(
  change: Extract<Change, { type: "results" }>,
  stored: Stored,
): "due" | "incomplete" | "obsolete" {
  const last = stored.messages.at(-1)
  if (last?.id !== change.messageId) return "obsolete"
  const calls = new Map(toolsOf(last).map((call) => [call.toolCallId, call]))
  const takes = ({ toolCallId, state }: ToolResult) => {
    const call = calls.get(toolCallId)
    return !!call && (state === "approval-responded" ? call.state === "approval-requested" : isOpen(call.state))
  }
  if (!missingResults(change, stored).every(takes)) return "obsolete"
  return toolsOf(withResults(last, change.results)).some(needsResponse) ? "incomplete" : "due"
}

/** Reports whether an answer cannot continue without a response of a browser to this call. */
export function needsResponse({ state, providerExecuted }: ToolPart): boolean {
  return state === "approval-requested" || (state === "input-available" && !providerExecuted)
}

/** Returns an answer with only the calls that have a new response. The server compares the number of its parts. */
export function onlyResponses(answer: UIMessage, results: ToolResult[]): UIMessage {
  const parts = answer.parts.map((part) => {
    const isNeeded =
      "toolCallId" in part
        ? results.some(({ toolCallId }) => toolCallId === part.toolCallId)
        : part.type === "step-start"
    return isNeeded ? part : { type: "text" as const, text: "" }
  })
  return { id: answer.id, role: answer.role, parts }
}

function missingResults({ messageId, results }: Extract<Change, { type: "results" }>, stored: Stored): ToolResult[] {
  const calls = toolsOf(stored.messages.find(({ id }) => id === messageId))
  const has = (call: ToolPart, { toolCallId, state, approval, output, errorText }: ToolResult) => {
    if (call.toolCallId !== toolCallId) return false
    if (state === "approval-responded") return call.approval?.approved === approval?.approved
    return call.state === state && isEqual(call.output, output) && call.errorText === errorText
  }
  return results.filter((result) => !calls.some((call) => has(call, result)))
}

type KeyValues = Pick<Storage, "getItem" | "setItem" | "removeItem">

export interface SavedAction {
  id: string
  change: Change
  /** The ID of the run that the request starts. A repetition with the same ID starts no second one. */
  answerId: string
  /** The fields that the application adds to the request. */
  body?: object | undefined
  /** The last messages that the user has seen. The server refuses an edit that would hide others. */
  seen: string[]
  /** The stored chat had messages. If it has none now, the request would bring a deleted chat back. */
  hadMessages?: boolean
  /** When the repetitions end, as in `Date.now`. */
  end: number
  /** The user has stopped its answer. */
  isStopped?: boolean
  errorText?: string | undefined
}

/** The copy of the outbox that outlasts a reload. */
export class SavedActions {
  readonly #key: string
  readonly #storage: KeyValues | undefined

  constructor(url: string, { user, storage }: Pick<SharedChatOptions, "user" | "storage">) {
    this.#key = `mainstem-outbox:${JSON.stringify([user, url])}`
    this.#storage = storageOf(storage)
  }

  read(): SavedAction[] {
    return this.#use((storage) => parse(storage.getItem(this.#key))) ?? []
  }

  /** Adds or replaces an action, or without one removes it. */
  write(id: string, action?: SavedAction): void {
    const actions = new Map(this.read().map((saved) => [saved.id, saved]))
    if (action) actions.set(id, action)
    else actions.delete(id)
    this.#use((storage) =>
      actions.size ? storage.setItem(this.#key, JSON.stringify([...actions.values()])) : storage.removeItem(this.#key),
    )
  }

  // A browser can have no room in the storage. The actions then last only as long as their tab.
  #use<T>(work: (storage: KeyValues) => T): T | undefined {
    try {
      return this.#storage && work(this.#storage)
    } catch {
      return undefined
    }
  }
}

/** Returns the storage that the option selects, unless the browser refuses it. */
export function storageOf(option: SharedChatOptions["storage"]): KeyValues | undefined {
  try {
    // On a server, the storage would be that of all users.
    return (option ?? (typeof document !== "undefined" && sessionStorage)) || undefined
  } catch {
    return undefined
  }
}

function parse(text: string | null): SavedAction[] {
  return (JSON.parse(text ?? "[]") as (SavedAction | null)[]).filter(
    (saved): saved is SavedAction => !!saved?.change?.type,
  )
}
