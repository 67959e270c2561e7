// Sizes the batches of a fetch, because the messages that a time slice does not reach are downloaded again.

/** The most messages in a batch. A worker that has queued as many stops prefetching. */
export const messagesMax = 100_000
const decay = 0.75

/** A moving average of the messages that the handler finishes in one time slice. */
export class Pace {
  #messages = 0
  #slices = 0

  /** Records a batch. One that ran out of messages has used only a fraction of its time slice. */
  record(messages: number, slices: number): void {
    this.#messages = this.#messages * decay + messages
    this.#slices = this.#slices * decay + Math.min(slices, 1)
  }

  /** Returns enough messages for two time slices, in whole calls. */
  limit(callSize: number): number {
    if (!this.#slices) return messagesMax
    const calls = Math.max(1, Math.round((2 * this.#messages) / this.#slices / callSize))
    return Math.min(calls * callSize, messagesMax)
  }
}
