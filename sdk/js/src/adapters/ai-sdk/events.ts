// The events of a run: in its own stream while it runs, and afterwards in the log.
import type { UIMessageChunk } from "ai"
import { GoneError, ignore, type MainstemError, NotFoundError } from "../../errors.ts"
import type { Mainstem } from "../../mainstem.ts"
import { path } from "../../names.ts"
import { noop } from "../../streams.ts"
import { incompleteText } from "../shared.ts"
import { isFields, typeOf } from "./formats.ts"
import { KeptEvents, type RunEvent } from "./kept-events.ts"
import type { Log, Outcome } from "./log.ts"
import { dropWaiting } from "./tree.ts"

export const format = "ai-sdk"
export const abortChunk: UIMessageChunk = { type: "abort" }
export const will: UIMessageChunk = { type: "error", errorText: incompleteText }

/** The events that the end of a run keeps. */
export class Events {
  /** A retention has removed the first records of the stream. */
  lacksBeginning = false
  // A run in another format has begun, and is not complete.
  #lacksEnd = false
  #kept = new KeptEvents()

  get list(): RunEvent[] {
    return this.#kept.list
  }

  /** Takes over a record of the stream of a run. */
  add(record: unknown): void {
    const control = controlOf(record)
    if (control === "attempt") this.#kept = new KeptEvents()
    else if (control === "response" || control === "complete") this.#lacksEnd = control === "response"
    else if (typeof record === "string" || (isFields(record) && !control)) this.#kept.add(record)
  }

  ofType(...types: string[]): Record<string, unknown>[] {
    return this.list.filter(isFields).filter((event) => types.includes(typeOf(event)))
  }

  get messageId(): string | undefined {
    const id = this.ofType("start", "TEXT_MESSAGE_START")[0]?.messageId
    return typeof id === "string" ? id : undefined
  }

  /** The outcome, if the events are complete. A page ignores what follows an error. */
  get outcome(): Outcome {
    const [error] = this.ofType("error", "RUN_ERROR")
    if (error) return error.errorText === incompleteText ? "lost" : "failed"
    if (this.lacksBeginning) return "lost"
    return this.#lacksEnd || this.ofType("abort").length ? "stopped" : "finished"
  }
}

/** Returns the kind of a record that is no event. */
export function controlOf(record: unknown): string | undefined {
  return (record as { mainstem?: string } | null)?.mainstem
}

/** The streams of the runs of one chat. Each run has its own, because a lease and a stop close a whole stream. */
export class RunStreams {
  readonly folder: string
  readonly #mainstem: Mainstem

  constructor(mainstem: Mainstem, folder: string) {
    this.folder = folder
    this.#mainstem = mainstem
  }

  nameOf(id: string): string {
    return this.folder + path`${id}`
  }

  async isOpen(id: string): Promise<boolean> {
    return (await this.#mainstem.info(this.nameOf(id)))?.closed === false
  }

  /** Reports whether any run has an open stream. It lists all streams, so it suits only a chat without a log. */
  async hasOpen(): Promise<boolean> {
    const find = async () => {
      for await (const { closed } of this.#mainstem.list(this.folder)) if (!closed) return true
    }
    // A proxy can permit only the paths of streams.
    return !!(await find().catch(noop))
  }

  /** Returns what a run has written so far. */
  async read(id: string): Promise<{ events: Events; state: "open" | "closed" | "missing" }> {
    const events = new Events()
    // Unlike the read, info does not wait for a missing stream if a rule has wait_for_creation.
    const read = async () => {
      if (!(await this.#mainstem.info(this.nameOf(id)))) return undefined
      let [closed, count] = [false, 0]
      for await (const batch of this.#mainstem.read<UIMessageChunk>(this.nameOf(id), { live: false })) {
        events.lacksBeginning ||= (batch.index ?? 0) > count
        count += batch.messages.length
        for (const record of batch.messages) events.add(record)
        closed = batch.closed
      }
      return closed ? "closed" : "open"
    }
    const state = (await read().catch(ignore(NotFoundError))) ?? "missing"
    return { events, state }
  }

  /** Stops a run, and returns whether it was running. Without room for the last event, it omits this event. */
  async close(id: string): Promise<boolean> {
    const close = (last?: UIMessageChunk) => this.#mainstem.stop(this.nameOf(id), last).catch(ignore(NotFoundError))
    const wasOpen = await close(abortChunk).catch((error: unknown) => {
      if (!lacksRoom(error)) throw error
      return close()
    })
    return !!wasOpen
  }

  /**
   * Adds the end of the last run to the log, if the log lacks it. It returns `false` if the run is still going on. With
   * `assumesStop`, such a run gets the end that a stop would give it now.
   */
  async end(log: Log, assumesStop = false): Promise<boolean> {
    const { run } = log.state
    if (run?.entry === undefined) return true
    if (!assumesStop && (await this.isOpen(run.id))) return false
    const { events, state } = await this.read(run.id)
    await addEnd(log, events, state === "closed" ? events.outcome : state === "open" ? "stopped" : "lost")
    return state !== "open"
  }

  /** Stops the last run, and adds its end. */
  async replace(log: Log): Promise<void> {
    if (log.state.run) await this.close(log.state.run.id)
    await this.end(log, true)
  }
}

/** Adds the end of the run whose start is the head. */
export async function addEnd(log: Log, events: Events, outcome: Outcome): Promise<void> {
  // If a retention has removed the start, the end only shows that no run is going on.
  const stored = await log.expect(log.state.head!, "run").catch(ignore(GoneError))
  const start: { id: string; continues?: string | undefined } = stored ?? log.state.run!
  const steered = events.ofType("steering-message").flatMap(({ id }) => (typeof id === "string" ? [id] : []))
  const messageId = start.continues ?? events.messageId ?? start.id
  log.extend({ type: "end", outcome, messageId, events: events.list, ...(steered.length && { steered }) })
  dropWaiting(log, steered)
  if (log.state.run?.id === start.id) log.state.run.entry = undefined
}

/** Reports whether a quota or a disk is full. */
export function lacksRoom(error: unknown): boolean {
  const { status } = error as MainstemError
  return status === 413 || status === 507
}
