// Which requests are repeated, when, and for how long.
import { backoffMs, times } from "./times.ts"

/** `fetch` hides the progress of an upload, so the upload gets the time of a slow link, and then of a very slow one. */
export function uploadMs(body: RequestInit["body"], failures: number): number {
  const { length = 0, byteLength = length } = (body ?? "") as { length?: number; byteLength?: number }
  return byteLength / (failures ? 10 : 50)
}

/** The default of `retrySeconds` in milliseconds. */
export function defaultRetryMs(hasContact: boolean): number {
  return hasContact ? times.outageMs : times.contactMs
}

/** The server recognises a repeated append only by its producer headers, its IDs or the closed stream. */
export function isRepeatable(method: string | undefined, headers: Headers): boolean {
  return method !== "POST" || ["Producer-Id", "Stream-Message-Ids", "Stream-Closed"].some((name) => headers.has(name))
}

/** A full disk (507) needs an operator, so the caller learns of it at once. */
export function isTemporary(status: number): boolean {
  return status === 408 || status === 429 || (status >= 500 && status !== 501 && status !== 507)
}

/** Reports whether a node has refused a live read for lack of room. */
export async function lacksReaders(response: { clone(): Pick<Response, "text"> }): Promise<boolean> {
  return /"TOO_MANY_(LIVE_READERS|CONNECTIONS)"/.test(await response.clone().text())
}

/** Returns a limited `Retry-After`, and a random part of the backoff. */
export function pauseMs(failures: number, response: Pick<Response, "headers"> | undefined): number {
  const retryAfterMs = Math.min(Number(response?.headers.get("Retry-After")) * 1000 || 0, times.retryAfterMsMax)
  return retryAfterMs + backoffMs(failures) * Math.random()
}
