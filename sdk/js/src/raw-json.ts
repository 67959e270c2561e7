// Messages that the caller has already serialised.
import { InvalidRequestError } from "./errors.ts"
import { Json } from "./producer.ts"

class RawJson extends Json {
  // Only a nested value reaches JSON.stringify, which would store it as {"text":"…"}.
  // As an own property, this guard also survives a copy with the spread syntax.
  readonly toJSON = (): never => {
    throw new InvalidRequestError("A rawJson value is nested in another value. Pass the whole message to rawJson.")
  }
}

/**
 * Wraps JSON text as one message for `append`, `appendAll` or a writer. Use it to forward JSON from a database or
 * another service: parsing it first would round 64-bit integers and long decimals.
 *
 * ```ts
 * import { rawJson } from "@mainstem/sdk"
 *
 * await mainstem.append(streamName, rawJson('{"user":1234567890123456789}'))
 * ```
 *
 * Invalid JSON throws an `InvalidRequestError`, and so does appending the result inside another value.
 * JavaScript readers and handlers still use `JSON.parse`, so encode such numbers as strings if they need every digit.
 */
export function rawJson(text: string): object {
  if (typeof text !== "string") throw new InvalidRequestError("The JSON text is not a string. Pass it unparsed.")
  try {
    JSON.parse(text) // Text such as `1,2` would corrupt the batch that it shares with other messages.
  } catch (cause) {
    throw new InvalidRequestError("The JSON text is invalid. Pass exactly one JSON value.", { cause })
  }
  // A will travels in a header, which cannot hold line breaks, and UTF-8 cannot hold a lone surrogate.
  const line = text.replace(/[\t\n\r]/g, " ")
  return new RawJson(line.replace(/\p{Surrogate}/gu, (unit) => JSON.stringify(unit).slice(1, -1)))
}
