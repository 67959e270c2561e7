// What must hold for the answer of a harmless run, whatever has happened to its servers.
import assert from "node:assert/strict"
import { steps, textOf, toolOf } from "./world.mjs"

export const wholeText = Array.from({ length: steps + 1 }, (_, step) => textOf(step)).join("")

// The answer is complete, and no finished tool has run twice. Returns the parts of the tools, and how many of them have
// an unknown outcome or were repeated. The model of a `frozen` server can have got results that were never stored.
export function checkAnswer(world, id, { messages, outcomes = {} }, frozen) {
  assert.deepEqual([messages.map(({ role }) => role), outcomes], [["user", "assistant"], {}], id)
  const { parts } = messages[1]
  assert.equal(parts.map((part) => part.text ?? "").join(""), wholeText, id)
  const tools = parts.filter((part) => part.toolCallId)
  assert.equal(tools.length, steps, id)
  let [unknown, repeated] = [0, 0]
  for (const [step, part] of tools.entries()) {
    const what = `step ${step} of ${id}`
    const calls = world.toolCalls.filter((call) => call.chat === id && call.step === step)
    for (const { name, user, key } of calls) assert.deepEqual([name, user, key], [toolOf(step), "ada", part.toolCallId], what)
    if (toolOf(step) === "pay") assert.ok(calls.length <= 1, `${what} has paid ${calls.length} times`)
    const isUnknown = toolOf(step) === "pay" && part.state === "output-error"
    if (isUnknown) assert.match(part.errorText, /unknown whether/, what)
    else assert.equal(part.output, calls.at(-1).result, what)
    unknown += isUnknown
    repeated += calls.length > 1
    // If a finished tool had run again, an earlier call of the model would have had another result.
    const seen = world.modelCalls.filter((call) => call.chat === id && call.step > step && call.server !== frozen?.name)
    for (const { results } of seen) assert.ok(results[step].includes(isUnknown ? part.errorText : part.output), `${what}: ${results}`)
  }
  return { tools, unknown, repeated }
}
