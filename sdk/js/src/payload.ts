// The body of an append, as JSON or as bytes.
import { InvalidRequestError } from "./errors.ts"

/** The JSON of a message, or its bytes in a stream of another type. */
export type Encoded = string | Uint8Array

export const jsonType = "application/json"

export function isJson(contentType: string): boolean {
  return /^application\/json\s*(;|$)/i.test(contentType)
}

export function isTextOrBytes(message: unknown): boolean {
  return typeof message === "string" || message instanceof ArrayBuffer || ArrayBuffer.isView(message)
}

/** Returns a copy of the bytes of a message, so that the caller can reuse its buffer. */
export function bytesOf(message: unknown, contentType: string): Uint8Array {
  if (typeof message === "string") return new TextEncoder().encode(message)
  if (message instanceof ArrayBuffer) return new Uint8Array(message).slice()
  if (ArrayBuffer.isView(message)) return new Uint8Array(message.buffer, message.byteOffset, message.byteLength).slice()
  throw new InvalidRequestError(`A message for ${contentType} is not text or bytes. Pass a string or a Uint8Array.`)
}

/** Joins the messages of one append. The server splits the outer array, so an array remains one JSON message. */
export function bodyOf(messages: Encoded[]): string | Uint8Array<ArrayBuffer> | null {
  if (!messages.length) return null
  if (typeof messages[0] === "string") return `[${messages.join()}]`
  const body = new Uint8Array(messages.reduce((sum, message) => sum + message.length, 0))
  let position = 0
  for (const message of messages as Uint8Array[]) {
    body.set(message, position)
    position += message.length
  }
  return body
}
