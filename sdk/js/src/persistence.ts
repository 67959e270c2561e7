// Decides how a persistent read continues after an error.
import {
  GoneError,
  MainstemError,
  NotFoundError,
  TokenExpiredError,
  UnavailableError,
  WrongUrlError,
} from "./errors.ts"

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
