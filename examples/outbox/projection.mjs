import { db, mainstem } from "./clients.mjs"

const name = process.argv[2] ?? "totals-1"
const stop = new AbortController()
process.once("SIGTERM", () => stop.abort())

async function project({ account, version, amount }) {
  if (typeof amount === "number" && !Number.isSafeInteger(amount)) {
    throw new Error("The amount is not a safe integer. Send large amounts as strings.")
  }
  const sql = "SELECT version FROM totals WHERE projection = $1 AND account = $2"
  const last = (await db.query(sql, [name, account])).rows[0]?.version ?? 0
  if (version > last + 1) throw new Error(`Version ${last + 1} of ${account} is missing.`)
  await db.query(
    `WITH fresh AS (
       INSERT INTO applied VALUES ($1, $2, $3, $4)
       ON CONFLICT (projection, account, version, amount) DO NOTHING RETURNING 1
     )
     INSERT INTO totals AS t SELECT $1, $2, $3, 1, $4 FROM fresh
     ON CONFLICT (projection, account) DO UPDATE
     SET version = $3, deposits = t.deposits + 1, total = t.total + $4`,
    [name, account, version, amount],
  )
}

const options = { shared: true, leaseSeconds: 10, signal: stop.signal }
await mainstem.consume(name, "deposits/**", project, options)
