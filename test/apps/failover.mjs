// The official client, StreamDB and two Yjs editors write and read numbers during the whole test.
// Each of the four has one SSE connection. No reader has a fetch wrapper or is created twice.
import { DurableStream, IdempotentProducer, stream } from "@durable-streams/client"
import { createStateSchema } from "@durable-streams/state"
import { createStreamDB } from "@durable-streams/state/db"
import { YjsProvider } from "@durable-streams/y-durable-streams"
import { Reader } from "@mainstem/sdk/browser"
import * as Y from "yjs"
import { z } from "zod"
import { expectNumbers, sleep, until } from "./expect.mjs"

const writers = [] // Each function writes one number.
const readers = {} // Each function returns the numbers that a reader has.
const texts = []
let written = 0
let timer, failure
const onError = (error) => (failure ??= error)

export async function start({ origin, yjsOrigin }) {
  await startClient(origin)
  await startStreamDB(origin)
  await startEditors(yjsOrigin)
  timer = setInterval(() => {
    // The limit prevents a growing queue of appends on a loaded machine.
    if (Object.values(readers).some((received) => written - received().length > 4)) return
    for (const write of writers) write(written)
    written++
  }, 100)
}

// progress waits for new messages. The connections then last for more than a second, because the official client
// stops after three consecutive ones that are shorter.
export async function progress() {
  await expectAll(written + 1)
  await sleep(1200)
}

export async function finish() {
  clearInterval(timer)
  await expectAll(written)
  if (String(texts[0]) !== String(texts[1])) throw new Error(`the editors differ:\n${texts.join("\n")}`)
}

async function expectAll(count) {
  try {
    for (const [name, received] of Object.entries(readers)) await expectNumbers(name, received, count)
    if (failure) throw failure
  } catch (error) {
    const counts = Object.entries(readers).map(([name, received]) => `${name} has ${received().length}`)
    throw new Error(`${failure ?? error}; of ${written} messages, ${counts.join(", ")}; cause: ${failure?.cause}`)
  }
}

async function createStream(origin, message) {
  const options = { url: `${origin}/v1/stream/${crypto.randomUUID()}`, contentType: "application/json" }
  const { fetch } = new Reader({ url: origin }) // It repeats failed appends.
  const producer = new IdempotentProducer(await DurableStream.create(options), "p", { fetch, onError })
  writers.push((n) => producer.append(JSON.stringify(message(n))))
  return options
}

async function startClient(origin) {
  const { url } = await createStream(origin, (n) => n)
  const got = []
  const response = await stream({ url, live: "sse" })
  response.subscribeJson(({ items }) => void got.push(...items))
  response.closed.catch(onError)
  readers.client = () => got
}

async function startStreamDB(origin) {
  const schema = z.object({ id: z.string(), n: z.number() })
  const state = createStateSchema({ rows: { schema, type: "row", primaryKey: "id" } })
  const streamOptions = await createStream(origin, (n) => state.rows.insert({ value: { id: String(n), n } }))
  const events = [] // The rows alone would not show a repeated event.
  const db = createStreamDB({ streamOptions, state, live: "sse", onEvent: ({ value }) => events.push(value.n) })
  await db.preload()
  const { rows } = db.collections
  rows.subscribeChanges(() => {}) // TanStack DB clears a collection without subscribers after some minutes.
  readers["StreamDB events"] = () => events
  readers["StreamDB rows"] = () => Array.from({ length: rows.size }, (_, n) => rows.get(String(n))?.n)
}

async function startEditors(yjsOrigin) {
  const docId = crypto.randomUUID()
  for (const [name, other] of ["ab", "ba"]) {
    const doc = new Y.Doc()
    const provider = new YjsProvider({ doc, docId, baseUrl: `${yjsOrigin}/v1/yjs/notes` })
    provider.on("error", onError)
    await until("the document", () => provider.synced)
    const text = doc.getText("text")
    texts.push(text)
    writers.push((n) => text.insert(text.length, `${name}${n} `))
    readers[`editor ${name}`] = () =>
      String(text).split(" ").filter((word) => word[0] === other).map((word) => Number(word.slice(1)))
  }
}
