import { mainstem } from "./accounts.mjs"

async function writeReceipt(event, { stream, key }) {
  if (event.type !== "booked") return
  const receipt = { id: event.id, text: `Your balance has changed by ${event.amount}.` }
  const headers = { "Producer-Id": key, "Producer-Epoch": "0", "Producer-Seq": "0" }
  const name = stream.replace("accounts/", "receipts/")
  await mainstem.append(name, receipt, { create: true, headers })
}

await mainstem.consume("receipts", "accounts/*", writeReceipt, { leaseSeconds: 10 })
