// The way of a request that does not name its run, and can therefore be answered without the log: the retries after an
// outage, the stop that precedes the stream, and the late entry into the log. Programs for 0.2.0 and earlier need it,
// because they have no hook. `Run` calls it, but never for a request of the hook, the store's context or an attempt.
// This file gets corrections, but no features.
import { lacksRoom, report } from "../../../adapters/shared.ts"
import { UnavailableError, WrongUrlError } from "../../../errors.ts"
import { noop, sleep, within } from "../../../streams.ts"
import { answerTimes, times } from "../../../times.ts"
import type { Writer } from "../../../writer.ts"
import type { Outcome } from "../../format/entries.ts"
import type { Overlap } from "../../format/options.ts"
import { format } from "../../format/records.ts"
import { type ChatRequest, hasApproval, isNewUserMessage } from "../../format/request.ts"
import type { Log } from "../../log/log.ts"
import { place } from "../../log/placement.ts"
import { lastNodes, moveHead } from "../../log/tree.ts"
import type { Chat } from "../../store/chat.ts"
import { addEnd } from "../../store/run-streams.ts"
import type { LocalRun } from "../local-runs.ts"
import { recentMessages, type Turn } from "../turn.ts"

interface Options {
  overlap: Overlap
  storedOnly: boolean
  attempt?: object | undefined
}

/** What this way needs of the run. */
interface Owner {
  isCurrent: () => boolean
  /** Is aborted when the model has ended. */
  modelEnd: AbortSignal
}

/** The stream of a run, and the function that creates it. */
export interface Creation {
  create: () => Promise<Writer>
  writer: Promise<Writer>
}

/** Returns the way for a request that does not need the log. */
export function unloggedWay(chat: Chat, turn: Turn, options: Options, owner: Owner): Unlogged | undefined {
  const { history, context } = chat.options
  const { request } = turn
  const dependsOnHistory = !!history && (mayWait(request, options) || context === "store" || hasApproval(request))
  const needsLog = options.storedOnly || turn.isNamed || !!options.attempt || dependsOnHistory
  return needsLog ? undefined : new Unlogged(chat, turn, owner)
}

/** Stops the runs that a request replaces before the log has it. The log refuses no new user message without an ID. */
export function stopAtOnce(earlier: LocalRun[], chat: Chat, { request, isNamed }: Turn, options: Options): void {
  if (isNamed || options.attempt) return
  if (chat.options.history && (!isNewUserMessage(request) || mayWait(request, options))) return
  for (const run of earlier) if (run.isCurrent) run.stop()
}

/**
 * Reports whether a stop has created the stream. An unlogged run has sent its ID to the tab before its stream exists.
 */
export async function hasEarlyStop(chat: Chat, { id, isNamed }: Turn): Promise<boolean> {
  return !isNamed && !!(await chat.runs.findStop(id))
}

export class Unlogged {
  /** Why the first try to enter the log has failed. It is reported at once, and only then. */
  outage: unknown
  readonly #chat: Chat
  readonly #turn: Turn
  readonly #owner: Owner
  #onRetry!: () => void
  readonly #retries = new Promise<void>((resolve) => (this.#onRetry = resolve))

  constructor(chat: Chat, turn: Turn, owner: Owner) {
    this.#chat = chat
    this.#turn = turn
    this.#owner = owner
  }

  /** Waits for the log for a beat, or until the store has failed. The model then starts without it. */
  async waitFor(logged: Promise<unknown>): Promise<void> {
    await within(answerTimes.logWaitMs, Promise.race([logged, this.#retries]))
  }

  /**
   * Repeats `enter`, and the creation of the stream, while the model runs. A client can give up before the nodes are
   * back.
   */
  async enter(stream: Creation, enter: () => Promise<void>): Promise<void> {
    for (;;) {
      try {
        return await enter()
      } catch (error) {
        await this.#awaitRetry(error)
      }
      stream.writer = stream.writer.catch(stream.create)
      stream.writer.catch(noop)
    }
  }

  /** Adds the whole turn, which could not enter the log while it was running. `failure` is that of its recording. */
  async catchUp(outcome: Outcome, failure: Error | undefined): Promise<void> {
    if (!this.#chat.options.history || (failure && !isUnreachable(failure) && !lacksRoom(failure))) return
    await persist(() => this.#chat.change((log) => this.#addTurn(log, outcome)))
  }

  // Until the log has the run, only a stop with its ID reaches it.
  async #awaitRetry(error: unknown): Promise<void> {
    if (!isUnreachable(error)) throw error
    if (!this.outage) {
      this.outage = error
      report(error, this.#chat.options)
    }
    this.#onRetry()
    await sleep(times.beatMs, this.#owner.modelEnd)
    if (!this.#owner.isCurrent()) throw error
  }

  // It stops no other run.
  async #addTurn(log: Log, outcome: Outcome): Promise<void> {
    const turn = this.#turn
    const { id, request, events, continues } = turn
    if (turn.isDeleted(log)) return
    if (log.state.run?.id === id) return turn.addEnd(log, events, outcome)
    const isIdle = await this.#chat.runs.end(log)
    // The next request of the tab can have brought the answer.
    const recent = await lastNodes(log, recentMessages)
    if (recent.some((node) => node.id === events.messageId && node.id !== continues)) return
    if (isIdle) {
      if ((await place(log, request, this.#chat.options)) !== "placed") return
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

function mayWait(request: ChatRequest, { overlap }: Options): boolean {
  return overlap !== "replace" && isNewUserMessage(request)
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
