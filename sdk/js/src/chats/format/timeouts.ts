// The AI SDK ends a response with the chunk abort after its option `timeout`, as it does after a stop. Only the reason
// tells them apart. Any other abort is the stop of an application that has a signal of its own. Version 5 of the AI SDK
// states no reason.
import type { UIMessageChunk } from "ai"

/** What the user gets in place of the abort. The reason can be any text of the application, so it stays on the server. */
export const timeoutChunk: UIMessageChunk = { type: "error", errorText: "The model has taken too long. Ask again." }

/** Returns the error of a chunk that reports a timeout. */
export function timeoutOf(chunk: UIMessageChunk): Error | undefined {
  if (chunk.type !== "abort" || !/timeout|timed out/i.test(chunk.reason ?? "")) return undefined
  return Object.assign(new Error(`The answer has timed out: ${chunk.reason}`), { name: "TimeoutError" })
}

/**
 * Reports whether a timeout is `chunkMs` or `firstChunkMs`, which detect a silent provider. Any other one is a budget of
 * the application, and a retry would spend it again.
 */
export function isSilence(timeout: unknown): boolean {
  return /\bchunk timeout of /i.test(String(timeout))
}
