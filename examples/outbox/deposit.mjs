import { path } from "@mainstem/sdk"
import { db } from "./clients.mjs"

export async function deposit(account, amount, client = db) {
  await client.query(
    `WITH changed AS (
       INSERT INTO accounts AS a VALUES ($1, 1, $2) ON CONFLICT (id) DO UPDATE
       SET version = a.version + 1, balance = a.balance + $2
       RETURNING id AS account, version, $2 AS amount
     )
     INSERT INTO outbox (stream, event) SELECT $3, to_jsonb(changed) FROM changed`,
    [account, amount, path`deposits/${account}/events`],
  )
}
