// @ts-check
// The card that shows a chat as a conversation, or a stream as an answer.
import { Conversation } from "./chat.js"
import { badge, button, empty, h, refill, streamLink } from "./dom.js"
import { limitMarks } from "./messages.js"

const PAGE_QUESTIONS = 25, QUESTIONS_MAX = 200, DRAWN_PARTS_MAX = 3000, DRAWN_CHARACTERS_MAX = 500_000
const UNDECIDED_BYTES_MAX = 4096

/** @type {Map<string | undefined, [name: string, tone: string, cause?: string]>} */
const ENDINGS = new Map([
  ["running", ["Running", "accent"]],
  ["waiting", ["Waiting", "plain", "The message follows the running answer."]],
  ["finished", ["Finished", "ok"]],
  ["stopped", ["Stopped", "warning"]],
  ["failed", ["Failed", "critical"]],
  ["lost", ["Writer lost", "critical", "The writer has died or lost its connection before the end."]],
  ["incomplete", ["Incomplete", "critical", "The writer has failed or died."]],
  ["missing", ["Missing", "warning", "The stream of this answer has expired or was deleted."]],
])
const TOOL_TONES = new Map([["Done", "ok"], ["Error", "critical"], ["Needs approval", "warning"]])

export class ConversationCard {
  title = h("h2.bar")
  list = h("div.conversation", { tabindex: 0, role: "group", "aria-label": "Turns" })
  element = h("section.card", { hidden: true }, this.title, this.list)
  questions = PAGE_QUESTIONS
  /** @type {Conversation | undefined} */ conversation
  /** @type {string | undefined} the stream and the number of questions at the last load */ version
  /** @type {string | undefined} the tail at the last load */ offset
  needsLoadAfterWrites = true

  /** @param {AbortSignal} signal */
  constructor(signal) {
    this.signal = signal
  }

  /** update shows the stream as it is now. Calls must not overlap. @param {Entry} stream */
  async update(stream) {
    const version = [stream.created_at, this.questions].join()
    if (version !== this.version || (this.needsLoadAfterWrites && stream.next_offset !== this.offset)) {
      const next = new Conversation(stream.name, this.signal)
      // If a stream has no pages or is gone, the tail shows it.
      const isKnown = await next.load(stream, this.questions)
        .catch((error) => error.status < 429 && !this.conversation && !/\/log$/.test(stream.name) ? false : Promise.reject(error))
      // An answer continues at its offset. Other data does not become an answer later.
      const needsLoadAfterWrites = isKnown ? next.isChat : (stream.size_bytes ?? 0) < UNDECIDED_BYTES_MAX
      Object.assign(this, { conversation: isKnown ? next : undefined, version, offset: stream.next_offset, needsLoadAfterWrites })
    } else {
      await this.conversation?.update().catch((error) => {
        this.version = undefined
        throw error
      })
    }
    this.element.hidden = !this.conversation
    if (this.conversation) this.draw(this.conversation)
  }

  /** @param {Conversation} conversation */
  draw({ messages, isChat, hasOlder, hasBranches, isDamaged }) {
    const { list } = this, below = list.scrollHeight - list.scrollTop, wasAtEnd = below - list.clientHeight < 40
    const shown = drawable(messages), canLoad = hasOlder && shown.length === messages.length && this.questions < QUESTIONS_MAX
    const notes = [isDamaged && "An earlier entry is missing, invalid or too large.",
      !canLoad && (hasOlder || shown.length < messages.length) && "Download the stream to see older messages.",
      hasBranches && "Edits or regenerations have left other branches. This is the current one."]
    refill(this.title, isChat ? "Conversation" : "Answer")
    refill(list, h("div.notes", canLoad && button("Earlier turns", () => (this.questions += PAGE_QUESTIONS)),
      notes.map((note) => note && h("small", note))),
    shown.length ? shown.map((message) => drawMessage(message, isChat)) : empty("No messages", "The chat is empty."))
    if (wasAtEnd) list.scrollTop = list.scrollHeight
  }
}

/** drawable returns the last messages that a browser lays out quickly. @param {import("./answer.js").ChatMessage[]} messages */
function drawable(messages) {
  let parts = 0, characters = 0
  return messages.slice(1 + messages.findLastIndex((message, i) => {
    parts += 1 + message.parts.length
    for (const part of message.parts) characters += part.text.length + (part.output?.length ?? 0)
    return i < messages.length - 1 && (parts > DRAWN_PARTS_MAX || characters > DRAWN_CHARACTERS_MAX)
  }))
}

/** @param {import("./answer.js").ChatMessage} message @param {boolean} isChat */
function drawMessage({ role, parts, outcome, isRunning, reason, isCut, stream, attempt }, isChat) {
  const [ending, tone, cause] = ENDINGS.get(outcome ?? (isRunning ? "running" : "")) ?? []
  return h(role === "user" ? "article.turn.question" : "article.turn",
    isChat && h("h3", userText(role || "unknown")), parts.map(drawPart),
    isCut && h("small", "The message is too long to show all of it."),
    ending && h("p.row.ending", badge(ending, tone), attemptBadge(attempt), h("small", userText(cause ?? reason)),
      isChat && stream && outcome !== "missing" && h("small", streamLink(stream, "Events"))))
}

/** @param {Part} part */
function drawPart({ kind, text, name = "", state, output }) {
  if (kind === "text") return text && h("p.said", { dir: "auto" }, limitMarks(text))
  if (kind === "reasoning") return h("div.part.reasoning", h("small", "Reasoning"), h("p.said", { dir: "auto" }, limitMarks(text)))
  return h(`div.part.${kind}`,
    h("p.row", h("small", kind === "tool" ? "Tool" : "Data"), h("code", userText(name)), state && badge(state, TOOL_TONES.get(state))),
    text && h("pre", limitMarks(text)), output !== undefined && [h("small", "Result"), h("pre", limitMarks(output))])
}

/** attemptBadge shows that a run has continued in another process. @param {unknown} number */
export const attemptBadge = (number) =>
  typeof number !== "object" && /^\d{1,9}$/.test(`${number}`) && badge(`Attempt ${number}`, "warning")

/** userText keeps the direction of a text from changing that of its neighbours. @param {string} text */
export const userText = (text) => h("bdi", limitMarks(text))
