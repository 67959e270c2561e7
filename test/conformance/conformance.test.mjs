import { runConformanceTests } from "@durable-streams/server-conformance-tests"

const baseUrl = process.env.CONFORMANCE_TEST_URL
if (!baseUrl) throw new Error("CONFORMANCE_TEST_URL is not set")

// The suite uses longPollTimeoutMs only for the time limit of the cases with a long-poll.
const longPollTimeoutMs = Number(process.env.CONFORMANCE_TIMEOUT_MS ?? 500)

runConformanceTests({ baseUrl, subscriptions: true, longPollTimeoutMs })
