// Is examples/outbox/ledger.mjs without `streamsPerCall`, as the baseline for that option.
import { db, mainstem } from "../../examples/outbox/clients.mjs"

const sql = `INSERT INTO ledger SELECT * FROM json_to_recordset($1) AS e (account text, version integer, amount bigint)
  ON CONFLICT (account, version, amount) DO NOTHING`
const insert = (events) => db.query(sql, [JSON.stringify(events)])
await mainstem.consumeBatches("single-streams", "deposits/**", insert, { shared: true, batchSize: 1000 })
