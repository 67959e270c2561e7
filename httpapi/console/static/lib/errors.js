// @ts-check
// The console's words for errors. The server's texts are for programmers, and name methods and headers.
const NO_POSITION = "The stream has no such position. To see the offset of a message, select its time."
const NO_STREAM = "The stream does not exist. It may have been deleted, or have expired."
const REMOVED = "The messages at this position were removed."
export const RESERVED = "__ds is a reserved name, which the API of subscriptions uses. Choose another name."
const NO_KEY = "The key of this tab is no longer valid. Sign out under Access, and sign in again."

/** The key is a reason, or the header that is malformed. @type {Record<string, string | undefined>} */
const TEXTS = {
  STREAM_NOT_FOUND: NO_STREAM, STREAM_GONE: NO_STREAM, FORK_SOURCE_NOT_FOUND: NO_STREAM, FORK_SOURCE_DELETED: NO_STREAM,
  SUBSCRIPTION_NOT_FOUND: "The subscription does not exist. It may have been deleted.",
  CONDITION_FAILED: "A stream with this name exists already. Choose another name.", // Only a creation has a condition.
  PATH_SOFT_DELETED: "A deleted stream keeps this name until its forks are deleted too. Choose another name.",
  FOLDER_BLOCKED: "The folder was deleted, and is still blocked for new streams. Choose another folder.",
  RESERVED,
  INVALID_OFFSET: NO_POSITION, FOREIGN_OFFSET: NO_POSITION, FORK_OFFSET_BEYOND_TAIL: NO_POSITION, "Stream-Earliest-Offset": NO_POSITION,
  TRIMMED: REMOVED, ERASED: REMOVED, COMPACTED: REMOVED,
  NO_CREDENTIALS: NO_KEY, BAD_CREDENTIALS: NO_KEY, CREDENTIALS_EXPIRED: NO_KEY,
  "Stream-TTL": "The TTL must be a number of seconds, such as 3600.",
}

/** @param {number} status @param {{reason?: string, detail?: string}} problem @returns {RequestError} */
export function refusal(status, { reason = "", detail = `The server responded with status ${status}.` }) {
  const text = TEXTS[reason === "MALFORMED" ? detail.split(" ")[0] : reason] ?? detail.replace(/^Stream-Labels/, "The label")
  return Object.assign(new Error(text), { status, reason })
}

/**
 * headerValue returns what a user has typed for a header. A browser reports a character that it cannot send
 * like a network failure. @param {string} noun @param {string} typed
 */
export function headerValue(noun, typed) {
  const value = typed.trim(), found = /[^ -~]/u.exec(value)
  if (!found) return value
  const [character] = found, code = character.codePointAt(0)?.toString(16).toUpperCase().padStart(4, "0")
  const shown = /[\p{C}\p{Z}\p{M}\p{DI}]/u.test(character) ? "an invisible character" : `the character ${character}`
  throw new Error(`The ${noun} has ${shown} (U+${code}) at position ${found.index + 1}, which no ${noun} contains. ` +
    "Copy it again from its source.")
}
