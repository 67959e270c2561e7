// The parser of server-sent events.
import assert from "node:assert/strict"
import { it } from "node:test"
import { eventsOf, wholeEventsOf } from "../src/sse.ts"
import { all, streamOf } from "./public/support.ts"

const whole = 'id: 1\nevent: data\ndata:["ä",\ndata:  1]\n\nevent: control\ndata:{}\n\n'
const bodyOf = (...chunks: Uint8Array<ArrayBuffer>[]) => ({ body: streamOf(...chunks) })

it("events are the same wherever a chunk ends, and data without its control event is dropped", async () => {
  const bytes = new TextEncoder().encode(`: hi\n\n${whole}event: data\ndata:[2]\n\nevent: control\ndata:{`)
  for (let i = 0; i < bytes.length; i++) {
    const body = () => bodyOf(bytes.slice(0, i), bytes.slice(i))
    assert.deepEqual(
      (await all(eventsOf(body()))).map((events) => events.map(({ data }) => data)),
      [['["ä",\n 1]', "{}"]],
    )
    const texts = (await all(wholeEventsOf(body(), new AbortController().signal))).map((one) =>
      String(Buffer.from(one)),
    )
    assert.deepEqual(
      texts.filter((text) => text !== ":\n\n"),
      [whole],
    )
  }
})
