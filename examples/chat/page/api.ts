import { userHeader } from "../session.ts"

/** The user for whom the page was opened. All tabs share the cookie, so the server compares the two. */
export const page = { user: "" }

/** A `fetch` that reports the end of the session with the event `signedout`, and another user's with `userchanged`. */
export const send: typeof fetch = async (url, init) => {
  const response = await fetch(url, init)
  if (response.status === 401) dispatchEvent(new Event("signedout"))
  if (response.headers.get("Mainstem-Reason") === "USER_CHANGED") dispatchEvent(new Event("userchanged"))
  return response
}

/** Sends a request to the server of the application. It throws a `TypeError` if a later attempt can succeed. */
export async function api<T = void>(method: string, route: string, body?: object): Promise<T> {
  const headers = { "Content-Type": "application/json", [userHeader]: page.user }
  const response = await send(`/api/${route}`, { method, headers, body: body && JSON.stringify(body) }).catch(() => {})
  // With status 5xx, the text can be the page of a proxy.
  if (!response || response.status >= 500) throw new TypeError("The server is not available. Try again.")
  const text = await response.text()
  if (!response.ok) throw new Error(text)
  return (text ? JSON.parse(text) : undefined) as T
}
