// Each attempt repeats the events that it keeps. A tab that has them gets references instead. Both sides reduce the
// records so far to the kept events, and a reference names a range of these. docs/design/tab-protocol.md specifies it.
import { typeOf } from "./fields.ts"
import { KeptEvents } from "./kept-events.ts"
import { controlOf, isAttempt } from "./records.ts"

interface Reference {
  mainstem: "known"
  /** The range of the kept events, and the number of all. */
  first: number
  count: number
  of: number
}

/** The side of the server. It takes the records that one tab gets. */
export class Abridger {
  readonly #kept = new KeptEvents()
  // During a copy: how many of its records are missing, and the JSON of the events that the tab had before.
  #missing = 0
  #texts: string[] = []
  #indexes = new Map<string, number>()
  #reference: Reference | undefined

  /** Takes a record that the tab has. */
  note(record: unknown): void {
    this.#kept.add(record)
  }

  /** Takes the next record, and returns those that the tab gets now. */
  add(record: unknown): unknown[] {
    const isCopied = this.#missing > 0 && !isAttempt(record) && !["abort", "error"].includes(typeOf(record))
    this.#missing = isCopied ? this.#missing - 1 : isAttempt(record) ? (record.kept ?? 0) : 0
    const records = isCopied ? this.#replace(record) : [...this.end(), record]
    if (isAttempt(record) || (isCopied && !this.#missing)) {
      this.#texts = this.#missing ? this.#kept.list.map((event) => JSON.stringify(event)) : []
      this.#indexes = new Map(this.#texts.map((text, i) => [text, i] as const).reverse())
    }
    this.note(record)
    return this.#missing ? records : [...records, ...this.end()]
  }

  /** Returns the reference that further records could have extended. */
  end(): unknown[] {
    const reference = this.#reference
    this.#reference = undefined
    return reference ? [reference] : []
  }

  #replace(record: unknown): unknown[] {
    const reference = this.#reference
    const text = JSON.stringify(record)
    if (reference && this.#texts[reference.first + reference.count] === text) reference.count++
    else {
      const ended = this.end()
      const first = this.#indexes.get(text)
      if (first === undefined) return [...ended, record]
      this.#reference = { mainstem: "known", first, count: 1, of: this.#texts.length }
      return ended
    }
    return []
  }
}

/** The side of the tab. */
export class Expander {
  readonly #kept = new KeptEvents()
  #before: unknown[] = []

  /** Takes a record that is new to the tab. */
  note(record: unknown): void {
    this.#kept.add(record)
  }

  /** Returns the records for which one of a response stands. It has no result if the server has assumed other events. */
  expand<T>(record: T): T[] | undefined {
    if (isAttempt(record)) this.#before = this.#kept.list
    if (controlOf(record) !== "known") return [record]
    const { first, count, of } = record as Reference
    return of === this.#before.length ? (this.#before.slice(first, first + count) as T[]) : undefined
  }
}
