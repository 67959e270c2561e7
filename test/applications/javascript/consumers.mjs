// A shop's mailer. Consumers send a mail for each order, through deploys and crashes.
import { execFileSync, spawn } from "node:child_process"
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { createServer } from "node:http"
import { buffer } from "node:stream/consumers"
import { setTimeout as sleep } from "node:timers/promises"
import { Mainstem, RetryAfterError } from "@mainstem/sdk"
import { check, until } from "../scenario/scenario.mjs"

const connect = () => new Mainstem({ url: process.env.DS_URL.split(","), token: process.env.DS_TOKEN })
const shop = connect()
const order = (stream, ...orders) => shop.appendAll(`teams/${stream}`, orders, { create: true })
const command = (...args) => execFileSync("mainstem", args, { encoding: "utf8" })
const asOperator = { ...process.env, DS_TOKEN: readFileSync("node/admin-token", "utf8").trim() }
const operate = (...args) => execFileSync("mainstem", ["subscription", ...args], { env: asOperator })

/** Starts a worker with its own client, for the streams in teams/NAME. */
function startWorker(name, send = () => {}, options = {}) {
  const [stopping, sent] = [new AbortController(), []]
  const handler = async (order, info) => {
    await send(order, info)
    sent.push({ order, ...info, attempt: info.attempt, crashes: info.crashes })
  }
  const ended = connect().consume(name, `teams/${name}/*`, handler, { ...options, signal: stopping.signal })
  const stop = () => (stopping.abort(), ended)
  const stopAfter = (count) => until(() => sent.length >= count).then(stop)
  const of = (stream) => sent.filter((mail) => mail.stream === `teams/${name}/${stream}`)
  return { sent, ended, stop, stopAfter, of, orders: () => sent.map((mail) => mail.order) }
}

if (process.argv[2] === "hang") {
  await startWorker("crash", (_, { key }) => new Promise(() => console.log(key)), { leaseSeconds: 2 }).ended
}

// The scenario

const customers = [...Array(40).keys()]
const outcomeOf = (call) =>
  call.then(
    () => "returns",
    () => "throws",
  )

{
  await Promise.all(customers.map((id) => order(`backlog/${id}`, "a", "b").then(() => order(`backlog/${id}`, "c"))))
  let [running, most] = [0, 0]
  const worker = startWorker("backlog", async () => {
    most = Math.max(most, ++running)
    await until(() => most >= 16)
    await sleep(10)
    running--
  })
  await worker.stopAfter(120)
  const seen = customers.map((id) => worker.of(id).map((mail) => `${mail.index} ${mail.order} ${mail.upToDate}`))
  check("a backlog arrives in order", seen, Array(40).fill(["0 a false", "1 b false", "2 c true"]))
  check("16 streams are handled at once", most, 16)
  check("each message has its own key", new Set(worker.sent.map((mail) => mail.key)).size, 120)
  check("a key has the stream and the index", /^teams\/backlog\/7:[^:]+:2$/.test(worker.of(7)[2].key), true)

  await shop.delete("teams/backlog/7")
  await order("backlog/7", "new")
  const next = startWorker("backlog", undefined, { from: "now" })
  await next.stopAfter(1)
  check("a restart continues at the cursors", next.orders(), ["new"])
  check("a new stream with an old name has new keys", next.sent[0].key === worker.of(7)[0].key, false)
  check("another pattern is refused", await outcomeOf(shop.consume("backlog", "teams/other/*", () => {})), "throws")
}

{
  await order("retry/ada", "a", "bounces", "c")
  const errors = []
  const send = (order) => {
    if (order === "bounces" && (errors.length < 2 || !worker.of("bob").length)) throw new Error("The mailbox is full.")
  }
  const worker = startWorker("retry", send, {
    onError: (error, info) => info && errors.push([error.message, info.key]),
  })
  await until(() => errors.length)
  await order("retry/bob", "other")
  await worker.stopAfter(4)
  check("a failure pauses only its stream, and skips nothing", worker.orders(), ["a", "other", "bounces", "c"])
  check("a retry has the same key", errors.slice(0, 2), Array(2).fill(["The mailbox is full.", worker.sent[2].key]))
}

{
  // The lease outlasts the test, so only a clean stop lets the second worker take over.
  await order("deploy/slow", "slow", "rest")
  let finish
  const send = (order) => order === "slow" && new Promise((resolve) => (finish = resolve))
  const first = startWorker("deploy", send, { leaseSeconds: 600 })
  await until(() => finish)
  const second = startWorker("deploy")
  for (const id of customers) await order(`deploy/${id}`, "quick").then(() => sleep(50))
  await until(() => first.sent.length + second.sent.length >= 40)
  check("one worker works at a time, also beside a slow stream", [first.sent.length, second.sent.length], [40, 0])
  await order("deploy/slow", "next")
  const stopped = first.stop()
  finish()
  await stopped
  check("a stop finishes the current append", first.orders().slice(40), ["slow", "rest"])
  await second.stopAfter(1)
  check("the standby takes over, and repeats nothing", second.orders(), ["next"])
}

