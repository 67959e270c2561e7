// Fills the table of examples/outbox/ledger.mjs with `consume`, as the baseline for its batches.
import { db, mainstem } from "../../examples/outbox/clients.mjs"

const sql = "INSERT INTO ledger VALUES ($1, $2, $3) ON CONFLICT DO NOTHING"
const insert = ({ account, version, amount }) => db.query(sql, [account, version, amount])
await mainstem.consume("single-rows", "deposits/**", insert, { shared: true })
