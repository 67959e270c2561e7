// Turns each error and each refusal into its response. sdk/chat-routes.json specifies the reasons and their statuses.
import { forUser, lacksRoom } from "../../adapters/shared.ts"
import { blockedText } from "../../adapters/texts.ts"
import { ConflictError, InvalidRequestError, isBlocked, MainstemError } from "../../errors.ts"
import { type Reason, reasonHeader, statuses } from "../format/refusals.ts"
import { isDamage } from "../log/log.ts"

export function refuse(reason: Reason, text: string | null, headers?: Record<string, string>): Response {
  return new Response(text, {
    status: statuses[reason],
    headers: { ...headers, "Cache-Control": "no-store", [reasonHeader]: reason },
  })
}

export function wrongMethod(allowed: string): Response {
  return refuse("WRONG_METHOD", null, { Allow: allowed })
}

/** Returns the response to an error of the package. It throws those of the application. */
export function responseOfError(error: unknown): Response {
  if (!(error instanceof MainstemError)) throw error
  return refuse(...failureOf(error))
}

/** A handler for `catch` that responds to a wrong request of a tab. It throws the errors of the store. */
export function responseOfMistake(error: unknown): Response {
  if (!isMistake(error)) throw error
  return responseOfError(error)
}

/**
 * Returns the reason and the text for the user. A check of the package can give its `InvalidRequestError` a reason. The
 * statuses and texts of the nodes concern the key and the requests of the application, so the tab does not get them.
 */
export function failureOf(error: MainstemError): [Reason, string] {
  const { reason = "", status, message } = error
  if (isMistake(error)) return [reason in statuses ? (reason as Reason) : "INVALID_REQUEST", message]
  if (isDamage(error)) return ["CHAT_DAMAGED", "The chat is damaged. Delete it."]
  if (isBlocked(error)) return ["FOLDER_BLOCKED", blockedText]
  if (status === 414) return ["ID_TOO_LONG", forUser(error).message]
  if (lacksRoom(error)) return lackOf(error)
  return [error instanceof ConflictError ? "CONFLICT" : "UNAVAILABLE", forUser(error).message]
}

function isMistake(error: unknown): boolean {
  return error instanceof InvalidRequestError && !error.status
}

// A 413 without a reason comes from a proxy in front of the nodes.
function lackOf({ status, reason = "BODY_TOO_LARGE" }: MainstemError): [Reason, string] {
  const ofOperator = "The store has no room for this change. Tell its operator."
  if (status === 507) return ["DISK_FULL", ofOperator]
  if (reason === "QUOTA_EXCEEDED") return [reason, "The quota for chats has no room for this. Delete a chat."]
  if (reason === "STREAM_FULL") return ["CHAT_FULL", "The chat has no room for this. Start a new chat."]
  if (reason !== "BODY_TOO_LARGE") return ["STORE_FULL", ofOperator]
  return ["MESSAGE_TOO_LARGE", "The message is too large for the store. Send less text or smaller files."]
}
