// Which errors of a model may pass. The AI SDK and the providers' own packages each have their own classes, so only
// the fields of an error decide.
import { MainstemError } from "../../errors.ts"

type Fields = Record<string, unknown>

// The fields in which an error wraps another one, or the body of a response. `lastError` is that of a RetryError.
const wrappers = ["cause", "lastError", "error", "data", "response"]
const layersMax = 16

// Providers send some of these with status 429, but no pause helps.
const exhausted =
  /insufficient_(quota|credit|balance)|billing_(error|hard_limit|not_active)|credit balance|"quotaId": *"\w+PerDay/i
// The codes of Node.js, and the text of Deno.
const badCertificate = /^(\w+_)?CERT(_\w+)?$|^UNABLE_TO_VERIFY_LEAF_SIGNATURE$|invalid peer certificate/
const passingTypes = /^(overloaded_error|api_error|rate_limit_(error|exceeded)|server_error|server_is_overloaded)$/
const networkCodes =
  /^(ECONN(RESET|REFUSED|ABORTED)|E(PIPE|TIMEDOUT|AI_AGAIN|NETUNREACH|HOSTUNREACH)|UND_ERR_(SOCKET|\w+_TIMEOUT))$/
const networkNames = /^(TimeoutError|APIConnection(Timeout)?Error)$/
// What `fetch` throws in Node.js, Deno and Workers.
const networkTexts = /^(fetch failed|terminated|error (sending request|reading a body).*|network connection lost\.?)$/i
const passingTexts = /^(overloaded|internal server error|service unavailable)\.?$/i

/** Returns the seconds that the provider wants to be left alone, or 0. It has no result if a retry cannot help. */
export function waitAfter(error: unknown): number | undefined {
  const layers = layersOf(error)
  if (layers.some((layer) => layer instanceof MainstemError || isLasting(layer))) return undefined
  // An error within a stream can have the status 200 of its response.
  const status = layers.map(statusOf).find((status) => status !== undefined)
  const mayPass = status ? status === 408 || status === 429 || status >= 500 : layers.some(looksPassing)
  return mayPass ? Math.max(0, ...layers.map(askedSecondsOf), ...layers.flatMap(delaysOf)) : undefined
}

function layersOf(error: unknown): Fields[] {
  const layers = new Set([typeof error === "string" ? { message: error } : error].filter(isFields))
  for (const layer of layers) {
    for (const inner of wrappers.map((name) => layer[name]).filter(isFields)) {
      if (layers.size < layersMax) layers.add(inner)
    }
  }
  return [...layers]
}

function isFields(value: unknown): value is Fields {
  return typeof value === "object" && value !== null
}

function isLasting({ type, code, message, responseBody }: Fields): boolean {
  return [type, code, message, responseBody].some((text) => matches(text, exhausted) || matches(text, badCertificate))
}

function statusOf({ statusCode, status, code }: Fields): number | undefined {
  return [statusCode, status, code].map(Number).find((number) => number >= 400 && number < 600)
}

function looksPassing(layer: Fields): boolean {
  const { isRetryable, type, code, name, message } = layer
  return (
    isRetryable === true ||
    [type, code].some((text) => matches(text, passingTypes) || matches(text, networkCodes)) ||
    [name, layer.constructor?.name].some((text) => matches(text, networkNames)) ||
    matches(message, passingTexts) ||
    matches(message, networkTexts)
  )
}

function matches(text: unknown, form: RegExp): boolean {
  return typeof text === "string" && form.test(text)
}

// Gemini names its wait in the body.
function delaysOf({ message, responseBody }: Fields): number[] {
  const texts = [message, responseBody].filter((text) => typeof text === "string")
  return texts.map((text) => Number(/retryDelay\W+(\d{1,9}(?:\.\d+)?)s/.exec(text)?.[1] ?? 0))
}

function askedSecondsOf({ responseHeaders, headers = responseHeaders }: Fields): number {
  if (!isFields(headers)) return 0
  const entries = Symbol.iterator in headers ? [...(headers as unknown as Headers)] : Object.entries(headers)
  const valueOf = (name: string) => String(entries.find(([key]) => key.toLowerCase() === name)?.[1])
  const after = valueOf("retry-after")
  const times = [Number(valueOf("retry-after-ms")) / 1000, Number(after), (Date.parse(after) - Date.now()) / 1000]
  return times.find(Number.isFinite) ?? 0
}
