// node:test tracks each promise, to assign an uncaught error to its test. That doubles the CPU time of code with
// streams.
// This module turns the tracking off where Node.js has the option, and must precede the first import of node:test.
// An uncaught error can then fail the run instead of its test. To find the test, run its file alone.
//
// The function of a describe must not be async, because a test that it declares after a wait would be outside of it.
import hooks from "node:async_hooks"

const { createHook } = hooks
hooks.createHook = (callbacks) => createHook(Object.assign({ trackPromises: false }, callbacks))
await import("node:test")
hooks.createHook = createHook

// node:test prints only the message of such an error.
process.on("unhandledRejection", (error) => console.error(error))
process.on("uncaughtExceptionMonitor", (error) => console.error(error))
