#!/usr/bin/env node
// The command mainstem. It runs the program as a child, because Node.js 20 cannot replace its own process.
import { spawn } from "node:child_process"
import { once } from "node:events"
import { constants } from "node:os"
import { programPath } from "./program.ts"

async function launch(): Promise<number> {
  // Ctrl-C reaches the whole process group, and npx repeats it, but kill reaches only this process. A repeated signal
  // would end the node at once. The launcher therefore forwards only the first one, as the other of the two signals.
  let forwarded = false
  const forward = (signal: NodeJS.Signals) => {
    if (!forwarded) program.kill(signal === "SIGINT" ? "SIGTERM" : "SIGINT")
    forwarded = true
  }
  const path = programPath()
  process.on("SIGINT", forward).on("SIGTERM", forward)
  process.on("SIGHUP", () => program.kill("SIGHUP"))

  const program = spawn(path, process.argv.slice(2), { stdio: "inherit" })
  const [code, signal] = (await once(program, "exit")) as [number, NodeJS.Signals | null]
  return signal ? 128 + constants.signals[signal] : code
}

process.exitCode = await launch().catch((error: Error) => {
  console.error(`mainstem: ${error.message}`)
  return 1
})
