// What a tab has of the stored chat, and how a response of the server changes it.
import type { UIMessage } from "ai"
import { merged } from "../format/views.ts"
import type { SharedChatState } from "./interface.ts"

/** The maps by the ID of a message. */
interface Details {
  outcomes: SharedChatState["outcomes"]
  endings: SharedChatState["endings"]
  times: SharedChatState["times"]
  attempts: SharedChatState["attempts"]
  versions: Record<string, { index: number; branches: string[] }>
  messageMetadata: SharedChatState["messageMetadata"]
}

export interface Stored extends Details {
  position: string
  /** They omit the running answer, but have the message that this answer continues. */
  messages: UIMessage[]
  /** The cursor for the messages before the first one. */
  before: string | undefined
  answerId: string | undefined
  waiting: UIMessage[]
  metadata: Record<string, unknown>
}

/** The response to a request with `after` or `before`. In a map, `null` removes an entry. */
export interface PageResponse extends Partial<Omit<Stored, "position" | "messages">> {
  position: string
  messages: UIMessage[]
  /** The tab keeps its messages up to this one, and `messages` replaces the others. */
  keep?: string
  deleted?: string[]
}

export const nothingStored: Stored = {
  position: "",
  messages: [],
  before: undefined,
  answerId: undefined,
  waiting: [],
  metadata: {},
  outcomes: {},
  endings: {},
  times: {},
  attempts: {},
  versions: {},
  messageMetadata: {},
}

/**
 * Applies the response to a request with `after`. The result is `undefined` if it keeps a message that the tab lacks.
 */
export function withChanges(stored: Stored, response: PageResponse): Stored | undefined {
  const { keep, position, answerId, waiting = [], metadata = {} } = response
  const indexOf = (id: string | undefined) => stored.messages.findIndex((message) => message.id === id)
  const isWhole = typeof keep !== "string"
  if (!isWhole && indexOf(keep) < 0) return undefined
  // The older messages that the tab has loaded stay, if a whole page joins them.
  const count = isWhole ? (response.before ? Math.max(0, indexOf(response.messages[0]?.id)) : 0) : indexOf(keep) + 1
  const deleted = new Set(response.deleted)
  const kept = stored.messages.slice(0, count).filter(({ id }) => !deleted.has(id))
  const replaced = new Map(stored.messages.slice(count).map((message) => [message.id, message]))
  const added = response.messages.map((message) => sameOr(replaced.get(message.id), message))
  const gone = new Set([...replaced.keys(), ...deleted])
  const details = {
    outcomes: without(stored.outcomes, gone),
    // The response repeats the ending of the message that the tab keeps.
    endings: without(stored.endings, new Set([...gone, keep ?? ""])),
    versions: without(stored.versions, gone),
    times: stored.times,
    attempts: without(stored.attempts, gone),
    messageMetadata: without(stored.messageMetadata, isWhole ? gone : deleted),
  }
  return {
    ...merge(isWhole && !count ? nothingStored : details, response),
    messages: [...kept, ...added],
    before: isWhole && !count ? response.before : stored.before,
    position,
    answerId: answerId ?? undefined,
    waiting,
    metadata,
  }
}

/** Applies the response to a request with `before`. */
export function withOlder(stored: Stored, response: PageResponse): Stored {
  const known = new Set(stored.messages.map(({ id }) => id))
  const messages = [...response.messages.filter(({ id }) => !known.has(id)), ...stored.messages]
  return { ...stored, ...merge(stored, response), messages, before: response.before }
}

/** Replaces the message with the same ID, or adds one. */
export function withMessage(messages: UIMessage[], message: UIMessage | undefined): UIMessage[] {
  if (!message) return messages
  const replaced = messages.map((other) => (other.id === message.id ? message : other))
  return replaced.includes(message) ? replaced : [...messages, message]
}

/**
 * Reports whether the chat has a user message: as a message, as a waiting one, or as a part of the answer that it has
 * steered.
 */
export function hasUserMessage({ messages, waiting }: Stored, id: string): boolean {
  const hasTaken = ({ parts }: UIMessage) => parts.some((part) => part.type === "steering-message" && part.id === id)
  return [...messages, ...waiting].some((message) => message.id === id || hasTaken(message))
}

/** Reports whether the answer at this message can be continued, if it is the last one. */
export function isIncomplete({ outcomes, endings }: Stored, id: string): boolean {
  return !!outcomes[id] || endings[id]?.finishReason === "length"
}

export function isEqual(a: unknown, b: unknown): boolean {
  return JSON.stringify(a) === JSON.stringify(b)
}

function merge(details: Details, changes: Partial<Details>): Details {
  return {
    outcomes: merged(details.outcomes, changes.outcomes),
    endings: merged(details.endings, changes.endings),
    times: merged(details.times, changes.times),
    attempts: merged(details.attempts, changes.attempts),
    versions: merged(details.versions, changes.versions),
    messageMetadata: merged(details.messageMetadata, changes.messageMetadata),
  }
}

function without<T>(map: Record<string, T>, ids: Set<string>): Record<string, T> {
  return Object.fromEntries(Object.entries(map).filter(([id]) => !ids.has(id)))
}

// A framework need not render a message again that has kept its object.
function sameOr(known: UIMessage | undefined, message: UIMessage): UIMessage {
  return known && isEqual(known, message) ? known : message
}
