// The answers that are running in this process. Its other requests wait for them and stop them without the nodes.
import type { Mainstem } from "../mainstem.ts"
import { within } from "../streams.ts"
import { answerTimes, times } from "../times.ts"
import type { BackgroundOptions } from "./options.ts"
import { inBackground } from "./shared.ts"

export interface LocalAnswer {
  /** Stops the model without the store. */
  stop: () => void
  /** Waits until the store shows that the answer has begun, or that it has ended if it is about to. */
  settled: () => Promise<unknown>
}

export class Register<T extends LocalAnswer> {
  // Each client has its own, so a client with another token cannot stop them without the nodes.
  readonly #clients = new WeakMap<Mainstem, Map<string, T[]>>()

  /** Returns the answers with a key, oldest first. A later change leaves the list as it is. */
  get(mainstem: Mainstem, key: string): T[] {
    return this.#clients.get(mainstem)?.get(key) ?? []
  }

  set(mainstem: Mainstem, key: string, answers: T[]): void {
    const keys = this.#clients.get(mainstem) ?? new Map<string, T[]>()
    this.#clients.set(mainstem, keys)
    if (answers.length) keys.set(key, answers)
    else keys.delete(key)
  }

  remove(mainstem: Mainstem, key: string, answer: T): void {
    const others = this.get(mainstem, key).filter((other) => other !== answer)
    this.set(mainstem, key, others)
  }
}

/** Waits until the store shows the answers, but not for long. */
export async function settleAll(answers: LocalAnswer[]): Promise<void> {
  if (answers.length) await within(times.patienceMs, allSettled(answers))
}

/**
 * Stops answers of this process at once, and calls `stopStored`, which must close the stream only after `ready`. If
 * there is such an answer, the stop does not depend on the store.
 */
export async function stopAll(
  answers: LocalAnswer[],
  options: BackgroundOptions,
  stopStored: (ready?: Promise<unknown>) => Promise<unknown>,
): Promise<void> {
  if (!answers.length) return void (await stopStored())
  for (const answer of answers) answer.stop()
  const settled = () => allSettled(answers)
  // The close of the answer goes first, because it has the collected tokens. It begins in the next microtask.
  const ready = within(answerTimes.closeMs, Promise.resolve().then(settled))
  const stopped = stopStored(ready).then(settled)
  inBackground(stopped, options)
  await within(times.patienceMs, stopped)
}

function allSettled(answers: LocalAnswer[]): Promise<unknown> {
  return Promise.all(answers.map((answer) => answer.settled()))
}
