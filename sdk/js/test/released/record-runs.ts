// Prints a further sample of chats, with pauses, a reservation, continued answers and stopped tools. Run it once for a release:
//   "$(sdk/js/setup.sh node)" sdk/js/test/released/record-runs.ts > sdk/js/test/released/COMMIT-runs.json
import { APICallError, type UIMessage, type UIMessageChunk } from "ai"
import { createChats, createRuns, type GenerateRun, type RunsOptions } from "../../src/adapters/ai-sdk.ts"
import { connect } from "../public/cluster.ts"
import { aborted, streamOf, until } from "../public/support.ts"
import { continueRun, type Sample, say, show } from "./sample.ts"
import { type StepsSample, continueSteps, withSteps } from "./steps.ts"
import { readStreams, restoreStreams } from "./streams.ts"

const [mainstem, prefix, work] = [connect(), "sample/", [] as Promise<unknown>[]]
const options = { prefix, leaseSeconds: 3600, onError: () => {} }
const chats = createChats(mainstem, { ...options, waitUntil: (done) => void work.push(done) })
const messages: UIMessage[] = [{ id: "q", role: "user", parts: [{ type: "text", text: "q" }] }]
const call: UIMessageChunk = { type: "tool-input-available", toolCallId: "c", toolName: "pay", input: { sum: 1.5 } }
const paid: UIMessageChunk = { type: "tool-output-available", toolCallId: "c", output: "paid" }
const start: UIMessageChunk = { type: "start", messageId: "a" }

const stored = (name: string, form: RegExp) =>
  until(`${form} in ${name}`, async () => form.test(JSON.stringify((await mainstem.page(name)).messages)))

async function startRun(id: string, generate: GenerateRun, own: Partial<RunsOptions> = {}) {
  const server = createChats(mainstem, options)
  const runs = createRuns(server, generate, { folder: `${prefix}${id}.runs/`, deadlineSeconds: 7200, ...own })
  await runs.start()
  return { runs, name: await server.start({ id, messages }, runs, { data: { user: "ann" } }) }
}

// The result of the tool follows the error.
for (const id of ["after-error", "resumed"]) {
  const error: UIMessageChunk = { type: "error", errorText: "The model failed." }
  await (await chats.answer({ id, messages }, () => streamOf(start, ...say("half"), call, error, paid))).text()
  await Promise.all(work)
}
const again = { id: "resumed", messages: [{ id: "a", role: "assistant" as const, parts: [] }], messageId: "a" }
const request = { ...again, mainstem: { continues: true } }
await (await chats.answer(request, () => streamOf<UIMessageChunk>(...say("whole"), { type: "finish" }))).text()

await stored(
  await chats.start({ id: "stopped-tool", messages }, (s) => streamOf<UIMessageChunk>(start, call, aborted(s))),
  /"pay"/,
)
await chats.stop("stopped-tool")
await Promise.all(work)

// The first pause ends by itself, and the second one lasts.
const outage: GenerateRun = async function* (_, __, { attempt }) {
  if (attempt === 1) yield* [start, { type: "start-step" } as const, call, paid, { type: "finish-step" } as const]
  const responseHeaders = { "retry-after": attempt === 1 ? "1" : "1000" }
  const details = { message: "Try later", url: "http://127.0.0.1/", requestBodyValues: {}, statusCode: 529 }
  await Promise.reject(new APICallError({ ...details, responseHeaders }))
}
const paused = await startRun("paused", outage, { modelRetrySeconds: 3000 })
await stored(paused.name, /"pause".*"retry".*"pause"/)
await paused.runs.idle()

await (await startRun("reserved", outage, { maxRuns: 0 })).runs.idle()

const steps = await startRun("steps", withSteps([]))
await stored(steps.name, /"started","toolCallId":"c2"/)
await steps.runs.handOver({ graceSeconds: 0 })

const streams = await readStreams(mainstem, prefix)
const sample: Sample & StepsSample = { streams, chats: {}, steps: await continueSteps(mainstem, streams) }
await restoreStreams(mainstem, "copy/", streams)
const copies = createChats(mainstem, { prefix: "copy/" })
for (const id of ["after-error", "resumed", "stopped-tool", "paused", "reserved", "steps"]) {
  const isOpen = streams.some(({ name }) => name.startsWith(`${id}.runs/`))
  const continuation = isOpen && { continuation: await continueRun(copies, "copy/", id) }
  sample.chats[id] = { history: true, ...continuation, ...(await show(copies, id, true)) }
}
console.log(JSON.stringify(sample).replaceAll(/(?=\{"name":|"[a-z -]+":\{"history":)/g, "\n"))
process.exit(0)
