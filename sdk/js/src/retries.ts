// Which requests are repeated, when, and for how long.
import { backoffMs, beatMs, outageMs, silenceMs } from "./times.ts"

export const requestSilenceMs = silenceMs
// A node ends a long-poll after 30 s.
export const liveSilenceMs = 3 * silenceMs

/** `fetch` hides the progress of an upload, so the upload gets the time of a slow link, and then of a very slow one. */
export function uploadMs(body: RequestInit["body"], failures: number): number {
  const { length = 0, byteLength = length } = (body ?? "") as { length?: number; byteLength?: number }
  return byteLength / (failures ? 10 : 50)
}

/** The default of `retrySeconds` in milliseconds. Without any response so far, a wrong URL is more probable than an outage. */
export function defaultRetryMs(hasContact: boolean): number {
  return hasContact ? outageMs : 2 * beatMs
}

/** The server recognises a repeated append only by its producer headers or by the closed stream. */
export function isRepeatable(method: string | undefined, headers: Headers): boolean {
  return method !== "POST" || headers.has("Producer-Id") || headers.has("Stream-Closed")
}

/** A full disk (507) needs an operator, so the caller learns of it at once. */
export function isTemporary(status: number): boolean {
  return status === 408 || status === 429 || (status >= 500 && status !== 501 && status !== 507)
}

/** An upgrade can take days, and the caller can write without labels meanwhile. */
export async function refusesLabels(headers: Headers, response: Response): Promise<boolean> {
  return headers.has("Stream-Labels") && (await response.clone().text()).includes('"UPGRADE_UNFINISHED"')
}

/** Returns up to 10 s of `Retry-After`, and a random part of the backoff. */
export function pauseMs(failures: number, response: Response | undefined): number {
  const retryAfterMs = Math.min(Number(response?.headers.get("Retry-After")) || 0, 10) * 1000
  return retryAfterMs + backoffMs(failures) * Math.random()
}
