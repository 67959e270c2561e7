// Which errors of a model lead to a pause. The errors come from the packages of the providers.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { createAnthropic } from "@ai-sdk/anthropic"
import { createOpenAI } from "@ai-sdk/openai"
import { type LanguageModel, RetryError, streamText } from "ai"
import OpenAI from "openai"
import { waitAfter } from "../src/chats/attempts/model-errors.ts"
import { UnavailableError } from "../src/errors.ts"
import { all } from "./public/support.ts"

const refusal = (status: number, type: string, headers = {}) =>
  Response.json({ type: "error", error: { type, code: type, message: "No." } }, { status, headers })
const inStream = (type: string) =>
  new Response(`data: ${JSON.stringify({ type: "error", error: { type, code: type, message: "No." } })}\n\n`)
const reset = () =>
  new TypeError("terminated", { cause: Object.assign(new Error("closed"), { code: "UND_ERR_SOCKET" }) })
const selfSigned = Object.assign(new Error("self-signed certificate"), { code: "DEPTH_ZERO_SELF_SIGNED_CERT" })

const cases: Record<string, [() => Response, number | undefined]> = {
  "529": [() => refusal(529, "overloaded_error"), 0],
  "429 with seconds": [() => refusal(429, "rate_limit_error", { "Retry-After": "70" }), 70],
  "429 with milliseconds": [() => refusal(429, "", { "Retry-After": "2", "retry-after-ms": "1500" }), 1.5],
  "503 with a past date": [() => refusal(503, "", { "Retry-After": new Date(0).toUTCString() }), 0],
  "an exhausted quota": [() => refusal(429, "insufficient_quota"), undefined],
  "429 with a delay in the body": [
    () => Response.json({ error: { message: '{"retryDelay": "37s"}' } }, { status: 429 }),
    37,
  ],
  "a bad certificate": [() => assert.fail(new TypeError("fetch failed", { cause: selfSigned })), undefined],
  "400": [() => refusal(400, "invalid_request_error"), undefined],
  "401": [() => refusal(401, "authentication_error"), undefined],
  "an overload in the stream": [() => inStream("overloaded_error"), 0],
  "a wrong request in the stream": [() => inStream("invalid_request_error"), undefined],
  "no connection": [() => assert.fail(new TypeError("fetch failed", { cause: new Error("refused") })), 0],
  "a broken connection": [() => new Response(new ReadableStream({ pull: (body) => body.error(reset()) })), 0],
}

async function throughSdk(model: LanguageModel): Promise<void> {
  for await (const part of streamText({ model, prompt: "q", maxRetries: 0, onError() {} }).fullStream) {
    if (part.type === "error") throw part.error
  }
}

describe("the wait after an error of a model", () => {
  for (const [name, [respond, want]] of Object.entries(cases)) {
    it(name, async () => {
      const settings = {
        baseURL: "http://127.0.0.1:9/v1",
        apiKey: "dummy",
        fetch: () => Promise.resolve().then(respond),
      }
      const own = new OpenAI({ ...settings, maxRetries: 0 }).chat.completions
      const calls = [
        throughSdk(createAnthropic(settings)("claude-sonnet-4-5")),
        throughSdk(createOpenAI(settings).chat("gpt-5")),
        own.create({ model: "gpt-5", messages: [], stream: true }).then(all),
      ]
      const errors = await Promise.all(
        calls.map((call) =>
          call.then(
            () => assert.fail(),
            (error: unknown) => error,
          ),
        ),
      )
      const retried = new RetryError({ message: "Failed", reason: "maxRetriesExceeded", errors: errors.slice(0, 1) })
      errors.push(new Error("Wrapped", { cause: retried }))
      assert.deepEqual(errors.map(waitAfter), Array(4).fill(want))
    })
  }

  it("takes a date, and ignores a daily quota, and the errors of the store and of the application", () => {
    const headers = { "Retry-After": new Date(Date.now() + 86_400_000).toUTCString() }
    assert.equal(Math.round(waitAfter({ status: 503, headers })! / 3600), 24)
    const cycle = new Error("A mistake")
    cycle.cause = cycle
    const daily = { statusCode: 429, responseBody: '{"quotaId": "GenerateRequestsPerDayPerProject"}' }
    const errors = [daily, new UnavailableError("", { status: 503 }), cycle, new DOMException("", "AbortError"), null]
    assert.deepEqual(errors.map(waitAfter), Array(5).fill(undefined))
  })
})
