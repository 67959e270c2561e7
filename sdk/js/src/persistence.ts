// Decides how a persistent read continues after an error.
import type { Connection } from "./connection.ts"
import {
  GoneError,
  MainstemError,
  NotFoundError,
  TokenExpiredError,
  UnavailableError,
  WrongUrlError,
} from "./errors.ts"
import { escapeName } from "./names.ts"
import { times } from "./times.ts"

/** Returns the pause after a failure. It doubles up to the time that a token function gets to recover. */
export function persistentPauseMs(failures: number): number {
  return Math.min(times.backoffMs * 2 ** failures, times.tokenMs)
}

/**
 * Reports whether the same read can succeed later. Before `hasContact`, a response of another server or an error of the
 * token function is more probably a mistake than an outage.
 */
export function canPass(error: unknown, hasContact: boolean, renewsToken: boolean): boolean {
  // After a sleep, the library of a login provider can return its old token for a while.
  if (error instanceof TokenExpiredError) return renewsToken && !!error.status
  if (error instanceof WrongUrlError) return hasContact || !!error.cause
  if (error instanceof MainstemError) return error instanceof UnavailableError || error instanceof NotFoundError
  return hasContact || error instanceof TypeError // The error of a fetch in the token function.
}

/** Reports whether all that the stream still has is new to the read. A compacted stream would repeat its rows. */
export function isOvertaken(error: unknown): boolean {
  return error instanceof GoneError && error.reason !== "COMPACTED"
}

/** Reports whether the cluster has lost the append at this offset, in a restore or a recovery. */
export function isLost(error: unknown, offset: string): boolean {
  return error instanceof MainstemError && error.reason === "INVALID_OFFSET" && /^\d{16}_\d{16}$/.test(offset)
}

/** Returns the end of the data that has survived. Appends since the restore have higher offsets than the lost ones. */
export async function survivingEnd(connection: Connection, name: string, lost: string, signal: AbortSignal) {
  for (let before = "now"; ;) {
    const page = await connection.json<{ offset: string; nextOffset: string }[]>(
      `${connection.basePath}${escapeName(name)}?before=${before}&limit=1000&view=appends`,
      { signal },
    )
    if (!page[0]) return "-1"
    const last = page.filter(({ nextOffset }) => nextOffset < lost).pop()
    if (last) return last.nextOffset
    before = page[0].offset
  }
}
