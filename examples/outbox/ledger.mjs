import { db, mainstem } from "./clients.mjs"

const stop = new AbortController()
process.once("SIGTERM", () => stop.abort())

async function insert(events) {
  for (const { amount } of events) {
    if (typeof amount === "number" && !Number.isSafeInteger(amount)) {
      throw new Error("The amount is not a safe integer. Send large amounts as strings.")
    }
  }
  await db.query(
    `INSERT INTO ledger SELECT *
     FROM json_to_recordset($1) AS e (account text, version integer, amount bigint)
     ON CONFLICT (account, version, amount) DO NOTHING`,
    [JSON.stringify(events)],
  )
}

const sizes = { batchSize: 1000, streamsPerCall: 250 }
const options = { shared: true, ...sizes, signal: stop.signal }
await mainstem.consumeBatches("ledger", "deposits/**", insert, options)
