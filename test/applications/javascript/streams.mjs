// A shop. Each customer has a stream of orders, and a webhook sends a mail for each order. A writer
// exports the orders. Browsers read from the node with tokens that the shop signs.
import { execFileSync } from "node:child_process"
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { createServer } from "node:http"
import { buffer } from "node:stream/consumers"
import { createToken, Mainstem, path } from "@mainstem/sdk"
import { Reader } from "@mainstem/sdk/browser"
import { check, until } from "../scenario/scenario.mjs"

const url = process.env.DS_URL.split(",")
const mainstem = new Mainstem({ url, token: process.env.DS_TOKEN })
const privateKey = readFileSync("private.pem", "utf8")
const tokenOf = (user) => createToken({ privateKey, streams: path`users/${user}/**`, subject: user })
const ordersOf = (user) => path`users/${user}/orders`
const order = (user, details) => mainstem.append(ordersOf(user), details, { create: true })

async function exportOrders(user, name, format) {
  const writer = await mainstem.writer(name, { will: "incomplete" })
  async function* lines() {
    for await (const one of mainstem.messages(ordersOf(user), { live: false })) yield format(one)
  }
  return writer.pipe(lines())
}

const mails = new Set() // A wake can arrive twice.
const mailer = createServer(async (request, response) => {
  const signature = request.headers["webhook-signature"]
  const wake = await mainstem.verifyWebhook({ signature, body: await buffer(request) })
  for (const stream of wake.streams.filter((one) => one.has_pending)) {
    const from = { offset: stream.acked_offset }
    for await (const { number } of mainstem.messages(stream.path, { from, live: false })) mails.add(number)
  }
  response.end('{"done":true}')
})
await once(mailer.listen(0, "127.0.0.1"), "listening")
const hook = `http://127.0.0.1:${mailer.address().port}/hook`
execFileSync("mainstem", ["subscription", "create", "mailer", "--pattern", "users/*/orders", "--webhook", hook])

// The scenario

async function all(messages) {
  const result = []
  for await (const message of messages) result.push(message)
  return result
}
const refusal = (promise) => promise.catch((error) => `${error.constructor.name} ${error.status}`)
const numbers = Array.from({ length: 300 }, (_, number) => number)
const browser = new Reader({ url, token: () => tokenOf("ada") })

await Promise.all(numbers.map((number) => order(number < 200 ? "ada" : `guest/${number}`, { number })))
await until(() => mails.size >= numbers.length)
const mailed = [...mails].sort((a, b) => a - b)
check("each order of 101 customers causes a mail", mailed, numbers)
mailer.close()

const { messages, offset } = await browser.page(ordersOf("ada"))
check("a page ends with the last order", messages.at(-1), { number: 199 })
const live = browser.messages(ordersOf("ada"), { from: { offset } })
const [next, index] = await Promise.all([live.next(), order("ada", { number: 200 })])
await live.return()
check("the browser follows the orders", [index, next.value], [200, { number: 200 }])

await exportOrders("ada", "users/ada/exports/1", ({ number }) => number)
check("an export has all orders once", await all(browser.messages("users/ada/exports/1")), numbers.slice(0, 201))
await exportOrders("ada", "users/ada/exports/2", ({ price }) => price.euros).catch(() => {})
check("a failed export ends with its will", await all(browser.messages("users/ada/exports/2")), ["incomplete"])

check("a token opens no other folder", await refusal(browser.page(ordersOf("guest/200"))), "PermissionError 403")
check("a token cannot write", await refusal(browser.stop(ordersOf("ada"))), "PermissionError 403")
const large = { note: "x".repeat(3_000_000) }
check("a large order fits", await order("ada", large), 201)
check("a second one exceeds the quota", await refusal(order("ada", large)), "InvalidRequestError 413")

const { deleted } = await mainstem.deletePrefix("users/ada/", { erase: true, blockSeconds: 3600 })
check("an erase removes the customer", [deleted, await all(browser.list("users/ada/"))], [3, []])
check("a late order is refused", await refusal(order("ada", {})), "ConflictError 409")
