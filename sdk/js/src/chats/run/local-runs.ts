// The runs of a chat in this process, and the stop of a run. A stop reaches a local run at once. It reaches a run of
// another server through the store, which closes its stream.
import { type LocalAnswer, Register, settleAll, stopAll } from "../../adapters/register.ts"
import { within } from "../../streams.ts"
import { answerTimes } from "../../times.ts"
import type { Chat } from "../store/chat.ts"

/** What other requests need of a run. */
export interface LocalRun extends LocalAnswer {
  readonly id: string
  /** A stop without an ID means this run. */
  readonly isCurrent: boolean
  /** The log has the run, and the model runs. */
  readonly isRunning: boolean
  /** The model has not yet returned a chunk. */
  readonly isStarting: boolean
  stop: (options?: { isDeleted?: boolean }) => void
  /** Waits until the log has the request or has refused it. It throws a failure of the store. */
  logged: () => Promise<unknown>
}

// The key is the folder of the chat.
const runs = /* @__PURE__ */ new Register<LocalRun>()

/** Returns the runs of a chat that this client has started, and whose end is not yet stored. */
export function runsOf({ mainstem, folder }: Chat): LocalRun[] {
  return runs.get(mainstem, folder)
}

export function addRun(chat: Chat, run: LocalRun): void {
  runs.set(chat.mainstem, chat.folder, [...runsOf(chat), run])
}

export function removeRun({ mainstem, folder }: Chat, run: LocalRun): void {
  runs.remove(mainstem, folder, run)
}

/** Waits until the log shows the runs of this client, but not for long. */
export function settleRuns(chat: Chat): Promise<void> {
  return settleAll(runsOf(chat))
}

/** Stops the run with an ID, or else the current one, on whichever server it runs. */
export function stop(chat: Chat, answerId: string | undefined): Promise<void> {
  const local = runsOf(chat).filter((run) => (answerId === undefined ? run.isCurrent : run.id === answerId))
  return stopAll(local, chat.options, (ready) => chat.stop(answerId, ready))
}

/**
 * Stops the run that a new one replaces. A run of this client closes its own stream, because it has the last tokens.
 */
export async function stopReplaced(chat: Chat, id: string): Promise<void> {
  const local = runsOf(chat).filter((run) => run.id === id && run.isRunning)
  for (const run of local) run.stop()
  await within(answerTimes.closeMs, Promise.all(local.map((run) => run.settled())))
  await chat.runs.close(id, "stopped")
}
