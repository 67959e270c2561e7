// Delays SIGTERM and SIGINT until the runs of this process are handed over. A listener cannot do this, because that of
// the host exits when its requests have ended, even in the middle of a tool.
import { answerTimes } from "../../times.ts"

/** `once` wraps a function, and keeps it in `listener`. */
type Listener = ((...args: unknown[]) => void) & { listener?: Listener }

/** The parts of `process` that this file needs. Edge runtimes lack them. */
interface Process {
  emit: (event: string, ...args: unknown[]) => boolean
  on: (event: string, listener: () => void) => unknown
  off: (event: string, listener: () => void) => unknown
  listeners: (event: string) => Listener[]
  rawListeners: (event: string) => Listener[]
  removeAllListeners: (event: string) => unknown
  exit: () => void
}

const signals = ["SIGTERM", "SIGINT"]

/** Calls `work` at the first signal. The listeners of the process get the signal after it. Without any, it exits. */
export function delaySignals(work: () => Promise<unknown>): void {
  const process = (globalThis as { process?: unknown }).process as Process
  const emit = process.emit.bind(process)
  let state: "waiting" | "working" | "done" = "waiting"
  let begunAt = 0

  // `pass` reports whether the signal has reached another listener.
  function begin(signal: string, pass: () => boolean): void {
    const end = () => {
      if (state === "done") return
      state = "done"
      for (const [name, listener] of listeners) process.off(name, listener)
      if (!pass()) process.exit()
    }
    // A second Ctrl-C ends the wait. A supervisor and npm can both send SIGTERM.
    const isSecond = signal === "SIGINT" && performance.now() - begunAt > answerTimes.duplicateSignalMs
    if (state === "working") return isSecond ? end() : undefined
    state = "working"
    begunAt = performance.now()
    void work().then(end, end)
  }

  // They keep the signals from killing the process. Only a runtime that does not use `emit` calls them, with all others.
  const listenerOf = (signal: string) => () => {
    const hasOthers = process.listeners(signal).length > 1
    begin(signal, () => hasOthers)
  }
  const listeners = signals.map((signal) => [signal, listenerOf(signal)] as const)

  process.emit = (event, ...args) => {
    if (state === "done" || !signals.includes(event)) return emit(event, ...args)
    for (const listener of hiddenListeners(process, event)) listener.apply(process, args)
    begin(event, () => process.listeners(event).length > 0 && emit(event, ...args))
    return true
  }
  // Node.js looks up `emit` when a signal gets its first listener.
  for (const [signal, own] of listeners) {
    const others = process.rawListeners(signal)
    process.removeAllListeners(signal)
    for (const listener of [own, ...others]) process.on(signal, listener)
  }
}

// A launcher hides its own listener from the application, and that listener cannot wait: tsx kills a process that does
// not acknowledge a signal within 30 ms.
function hiddenListeners(process: Process, signal: string): Listener[] {
  const shown = process.listeners(signal)
  return process.rawListeners(signal).filter((raw) => !shown.includes(raw.listener ?? raw))
}
