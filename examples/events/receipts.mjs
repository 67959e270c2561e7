import { ignoreMissing, mainstem } from "./accounts.mjs"

async function writeReceipt({ type, id, amount, seq }, { stream, key }) {
  if (type !== "booked") return
  const name = stream.replace("accounts/", "receipts/")
  const last = await mainstem.page(name, { limit: 1 }).catch(ignoreMissing)
  if (last?.messages.at(-1)?.seq >= seq) return
  const receipt = { id, seq, text: `Your balance has changed by ${amount}.` }
  await mainstem.append(name, receipt, { id: key, create: true })
}

await mainstem.consume("receipts", "accounts/*", writeReceipt, { leaseSeconds: 10 })
