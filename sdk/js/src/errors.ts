// The errors of the package, and the one that each response causes.

interface Details {
  status?: number | undefined
  reason?: string | undefined
  causeCode?: string | undefined
  cause?: unknown
}

/**
 * The base class for this package's errors.
 *
 * ```ts
 * try {
 *   await mainstem.append(streamName, "Hello")
 * } catch (error) {
 *   if (!(error instanceof MainstemError)) throw error
 *   console.error(error.status, error.reason, error.message)
 * }
 * ```
 */
export class MainstemError extends Error {
  override name = "MainstemError"
  /** The HTTP status, if a response caused the error. */
  readonly status: number | undefined
  /** The [reason](errors.md) of the response, such as `STREAM_CLOSED`. */
  readonly reason: string | undefined
  /** The `cause` of the response, if its reason has several. */
  readonly causeCode: string | undefined

  constructor(message: string, details: Details = {}) {
    super(message, details)
    this.status = details.status
    this.reason = details.reason
    this.causeCode = details.causeCode
  }
}

/** The URL is invalid, or no Mainstem node has ever responded at it. */
export class WrongUrlError extends MainstemError {
  override name = "WrongUrlError"
}

/**
 * No node has responded in time, or a disk is full. **A write may have been stored.** The client has already retried
 * for `retrySeconds`. Appending the message again can duplicate it, unless both calls have the same `id`.
 */
export class UnavailableError extends MainstemError {
  override name = "UnavailableError"
}

/** The token is missing or invalid. */
export class AuthenticationError extends MainstemError {
  override name = "AuthenticationError"
}

/** An `AuthenticationError`: the token has expired, and no `token` function has returned a valid one. */
export class TokenExpiredError extends AuthenticationError {
  override name = "TokenExpiredError"
}

/** The token is valid, but does not permit this request. */
export class PermissionError extends MainstemError {
  override name = "PermissionError"
}

/** The stream does not exist, has expired or was deleted. */
export class NotFoundError extends MainstemError {
  override name = "NotFoundError"
}

/** The stream no longer has the data at this position. */
export class GoneError extends MainstemError {
  override name = "GoneError"
}

/** The stream is closed. */
export class ClosedError extends MainstemError {
  override name = "ClosedError"
}

/** A `ClosedError`: the lease of this writer has expired, or a client has closed its stream as failed. */
export class LeaseExpiredError extends ClosedError {
  override name = "LeaseExpiredError"
}

/**
 * The read has returned all messages, but the stream is incomplete: its writer has failed or died, and has left no
 * [will](concepts.md#leases).
 */
export class WriterFailedError extends MainstemError {
  override name = "WriterFailedError"
}

/**
 * The stream has a different configuration or writer, its folder is blocked, or it was recreated during a write.
 */
export class ConflictError extends MainstemError {
  override name = "ConflictError"
}

/** An argument or a request is invalid, or exceeds a limit. */
export class InvalidRequestError extends MainstemError {
  override name = "InvalidRequestError"
}

/**
 * Makes `instanceof` accept the instances that another copy of the package has of these classes. A bundler can put
 * several copies into one process, and a client that they share throws the errors of its own.
 */
export function shareWithCopies(types: Record<string, { prototype: object }>): void {
  for (const [name, Type] of Object.entries(types)) {
    const mark = Symbol.for(`mainstem.${name}`)
    Object.defineProperty(Type.prototype, mark, { value: true })
    Object.defineProperty(Type, Symbol.hasInstance, {
      value(this: object, value: unknown) {
        // A subclass of the application inherits this method.
        return this === Type ? mark in Object(value) : Function.prototype[Symbol.hasInstance].call(this, value)
      },
    })
  }
}

shareWithCopies({
  MainstemError,
  WrongUrlError,
  UnavailableError,
  AuthenticationError,
  TokenExpiredError,
  PermissionError,
  NotFoundError,
  GoneError,
  ClosedError,
  LeaseExpiredError,
  WriterFailedError,
  ConflictError,
  InvalidRequestError,
})

const causesMax = 8

/** Joins an error and its causes. */
export function describeError(error: unknown): string {
  let text = ""
  try {
    for (let depth = 0; depth < causesMax && error !== undefined && error !== null; depth++) {
      const { message, name, cause, errors } = error as Partial<AggregateError>
      const part = message || name || (typeof error === "string" ? error : JSON.stringify(error))
      if (part && !text.includes(part)) text += text ? `: ${part}` : part
      error = cause ?? errors?.[0]
    }
  } catch {
    // A handler can throw any value, even one that has no string form.
  }
  return text
}

export const urlRemedy = "Set url to the address of a node."

/** Returns the error for a failed response. `request` names the method and the URL, without the query. */
export async function errorOf(
  response: { status: number; json(): Promise<unknown> },
  request: string,
): Promise<MainstemError> {
  const { status } = response
  const problem = (await response.json().catch(() => null)) as {
    reason?: string
    cause?: string
    detail?: string
  } | null
  const reason = problem?.reason
  const [Type, remedy] = classify(status, reason)
  const detail = problem?.detail ? `: ${problem.detail}` : ""
  return new Type(`${request} got ${status}${detail}. ${remedy}`.trim(), { status, reason, causeCode: problem?.cause })
}

function classify(status: number, reason: string | undefined): [typeof MainstemError, string] {
  if (reason === "CREDENTIALS_EXPIRED") return [TokenExpiredError, "Set token to a function that returns a new token."]
  if (status === 401) return [AuthenticationError, "Set token to a valid key or token."]
  if (reason === "STREAM_CLOSED") return [ClosedError, "Write to a new stream."]
  if (status === 409 || status === 412 || reason === "PRODUCER_FENCED") return [ConflictError, ""]
  if (reason === "FOREIGN_ORIGIN") return [PermissionError, "Add the origin of the page to http.cors_origins."]
  if (reason === "NOT_ALLOWED") return [PermissionError, "Use a token with this scope and stream."]
  if (status === 403) return [PermissionError, ""]
  if (reason === "NO_ROUTE" || (!reason && (status === 404 || status === 405))) return [WrongUrlError, urlRemedy]
  if (status === 404 || reason === "STREAM_GONE") return [NotFoundError, "Check the name, or create the stream."]
  if (status === 410) return [GoneError, 'Read again from "start", which can repeat messages.']
  if (status === 408 || status === 429) return [UnavailableError, ""]
  if (status >= 500) return [UnavailableError, "Run mainstem doctor."]
  return [InvalidRequestError, ""]
}

/** Returns a handler for `catch` that turns errors of one type into `undefined`. */
export function ignore(Type: typeof MainstemError): (error: unknown) => undefined {
  return (error) => {
    if (!(error instanceof Type)) throw error
  }
}

/** Reports whether the deletion of a folder has refused a new stream. */
export function isBlocked(error: unknown): boolean {
  return error instanceof ConflictError && error.reason === "FOLDER_BLOCKED"
}

/** A handler for `catch` of a creation that may find another stream with its name. A blocked folder stays an error. */
export function ignoreExisting(error: unknown): undefined {
  if (!(error instanceof ConflictError) || isBlocked(error)) throw error
}
