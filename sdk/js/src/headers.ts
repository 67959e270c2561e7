// The headers that a caller passes to one call.
import { InvalidRequestError } from "./errors.ts"

/** Returns the headers sorted, and in the spelling of this package. `fetch` would join two spellings of one name. */
export function checkedHeaders(headers: Record<string, string> | undefined): Record<string, string> {
  const checked: Record<string, string> = {}
  if (!headers) return checked
  try {
    new Headers(headers).forEach((value, name) => {
      checked[name.replace(/\bttl\b|\b\w/g, (start) => start.toUpperCase())] = value
    })
  } catch {
    // The error of the runtime would contain the value, which can be a secret.
    throw new InvalidRequestError("A header is invalid. Pass names without spaces, and values of one line in Latin-1.")
  }
  return checked
}
