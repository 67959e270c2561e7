// Finds the text of an answer in events whose format nobody has declared. The Python package has stored such
// answers up to 0.7.0. formats.ts and kept-events.ts call this file, which gets corrections, but no features.
// _chats/format/stored/guessed_text.py does the same.
import { type Fields, isFields } from "../fields.ts"

// The fields in which the events of common models have their text.
const textPaths = [["text"], ["delta"], ["delta", "text"], ["choices", "0", "delta", "content"]]
// These patterns match the words in the name and the type of an event.
const otherContent =
  /^(status|reasoning|thinking|thought|tool|function|argument|error|ping|heartbeat|usage|metadata)s?$/
const endWord = /^(done|end|stop|final|finish(ed)?|completed?)$/
const endFields = ["done", "final", "finished"]
const otherRoles: unknown[] = ["user", "human", "system", "developer", "tool", "function"]
const marker = /^\[(START|DONE|END|EOS|EOF|STOP|COMPLETE)\]$/
// The data of a last event that has nothing to say.
const filler = /^(null|true|"?(done|end|stop|final|finish(ed)?|completed?)"?)$/i

/** The text of one event. */
export class Piece {
  readonly text: string
  /** It is the same for events with the same names and the same field for their text. */
  kind = ""
  isLast = false

  constructor(text: string) {
    this.text = text
  }
}

/** Joins the texts of events, except for repetitions. */
export class GuessedText {
  #last: Piece | undefined
  readonly #texts: string[] = []
  // The number of texts before those of `pending`.
  #taken = 0
  // The number of texts before the latest series of events of one kind. A repetition also ends a series.
  #beforeSeries = 0

  get isPending(): boolean {
    return this.#texts.length > this.#taken
  }

  get pending(): string {
    return this.#texts.slice(this.#taken).join("")
  }

  markTaken(): void {
    this.#taken = this.#texts.length
  }

  /** Reports whether the piece belongs to the text. */
  add(piece: Piece): boolean {
    if (!piece.text) return false
    const repeats = this.#last && this.#repeats(piece, this.#last)
    if (repeats || piece.kind !== this.#last?.kind) this.#beforeSeries = this.#texts.length
    if (repeats) return false
    this.#texts.push(piece.text)
    this.#last = piece
    return true
  }

  // A model can send one token twice, so an event like the previous one repeats only a longer text, as the last one.
  #repeats(piece: Piece, previous: Piece): boolean {
    const text = piece.text.trim()
    if (!text || (piece.kind === previous.kind && !(piece.isLast && text.length > previous.text.length))) return false
    // No text is empty, so more of them than this cannot be equal to the piece.
    const first = this.#texts.length - piece.text.length - 1
    const textFrom = (start: number) => this.#texts.slice(Math.max(start, first)).join("")
    return textFrom(0).trim() === text || (piece.isLast && textFrom(this.#beforeSeries).trim() === text)
  }
}

/** Returns the text of an event with this name, if it can be that of the answer. `value` is the parsed `data`. */
export function pieceOf(value: unknown, data: string, name = ""): Piece | undefined {
  const chunk = textOfLangChain(value)
  if (chunk !== undefined) return new Piece(chunk)
  const hasField = isFields(value)
  const fields = hasField ? value : {}
  const words = wordsOf(name, fields.type, fields.event)
  if (words.some((word) => otherContent.test(word)) || otherRoles.includes(fields.role)) return undefined
  if (marker.test(data) || (Array.isArray(value) && value.some(isFields))) return undefined
  // A token can look like JSON, as 42 and [1] do.
  const [path, text] = hasField ? fieldOf(fields) : [-1, typeof value === "string" ? value : data]
  if (typeof text !== "string") return undefined
  words.push(...wordsOf(fields.status))
  const isLast = words.some((word) => endWord.test(word)) || endFields.some((field) => fields[field] === true)
  if (isLast && filler.test(data)) return undefined
  return Object.assign(new Piece(text), { kind: [path, ...words].join(), isLast })
}

function fieldOf(fields: Fields): [number, unknown] {
  const at = (keys: string[]) =>
    keys.reduce<unknown>((inner, key) => (inner as Fields | null | undefined)?.[key], fields)
  const values = textPaths.map(at)
  const index = values.findIndex((value) => typeof value === "string")
  return [index, values[index]]
}

// LangGraph sends a chunk together with its metadata.
function textOfLangChain(value: unknown): string | undefined {
  const chunk: unknown = Array.isArray(value) ? value[0] : value
  const content = isFields(chunk) && chunk.type === "AIMessageChunk" ? chunk.content : undefined
  if (!Array.isArray(content)) return typeof content === "string" ? content : undefined
  const blocks = content.filter(isFields)
  return blocks.map(({ type, text }) => (type === "text" && typeof text === "string" ? text : "")).join("")
}

function wordsOf(...names: unknown[]): string[] {
  const text = names.filter((name) => typeof name === "string").join(" ")
  return (text.match(/[A-Z]?[a-z]+|[A-Z]+(?![a-z])/g) ?? []).map((word) => word.toLowerCase())
}
