import { mainstem } from "./accounts.mjs"

async function writeReceipt(event, { stream, index }) {
  if (event.type !== "booked") return
  const receipt = { id: event.id, text: `Your balance has changed by ${event.amount}.` }
  // The server compares Stream-Seq as text, so all values need the same length.
  const headers = { "Stream-Seq": String(index).padStart(16, "0") }
  const name = stream.replace("accounts/", "receipts/")
  try {
    await mainstem.append(name, receipt, { create: true, headers })
  } catch (error) {
    if (error.reason !== "SEQUENCE_CONFLICT") throw error
  }
}

await mainstem.consume("receipts", "accounts/*", writeReceipt, { leaseSeconds: 10 })
