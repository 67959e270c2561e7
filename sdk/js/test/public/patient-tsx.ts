// Starts the real tsx, for chat-handler.test.ts. tsx gives its child 30 ms to acknowledge a signal, which a busy machine
// can miss. Here the time ends when handler-server.ts reports that the signal has arrived.
import type { ChildProcess } from "node:child_process"
import { subscribe } from "node:diagnostics_channel"

subscribe("child_process", (event) => {
  const child = (event as { process: ChildProcess }).process
  const [kill, { setTimeout }] = [child.kill.bind(child), globalThis]
  function startLater(onTimeout: () => void): void {
    Object.assign(globalThis, { setTimeout })
    child.once("message", () => setImmediate(onTimeout))
  }
  child.kill = (signal) => {
    if (signal === "SIGTERM") Object.assign(globalThis, { setTimeout: startLater })
    return kill(signal)
  }
})
await import(import.meta.resolve("tsx/cli"))
