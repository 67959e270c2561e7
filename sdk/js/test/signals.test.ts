// What a server does at Ctrl-C. public/chat-handler.test.ts sends real signals.
import assert from "node:assert/strict"
import { EventEmitter } from "node:events"
import { readFileSync } from "node:fs"
import { it } from "node:test"
import { runInNewContext } from "node:vm"
import { delaySignals } from "../src/chats/handler/signals.ts"

it("a second Ctrl-C ends the hand-over, but a duplicate of the first does not", (t) => {
  let [now, exits] = [1000, 0]
  t.mock.method(performance, "now", () => now)
  const fake = Object.assign(new EventEmitter(), { exit: () => exits++ })
  const real = process
  Object.assign(globalThis, { process: fake })
  try {
    delaySignals(() => new Promise(() => {}))
  } finally {
    Object.assign(globalThis, { process: real })
  }
  const exitsAt = (time: number) => ((now = time), fake.emit("SIGINT"), exits)
  assert.deepEqual([1000, 1400, 1600].map(exitsAt), [0, 0, 1])
})

it("the sample of the deploy guide closes its server at both signals", (t) => {
  const guide = readFileSync(new URL("../../../docs/guides/deploys.md", import.meta.url), "utf8")
  const [fake, close] = [new EventEmitter(), t.mock.fn()]
  runInNewContext(/^const server = serve.*\n([^`]*)/m.exec(guide)![1]!, { process: fake, server: { close } })
  for (const signal of ["SIGTERM", "SIGINT"]) fake.emit(signal)
  assert.equal(close.mock.callCount(), 2)
})
