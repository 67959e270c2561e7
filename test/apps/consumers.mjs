// Runs consumers of the JavaScript package for consumers_driver_test.go, which describes the commands and events.
import { createInterface } from "node:readline"

// An argument selects the package of an earlier release.
const { Mainstem, RetryAfterError } = await import(process.argv[2] ?? "@mainstem/sdk")
const emit = (event) => console.log(JSON.stringify(event))
const [replies, stops, routes] = [new Map(), new Map(), new Map()]
let calls = 0

function start({ name, subscription, urls, token, pattern, fromNow, onClose, onCancel, blockSeconds, ...settings }) {
  const { concurrency, leaseSeconds, seconds, shared, timeoutSeconds, batchSize, streamsPerCall, retrySeconds, exclude } = settings
  if (settings.include) pattern = [pattern, ...settings.include]
  const mainstem = new Mainstem({ url: urls, token: token && (() => token), retrySeconds: 60 })
  async function handler(message, info, batch) {
    const id = ++calls
    emit({ kind: "call", name, id, message, ...info, attempt: info.attempt, crashes: info.crashes, ...batch })
    const fails = await new Promise((resolve) => {
      replies.set(id, resolve)
      if (!onCancel) return
      info.signal.onabort = () => {
        emit({ kind: "cancel", name, id, ...info })
        if (onCancel === "end") resolve(true)
      }
    })
    replies.delete(id)
    if (blockSeconds) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, blockSeconds * 1000)
    if (fails && retrySeconds) throw new RetryAfterError(retrySeconds, { cause: new Error("bad message") })
    if (fails) throw new Error("bad message")
  }
  const onError = (error, info) => emit({ kind: "error", name, text: error.message, ...info })
  const options = { concurrency, onError, timeoutSeconds }
  if (seconds) return routes.set(name, mainstem.webhook(subscription, handler, { ...options, seconds }))
  const { signal } = stops.set(name, new AbortController()).get(name)
  const choices = { ...(fromNow && { from: "now" }), ...(onClose && { wakeOn: "close" }) }
  const all = { ...options, ...choices, exclude, leaseSeconds, shared, signal }
  const batchHandler = (messages, infos) =>
    handler(messages[0], infos[0], { messages, indexes: infos.map((i) => i.index), streams: infos.map((i) => i.stream) })
  const ended = batchSize
    ? mainstem.consumeBatches(subscription, pattern, batchHandler, { ...all, batchSize, streamsPerCall })
    : mainstem.consume(subscription, pattern, handler, all)
  ended.then(
    () => emit({ kind: "end", name }),
    (error) => emit({ kind: "end", name, text: error.message }),
  )
}

for await (const line of createInterface(process.stdin)) {
  const command = JSON.parse(line)
  const { kind, name, id } = command
  if (kind === "start") start(command)
  if (kind === "stop") stops.get(name).abort()
  if (kind === "reply") replies.get(id)?.(command.fails)
  if (kind === "request") routes.get(name)(command).then(({ status }) => emit({ kind: "response", name, id, status }))
}
process.exit()
