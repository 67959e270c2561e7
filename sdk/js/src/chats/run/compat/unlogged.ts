// The run of a request that does not name it, and can therefore be answered without the log: the retries after an
// outage, and the late entry into the log. Programs for 0.2.0 and earlier need it, because they have no hook. create.ts
// chooses it in place of a `Run`. This file gets corrections, but no features.
//
// If the nodes do not respond within a second, the model can start before the log has its run. It must not do so if it
// gets an approval, or messages from the log. The run then tries to enter the log again each second, and after the
// model has ended, it adds what the log still lacks. It gives up if the nodes refuse it with `FOLDER_BLOCKED`.
import { lacksRoom, report } from "../../../adapters/shared.ts"
import { UnavailableError, WrongUrlError } from "../../../errors.ts"
import { noop, sleep, within } from "../../../streams.ts"
import { answerTimes, times } from "../../../times.ts"
import type { Outcome } from "../../format/entries.ts"
import { format } from "../../format/records.ts"
import type { Refusal } from "../../format/refusals.ts"
import { isNewUserMessage } from "../../format/request.ts"
import type { Log } from "../../log/log.ts"
import { place } from "../../log/placement.ts"
import { lastNodes, moveHead } from "../../log/tree.ts"
import { addEnd } from "../../store/run-streams.ts"
import type { LocalRun } from "../local-runs.ts"
import { Run } from "../run.ts"
import { recentMessages } from "../turn.ts"

/**
 * If the store has failed or is slow, this run is "running" before the log has it. The constructor of `Run` calls
 * `waitForEarlier` and `enter`, so these must not use a field of this class before they have waited.
 */
export class UnloggedRun extends Run {
  #hasEntered = false
  // Why the first try to enter the log has failed. It is reported at once, and only then.
  #outage: unknown
  #onRetry!: () => void
  readonly #retries = new Promise<void>((resolve) => (this.#onRetry = resolve))

  override get isRunning(): boolean {
    return super.isRunning && this.#hasEntered
  }

  /** Waits for the log for a beat, or until the store has failed. The model then starts without it. */
  protected override waitForLog(): Promise<unknown> {
    return within(answerTimes.logWaitMs, Promise.race([this.logged(), this.#retries]))
  }

  /** A failed creation of the stream is left to `enter`. */
  protected override waitForEarlier(earlier: LocalRun[]): Promise<void> {
    return super.waitForEarlier(earlier, undefined)
  }

  /** Repeats the entry and the creation while the model runs. A client can give up before the nodes are back. */
  protected override async enter(): Promise<void> {
    for (;;) {
      try {
        return await super.enter()
      } catch (error) {
        await this.#awaitRetry(error)
      }
      this.writer = this.writer.catch(() => this.createStream())
      this.writer.catch(noop)
    }
  }

  protected override noteEntry(state: "waiting" | "running"): void {
    this.#hasEntered = state === "running"
    super.noteEntry(state)
  }

  /** A model that has started before the refusal ends as stopped. */
  protected override refuse(refusal: Refusal): void {
    if (super.isRunning && !this.#hasEntered) this.stop()
    super.refuse(refusal)
  }

  protected override throwFailure(error: unknown): never {
    throw this.#outage ?? error
  }

  protected override onError(error: unknown): void {
    if (error !== this.#outage) super.onError(error)
  }

  /** Adds the whole turn if it could not enter the log while it was running. */
  protected override async addEnd(outcome: Outcome, isLater?: boolean): Promise<void> {
    if (this.turn.isLogged) return super.addEnd(outcome, isLater)
    const { failure } = this.delivery.recording
    if (!this.chat.options.history || (failure && !isUnreachable(failure) && !lacksRoom(failure))) return
    await persist(() => this.chat.change((log) => this.#addTurn(log, outcome)))
  }

  // Until the log has the run, only a stop with its ID reaches it.
  async #awaitRetry(error: unknown): Promise<void> {
    if (!isUnreachable(error)) throw error
    if (!this.#outage) {
      this.#outage = error
      report(error, this.chat.options)
    }
    this.#onRetry()
    await sleep(times.beatMs, this.modelEnd.signal)
    if (!this.isCurrent) throw error
  }

  // It stops no other run.
  async #addTurn(log: Log, outcome: Outcome): Promise<void> {
    const { turn } = this
    const { id, request, events, continues } = turn
    if (turn.isDeleted(log)) return
    if (log.state.run?.id === id) return turn.addEnd(log, events, outcome)
    const isIdle = await this.chat.runs.end(log)
    // The next request of the tab can have brought the answer.
    const recent = await lastNodes(log, recentMessages)
    if (recent.some((node) => node.id === events.messageId && node.id !== continues)) return
    if (isIdle) {
      if ((await place(log, request, this.chat.options)) !== "placed") return
      await turn.addStart(log)
      return addEnd(log, events, outcome)
    }
    if (!isNewUserMessage(request)) return
    // The turn becomes a branch beside the running one.
    const { head } = log.state
    log.state.head = (await lastNodes(log, 2)).at(-1)?.parent
    log.extend({ type: "message", message: request.messages.at(-1)! })
    log.extend({ type: "run", id, format })
    await addEnd(log, events, outcome)
    moveHead(log, head)
  }
}

function isUnreachable(error: unknown): boolean {
  return error instanceof UnavailableError || error instanceof WrongUrlError
}

// A new client gives up sooner than a node can restart.
async function persist(work: () => Promise<void>): Promise<void> {
  for (const end = performance.now() + 2 * times.silenceMs; performance.now() < end;) {
    try {
      return await work()
    } catch (error) {
      if (!(error instanceof WrongUrlError)) throw error
      await sleep(times.beatMs)
    }
  }
  return work()
}
