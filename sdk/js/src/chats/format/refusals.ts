// The reasons for which a request is refused or gets no model, and their texts for the user.
import { incompleteText } from "../../adapters/texts.ts"

export const reasonHeader = "Mainstem-Reason"
/** With this parameter, the sender of a request says that it repeats the request after status 503. */
export const retryParameter = "mainstem-retry"

/** With this parameter, a tab names the account for which it was opened. routes/accounts.ts checks it. */
export const accountParameter = "mainstem-account"
export const userChangedText = "Another user has signed in since this page was opened. Reload the page."

/** The status of each reason. */
export const statuses = {
  INVALID_REQUEST: 400,
  ID_TOO_LONG: 400,
  USER_CHANGED: 403,
  NO_ROUTE: 404,
  CHAT_NOT_FOUND: 404,
  FILE_NOT_FOUND: 404,
  ANSWER_NOT_FOUND: 404,
  WRONG_METHOD: 405,
  BODY_INCOMPLETE: 408,
  CONFLICT: 409,
  CHAT_CHANGED: 409,
  RESULT_NOT_ALLOWED: 409,
  FOLDER_BLOCKED: 409,
  BODY_TOO_LARGE: 413,
  FILE_TOO_LARGE: 413,
  NO_ROOM_FOR_FILE: 413,
  NOT_JSON: 415,
  QUOTA_EXCEEDED: 413,
  MESSAGE_TOO_LARGE: 413,
  CHAT_FULL: 413,
  STORE_FULL: 413,
  DISK_FULL: 507,
  CHAT_DAMAGED: 500,
  UNAVAILABLE: 503,
}

export type Reason = keyof typeof statuses

/**
 * Why the log has not taken a request. For "late", "stale" and "unpermitted", see `Placement`. "deleted": the chat was
 * deleted after the request had arrived. "blocked": a deletion blocks the folder of the chat. "repeated": a request
 * with the same `answerId` was first, and the stream of the run has its answer. "lost": the server of the request has
 * died before the log had it.
 */
export type Refusal = "late" | "stale" | "unpermitted" | "deleted" | "blocked" | "repeated" | "lost"

/** Returns the error for a tab whose request the log has refused for its content. */
export function errorTextOf(refusal: Refusal | undefined): string | undefined {
  if (refusal === "stale") return "The chat has changed on another page. Reload this one."
  if (refusal === "lost") return incompleteText
  if (refusal !== "unpermitted") return undefined
  return "The browser may not supply the result of this tool. If the tool runs there, name it in the option pageTools."
}
