import { book, mainstem } from "./accounts.mjs"

async function deposit({ to, amount, seq }, { stream, key }) {
  if (to) await book(to, -amount, key, { from: { stream, seq } })
}

await mainstem.consume("transfers", "accounts/*", deposit, { leaseSeconds: 10 })
