/** Sends a request to the server of the application. The end of the session causes the event `signedout`. */
export async function api<T = void>(method: string, route: string, body?: object): Promise<T> {
  const headers = { "Content-Type": "application/json" }
  const response = await fetch(`/api/${route}`, { method, headers, body: body && JSON.stringify(body) })
  if (response.status === 401) dispatchEvent(new Event("signedout"))
  if (!response.ok) throw new Error(await response.text())
  return (response.status === 204 ? undefined : await response.json()) as T
}
