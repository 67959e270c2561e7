// Ends the wait of a request whose sender repeats it. The client outlasts an outage for longer than a tab waits.
import { inBackground, report } from "../../adapters/shared.ts"
import { MainstemError, UnavailableError, WrongUrlError } from "../../errors.ts"
import { childOf, noop, sleep, within } from "../../streams.ts"
import { times } from "../../times.ts"
import { retryParameter } from "../format/refusals.ts"
import type { Chat } from "../store/chat.ts"
import { responseOfError } from "./errors.ts"

/** `logName` is a stream that the key of the application may read. It need not exist. */
type Store = Pick<Chat, "mainstem" | "options" | "logName">

/** Reports whether the sender of a request has said that it repeats the request. */
export function isRepeated({ url }: Request): boolean {
  return new URL(url).searchParams.has(retryParameter)
}

/**
 * Returns the response of `work`, or status 503 as soon as the work is late and the nodes do not respond. Work that is
 * only slow gets its time. After a 503, the work goes on, so it must do no harm if its repetition overtakes it.
 * `waitMs` is the time for which the work waits on purpose.
 */
export async function unlessDown(store: Store, work: Promise<Response>, waitMs = 0): Promise<Response> {
  const end = new AbortController()
  const ended = work.then(noop, noop).then(() => end.abort())
  for (let ms = waitMs + times.patienceMs / 2; !(await within(ms, ended)); ms = times.patienceMs / 2) {
    const refusal = await refusalIfDown(store, end.signal)
    if (refusal && !end.signal.aborted) {
      abandon(store, work)
      return refusal
    }
  }
  return work
}

/** Returns status 503 unless a node responds to a read soon. */
export async function refusalIfDown({ mainstem, logName }: Store, signal?: AbortSignal): Promise<Response | undefined> {
  const end = childOf(signal)
  void sleep(times.patienceMs / 2, end.signal).then(() => end.abort())
  try {
    await mainstem.info(logName, end)
  } catch (error) {
    if (end.signal.aborted || error instanceof UnavailableError || error instanceof WrongUrlError) {
      return responseOfError(new UnavailableError("No node responds."))
    }
  } finally {
    end.abort()
  }
}

// The work itself reports the failures of the store.
function abandon({ options }: Store, work: Promise<Response>): void {
  const cancelled = work.then(
    ({ body }) => body?.cancel(),
    (error: unknown) => (error instanceof MainstemError ? undefined : report(error, options)),
  )
  inBackground(cancelled, options)
}
