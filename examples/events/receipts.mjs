import { mainstem } from "./accounts.mjs"

async function writeReceipt(event, { stream, key }) {
  if (event.type !== "booked") return
  const receipt = { id: event.id, text: `Your balance has changed by ${event.amount}.` }
  const name = stream.replace("accounts/", "receipts/")
  await mainstem.append(name, receipt, { id: key, create: true })
}

await mainstem.consume("receipts", "accounts/*", writeReceipt, { leaseSeconds: 10 })
