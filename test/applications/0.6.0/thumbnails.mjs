// A thumbnail service, written for 0.6.0. Shared workers resize uploads, and give up on those that keep failing.
import { execFileSync, spawn } from "node:child_process"
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { Mainstem } from "@mainstem/sdk"
import { check, until } from "../scenario/scenario.mjs"

const connect = () => new Mainstem({ url: process.env.DS_URL.split(","), token: process.env.DS_TOKEN })
const service = connect()
const upload = (stream, ...photos) => service.appendAll(`teams/${stream}`, photos, { create: true })
const command = (...args) => execFileSync("mainstem", args, { encoding: "utf8" })

/** Runs a shared worker for the streams in teams/NAME until a condition holds. */
async function work(name, isDone, resize, options = {}) {
  const stopping = new AbortController()
  const settings = { shared: true, signal: stopping.signal, onError() {}, ...options }
  await Promise.all([
    connect().consume(name, `teams/${name}/*`, resize, settings),
    until(isDone).then(() => stopping.abort()),
  ])
}

if (process.argv[2] === "crash") {
  await connect().consume("crash", "teams/crash/*", () => process.exit(1), { shared: true, leaseSeconds: 2 })
}

// The scenario

{
  const [seen, busy] = [{}, new Set()]
  const isDone = () => Object.values(seen).flat().length >= 30
  const resize = (worker) => async (photo, info) => {
    busy.add(worker)
    await until(() => busy.size === 2)
    seen[info.stream] = [...(seen[info.stream] ?? []), photo]
  }
  for (let album = 0; album < 10; album++) await upload(`albums/${album}`, "a", "b", "c")
  await Promise.all([1, 2].map((worker) => work("albums", isDone, resize(worker), { concurrency: 2 })))
  check("two workers share the albums, and keep each in order", Object.values(seen), Array(10).fill(["a", "b", "c"]))
}

{
  await upload("poison/ada", "corrupt", "fine")
  const calls = []
  const resize = async (photo, { key, attempt }) => {
    calls.push(`${photo} ${attempt}`)
    if (attempt > 2) await service.append("teams/dead", photo, { id: key, create: true })
    else if (photo === "corrupt") throw new Error("The file is not an image.")
  }
  await work("poison", () => calls.length >= 4, resize)
  check("errors count as attempts", calls, ["corrupt 1", "corrupt 2", "corrupt 3", "fine 1"])
  check("the dead letter is stored", JSON.parse(command("stream", "read", "teams/dead")), ["corrupt"])
}

{
  await upload("crash/ada", "huge")
  await once(spawn(process.execPath, [process.argv[1], "crash"], { stdio: "inherit" }), "exit")
  let attempt
  const resize = (_, info) => void (attempt = info.attempt)
  await work("crash", () => attempt, resize)
  check("a crash counts as an attempt", attempt > 1, true)
}

{
  await upload("hung/ada", "slow")
  const calls = []
  const resize = async (_, { attempt, signal }) => {
    if (attempt === 1) await once(signal, "abort").then(() => signal.throwIfAborted())
    calls.push(attempt)
  }
  await work("hung", () => calls.length, resize, { timeoutSeconds: 1 })
  check("a timeout aborts the call, and counts as an attempt", calls[0], 2)
}

{
  await upload("stuck/ada", "corrupt", "fine")
  const [resized, errors] = [[], []]
  const resize = (photo) => {
    if (photo === "corrupt") throw new Error("The file is not an image.")
    resized.push(photo)
  }
  const worker = work("stuck", () => resized.length, resize, { onError: (_, info) => info && errors.push(info) })
  await until(() => errors.length >= 2)
  const { failing_streams, stuck } = JSON.parse(command("subscription", "show", "stuck", "--json"))
  const want = [1, "teams/stuck/ada", "The file is not an image."]
  check("the status names the failing stream", [failing_streams, stuck[0].stream, stuck[0].error], want)
  const env = { ...process.env, DS_TOKEN: readFileSync("node/admin-token", "utf8").trim() }
  execFileSync("mainstem", ["subscription", "skip", "stuck", "teams/stuck/ada"], { env })
  await worker
  check("a skip drops one message", resized, ["fine"])
}

{
  const send = () => connect().append("teams/uploads", "cat", { id: "upload-1", create: true })
  check("another client's retry is a duplicate", [await send(), (await send()) ?? "duplicate"], [0, "duplicate"])
}
process.exit(0)
