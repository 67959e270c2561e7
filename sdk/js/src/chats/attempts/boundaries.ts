// Where a hand-over can release a run whose function does not ask for its steps through `prepareStep`. Only its events
// show that one step has ended, and that another one follows.
import type { UIMessageChunk } from "ai"
import { endedCallOf } from "../format/progress.ts"

const beginsContent = /^(text-start|reasoning-start|tool-input-(start|available))$/

export class Boundaries {
  // The source has the events start-step.
  #hasSteps = false
  // What the source has done last, if this can be the end of a step.
  #last: "result" | "saved" | undefined

  /** The source has ended a step, and no event will announce the next one before the model has responded. */
  get isAtRest(): boolean {
    return this.#last === "saved" || (this.#last === "result" && !this.#hasSteps)
  }

  /** Takes the next event, and reports whether it begins a step after another one. */
  add(event: UIMessageChunk): boolean {
    const isStep = event.type === "start-step"
    const isContent = beginsContent.test(event.type)
    const follows = isStep ? this.#hasSteps || !!this.#last : isContent && this.isAtRest
    this.#hasSteps ||= isStep
    if (isStep || isContent || event.type === "text-delta" || event.type === "finish") this.#last = undefined
    else if (endedCallOf(event) !== undefined && !("providerExecuted" in event && event.providerExecuted))
      this.#last = "result"
    return follows
  }

  onSave(): void {
    this.#last = "saved"
  }
}
