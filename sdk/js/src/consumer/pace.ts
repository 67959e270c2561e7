// Sizes the batches of a fetch, because the messages that a turn does not reach are downloaded again.

/** The most messages in a batch. A worker that has queued as many stops prefetching. */
export const messagesMax = 100_000
const decay = 0.75

/** A moving average of the messages that the handler finishes in one turn. */
export class Pace {
  #messages = 0
  #turns = 0

  /** Records a batch. One that ran out of messages has used only a fraction of its turn. */
  record(messages: number, turns: number): void {
    this.#messages = this.#messages * decay + messages
    this.#turns = this.#turns * decay + Math.min(turns, 1)
  }

  /** Returns enough messages for two turns, in whole calls. */
  limit(callSize: number): number {
    if (!this.#turns) return messagesMax
    const calls = Math.max(1, Math.round((2 * this.#messages) / this.#turns / callSize))
    return Math.min(calls * callSize, messagesMax)
  }
}
