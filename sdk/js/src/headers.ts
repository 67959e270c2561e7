// The headers that a caller passes to one call.
import { InvalidRequestError } from "./errors.ts"
import { jsonType } from "./payload.ts"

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

/** Returns the content type that a call has chosen, with its option or with a header. */
export function contentTypeOf(
  options: { contentType?: string | undefined; headers?: Record<string, string> },
  fallback = jsonType,
): string {
  const { contentType, headers } = options
  return checkedHeaders(contentType ? { "Content-Type": contentType } : headers)["Content-Type"] ?? fallback
}
