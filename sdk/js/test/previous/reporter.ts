// A reporter of node:test that prints a line of JSON for each result, for test/previous.
import type { TestEvent } from "node:test/reporters"
import { inspect } from "node:util"

export default async function* report(events: AsyncIterable<TestEvent>): AsyncGenerator<string> {
  const path: string[] = []
  for await (const event of events) {
    if (event.type === "test:start") path.splice(event.data.nesting, Infinity, event.data.name)
    if (event.type !== "test:pass" && event.type !== "test:fail") continue
    const { name, nesting, details, skip } = event.data
    const error = "error" in details ? (details.error as Error & { failureType?: string }) : undefined
    // A group has a result of its own, because its time can run out or a hook can fail.
    const isGroup = details.type === "suite" && !skip
    const hasFailed = error && !(isGroup && error.failureType === "subtestsFailed")
    const outcome = skip ? "excluded" : hasFailed ? "failed" : "passed"
    const text = error && inspect(error.cause ?? error)
    yield `${JSON.stringify({ name: [...path.slice(0, nesting), name].join(" > "), outcome, text })}\n`
  }
}
