// Keeps a burst of calls from opening a connection for each.
import { sleep } from "./streams.ts"

const placesMax = 64

type Waiter = (error?: Error) => void

/** Lets a limited number of requests run, in the order of their arrival. */
export class Gate {
  #running = 0
  // A queue of two stacks, because `shift` copies a long array.
  #first: Waiter[] = []
  #later: Waiter[] = []

  /** Waits for a place, which is free again when `end` aborts, or after `msMax`. */
  enter(end: AbortSignal, msMax: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#later.push((error) => {
        if (error) return reject(error)
        this.#running++
        void sleep(msMax, end).then(() => {
          this.#running--
          this.#admit()
        })
        resolve()
      })
      this.#admit()
    })
  }

  /** Fails the waiting requests. At a silent node, they would time out one group after another. */
  reject(error: Error): void {
    for (const waiter of [...this.#first.splice(0).reverse(), ...this.#later.splice(0)]) waiter(error)
  }

  #admit(): void {
    if (this.#running === placesMax) return
    if (!this.#first.length) this.#first = this.#later.splice(0).reverse()
    this.#first.pop()?.()
  }
}
