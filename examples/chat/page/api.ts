import { AuthenticationError, UnavailableError } from "@mainstem/sdk/browser"

const unavailable = () => new UnavailableError("The server is not available. Try again.")

/**
 * Sends a request to the server of the application. The end of the session causes the event `signedout`. The page can
 * show the message of each error, and a `Reader` repeats its token function after an `UnavailableError`.
 */
export async function api<T = void>(method: string, route: string, body?: object): Promise<T> {
  const headers = { "Content-Type": "application/json" }
  let response: Response, text: string
  try {
    response = await fetch(`/api/${route}`, { method, headers, body: body && JSON.stringify(body) })
    text = await response.text()
  } catch {
    throw unavailable()
  }
  if (response.status === 401) {
    dispatchEvent(new Event("signedout"))
    throw new AuthenticationError(text)
  }
  if (response.status >= 500) throw unavailable() // The text can be the page of a proxy.
  if (!response.ok) throw new Error(text)
  return (text ? JSON.parse(text) : undefined) as T
}