{
  await order("crash/ada", "a")
  const child = spawn(process.execPath, [process.argv[1], "hang"], { stdio: ["ignore", "pipe", "inherit"] })
  const [output] = await once(child.stdout, "data")
  child.kill("SIGKILL")
  const worker = startWorker("crash")
  await worker.stopAfter(1)
  check("a kill repeats the message with its key", worker.sent[0].key, String(output).split("\n")[0])
  check("a kill counts as a crash", worker.sent[0].crashes > 0, true)
}

{
  await order("news/ada", "old")
  const worker = startWorker("news", undefined, { from: "now" })
  await until(() => order("news/ada", "new").then(() => worker.sent.length))
  check("a new consumer can omit stored messages", worker.orders()[0], "new")
  command("subscription", "delete", "news", "--force")
  check("a deleted subscription ends its consumer", await outcomeOf(worker.ended), "throws")
}

{
  await order("carts/open", "unpaid")
  await order("carts/paid", "a", "b")
  const worker = startWorker("carts", undefined, { wakeOn: "close" })
  command("stream", "close", "teams/carts/paid")
  await worker.stopAfter(2)
  check("only a closed cart is mailed", [worker.orders(), worker.sent.at(-1).upToDate], [["a", "b"], true])
}

{
  const sent = []
  const receive = shop.webhook("hook", (order) => void sent.push(order))
  const server = createServer(async (request, response) => {
    const wake = { signature: request.headers["webhook-signature"], body: await buffer(request) }
    response.writeHead((await receive(wake)).status).end()
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  await order("hook/ada", "a", "b")
  const url = `http://127.0.0.1:${server.address().port}/`
  command("subscription", "create", "hook", "--pattern", "teams/hook/*", "--from", "start", "--webhook", url)
  await order("hook/ada", "c")
  await until(() => sent.length >= 3)
  check("a webhook gets the backlog and new orders", sent, ["a", "b", "c"])
}

{
  const busy = new Set()
  for (const id of customers) await order(`shared/${id}`, "a", "b")
  const send = (number) => () => (busy.add(number), until(() => busy.size === 2))
  const workers = [1, 2].map((number) => startWorker("shared", send(number), { shared: true, concurrency: 2 }))
  await until(() => workers[0].sent.length + workers[1].sent.length >= 80)
  await Promise.all(workers.map((worker) => worker.stop()))
  const keys = workers.flatMap((worker) => worker.sent.map((mail) => mail.key))
  check("two shared workers send each mail once", [keys.length, new Set(keys).size], [80, 80])
}

{
  await order("attempts/ada", "a")
  const send = async (_, { attempt, signal }) => {
    if (attempt === 1) throw new RetryAfterError("1")
    if (attempt === 2) await once(signal, "abort").then(() => signal.throwIfAborted())
  }
  const worker = startWorker("attempts", send, { shared: true, timeoutSeconds: 1, onError() {} })
  await worker.stopAfter(1)
  check(
    "a chosen delay and a timeout are attempts, not crashes",
    [worker.sent[0].attempt, worker.sent[0].crashes],
    [3, 0],
  )
}

{
  await order("stuck/ada", "invalid", "fine")
  const errors = []
  const send = (order) => {
    if (order === "invalid") throw new Error("The order has no address.")
  }
  const worker = startWorker("stuck", send, { shared: true, onError: (_, info) => info && errors.push(info) })
  await until(() => errors.length >= 2)
  const { failing_streams, stuck } = JSON.parse(command("subscription", "show", "stuck", "--json"))
  const want = [1, "teams/stuck/ada", "The order has no address."]
  check("the status names the failing stream", [failing_streams, stuck[0].stream, stuck[0].error], want)
  operate("skip", "stuck", "teams/stuck/ada")
  await until(() => worker.sent.length)
  check("a skip drops one message", worker.orders(), ["fine"])

  operate("pause", "stuck")
  await order("stuck/bob", "late")
  await sleep(500) // A worker that ignores the pause gets time to show it.
  check("a pause holds new orders back", worker.orders(), ["fine"])
  operate("resume", "stuck")
  await worker.stopAfter(2)
  check("they arrive after the pause", worker.orders(), ["fine", "late"])
}

{
  await order("archive/ada", ...customers)
  const [stopping, batches] = [new AbortController(), []]
  const insertAll = (orders) => void (batches.push(orders) === 2 && stopping.abort())
  const options = { shared: true, batchSize: 20, signal: stopping.signal }
  await shop.consumeBatches("archive", "teams/archive/*", insertAll, options)
  check("batches have all orders", batches, [customers.slice(0, 20), customers.slice(20)])
}

{
  const send = () => connect().append("teams/dead", "letter", { id: "key-1", create: true })
  check("another client's retry is a duplicate", [await send(), (await send()) ?? "duplicate"], [0, "duplicate"])
}
