// The records that tell whether the tool of a call can have started. Without them, it can as soon as the call is
// stored.
import { typeOf } from "./fields.ts"
import { type AttemptRecord, controlOf } from "./records.ts"

/** "held" precedes a call whose tool will not start before "started" is stored. */
export interface StartRecord {
  mainstem: "held" | "started"
  toolCallId: string
}

/** Takes the records of a run that take effect. */
export class Starts {
  /** The calls of the last step whose tools have certainly not started. */
  held = new Set<string>()
  /** Those that have the record "started". */
  readonly started = new Set<string>()

  add(record: unknown): void {
    const control = controlOf(record)
    const { toolCallId } = (record ?? {}) as StartRecord
    if (control === "held") this.held.add(toolCallId)
    else if (control === "started") {
      this.held.delete(toolCallId)
      this.started.add(toolCallId)
    } else if (control === "attempt") this.held = new Set((record as AttemptRecord).held)
    // A later step can use the same IDs.
    else if (typeOf(record) === "start-step") for (const ids of [this.held, this.started]) ids.clear()
  }
}
